//! Finds rejected values by bisection, because the server reports only how many it rejected.

/// Returns the indexes of the rejected values. `rejected_count` is their number in `values`, and
/// `count_rejected` returns their number in a slice.
///
/// # Errors
/// Fails if `count_rejected` fails.
pub fn find_rejected<T, E>(
    values: &[T],
    rejected_count: usize,
    mut count_rejected: impl FnMut(&[T]) -> Result<usize, E>,
) -> Result<Vec<usize>, E> {
    let mut indexes = Vec::new();
    let mut ranges = vec![(0..values.len(), rejected_count)];
    while let Some((range, rejected)) = ranges.pop() {
        if rejected >= range.len() {
            indexes.extend(range);
        } else if rejected > 0 {
            let middle = range.start + range.len() / 2;
            let rejected_left = count_rejected(&values[range.start..middle])?;
            ranges.push((middle..range.end, rejected.saturating_sub(rejected_left)));
            ranges.push((range.start..middle, rejected_left));
        }
    }

    Ok(indexes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn finds_exactly_the_rejected_values(values: Vec<bool>) {
            let count_rejected = |batch: &[bool]| batch.iter().filter(|bad| **bad).count();
            let rejected_indexes = find_rejected(&values, count_rejected(&values), |batch| Ok::<_, ()>(count_rejected(batch))).unwrap();
            let expected: Vec<_> = (0..values.len()).filter(|index| values[*index]).collect();
            prop_assert_eq!(rejected_indexes, expected);
        }
    }

    #[test]
    fn finds_one_in_a_thousand_within_ten_requests() {
        let values: Vec<_> = (0..1000).collect();
        let mut requests = 0;
        let rejected_indexes = find_rejected(&values, 1, |batch| {
            requests += 1;
            Ok::<_, ()>(usize::from(batch.contains(&777)))
        });
        assert_eq!((rejected_indexes.unwrap(), requests <= 10), (vec![777], true));
    }
}
