//! Ranks stale images for rebuilding: bases before their dependents, then by package updates, then by age.

use std::collections::{BTreeSet, HashMap};

use cluster_records::{Base, BaseState};

/// An image with a record for each of its platforms.
#[derive(Clone, Debug)]
pub(crate) struct CheckedImage {
    /// The full reference, as other images name their base. `None` if the image is not in a registry.
    pub(crate) name: Option<String>,
    pub(crate) records: Vec<Base>,
}

impl CheckedImage {
    fn state(&self) -> BaseState {
        self.records.iter().map(|record| record.state).min().unwrap_or(BaseState::Unknown)
    }
}

/// Sorts the images and sets `rebuild_rank` on the stale ones. An image that is built on a stale image
/// becomes stale too.
pub(crate) fn rank_for_rebuild(mut images: Vec<CheckedImage>) -> Vec<CheckedImage> {
    let dependents = transitive_dependents(&images);
    for (base, dependent_indexes) in dependents.iter().enumerate() {
        if images[base].state() != BaseState::Stale {
            continue;
        }

        let reason = format!(
            "{} is outdated itself: rebuild that first",
            images[base].name.as_deref().unwrap_or("its base")
        );

        for image in dependent_indexes {
            let current_records =
                images[*image].records.iter_mut().filter(|record| record.state == BaseState::Current);
            for record in current_records {
                (record.state, record.why) = (BaseState::Stale, reason.clone());
            }
        }
    }

    let sort_key = |(index, image): (usize, &CheckedImage)| {
        let max_of = |count: fn(&Base) -> usize| image.records.iter().map(count).max().unwrap_or_default();
        let update_count = max_of(|record| record.updates.as_ref().map_or(0, Vec::len));
        let behind_days = max_of(|record| record.behind_days.unwrap_or_default() as usize);
        (
            image.state(),
            usize::MAX - dependents[index].len(),
            usize::MAX - update_count,
            usize::MAX - behind_days,
        )
    };

    let sort_keys: Vec<_> = images.iter().enumerate().map(sort_key).collect();
    let mut sorted_images: Vec<_> = sort_keys.into_iter().zip(images).collect();
    sorted_images.sort_by_key(|(key, _)| *key);

    let ranks = (1..).zip(&mut sorted_images).take_while(|(_, (key, _))| key.0 == BaseState::Stale);
    for (rank, (_, image)) in ranks {
        let stale_records = image.records.iter_mut().filter(|record| record.state == BaseState::Stale);
        for record in stale_records {
            record.rebuild_rank = Some(rank);
        }
    }
    sorted_images.into_iter().map(|(_, image)| image).collect()
}

/// Returns, for each image, the indexes of the images that are built on it, directly or indirectly.
fn transitive_dependents(images: &[CheckedImage]) -> Vec<BTreeSet<usize>> {
    let mut indexes_by_base: HashMap<&str, Vec<usize>> = HashMap::new();
    for (index, image) in images.iter().enumerate() {
        for base in image.records.iter().filter_map(|record| record.base.as_deref()) {
            indexes_by_base.entry(base).or_default().push(index);
        }
    }

    let dependents_of = |base: usize| {
        let mut dependents = BTreeSet::new();
        let mut unvisited_indexes = vec![base];
        while let Some(parent) = unvisited_indexes.pop() {
            let children = images[parent].name.as_deref().and_then(|name| indexes_by_base.get(name));
            for &index in children.into_iter().flatten() {
                if index != base && dependents.insert(index) {
                    unvisited_indexes.push(index);
                }
            }
        }
        dependents
    };
    (0..images.len()).map(dependents_of).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn image(name: &str, base: &str, state: BaseState, behind_days: u32) -> CheckedImage {
        let record = Base {
            image: name.to_owned(),
            platform: None,
            base: Some(base.to_owned()),
            used_digest: None,
            current_digest: None,
            state,
            why: String::new(),
            behind_days: Some(behind_days),
            updates: None,
            rebuild_rank: None,
            error: None,
        };
        CheckedImage { name: Some(name.to_owned()), records: vec![record] }
    }

    #[test]
    fn a_stale_base_ranks_before_its_dependents_and_makes_them_stale() {
        let images = vec![
            image("app", "java", BaseState::Current, 0),
            image("fresh", "debian", BaseState::Current, 0),
            image("squashed", "debian", BaseState::Unknown, 0),
            image("tool", "debian", BaseState::Stale, 90),
            image("java", "debian", BaseState::Stale, 3),
            image("other", "debian", BaseState::Stale, 100),
        ];

        let sorted_images = rank_for_rebuild(images);
        let ranks: Vec<_> = sorted_images
            .iter()
            .map(|image| (image.records[0].image.as_str(), image.records[0].rebuild_rank))
            .collect();
        let expected = [
            ("java", Some(1)),
            ("other", Some(2)),
            ("tool", Some(3)),
            ("app", Some(4)),
            ("squashed", None),
            ("fresh", None),
        ];
        assert_eq!(ranks, expected);
    }

    #[test]
    fn ranks_images_that_are_each_others_base() {
        assert_eq!(
            rank_for_rebuild(vec![
                image("a", "b", BaseState::Stale, 0),
                image("b", "a", BaseState::Stale, 0)
            ])
            .len(),
            2
        );
    }
}
