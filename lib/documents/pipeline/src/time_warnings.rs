//! Finds steps whose input is not ordered or partitioned as they need it.

use crate::graph::TopicKind;
use crate::model::{Engine, Pipeline, Windows};
use crate::topic_step::TopicStep;
use crate::warnings::Warning;

/// A problem, and its remedy.
type Advice = (String, &'static str);

impl Pipeline {
    pub(crate) fn time_warnings(&self) -> Vec<Warning> {
        let (steps, mut warnings) = (self.topic_steps(), Vec::new());
        for step in &steps {
            let dedupe = step
                .windows
                .and_then(|windows| self.dedupe_problem(windows))
                .map(|advice| ("dedupe.key", advice));
            let inputs =
                step.from.iter().filter_map(|topic| Some(("from", self.input_problem(step, topic, &steps)?)));
            warnings.extend(inputs.chain(dedupe).map(|(key, (message, hint))| Warning {
                path: format!("{}.{key}", step.path),
                message,
                hint: hint.to_owned(),
                steps: vec![step.name.clone()],
            }));
        }
        warnings
    }

    fn dedupe_problem(&self, step: &Windows) -> Option<Advice> {
        let dedupe = step.dedupe.as_ref().filter(|_| step.engine == Engine::Native)?;
        let spreads_duplicates = |name: &&String| {
            self.topics.get(self.origin_of(name)).is_some_and(|topic| {
                topic.partitions > 1
                    && (topic.key.is_empty() || !topic.key.iter().all(|field| dedupe.key.contains(field)))
            })
        };
        let reason = match step.from.iter().find(spreads_duplicates) {
            Some(topic) => format!("{topic} is not partitioned by {}", dedupe.key.join(", ")),
            None if step.from.len() > 1 && step.join.is_none() => "it reads several topics".to_owned(),
            None => return None,
        };
        Some((
            format!("{} finds duplicates only within a partition, but {reason}", step.name),
            "read one topic whose `key` is a part of dedupe.key, or use engine: spark",
        ))
    }

    fn input_problem(&self, reader: &TopicStep, topic: &str, steps: &[TopicStep]) -> Option<Advice> {
        let query = |step: &TopicStep| self.queries.iter().find(|query| query.name == *step.name);
        let is_timed_query = query(reader).is_some_and(|query| {
            query.from.values().any(|input| input.topic == topic && input.time.is_some())
        });
        let writers: Vec<_> = steps.iter().filter(|step| step.to == self.origin_of(topic)).collect();
        let (writer, name) =
            (writers.first().filter(|_| is_timed_query || reader.windows.is_some())?, reader.name);
        let kind = self.topic_kind(topic);
        if kind == TopicKind::Results {
            let problem = format!("{name} takes each revision of a result of {} for a new row", writer.name);
            reader.windows.map(|_| (problem, "use a query"))
        } else if kind == TopicKind::Revisions {
            Some((
                format!("{name} takes each revision of a result of {} for a new row", writer.name),
                "give that step emit: final",
            ))
        } else if writers.len() > 1 {
            Some((
                format!("several steps write {topic}, and {name} finds the rows of the slower ones late"),
                "give each its own topic, and read them all",
            ))
        } else {
            (is_timed_query || query(writer).is_some()).then(|| {
                (
                    format!("progress in event time does not pass from {} to {name}, which may find rows late after a backlog", writer.name),
                    "do both in one query, or make the watermark longer than the longest pause",
                )
            })
        }
    }
}
