//! The `SQLite` database that stores deliveries and their results.
//!
//! Several processes write to it: the receiver, and each process that runs a command. They take a file lock
//! in order of arrival, so that no writer waits for long and the database is never found busy.

use std::fs::OpenOptions;
use std::io::ErrorKind;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cli::{Context, Error};
use delivery_records::{HookEvent, HookState};
use gitlab_hook::{BuildAction, Webhook};
use rusqlite::hooks::Wal;
use rusqlite::types::{Assign, FromSql, FromSqlResult, ValueRef};
use rusqlite::{Connection, OptionalExtension, Row, ToSql, Transaction, TransactionBehavior, params};

/// The newest schema version of a spool.
const SCHEMA_VERSION: u32 = 1;

/// The partial indexes cover only pending and running events, so they stay small however many events are
/// kept.
const SCHEMA: &str = "
    create table events (
        id integer primary key autoincrement,
        key text not null unique,
        event text not null, project text, ref text, sha text, before text, mr_iid integer, user text,
        received_ms integer not null,
        state text not null, why text,
        due_ms integer not null, tries integer not null default 0, slot integer, exit_status integer,
        payload blob not null
    );
    create index pending on events (due_ms) where state = 'pending';
    create index pending_place on events (project, ref) where state = 'pending';
    create index running on events (project, ref) where state = 'running';
    create index due on events (due_ms);
    pragma user_version = 1;";

/// Added to spools of any age: releases that do not know this index still maintain it.
const HISTORY_INDEX: &str = "create index if not exists history on events (project, ref)";
/// The number of a ref's events with which a new one is compared.
const HISTORY_LENGTH: u32 = 50;

/// The key prefix of a delivery that has no ID, and is identified only by its body.
pub(crate) const BODY_KEY_PREFIX: &str = "body ";

const EVENT_COLUMNS: &str =
    "id, event, project, ref, sha, before, mr_iid, user, received_ms, state, why, tries, exit_status";

/// A received webhook, which must be stored before it is acknowledged.
#[derive(Debug)]
pub(crate) struct Delivery {
    pub(crate) deduplication_key: String,
    pub(crate) hook: Webhook,
    pub(crate) payload: Vec<u8>,
}

/// The result of storing a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Receipt {
    pub(crate) id: u64,
    pub(crate) state: HookState,
    /// Whether the delivery had been received before.
    pub(crate) is_duplicate: bool,
}

/// An event that is marked as running, with the payload that GitLab sent.
#[derive(Debug)]
pub(crate) struct ClaimedEvent {
    pub(crate) event: HookEvent,
    pub(crate) payload: Vec<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CommandResult {
    pub(crate) state: HookState,
    pub(crate) reason: Option<&'static str>,
    pub(crate) exit_status: Option<i32>,
    /// The delay before the next attempt, if the state is pending.
    pub(crate) retry_delay: Duration,
}

#[derive(Debug)]
pub(crate) struct Spool {
    path: PathBuf,
    database: Connection,
    /// The size of the write-ahead log after this connection's last commit.
    wal_pages: Arc<AtomicU32>,
}

pub(crate) fn unix_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

fn to_millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

impl Spool {
    /// Opens the spool at `path`, and creates it if necessary.
    pub(crate) fn open(path: &Path) -> cli::Result<Self> {
        let context = format!("opening the spool {}", path.display());
        // SQLite gives its sidecar files the same mode. An existing file is not opened here: closing it would
        // release the locks of any connection that this process already has.
        match OpenOptions::new().write(true).create_new(true).mode(0o600).open(path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            created => drop(created.context(&context)?),
        }

        let database = Connection::open(path).unavailable(&context)?;
        database.busy_timeout(Duration::from_secs(30)).unavailable(&context)?;
        let mut spool = Self { path: path.to_owned(), database, wal_pages: Arc::default() };
        spool.initialize().map_err(|error| match error.sqlite_error_code() {
            Some(rusqlite::ErrorCode::NotADatabase) => Error::invalid(&context, "not a spool of hook-recv"),
            _ => Error::unavailable(&context, error),
        })?;

        match spool.schema_version().unavailable(&context)? {
            SCHEMA_VERSION => {
                spool.database.execute_batch(HISTORY_INDEX).unavailable(&context)?;
                Ok(spool)
            }
            version => Err(files::Error::UnsupportedVersion {
                path: path.to_owned(),
                version: version.into(),
                max_version: SCHEMA_VERSION.into(),
            })
            .context(context),
        }
    }

