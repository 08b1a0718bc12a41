//! Renders a run's options as text, for fingerprints.
//!
//! Checkpoints and consumer groups store these texts or their hash, and a run resumes only if they match
//! exactly. They look like `Debug` output, but are a stored format: they must stay byte for byte as in 0.1.0,
//! even when the types are renamed.

use std::fmt::{self, Display};

#[cfg(not(minimal_build))]
use kafka::TopicPartition;

use crate::job::{Dedupe, Job, Join, OutputField};
use crate::time::Unit;

/// Displays a slice as `[a, b]`.
pub(crate) struct DisplayList<'a, T>(pub(crate) &'a [T]);

/// Displays an option as `Some(x)` or `None`.
pub(crate) struct DisplayOption<'a, T>(pub(crate) Option<&'a T>);

impl<T: Display> Display for DisplayList<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let item_texts: Vec<_> = self.0.iter().map(ToString::to_string).collect();
        write!(f, "[{}]", item_texts.join(", "))
    }
}

impl<T: Display> Display for DisplayOption<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(value) => write!(f, "Some({value})"),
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

impl Display for OutputField<String> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Named {{ name: {:?}, what: {:?} }}", self.name, self.source)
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

/// Returns a short hash of the job's options and input partitions, which the group commits with its offsets.
#[cfg(not(minimal_build))]
pub(crate) fn group_fingerprint(job: &Job, partitions: &[TopicPartition]) -> String {
    let render = |TopicPartition { topic, partition }: &TopicPartition| {
        format!("Place {{ topic: {topic:?}, partition: {partition} }}")
    };
    let partition_texts: Vec<_> = partitions.iter().map(render).collect();
    files::sha256_hex(
        format!("{} {} {}", job.plan, job.fingerprint, DisplayList(&partition_texts)).as_bytes(),
    )[..16]
        .to_owned()
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::Args;

    // The expected texts are those that stream-agg 0.1.0 wrote into its checkpoints.
    #[test]
    fn texts_match_stored_checkpoints() {
        let key = "c=country".parse::<OutputField<String>>().unwrap();
        assert_eq!(DisplayList(&[key]).to_string(), r#"[Named { name: "c", what: "country" }]"#);
        assert_eq!(DisplayList::<Unit>(&[]).to_string(), "[]");
        assert_eq!(DisplayOption(Some(&Unit::Ms)).to_string(), "Some(Ms)");
        assert_eq!(DisplayOption::<Unit>(None).to_string(), "None");

        let dedupe = "id+\"ü\":10m".parse::<Dedupe>().unwrap();
        assert_eq!(dedupe.to_string(), r#"Dedupe { key: ["id", "\"ü\""], within: Span { ms: 600000 } }"#);
        let join = "W:order+x:5m".parse::<Join>().unwrap();
        assert_eq!(
            join.to_string(),
            r#"Join { topic: "W", on: ["order", "x"], within: Span { ms: 300000 } }"#
        );
    }

    // The expected hash is the one that stream-agg 0.1.0 committed with its offsets.
    #[test]
    fn group_fingerprint_matches_stored_metadata() {
        let command_line = "stream-agg --from topic:V --to topic:P --group g --window hop:1m,20s --time ts --time-unit s \
                     --key c --key user=c --agg n=count,p99:n --watermark 5s --dedupe n:1h --until end";
        let job = Job::from_args(&Args::try_parse_from(command_line.split_whitespace()).unwrap()).unwrap();
        let partitions: Vec<_> = (0..4).map(|number| TopicPartition::new("V", number)).collect();
        assert_eq!(group_fingerprint(&job, &partitions), "d759adac5c07629b");
    }
}
