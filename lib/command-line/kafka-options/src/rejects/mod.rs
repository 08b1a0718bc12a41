//! Keeps the bad rows of a sink.
//!
//! [`SinkRejects`] writes them to the file of `--reject`. For a step of a pipeline, [`RejectTopics`] also writes them to
//! `TOPIC.reject`, and counts them where kafka-lag raises the alarm. A sink calls [`SinkRejects::sync`] before it
//! commits its progress, so a crash may keep and count a row twice, but never loses one.

mod producer;
mod topics;

use cli::{RejectArgs, RejectWriter};
use records::Reject;

pub use self::producer::RejectProducer;
pub use self::topics::RejectTopics;

/// The destinations of a sink's bad rows.
pub struct SinkRejects {
    is_enabled: bool,
    file: Option<RejectWriter>,
    topics: Option<RejectTopics>,
}

impl SinkRejects {
    /// Opens the destinations. Kafka is contacted only when it is needed.
    ///
    /// # Errors
    /// Fails if the file cannot be opened.
    pub fn open(args: &RejectArgs, topics: Option<RejectTopics>) -> cli::Result<Self> {
        Ok(Self { is_enabled: args.is_enabled() || topics.is_some(), file: args.open()?, topics })
    }

    /// Returns destinations that keep nothing, for a plan.
    pub fn discarding(is_enabled: bool) -> Self {
        Self { is_enabled, file: None, topics: None }
    }

    /// Whether bad rows are kept. Otherwise the first one must end the run.
    pub fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    /// Returns the reject topics, if the sink is a step of a pipeline.
    pub fn topics(&mut self) -> Option<&mut RejectTopics> {
        self.topics.as_mut()
    }

    /// Keeps a bad row.
    ///
    /// # Errors
    /// Fails if the file or the topic cannot be written.
    pub fn write(&mut self, reject: &Reject) -> cli::Result<()> {
        if let Some(file) = &mut self.file {
            file.write(reject)?;
        }
        if let Some(topics) = &mut self.topics {
            topics.write(reject)?;
        }
        Ok(())
    }

    /// Makes the rows durable, and raises the alarm.
    ///
    /// # Errors
    /// Fails if the file or the topic cannot be written.
    pub fn sync(&mut self) -> cli::Result<()> {
        if let Some(file) = &mut self.file {
            file.sync()?;
        }
        self.topics.as_mut().map_or(Ok(()), RejectTopics::sync)
    }
}