    pub(crate) fn open_existing(path: &Path) -> cli::Result<Self> {
        if path.exists() {
            return Self::open(path);
        }
        let context = format!("opening the spool {}", path.display());
        Err(Error::invalid(context, "no such file").hint("--spool must be the file of hook-recv"))
    }

    fn schema_version(&self) -> rusqlite::Result<u32> {
        self.database.query_row("pragma user_version", [], |row| row.get(0))
    }

    fn initialize(&mut self) -> rusqlite::Result<()> {
        self.database.pragma_update(None, "journal_mode", "wal")?;
        self.database.pragma_update(None, "synchronous", "full")?;

        // Checkpoints are left to `checkpoint`, so that they do not delay a write that a client waits for.
        self.database.pragma_update(None, "wal_autocheckpoint", 0)?;
        let wal_pages = Arc::clone(&self.wal_pages);
        self.database.wal_hook(Some(move |_: &mut Wal, pages| {
            wal_pages.store(u32::try_from(pages).unwrap_or_default(), Ordering::Relaxed);
            Ok(())
        }))?;
        if self.schema_version()? > 0 {
            return Ok(());
        }

        self.write(|transaction| {
            // Another process may have created the schema in the meantime.
            let version: u32 = transaction.query_row("pragma user_version", [], |row| row.get(0))?;
            if version == 0 { transaction.execute_batch(SCHEMA) } else { Ok(()) }
        })
    }

    /// Runs `work` in a transaction under the writers' lock. The changes are on disk when this returns.
    fn write<T>(&mut self, work: impl FnOnce(&Transaction) -> rusqlite::Result<T>) -> rusqlite::Result<T> {
        // If the lock fails, SQLite's own locking still applies, but it can make some writers wait for long.
        let _lock = files::Lock::acquire_blocking(&sidecar_path(&self.path, "turn")).ok();
        let transaction = self.database.transaction_with_behavior(TransactionBehavior::Immediate)?;
        let result = work(&transaction)?;
        transaction.commit().map(|()| result)
    }

    /// Stores deliveries in one transaction, and recognizes duplicates.
    pub(crate) fn store(&mut self, deliveries: &[Delivery]) -> rusqlite::Result<Vec<Receipt>> {
        let now = to_millis(unix_time());
        self.write(|transaction| {
            deliveries.iter().map(|delivery| store_delivery(transaction, delivery, now)).collect()
        })
    }

    /// Returns the IDs of the events whose command may start, longest waiting first.
    pub(crate) fn ready_events(&self, limit: usize) -> rusqlite::Result<Vec<u64>> {
        let mut query = self.database.prepare_cached(
            "select id from events as one where state = 'pending' and due_ms <= ? and not exists
                (select 1 from events where state = 'running' and project is one.project and ref is one.ref)
                order by due_ms limit ?",
        )?;
        let limit = i64::try_from(limit).unwrap_or(i64::MAX);
        query.query_map(params![to_millis(unix_time()), limit], |row| row.get(0))?.collect()
    }

