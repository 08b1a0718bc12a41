//! Connects a run to Kafka and to its database, and decides what follows when it fails.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use capture_stream::Stream;
use cli::{Context, Error};
use database::capture::is_log_lost;
use fault::FaultKind;
use kafka_options::schemas::{EncodingArgs, RegistryArgs};
use pipeline::Capture;
use process::StopSignal;

use crate::broker::{Broker, Kafka};
use crate::job::Job;
use crate::publisher::DeclaredTopic;
use crate::run::{Failure, Run};
use crate::source::Source;

/// The pause after which a service tries a stopped source again.
const RETRY_DELAY: Duration = Duration::from_secs(10);

pub(crate) struct Supervisor<'a> {
    pub(crate) job: &'a Job<'a>,
    pub(crate) stream: &'a Stream<'a>,
    pub(crate) registry: &'a RegistryArgs,
    pub(crate) stop: &'a Arc<StopSignal>,
}

impl Supervisor<'_> {
    pub(crate) fn run(&self) -> cli::Result<()> {
        let Self { job, stop, .. } = self;
        let mut last_message = String::new();
        loop {
            let Err(error) = run_with_new_log(|lost| self.attempt(lost)) else { return Ok(()) };
            if !job.is_bounded && stop.is_requested() && !stop.is_timed_out() {
                return Ok(());
            }

            self.stream.report_failure(&job.capture.name, &error);

            // The service of a source waits for the remedy, as a capture does for that of a table.
            let Some(source) = job.source else { return Err(error) };
            if job.is_bounded || error.kind() != FaultKind::Invalid {
                return Err(error);
            }

            let message = format!("{} is stopped: {error}", source.table);
            if message != last_message {
                cli::warn_with_hint(&message, error.hint_text().unwrap_or_default());
                last_message = message;
            }

            job.write_metrics(0, 0).or_else(cli::skip_metrics)?;
            if stop.sleep(RETRY_DELAY) && !stop.is_timed_out() {
                return Ok(());
            }
        }
    }

    fn attempt(&self, lost: Option<&str>) -> Result<(), Failure> {
        let mut broker = Kafka::open(self.stream)?;
        // The slot and the publication are named after the name that the step had in its first run.
        let as_first_run = Capture { name: self.job.first_name.to_owned(), ..self.job.capture.clone() };
        let database = Source::open(self.job.pipeline, &as_first_run, self.job.source, self.stop)?;
        let topic = match self.job.source {
            Some(source) => Some(Rc::new(self.declared_topic(&source.to, &broker)?)),
            None => None,
        };
        Run::new(self.job, self.stop, &mut broker, database, topic).run(lost)
    }

    fn declared_topic(&self, name: &str, broker: &dyn Broker) -> cli::Result<DeclaredTopic> {
        let pipeline = self.job.pipeline;
        let topic = &pipeline.topics[name];
        let context = format!("writing topic {name}");
        let partition_count =
            self.stream.cluster.wait_for_topic(name).context(&context)?.topic_partitions().len();

        let registry = pipeline.kafka.as_ref().and_then(|kafka| kafka.registry.as_ref());
        let registry = self.registry.connect(registry, self.stop)?;
        let directory = kafka_options::document_directory(Some(self.job.document));
        let encoders = EncodingArgs::default().encoders(registry.as_ref(), name, Some(topic), directory)?;

        let declared = kafka_options::partitioner(topic);
        let connection = &self.stream.connection;
        let partitioner = if topic.key.is_empty() {
            kafka::Partitioner::Murmur2
        } else {
            topic_messages::choose_partitioner(connection, name, declared).context(&context)?
        };
        if declared.is_some() && partition_count > 1 && !topic.key.is_empty() {
            topic_messages::PartitionerCheck::new(connection, partitioner, true).run(name, &context)?;
        }

        Ok(DeclaredTopic {
            name: name.to_owned(),
            key: topic.key.clone(),
            partitioner,
            partition_count,
            max_message_bytes: broker.max_message_bytes(name)?,
            encoders,
        })
    }
}

/// Makes an attempt, and a second one if the log no longer has the stored position. That one gets the reason.
pub(crate) fn run_with_new_log(
    mut attempt: impl FnMut(Option<&str>) -> Result<(), Failure>,
) -> cli::Result<()> {
    let result = match attempt(None) {
        Err(Failure::Log(error)) if is_log_lost(&error) => {
            cli::warn(format!("{}; all tables are copied again", error.message));
            attempt(Some(&error.message))
        }
        result => result,
    };
    match result {
        Ok(()) => Ok(()),
        Err(Failure::Log(error)) if is_log_lost(&error) => {
            Err(Error::unavailable("reading the log", error).hint("the next run copies all tables again"))
        }
        Err(Failure::Log(error)) => Err(error).context("reading the log"),
        Err(Failure::Other(error)) => Err(error),
    }
}
