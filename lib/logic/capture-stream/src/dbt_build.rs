//! The outcome of `dbt build`, which warehouse-load writes to a topic for the health check.

use fault::Context;
use kafka::{Connection, OutgoingMessage, Partitioner, Producer};
use pipeline::{Pipeline, Span};
use records::{Finding, Rule, Severity, Status};
use serde::{Deserialize, Serialize};

use crate::{MAX_MESSAGE_BYTES, now_ms, state};

const TOOL: &str = "warehouse-load";
const NODE: Rule = Rule::new(TOOL, "dbt-node", Severity::High, "a model or a test of dbt has not passed")
    .fix("read the log of build.dbt");
const BUILD: Rule =
    Rule::new(TOOL, "dbt-build", Severity::High, "dbt must build its models after the copies")
        .fix("read the log of build.dbt");

/// One run of `dbt build`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DbtBuild {
    /// Its end, in milliseconds since 1970.
    pub at_ms: u64,
    /// The number of models and tests that have passed.
    pub passed: usize,
    /// The first of those that have failed or warned.
    pub problems: Vec<DbtProblem>,
    /// The reason why it has not run them all.
    pub failure: Option<String>,
}

/// A model or a test that has not passed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DbtProblem {
    /// Its ID in dbt.
    pub node: String,
    /// Whether it has only warned.
    pub is_warning: bool,
    /// What has happened, without values of rows.
    pub outcome: String,
}

impl DbtBuild {
    /// Writes it to the pipeline's topic.
    ///
    /// # Errors
    /// Fails if the brokers are unavailable, or lack the topic.
    pub fn publish(&self, pipeline: &Pipeline, connection: &Connection) -> fault::Result<()> {
        let topic = pipeline.dbt_topic();
        let context = format!("writing to topic {topic}");
        connection.cluster().and_then(|cluster| cluster.topic(&topic)).context(&context)?;

        let json = state::encode(self)?;
        let producer =
            Producer::open(connection, Partitioner::Murmur2, None, MAX_MESSAGE_BYTES).context(&context)?;
        let message = OutgoingMessage {
            topic: &topic,
            partition: Some(0),
            value: Some(json.as_bytes()),
            ..OutgoingMessage::default()
        };
        producer.send(&message).and_then(|()| producer.flush()).context(context)
    }

    /// Parses a message of that topic.
    ///
    /// # Errors
    /// Fails if it is damaged, or from a newer release.
    pub fn parse(message: &[u8]) -> fault::Result<Self> {
        state::decode(message, "reading the outcome of dbt")
    }

    /// Returns the finding for a topic without any build.
    pub fn missing() -> Finding {
        BUILD.finding("dbt", Status::Warn).with_current("no build is recorded")
    }

    /// Returns a finding for the build, and one for each problem.
    pub fn findings(&self, pipeline: &Pipeline) -> Vec<Finding> {
        let timeout = pipeline.schedule.clone().unwrap_or_default().timeout;
        let max_age_ms = pipeline.max_pause().max(pipeline.dbt_interval()).ms.saturating_add(timeout.ms);
        let age_ms = now_ms().saturating_sub(self.at_ms);
        let build = if let Some(reason) = &self.failure {
            BUILD.finding("dbt", Status::Fail).with_current(reason)
        } else if age_ms > max_age_ms {
            BUILD
                .finding("dbt", Status::Fail)
                .with_current(format!("no build for {}", Span::from_millis(age_ms / 1000 * 1000)))
        } else {
            BUILD
                .finding("dbt", Status::Pass)
                .with_current(format!("{} models and tests have passed", self.passed))
        };

        let mut findings = vec![build];
        for problem in &self.problems {
            let status = if problem.is_warning { Status::Warn } else { Status::Fail };
            findings.push(NODE.finding(&problem.node, status).with_current(&problem.outcome));
        }
        findings
    }
}