    /// Marks an event as running in this slot; returns `None` if it can no longer be started.
    pub(crate) fn claim(&mut self, id: u64, slot: u32) -> rusqlite::Result<Option<ClaimedEvent>> {
        self.write(|transaction| {
            let updated_rows = transaction.execute(
                "update events as one set state = 'running', why = null, exit_status = null, tries = tries + 1, slot = ?2
                    where id = ?1 and state = 'pending' and not exists
                    (select 1 from events where state = 'running' and project is one.project and ref is one.ref)",
                params![id, slot],
            )?;
            if updated_rows == 0 {
                return Ok(None);
            }
            let query = format!("select {EVENT_COLUMNS}, payload from events where id = ?");
            let to_claimed = |row: &Row| Ok(ClaimedEvent { event: event_from_row(row)?, payload: row.get("payload")? });
            transaction.query_row(&query, [id], to_claimed).map(Some)
        })
    }

    /// Stores the result of an event's command.
    pub(crate) fn finish(&mut self, id: u64, result: &CommandResult) -> rusqlite::Result<()> {
        self.write(|transaction| {
            // If a newer event of the same ref arrived during the run, it replaces the retry.
            let newer_event_query = "select 1 from events as other where other.state = 'pending' and other.id <> ?1
                and other.project is events.project and other.ref is events.ref";
            let query = format!(
                "update events set state = case when ?2 = 'pending' and exists ({newer_event_query}) then 'joined' else ?2 end,
                    why = ?3, exit_status = ?4, due_ms = ?5 where id = ?1 and state = 'running'"
            );
            let due_ms = to_millis(unix_time() + result.retry_delay);
            transaction.execute(&query, params![id, SqlState(result.state), result.reason, result.exit_status, due_ms]).map(drop)
        })
    }

    /// Returns the ID and slot of each event that is recorded as running.
    pub(crate) fn running_events(&self) -> rusqlite::Result<Vec<(u64, u32)>> {
        let mut query =
            self.database.prepare_cached("select id, slot from events where state = 'running'")?;
        query.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?.collect()
    }

    /// Marks the running events of an abandoned slot as `cut_off`, and returns their IDs.
    pub(crate) fn mark_interrupted(&mut self, slot: u32) -> rusqlite::Result<Vec<u64>> {
        self.write(|transaction| {
            let mut query = transaction.prepare(
                "update events set state = 'cut_off' where state = 'running' and slot = ? returning id",
            )?;
            query.query_map([slot], |row| row.get(0))?.collect()
        })
    }

    /// Visits all events, oldest first.
    pub(crate) fn for_each_event(
        &self,
        mut visit: impl FnMut(HookEvent) -> cli::Result<()>,
    ) -> cli::Result<()> {
        let context = "reading the spool";
        let query = format!("select {EVENT_COLUMNS} from events order by id");
        let mut query = self.database.prepare(&query).unavailable(context)?;
        for row in query.query_map([], event_from_row).unavailable(context)? {
            visit(row.unavailable(context)?)?;
        }
        Ok(())
    }

    /// Makes an event pending again, unless it is running. Returns the updated event, or `None` if there is
    /// none.
    pub(crate) fn replay(&mut self, id: u64) -> rusqlite::Result<Option<HookEvent>> {
        let due_ms = to_millis(unix_time());
        self.write(|transaction| {
            // An event that waits for a retry becomes due immediately.
            transaction.execute(
                "update events set state = 'pending', why = null, tries = 0, due_ms = ?2 where id = ?1 and state <> 'running'",
                params![id, due_ms],
            )?;
            transaction.query_row(&format!("select {EVENT_COLUMNS} from events where id = ?"), [id], event_from_row).optional()
        })
    }

    /// Deletes the events that finished more than `age` ago.
    pub(crate) fn prune(&mut self, age: Duration) -> rusqlite::Result<usize> {
        let cutoff = to_millis(unix_time().saturating_sub(age));
        self.write(|transaction| {
            transaction.execute(
                "delete from events where due_ms < ? and state not in ('pending', 'running')",
                [cutoff],
            )
        })
    }

    /// Returns the size of the write-ahead log, in pages.
    pub(crate) fn wal_pages(&self) -> u32 {
        self.wal_pages.load(Ordering::Relaxed)
    }

