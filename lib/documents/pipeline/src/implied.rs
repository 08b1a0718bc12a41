//! Adds the topics and the sinks that a document implies, so that all else sees them spelled out.

use std::collections::BTreeSet;

use crate::capture::Capture;
use crate::model::{Lake, Pipeline, Sink, Topic, Warehouse};

impl Pipeline {
    pub(crate) fn add_implied(&mut self) {
        self.add_result_topics();
        self.add_captured_topics();
        self.add_sinks();
    }

    /// A query with a `key` or without `to` declares its topic itself.
    fn add_result_topics(&mut self) {
        for query in &mut self.queries {
            if query.to.is_empty() {
                query.to.clone_from(&query.name);
            } else if query.key.is_empty() {
                continue;
            }

            let topic = self
                .topics
                .entry(query.to.clone())
                .or_insert_with(|| Topic { partitions: 1, ..Topic::default() });
            if topic.key.is_empty() {
                topic.key.clone_from(&query.key);
            }
        }
    }

    /// Declares the topics of the captured tables that queries read, as their capture would create them.
    fn add_captured_topics(&mut self) {
        let inputs = self.queries.iter().flat_map(|query| query.from.values());
        for input in inputs.filter(|input| !self.topics.contains_key(&input.topic)).collect::<Vec<_>>() {
            let Some(index) = self.capture_index(&input.topic) else { continue };
            let capture = &self.captures[index];
            let topic = Topic {
                partitions: 1,
                replicas: capture.replicas,
                config: capture.topic_config(),
                ..Topic::default()
            };
            self.topics.insert(input.topic.clone(), topic);
        }
    }

    /// Replaces each sink that names no input by one for each capture, and one for the results of all queries.
    fn add_sinks(&mut self) {
        let results: BTreeSet<_> = self.queries.iter().map(|query| query.to.clone()).collect();
        let mut further_sinks = Vec::new();
        for sink in self.sinks.iter_mut().filter(|sink| sink.takes_everything()) {
            let mut parts = Vec::new();
            for (index, capture) in self.captures.iter().enumerate() {
                parts.push(sink.for_capture(capture, index == 0));
            }
            if !results.is_empty() {
                parts.push(sink.for_results(results.iter().cloned().collect()));
            }

            // The first part takes the sink's place. The others go to the end of the list, so that every sink keeps
            // the index by which a problem is located in the document.
            let mut parts = parts.into_iter();
            if let Some(first) = parts.next() {
                *sink = first;
                further_sinks.extend(parts);
            }
        }

        self.sinks.append(&mut further_sinks);
    }
}

impl Sink {
    /// Whether it names no input.
    pub(crate) fn has_no_input(&self) -> bool {
        match self {
            Self::Lake(lake) => lake.from.is_empty() && lake.capture.is_none(),
            Self::Warehouse(it) => it.from.is_empty() && it.capture.is_none() && it.results.is_empty(),
            Self::Nosql(_) => false,
        }
    }

    fn takes_everything(&self) -> bool {
        let needs_lake = matches!(self, Self::Warehouse(it) if it.is_redshift() || !it.table.is_empty());
        self.has_no_input() && !needs_lake
    }

    fn for_capture(&self, capture: &Capture, is_first: bool) -> Self {
        let name =
            if is_first { self.name().to_owned() } else { format!("{}-{}", self.name(), capture.name) };
        let capture = Some(capture.name.clone());
        match self.clone() {
            Self::Lake(lake) => Self::Lake(Lake { name, capture, ..lake }),
            Self::Warehouse(warehouse) => Self::Warehouse(Warehouse { name, capture, ..warehouse }),
            other @ Self::Nosql(_) => other,
        }
    }

    fn for_results(&self, results: Vec<String>) -> Self {
        let name = format!("{}-results", self.name());
        match self.clone() {
            Self::Lake(lake) => Self::Lake(Lake { name, from: results, ..lake }),
            Self::Warehouse(warehouse) => Self::Warehouse(Warehouse { name, results, ..warehouse }),
            other @ Self::Nosql(_) => other,
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::parse;

    const START: &str = "version: 1
name: shop
databases: {shop: {url: 'postgres://app@db/shop'}}
kafka: {brokers: ['kafka:9092']}
captures: [{name: database, from: shop, tables: ['*', '!secrets']}]
";
    const SHORT: &str = "queries: [{name: totals, key: [day], sql: 'SELECT day, sum(n) FROM orders GROUP BY 1'}]
sinks: [{kind: lake, name: lake, url: 'file:lake'}, {kind: warehouse, name: dwh, url: 'postgres://app@dwh/dwh'}]
page: {url: 'file:shop.html', charts: [{title: Totals, sql: SELECT * FROM totals}]}
dbt: {project: models}
";
    const LONG: &str = "topics:
  orders: {config: {cleanup.policy: delete, max.message.bytes: '16777216'}}
  totals: {key: [day]}
queries: [{name: totals, key: [day], from: {orders: {}}, to: totals, sql: 'SELECT day, sum(n) FROM orders GROUP BY 1'}]
sinks:
  - {kind: lake, name: lake, capture: database, url: 'file:lake'}
  - {kind: warehouse, name: dwh, capture: database, url: 'postgres://app@dwh/dwh'}
  - {kind: lake, name: lake-results, from: [totals], url: 'file:lake'}
  - {kind: warehouse, name: dwh-results, results: [totals], url: 'postgres://app@dwh/dwh'}
page: {url: 'file:shop.html', charts: [{title: Totals, sql: SELECT * FROM totals}]}
dbt: {project: models}
";

    #[test]
    fn a_short_document_equals_the_spelled_out_one_and_its_normal_form() {
        let short = parse(&format!("{START}{SHORT}")).unwrap();
        assert_eq!(short, parse(&format!("{START}{LONG}")).unwrap());
        assert_eq!(short, parse(&serde_json::to_string(&short).unwrap()).unwrap());
        assert!(short.graph().reads_tables(&short.queries[0]));
    }

    #[test]
    fn refuses_what_is_not_implied() {
        let cases = [
            (SHORT.replace("FROM orders", "FROM secrets"), "queries[0].from"),
            (format!("{SHORT}topics: {{totals: {{key: [n]}}}}"), "queries[0].key"),
            (SHORT.replace("name: dwh,", "name: dwh, table: t,"), "sinks[1].from"),
        ];
        for (rest, path) in cases {
            assert_eq!(parse(&format!("{START}{rest}")).unwrap_err()[0].path, path);
        }
    }
}
