//! Commits the published records together with the state, and reports the progress.

use std::time::Instant;

use capture_stream::{Entry, HEARTBEAT_INTERVAL, Heartbeat, Phase, SourceState, now_ms};

use super::{Failure, Run, Table};

impl Run<'_> {
    /// Whether a commit may show a part of a snapshot. The next run would start that snapshot again.
    pub(super) fn may_commit(&self) -> bool {
        self.copying.is_none() || self.job.may_repeat_snapshot()
    }

    /// Whether a report or a written message waits for a commit.
    pub(super) fn is_commit_due(&self, is_finished: bool) -> bool {
        self.is_report_due(is_finished) || self.broker.has_uncommitted()
    }

    fn is_report_due(&self, is_finished: bool) -> bool {
        is_finished || self.reported_at.is_none_or(|time| time.elapsed() >= HEARTBEAT_INTERVAL)
    }

    pub(super) fn commit(&mut self, is_busy: bool, is_finished: bool) -> Result<(), Failure> {
        let is_report_due = self.is_report_due(is_finished);
        let heartbeat = Heartbeat { at_ms: now_ms(), is_finished };
        if !self.may_commit() {
            if is_report_due {
                self.report_without_commit(heartbeat)?;
            }
            return Ok(());
        }

        self.save_tables()?;
        if !is_report_due && !is_busy && !self.broker.has_uncommitted() {
            return Ok(());
        }

        self.state.heartbeat = heartbeat;
        if let Some(log) = &self.source.log {
            self.state.log = Some(log.position());
        }

        self.save_source()?;

        if let Some(log) = &mut self.source.log {
            log.confirm()?;
            if is_report_due {
                self.state.retained_bytes = log.retained_bytes()?;
            }
            if is_finished {
                self.save_source()?;
            }
        }

        if is_report_due {
            self.write_metrics(is_finished)?;
        }
        Ok(())
    }

    /// `self.state` changes only in a commit, so this repeats the committed positions.
    fn report_without_commit(&mut self, heartbeat: Heartbeat) -> cli::Result<()> {
        let state = SourceState { heartbeat, ..self.state.clone() };
        self.broker.put_at_once(&Entry::Source(Box::new(state)))?;
        self.write_metrics(false)
    }

    pub(super) fn save_tables(&mut self) -> cli::Result<()> {
        self.seen_keys.save(self.broker)?;
        self.save_checkpoint()?;
        for (name, Table { state, saved, publisher, snapshot, .. }) in &mut self.tables {
            let bookmark = self.followed.get(name).map(|table| &table.bookmark);
            match (&mut state.phase, &snapshot, &publisher, bookmark) {
                (Phase::Copying { partial, .. }, Some(snapshot), Some(publisher), _) => {
                    *partial = snapshot.to_partial(publisher, bookmark).map(Box::new);
                }
                (Phase::Following(stored), _, _, Some(bookmark)) if **stored != *bookmark => {
                    (**stored).clone_from(bookmark);
                }
                _ => {}
            }

            if saved.as_ref() != Some(state) {
                self.broker.put(&Entry::Table(name.clone(), Some(Box::new(state.clone()))))?;
                *saved = Some(state.clone());
            }
            if let Some(publisher) = publisher
                && let Some(position) = publisher.position()
            {
                match self.state.positions.get_mut(publisher.topic()) {
                    Some(stored) => *stored = position,
                    None => _ = self.state.positions.insert(publisher.topic().to_owned(), position),
                }
            }
        }

        Ok(())
    }

    pub(super) fn save_source(&self) -> cli::Result<()> {
        self.broker.put(&Entry::Source(Box::new(self.state.clone())))?;
        self.broker.commit()
    }

    fn write_metrics(&mut self, is_finished: bool) -> cli::Result<()> {
        self.reported_at = Some(Instant::now());
        let written = self.job.write_metrics(self.published_rows, self.rejected_rows);
        if is_finished { written } else { written.or_else(cli::skip_metrics) }
    }
}