    /// Checkpoints the write-ahead log: first while other processes keep writing, then the small remainder
    /// under the writers' lock. Only a complete checkpoint restarts the log, and overwriting it takes half
    /// the time of extending it.
    pub(crate) fn checkpoint(&self) -> rusqlite::Result<()> {
        let run_checkpoint = || self.database.query_row("pragma wal_checkpoint(passive)", [], |_| Ok(()));
        run_checkpoint()?;
        let _lock = files::Lock::acquire_blocking(&sidecar_path(&self.path, "turn")).ok();
        run_checkpoint()
    }

    pub(crate) fn pending_count(&self) -> rusqlite::Result<u32> {
        self.database.query_row("select count(*) from events where state = 'pending'", [], |row| row.get(0))
    }
}

/// Returns the path of a file next to the spool: `PATH-SUFFIX`.
pub(crate) fn sidecar_path(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!("-{suffix}"));
    name.into()
}

fn store_delivery(transaction: &Transaction, delivery: &Delivery, now: i64) -> rusqlite::Result<Receipt> {
    let Delivery { deduplication_key, hook, payload } = delivery;
    let mut select_by_key = transaction.prepare_cached("select id, state from events where key = ?")?;
    let existing_event = select_by_key
        .query_row([deduplication_key], |row| Ok((row.get(0)?, row.get::<_, SqlState>(1)?.0)))
        .optional()?;
    if let Some((id, state)) = existing_event {
        // The same push after a rollback has the same body, but is a new event.
        let is_pushed_again = deduplication_key.starts_with(BODY_KEY_PREFIX)
            && RefHistory::load(transaction, hook)?.is_continued_by(hook, id);
        if !is_pushed_again {
            return Ok(Receipt { id, state, is_duplicate: true });
        }
        // Keys are unique, so the earlier event must give up its key.
        transaction.execute("update events set key = key || ' ' || id where id = ?", [id])?;
    }

    let (state, reason) = match hook.action {
        BuildAction::Build if RefHistory::load(transaction, hook)?.is_ahead_of(hook) => {
            (HookState::Joined, Some("late"))
        }
        BuildAction::Build => (HookState::Pending, None),
        BuildAction::Ignore(reason) | BuildAction::Cancel(reason) => (HookState::Skipped, Some(reason)),
    };
    if state == HookState::Pending || matches!(hook.action, BuildAction::Cancel(_)) {
        // The newest event of a ref replaces the pending ones.
        transaction
            .prepare_cached(
                "update events set state = 'joined' where state = 'pending' and project is ? and ref is ?",
            )?
            .execute(params![hook.project, hook.git_ref])?;
    }

    transaction
        .prepare_cached(
            "insert into events (key, event, project, ref, sha, before, mr_iid, user, received_ms, state, why, due_ms, payload)
                values (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?9, ?12)",
        )?
        .execute(params![
            deduplication_key,
            hook.event,
            hook.project,
            hook.git_ref,
            hook.sha,
            hook.previous_sha,
            hook.merge_request,
            hook.user,
            now,
            SqlState(state),
            reason,
            payload
        ])?;
    let id = u64::try_from(transaction.last_insert_rowid()).unwrap_or_default();
    Ok(Receipt { id, state, is_duplicate: false })
}

/// The latest updates of a ref, newest first. GitLab sends webhooks in parallel and repeats failed ones, so
/// they arrive in any order.
struct RefHistory(Vec<RefUpdate>);

struct RefUpdate {
    id: u64,
    before: Option<String>,
    sha: Option<String>,
    is_skipped: bool,
    is_late: bool,
}

