//! What to rebuild first: bases before what is built on them, then what gains most.

use std::collections::BTreeSet;

use base_image_records::{Base, BaseState};

/// An image with a record for each of its platforms.
#[derive(Clone, Debug)]
pub(crate) struct Checked {
    /// Its whole name, as others may call it their base; none if it is in no registry.
    pub(crate) name: Option<String>,
    pub(crate) records: Vec<Base>,
}

impl Checked {
    fn state(&self) -> BaseState {
        self.records.iter().map(|record| record.state).min().unwrap_or(BaseState::Unknown)
    }

    fn is_on(&self, base: &Self) -> bool {
        base.name.is_some() && self.records.iter().any(|record| record.base == base.name)
    }
}

/// Orders images, and gives those to rebuild their rank. Who is built on one of them has to be rebuilt too.
pub(crate) fn order(mut images: Vec<Checked>) -> Vec<Checked> {
    let on = built_on(&images);
    for (base, above) in on.iter().enumerate() {
        if images[base].state() != BaseState::Stale {
            continue;
        }
        let why = format!(
            "{} is outdated itself: rebuild that first",
            images[base].name.as_deref().unwrap_or("its base")
        );
        for image in above {
            let current =
                images[*image].records.iter_mut().filter(|record| record.state == BaseState::Current);
            current.for_each(|record| (record.state, record.why) = (BaseState::Stale, why.clone()));
        }
    }
    let weight = |(number, image): (usize, &Checked)| {
        let sum = |count: fn(&Base) -> usize| image.records.iter().map(count).max().unwrap_or_default();
        let updates = sum(|record| record.updates.as_ref().map_or(0, Vec::len));
        let behind = sum(|record| record.behind_days.unwrap_or_default() as usize);
        (image.state(), usize::MAX - on[number].len(), usize::MAX - updates, usize::MAX - behind)
    };
    let weights: Vec<_> = images.iter().enumerate().map(weight).collect();
    let mut ordered: Vec<_> = weights.into_iter().zip(images).collect();
    ordered.sort_by_key(|(weight, _)| *weight);
    let ranks = (1..).zip(&mut ordered).take_while(|(_, (weight, _))| weight.0 == BaseState::Stale);
    for (rank, (_, image)) in ranks {
        let stale = image.records.iter_mut().filter(|record| record.state == BaseState::Stale);
        stale.for_each(|record| record.rebuild_rank = Some(rank));
    }
    ordered.into_iter().map(|(_, image)| image).collect()
}

/// For each image those that stand on it, at whatever height.
fn built_on(images: &[Checked]) -> Vec<BTreeSet<usize>> {
    let above = |base: usize| {
        let (mut found, mut waiting) = (BTreeSet::new(), vec![base]);
        while let Some(below) = waiting.pop() {
            for (number, image) in images.iter().enumerate() {
                if number != base && image.is_on(&images[below]) && found.insert(number) {
                    waiting.push(number);
                }
            }
        }
        found
    };
    (0..images.len()).map(above).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn image(name: &str, base: &str, state: BaseState, behind_days: u32) -> Checked {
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
        Checked { name: Some(name.to_owned()), records: vec![record] }
    }

    #[test]
    fn a_base_comes_before_what_is_built_on_it_and_that_is_stale_too() {
        let images = vec![
            image("app", "java", BaseState::Current, 0),
            image("fresh", "debian", BaseState::Current, 0),
            image("squashed", "debian", BaseState::Unknown, 0),
            image("tool", "debian", BaseState::Stale, 90),
            image("java", "debian", BaseState::Stale, 3),
            image("other", "debian", BaseState::Stale, 100),
        ];
        let ordered = order(images);
        let told: Vec<_> = ordered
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
        assert_eq!(told, expected);
    }

    #[test]
    fn images_that_name_each_other_have_an_order_too() {
        assert_eq!(
            order(vec![image("a", "b", BaseState::Stale, 0), image("b", "a", BaseState::Stale, 0)]).len(),
            2
        );
    }
}
