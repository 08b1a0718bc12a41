//! Documents every part of which is valid, and which cannot give right sums.

use std::collections::BTreeSet;

use crate::model::{LoadMode, Mode, Pipeline, Sink, Windows};
use crate::words::{Aggregate, Function};

/// What will not come out as one thinks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Doubt {
    /// The part of the document.
    pub path: String,
    /// What will happen.
    pub why: String,
    /// The way out.
    pub hint: String,
    /// The steps that give other sums than one thinks.
    pub steps: Vec<String>,
}

impl Pipeline {
    /// What comes of tables that are read whole again and again: their rows are in their topics once a
    /// run, and whoever counts rows counts them as often.
    pub fn doubts(&self) -> Vec<Doubt> {
        let whole = self.sources.iter().enumerate().filter(|(_, source)| source.mode == Mode::Snapshot);
        whole
            .filter_map(|(n, source)| {
                let counting = self.counting(&source.to);
                (!counting.is_empty()).then(|| Doubt {
                    path: format!("sources[{n}].mode"),
                    why: format!(
                        "every run reads all of {}, so {} will have its rows once for each run",
                        source.name,
                        counting.join(" and ")
                    ),
                    hint: "mode: incremental with a cursor, or mode: cdc, reads each change once".to_owned(),
                    steps: counting.iter().map(|&step| step.to_owned()).collect(),
                })
            })
            .collect()
    }

    /// The steps that count a topic's rows, at once or behind others.
    fn counting(&self, topic: &str) -> Vec<&str> {
        let (mut topics, mut found) = (BTreeSet::from([topic]), Vec::new());
        let mut next = vec![topic];
        while let Some(topic) = next.pop() {
            for step in self.windows.iter().filter(|step| step.from.iter().any(|from| from == topic)) {
                if step.counts_rows() && !found.contains(&&*step.name) {
                    found.push(&step.name);
                }
                if topics.insert(&step.to) && !step.counts_rows() {
                    next.push(&step.to);
                }
            }
        }
        let of_topic = |lake: &str, asked: Option<&String>| {
            let lake = self.sinks.iter().find(|sink| sink.name() == lake);
            lake.is_some_and(|lake| asked.or(lake.topics().first()).is_some_and(|read| read == topic))
        };
        found.extend(self.sinks.iter().filter_map(|sink| match sink {
            Sink::Warehouse(sink)
                if sink.mode == LoadMode::Append && of_topic(&sink.from, sink.topic.as_ref()) =>
            {
                Some(&*sink.name)
            }
            _ => None,
        }));
        found
    }
}

impl Windows {
    /// Whether a row that comes twice makes a difference.
    fn counts_rows(&self) -> bool {
        let once = |aggregate: &Aggregate| {
            matches!(
                aggregate,
                Aggregate::Of(
                    Function::Min | Function::Max | Function::First | Function::Last | Function::Distinct,
                    _
                )
            )
        };
        self.dedupe.is_none() && !self.aggregates.values().all(once)
    }
}

#[cfg(test)]
mod tests {
    fn doubts(source: &str, window: &str) -> Vec<String> {
        let text = format!(
            "version: 1\nname: p\ndatabases: {{d: {{url: \"sqlite:d.db\"}}}}\nkafka: {{brokers: [\"127.0.0.1:9092\"]}}\n\
             topics: {{V: {{}}, P: {{}}}}\nsources: [{{name: s, from: d, table: t, to: V{source}}}]\n\
             windows: [{{name: w, from: [V], to: P, time: {{field: at, watermark: 1m}}, window: {{tumbling: 1m}}{window}}}]\n"
        );
        let pipeline = crate::parse(&text).unwrap_or_else(|wrong| panic!("{wrong:?}"));
        pipeline.doubts().into_iter().map(|doubt| doubt.why).collect()
    }

    #[test]
    fn a_table_that_is_sent_again_is_doubted_where_its_rows_are_counted() {
        let (sum, most) = (", aggregates: {s: sum(x)}", ", aggregates: {m: max(x)}");
        assert_eq!(doubts("", sum), ["every run reads all of s, so w will have its rows once for each run"]);
        assert!(doubts(", mode: incremental, cursor: [id]", sum).is_empty());
        assert!(doubts("", most).is_empty());
        assert!(doubts("", &format!("{sum}, dedupe: {{key: [id], within: 1d}}")).is_empty());
    }
}