impl RefHistory {
    fn load(transaction: &Transaction, hook: &Webhook) -> rusqlite::Result<Self> {
        let mut query = transaction.prepare_cached(
            "select id, before, sha, state = 'skipped', why is 'late' from events
                where project is ? and ref is ? order by id desc limit ?",
        )?;
        let updates = query.query_map(params![hook.project, hook.git_ref, HISTORY_LENGTH], |row| {
            Ok(RefUpdate {
                id: row.get(0)?,
                before: row.get(1)?,
                sha: row.get(2)?,
                is_skipped: row.get(3)?,
                is_late: row.get(4)?,
            })
        })?;
        updates.collect::<rusqlite::Result<_>>().map(Self)
    }

    fn tip(&self) -> Option<&RefUpdate> {
        self.0.iter().find(|update| !update.is_late)
    }

    /// Whether the event starts at a commit to which the ref has moved since event `id`.
    fn is_continued_by(&self, hook: &Webhook, id: u64) -> bool {
        self.tip()
            .is_some_and(|tip| tip.id > id && tip.sha == hook.previous_sha && hook.sha != hook.previous_sha)
    }

    /// Whether a push that followed this event was accepted before it. A rollback is not late: it starts at
    /// the tip, or returns to a commit that another push had brought.
    fn is_ahead_of(&self, hook: &Webhook) -> bool {
        let has_successor =
            hook.sha.is_some() && self.0.iter().any(|update| !update.is_skipped && update.before == hook.sha);
        let is_rollback = self.tip().is_some_and(|tip| tip.sha == hook.previous_sha)
            || self.0.iter().any(|update| update.sha == hook.sha && update.before != hook.previous_sha);
        has_successor && !is_rollback
    }
}

fn event_from_row(row: &Row) -> rusqlite::Result<HookEvent> {
    let received_at = UNIX_EPOCH + Duration::from_millis(row.get("received_ms")?);
    Ok(HookEvent {
        id: row.get("id")?,
        event: row.get("event")?,
        project: row.get("project")?,
        git_ref: row.get("ref")?,
        sha: row.get("sha")?,
        before: row.get("before")?,
        mr_iid: row.get("mr_iid")?,
        user: row.get("user")?,
        received_at: cli::rfc3339(received_at).to_string(),
        state: row.get::<_, SqlState>("state")?.0,
        why: row.get("why")?,
        tries: row.get("tries")?,
        exit_status: row.get("exit_status")?,
        payload: None,
    })
}

/// An event state, which the database stores by the name that records use.
struct SqlState(HookState);

const STATE_NAMES: [(HookState, &str); 7] = [
    (HookState::Pending, "pending"),
    (HookState::Running, "running"),
    (HookState::Done, "done"),
    (HookState::Failed, "failed"),
    (HookState::Skipped, "skipped"),
    (HookState::Joined, "joined"),
    (HookState::CutOff, "cut_off"),
];

impl ToSql for SqlState {
    fn to_sql(&self, target: Assign) -> rusqlite::Result<()> {
        state_name(self.0).to_sql(target)
    }
}

impl FromSql for SqlState {
    fn column_result(value: ValueRef<'_>) -> FromSqlResult<Self> {
        let stored_name = value.as_str()?;
        let state = STATE_NAMES.iter().find(|(_, name)| *name == stored_name).map(|(state, _)| Self(*state));
        state.ok_or(rusqlite::types::FromSqlError::InvalidType)
    }
}

