//! What a run was asked for, in words.
//!
//! Checkpoints and groups keep them, and only who is asked in the very same words goes on. So they
//! stay what they were in 0.1.0, whatever our types are called.

use std::fmt::{self, Display};

use kafka::TopicPartition;

use crate::job::{Dedupe, Job, Join, Named};
use crate::time::Unit;

/// A list of them.
pub(crate) struct List<'a, T>(pub(crate) &'a [T]);

/// What may be missing.
pub(crate) struct Maybe<'a, T>(pub(crate) Option<&'a T>);

impl<T: Display> Display for List<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words: Vec<_> = self.0.iter().map(ToString::to_string).collect();
        write!(f, "[{}]", words.join(", "))
    }
}

impl<T: Display> Display for Maybe<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(what) => write!(f, "Some({what})"),
            None => f.write_str("None"),
        }
    }
}

impl Display for Unit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::S => "S",
            Self::Ms => "Ms",
            Self::Us => "Us",
        })
    }
}

impl Display for Named<String> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Named {{ name: {:?}, what: {:?} }}", self.name, self.what)
    }
}

impl Display for Dedupe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Dedupe {{ key: {:?}, within: Span {{ ms: {} }} }}", self.key, self.within.ms)
    }
}

impl Display for Join {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { topic, on, within } = self;
        write!(f, "Join {{ topic: {topic:?}, on: {on:?}, within: Span {{ ms: {} }} }}", within.ms)
    }
}

/// What a group is asked for, in short, if it reads these partitions.
pub(crate) fn plan(job: &Job, all: &[TopicPartition]) -> String {
    let place = |TopicPartition { topic, partition }: &TopicPartition| {
        format!("Place {{ topic: {topic:?}, partition: {partition} }}")
    };
    let places: Vec<_> = all.iter().map(place).collect();
    files::sha256_hex(format!("{} {} {}", job.plan, job.fingerprint, List(&places)).as_bytes())[..16]
        .to_owned()
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::Args;

    // What stream-agg 0.1.0 wrote into its checkpoints.
    #[test]
    fn words_are_those_that_checkpoints_have() {
        let key = "c=country".parse::<Named<String>>().unwrap();
        assert_eq!(List(&[key]).to_string(), r#"[Named { name: "c", what: "country" }]"#);
        assert_eq!(List::<Unit>(&[]).to_string(), "[]");
        assert_eq!(Maybe(Some(&Unit::Ms)).to_string(), "Some(Ms)");
        assert_eq!(Maybe::<Unit>(None).to_string(), "None");
        let dedupe = "id+\"ü\":10m".parse::<Dedupe>().unwrap();
        assert_eq!(dedupe.to_string(), r#"Dedupe { key: ["id", "\"ü\""], within: Span { ms: 600000 } }"#);
        let join = "W:order+x:5m".parse::<Join>().unwrap();
        assert_eq!(
            join.to_string(),
            r#"Join { topic: "W", on: ["order", "x"], within: Span { ms: 300000 } }"#
        );
    }

    // What stream-agg 0.1.0 left beside its offsets.
    #[test]
    fn a_group_is_asked_for_what_it_was_asked_for() {
        let words = "stream-agg --from topic:V --to topic:P --group g --window hop:1m,20s --time ts --time-unit s \
                     --key c --key user=c --agg n=count,p99:n --watermark 5s --dedupe n:1h --until end";
        let job = Job::of(&Args::try_parse_from(words.split_whitespace()).unwrap()).unwrap();
        let all: Vec<_> = (0..4).map(|number| TopicPartition::new("V", number)).collect();
        assert_eq!(plan(&job, &all), "d759adac5c07629b");
    }
}
