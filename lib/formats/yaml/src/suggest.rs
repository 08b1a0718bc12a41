//! "Did you mean" suggestions based on edit distance.

/// Returns the candidate closest to `unknown`, if it is close enough to be a likely typo.
pub fn closest<'a>(unknown: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let normalize = |word: &str| word.to_ascii_lowercase().replace(['-', ' '], "_");
    let normalized_word = normalize(unknown);
    // A word this long cannot be close to a candidate, so skip the computation.
    if normalized_word.chars().count() > 40 {
        return None;
    }
    let distance_if_close = |word: &&str| {
        let distance = edit_distance(&normalized_word, &normalize(word));
        (distance <= 1 + word.len() / 4).then_some(distance)
    };
    candidates
        .into_iter()
        .filter_map(|word| distance_if_close(&word).map(|distance| (distance, word)))
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, word)| word)
}

/// Returns the optimal string alignment distance, in which swapping adjacent characters is one edit.
fn edit_distance(a: &str, b: &str) -> usize {
    let (a, b): (Vec<char>, Vec<char>) = (a.chars().collect(), b.chars().collect());
    let mut rows = vec![(0..=b.len()).collect::<Vec<_>>()];
    for i in 1..=a.len() {
        let mut row = vec![i];
        for j in 1..=b.len() {
            let substitution_cost = usize::from(a[i - 1] != b[j - 1]);
            let mut min_distance =
                (rows[i - 1][j] + 1).min(row[j - 1] + 1).min(rows[i - 1][j - 1] + substitution_cost);
            if i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1] {
                min_distance = min_distance.min(rows[i - 2][j - 2] + 1);
            }
            row.push(min_distance);
        }
        rows.push(row);
    }
    rows[a.len()][b.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggests_a_candidate_for_a_typo() {
        let candidates = ["name", "roles", "ip", "interface", "priority"];
        assert_eq!(closest("nmae", candidates), Some("name"));
        assert_eq!(closest("Interface", candidates), Some("interface"));
        assert_eq!(closest("role", candidates), Some("roles"));
        assert_eq!(closest("gateway", candidates), None);
    }

    #[test]
    fn a_swap_is_one_edit() {
        assert_eq!(edit_distance("prot", "port"), 1);
        assert_eq!(edit_distance("", "abc"), 3);
    }
}