pub(crate) fn state_name(state: HookState) -> &'static str {
    STATE_NAMES.iter().find(|(candidate, _)| *candidate == state).map_or("", |(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn push(key: &str, before: &str, sha: &str, action: BuildAction) -> Delivery {
        let some = |text: &str| Some(text.to_owned());
        let hook = Webhook {
            event: "push".to_owned(),
            project: some("shop/api"),
            git_ref: some("refs/heads/main"),
            target_branch: None,
            sha: some(sha),
            previous_sha: some(before),
            merge_request: None,
            user: None,
            action,
        };
        Delivery { deduplication_key: key.to_owned(), hook, payload: b"{}".to_vec() }
    }

    fn spool() -> (tempfile::TempDir, Spool) {
        let dir = tempfile::tempdir().unwrap();
        let spool = Spool::open(&dir.path().join("s")).unwrap();
        (dir, spool)
    }

    fn states(spool: &Spool) -> Vec<&'static str> {
        let mut states = Vec::new();
        spool
            .for_each_event(|event| {
                states.push(state_name(event.state));
                Ok(())
            })
            .unwrap();
        states
    }

    const DONE_RESULT: CommandResult = CommandResult {
        state: HookState::Done,
        reason: None,
        exit_status: Some(0),
        retry_delay: Duration::ZERO,
    };

    #[test]
    fn recognizes_a_duplicate_delivery() {
        let (_dir, mut spool) = spool();
        let receipts = spool
            .store(&[push("a", "0", "1", BuildAction::Build), push("a", "0", "1", BuildAction::Build)])
            .unwrap();
        assert_eq!((receipts[0].id, receipts[0].is_duplicate), (receipts[1].id, false));
        assert!(receipts[1].is_duplicate);
        spool.claim(receipts[0].id, 1).unwrap().unwrap();
        spool.finish(receipts[0].id, &DONE_RESULT).unwrap();

        assert_eq!(
            spool.store(&[push("a", "0", "1", BuildAction::Build)]).unwrap()[0].state,
            HookState::Done
        );
    }

    #[test]
    fn the_latest_push_of_a_ref_wins_in_any_arrival_order() {
        let (_dir, mut spool) = spool();
        spool
            .store(&[push("a", "0", "1", BuildAction::Build), push("b", "1", "2", BuildAction::Build)])
            .unwrap();
        assert_eq!(states(&spool), ["joined", "pending"]);

        // A late delivery of the earlier push, then a rollback.
        spool.store(&[push("c", "0", "1", BuildAction::Build)]).unwrap();
        assert_eq!(states(&spool), ["joined", "pending", "joined"]);
        spool.store(&[push("d", "2", "1", BuildAction::Build)]).unwrap();
        assert_eq!(states(&spool), ["joined", "joined", "joined", "pending"]);
        spool.store(&[push("e", "1", "0", BuildAction::Cancel("deleted"))]).unwrap();
        assert_eq!(states(&spool)[3..], ["joined", "skipped"]);
    }

    /// Delivers a push and completes its command; returns whether the command was started.
    fn is_built(spool: &mut Spool, key: &str, before: &str, sha: &str) -> bool {
        let id = spool.store(&[push(key, before, sha, BuildAction::Build)]).unwrap()[0].id;
        let is_started = spool.claim(id, 1).unwrap().is_some();
        spool.finish(id, &DONE_RESULT).unwrap();
        is_started
    }

    #[test]
    fn a_push_that_arrives_after_its_successor_has_finished_is_not_built() {
        let (_dir, mut spool) = spool();
        assert!(is_built(&mut spool, "c", "2", "3"));
        assert!(!is_built(&mut spool, "b", "1", "2"));
        assert!(!is_built(&mut spool, "a", "0", "1"));
        assert!(is_built(&mut spool, "d", "3", "4"));
    }

    #[test]
    fn a_rollback_over_several_pushes_is_built() {
        let (_dir, mut spool) = spool();
        assert!(is_built(&mut spool, "a", "0", "1"));
        spool.store(&[push("b", "1", "2", BuildAction::Build)]).unwrap();
        spool.claim(2, 1).unwrap().unwrap();
        spool
            .store(&[push("c", "2", "3", BuildAction::Build), push("d", "3", "1", BuildAction::Build)])
            .unwrap();
        assert_eq!(states(&spool), ["done", "running", "joined", "pending"]);

        // The event of the push to 9 was lost.
        assert_eq!(
            spool.store(&[push("e", "9", "2", BuildAction::Build)]).unwrap()[0].state,
            HookState::Pending
        );
    }

    #[test]
    fn the_same_body_after_a_rollback_is_a_new_push() {
        let (_dir, mut spool) = spool();
        assert!(is_built(&mut spool, "body a", "1", "2"));
        assert!(!is_built(&mut spool, "body a", "1", "2"));
        assert!(is_built(&mut spool, "body b", "2", "1"));
        assert!(is_built(&mut spool, "body a", "1", "2"));
        assert!(!is_built(&mut spool, "body a", "1", "2"));
    }

    #[test]
    fn runs_one_command_per_ref_and_queues_the_next() {
        let (_dir, mut spool) = spool();
        spool.store(&[push("a", "0", "1", BuildAction::Build)]).unwrap();
        assert_eq!(spool.ready_events(9).unwrap(), [1]);
        assert_eq!(spool.claim(1, 1).unwrap().unwrap().payload, b"{}");
        assert!(spool.claim(1, 2).unwrap().is_none(), "it was started before");
        spool.store(&[push("b", "1", "2", BuildAction::Build)]).unwrap();
        assert!(spool.ready_events(9).unwrap().is_empty() && spool.claim(2, 2).unwrap().is_none());

        // The event is due for a retry, but a newer one replaces it.
        spool
            .finish(1, &CommandResult { state: HookState::Pending, exit_status: Some(3), ..DONE_RESULT })
            .unwrap();
        assert_eq!(states(&spool), ["joined", "pending"]);
        assert_eq!(spool.ready_events(9).unwrap(), [2]);
    }

    #[test]
    fn an_interrupted_event_is_marked_and_can_be_replayed() {
        let (_dir, mut spool) = spool();
        spool.store(&[push("a", "0", "1", BuildAction::Build)]).unwrap();
        spool.claim(1, 3).unwrap().unwrap();
        assert_eq!(spool.running_events().unwrap(), [(1, 3)]);
        assert!(spool.mark_interrupted(2).unwrap().is_empty());
        assert_eq!(spool.mark_interrupted(3).unwrap(), [1]);
        assert_eq!(states(&spool), ["cut_off"]);
        assert_eq!(spool.replay(1).unwrap().unwrap().state, HookState::Pending);
        assert!(spool.replay(2).unwrap().is_none());
        assert_eq!(spool.prune(Duration::ZERO).unwrap(), 0, "a pending event is not pruned");
    }

    #[test]
    fn checkpoint_restarts_the_wal_and_reopening_keeps_the_locks() {
        let (dir, mut spool) = spool();
        for key in 0..9 {
            spool.store(&[push(&key.to_string(), "0", "1", BuildAction::Build)]).unwrap();
        }

        let pages_before = spool.wal_pages();
        Spool::open(&dir.path().join("s")).unwrap().checkpoint().unwrap();
        spool.store(&[push("a", "0", "1", BuildAction::Build)]).unwrap();
        assert!(spool.wal_pages() < pages_before, "{pages_before} pages, and then {}", spool.wal_pages());

        let locks = std::fs::read_to_string("/proc/locks").unwrap();
        let file = std::fs::metadata(dir.path().join("s")).unwrap();
        let inode = std::os::unix::fs::MetadataExt::ino(&file);
        assert!(
            locks.contains(&format!(":{inode} ")),
            "without the lock, another process would delete the WAL"
        );
    }

    #[test]
    fn rejects_a_newer_schema_and_a_non_database_file() {
        let (dir, spool) = spool();
        spool.database.pragma_update(None, "user_version", 99).unwrap();
        let error = Spool::open(&dir.path().join("s")).unwrap_err();
        assert!(error.status() == 2 && error.to_string().contains("newer release (version 99"), "{error}");
        let text_file = dir.path().join("other");
        std::fs::write(&text_file, "a text that is long enough to be no empty database, and is none")
            .unwrap();
        assert_eq!(Spool::open(&text_file).unwrap_err().status(), 2);
    }
}
