//! Removes a leftover, as far as it is provably the pipeline's. Each removal can be repeated.

use capture_stream::{FormerStep, HEARTBEAT_INTERVAL, Stream, now_ms};
use cli::{Context, Error};
use copies::{Login, Store};
use database::Url;
use database::load::{quote_identifier, quote_literal};
use kafka::{Admin, Connection};
use lake_options::Access;
use pipeline::{Capture, Pipeline, SecretRef, Sink};

use super::LeftOver;
use crate::applied::{Remains, parse_sink};
use crate::captured::Captured;

/// The entries by which the checkpoint of a query or a window is recognized.
const CHECKPOINT_ENTRIES: [&str; 3] = ["job/", "offsets/", "metadata"];

pub(crate) struct Remover<'a> {
    pub(crate) pipeline: &'a Pipeline,
    pub(crate) captured: &'a Captured,
    pub(crate) remains: &'a [Remains],
    pub(crate) connection: &'a Connection,
    pub(crate) admin: &'a Admin,
    pub(crate) access: &'a Access<'a>,
}

impl Remover<'_> {
    pub(crate) fn remove(&self, left_over: &LeftOver) -> cli::Result<()> {
        match left_over {
            LeftOver::Table { capture, name, topic } => self.remove_table(capture, name, topic),
            LeftOver::Step(step) => self.remove_step(step),
            LeftOver::Recorded(Remains::Copies { sink, topics }) => {
                self.remove_former_copies(&parse_sink(sink)?, topics)
            }
            LeftOver::Recorded(Remains::Topics { step, topics }) => {
                if topics.iter().any(|topic| self.captured.live_topics().contains(topic)) {
                    return Err(still_running(step));
                }
                topics.iter().try_for_each(|topic| self.delete_with_rejects(topic))
            }
            LeftOver::Recorded(Remains::Checkpoint { step, url }) => {
                self.remove_checkpoint(step, url.as_deref())
            }
            LeftOver::Recorded(Remains::Database { .. }) => Ok(()),
        }
    }

    fn remove_table(&self, capture: &str, name: &str, topic: &str) -> cli::Result<()> {
        let step = &self.captured.0[capture];
        if !step.state.tables[name].is_left_over {
            return Err(still_running(capture));
        }
        if self.pipeline.topics.contains_key(topic) {
            return Err(Error::invalid(
                format!("removing {capture}/{name}"),
                format!("the document still has the topic {topic}"),
            ));
        }

        for sink in &self.pipeline.sinks {
            if self.captured.copied_topics(self.pipeline, sink).contains(topic) {
                match Store::open(sink, self.access.stop, |lake| self.access.open_step(lake))? {
                    Some(store) => store.drop_table(&self.pipeline.name, topic)?,
                    None => leave_to_user(sink),
                }
            }
        }
        self.delete_with_rejects(topic)
    }

    fn remove_former_copies(&self, sink: &Sink, topics: &[String]) -> cli::Result<()> {
        let Some(store) = Store::open(sink, self.access.stop, |lake| self.access.open_step(lake))? else {
            leave_to_user(sink);
            return Ok(());
        };

        for topic in topics {
            let Some(identity) = store.identity(topic)? else { continue };
            if !self.is_in_use(topic, &identity)? {
                store.drop_table(&self.pipeline.name, topic)?;
            }
        }
        Ok(())
    }

    /// Whether a present sink has this very table, under another URL.
    fn is_in_use(&self, topic: &str, identity: &str) -> cli::Result<bool> {
        for sink in &self.pipeline.sinks {
            if self.captured.copied_topics(self.pipeline, sink).contains(topic)
                && let Some(store) = Store::open(sink, self.access.stop, |lake| self.access.open_step(lake))?
                && store.identity(topic)?.as_deref() == Some(identity)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn remove_step(&self, step: &FormerStep) -> cli::Result<()> {
        let heartbeat = step.state.source.heartbeat;
        let silence_ms = u128::from(now_ms().saturating_sub(heartbeat.at_ms));
        if !heartbeat.is_finished && silence_ms < 3 * HEARTBEAT_INTERVAL.as_millis() {
            return Err(still_running(&step.name));
        }
        if let Some(slot) = step.slot() {
            self.drop_slot(slot)?;
        }

        // The topic of a source is a declared one, which `--prune-messages` deletes.
        if step.state.checkpoint.is_none() {
            let used = self.captured.live_topics();
            for table in step.state.tables.values().filter(|table| !table.topic.is_empty()) {
                if !used.contains(&table.topic) && !self.pipeline.topics.contains_key(&table.topic) {
                    self.delete_with_rejects(&table.topic)?;
                }
            }
        }

        let former = Capture { name: step.name.clone(), ..Capture::default() };
        let stream = Stream::by_own_name(self.pipeline, &former, self.connection.clone())?;
        self.delete_topic(&stream.held_topic())?;
        self.delete_topic(&stream.state_topic())
    }

    /// Drops the slot `SERVER/DATABASE/SLOT` in the database that has this identity, unless a present step reads it.
    fn drop_slot(&self, identity: &str) -> cli::Result<()> {
        let (database, slot) = identity.rsplit_once('/').unwrap_or_default();
        if self.pipeline.all_captures().iter().any(|capture| capture.slot.as_deref() == Some(slot)) {
            return Ok(());
        }

        let context = format!("dropping the slot {slot}");
        let (system, name) = database.split_once('/').unwrap_or_default();
        for login in self.logins()? {
            if !matches!(&login.url, Url::Postgres(server) if server.database == name) {
                continue;
            }

            let session = login.session()?;
            let system_query = format!(
                "SELECT 1 FROM pg_control_system() WHERE system_identifier::text = {}",
                quote_literal(system)
            );

            // A user who may not read the identifier has stored none.
            if !system.is_empty() && session.query(&system_query).context(&context)?.is_empty() {
                continue;
            }

            let slot_name = quote_literal(slot);
            let drop = format!(
                "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = {slot_name} AND database = current_database()"
            );
            session.query(&drop).context(&context)?;

            let own_publication = format!(
                "SELECT 1 FROM pg_publication WHERE pubname = {slot_name} AND pubname ^@ 'bareplane_' AND pubowner = current_user::regrole"
            );
            if !session.query(&own_publication).context(&context)?.is_empty() {
                session.execute(&format!("DROP PUBLICATION {}", quote_identifier(slot))).context(&context)?;
            }
            return Ok(());
        }

        Err(Error::invalid(context, format!("no URL leads to its database {name}"))
            .hint("add that to `databases` again"))
    }

    /// Returns the logins to the document's databases, and to those of former steps.
    fn logins(&self) -> cli::Result<Vec<Login>> {
        let mut logins = Vec::new();
        for database in self.pipeline.databases.values().filter(|database| database.driver.is_none()) {
            logins.push(Login::new(&database.url, database.password.as_ref(), self.access.stop)?);
        }
        for remains in self.remains {
            let Remains::Database { url, password } = remains else { continue };
            let password: Option<SecretRef> = password.as_ref().and_then(|text| text.parse().ok());
            logins.push(Login::new(url, password.as_ref(), self.access.stop)?);
        }
        Ok(logins)
    }

    fn remove_checkpoint(&self, step: &str, url: Option<&str>) -> cli::Result<()> {
        let context = format!("removing the checkpoint of {step}");
        let url = url.unwrap_or_default().replacen("s3a://", "s3://", 1);
        let directory =
            url.strip_prefix("file:").map(|path| std::path::Path::new(path.trim_start_matches("//")));
        let is_reachable = url.starts_with("s3://") || directory.is_some_and(std::path::Path::is_dir);

        if is_reachable
            && self.access.store(&url, &context)?.clear_if_it_has(&CHECKPOINT_ENTRIES).context(&context)?
        {
            return directory.map_or(Ok(()), std::fs::remove_dir_all).context(context);
        }

        cli::warn_with_hint(
            format!("the checkpoint of {step} is not on this machine, and is no longer recorded"),
            "delete the step's volume, or its folder in the state directory",
        );
        Ok(())
    }

    fn delete_with_rejects(&self, topic: &str) -> cli::Result<()> {
        self.delete_topic(&Pipeline::reject_topic(topic))?;
        self.delete_topic(topic)
    }

    fn delete_topic(&self, topic: &str) -> cli::Result<()> {
        match self.admin.delete_topics(&[topic]) {
            Err(kafka::Error::NoSuchTopic(_)) => Ok(()),
            result => result.context(format!("deleting topic {topic}")),
        }
    }
}

fn still_running(step: &str) -> Error {
    Error::unavailable(
        format!("removing what {step} has left"),
        "the step has not taken up this document yet",
    )
    .hint("start the pipeline with this document, and repeat this command")
}

fn leave_to_user(sink: &Sink) {
    cli::warn_with_hint(
        format!("the tables of {} are not dropped, and are no longer recorded", sink.name()),
        "Redshift and key-value stores do not show who has created a table; drop it yourself",
    );
}
