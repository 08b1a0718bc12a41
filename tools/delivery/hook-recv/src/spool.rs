//! Where deliveries are kept, and what became of them.
//!
//! Several processes write: who receives, and whoever runs a command. They take turns, in the order in
//! which they came, so that nobody waits for long and the database is never found busy.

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
use rusqlite::types::{FromSql, FromSqlResult, ToSqlOutput, ValueRef};
use rusqlite::{Connection, OptionalExtension, Row, ToSql, Transaction, TransactionBehavior, params};

/// The newest form of a spool.
const VERSION: u32 = 1;

/// The partial indexes hold what waits or runs, however much is kept.
const FORM: &str = "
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

/// Starts the key of a delivery that has no ID, and is known only by its body.
pub(crate) const BODY_KEY: &str = "body ";

const FIELDS: &str =
    "id, event, project, ref, sha, before, mr_iid, user, received_ms, state, why, tries, exit_status";

/// What came, and has to be kept before anybody is told so.
#[derive(Debug)]
pub(crate) struct Delivery {
    /// By what it is known again.
    pub(crate) key: String,
    pub(crate) hook: Webhook,
    pub(crate) payload: Vec<u8>,
}

/// What became of a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Taken {
    pub(crate) id: u64,
    pub(crate) state: HookState,
    /// Whether it had come before.
    pub(crate) is_again: bool,
}

/// An event, with what GitLab sent.
#[derive(Debug)]
pub(crate) struct Work {
    pub(crate) event: HookEvent,
    pub(crate) payload: Vec<u8>,
}

/// How a command ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ended {
    pub(crate) state: HookState,
    pub(crate) why: Option<&'static str>,
    pub(crate) exit_status: Option<i32>,
    /// How long it waits for another try, if it is pending.
    pub(crate) pause: Duration,
}

#[derive(Debug)]
pub(crate) struct Spool {
    path: PathBuf,
    database: Connection,
    /// How long the log was after our last change.
    log_pages: Arc<AtomicU32>,
}

/// The time since 1970.
pub(crate) fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

fn millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

impl Spool {
    /// The spool of this file; a new one if there is none.
    pub(crate) fn open(path: &Path) -> cli::Result<Self> {
        let doing = format!("opening the spool {}", path.display());
        // SQLite gives the files it puts beside it the same mode. One that is there is left alone: to close it
        // would take away the locks of a connection that we have already.
        match OpenOptions::new().write(true).create_new(true).mode(0o600).open(path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            made => drop(made.context(&doing)?),
        }
        let database = Connection::open(path).unavailable(&doing)?;
        database.busy_timeout(Duration::from_secs(30)).unavailable(&doing)?;
        let mut spool = Self { path: path.to_owned(), database, log_pages: Arc::default() };
        spool.prepare().map_err(|error| match error.sqlite_error_code() {
            Some(rusqlite::ErrorCode::NotADatabase) => Error::invalid(&doing, "not a spool of hook-recv"),
            _ => Error::unavailable(&doing, error),
        })?;
        match spool.version().unavailable(&doing)? {
            VERSION => {
                spool.database.execute_batch(HISTORY_INDEX).unavailable(&doing)?;
                Ok(spool)
            }
            version => Err(files::Error::UnsupportedVersion {
                path: path.to_owned(),
                version: version.into(),
                max_version: VERSION.into(),
            })
            .context(doing),
        }
    }

    /// An existing spool, for who only looks.
    pub(crate) fn existing(path: &Path) -> cli::Result<Self> {
        if path.exists() {
            return Self::open(path);
        }
        let doing = format!("opening the spool {}", path.display());
        Err(Error::invalid(doing, "no such file").hint("--spool must be the file of hook-recv"))
    }

    fn version(&self) -> rusqlite::Result<u32> {
        self.database.query_row("pragma user_version", [], |row| row.get(0))
    }

    fn prepare(&mut self) -> rusqlite::Result<()> {
        self.database.pragma_update(None, "journal_mode", "wal")?;
        self.database.pragma_update(None, "synchronous", "full")?;
        // Nobody who is waited for moves what was written to its last place: `tidy` does.
        self.database.pragma_update(None, "wal_autocheckpoint", 0)?;
        let log_pages = Arc::clone(&self.log_pages);
        self.database.wal_hook(Some(move |_: &mut Wal, pages| {
            log_pages.store(u32::try_from(pages).unwrap_or_default(), Ordering::Relaxed);
            Ok(())
        }))?;
        if self.version()? > 0 {
            return Ok(());
        }
        self.write(|spool| {
            // Somebody else may have been quicker.
            let version: u32 = spool.query_row("pragma user_version", [], |row| row.get(0))?;
            if version == 0 { spool.execute_batch(FORM) } else { Ok(()) }
        })
    }

    /// Writes, in turn, all or nothing. It is on the disk when this returns.
    fn write<T>(&mut self, work: impl FnOnce(&Transaction) -> rusqlite::Result<T>) -> rusqlite::Result<T> {
        // Without a lock SQLite's own holds: it makes some wait for long.
        let _turn = files::Lock::acquire_blocking(&beside(&self.path, "turn")).ok();
        let transaction = self.database.transaction_with_behavior(TransactionBehavior::Immediate)?;
        let done = work(&transaction)?;
        transaction.commit().map(|()| done)
    }

    /// Keeps deliveries. What came before is known again.
    pub(crate) fn take(&mut self, deliveries: &[Delivery]) -> rusqlite::Result<Vec<Taken>> {
        let now = millis(now());
        self.write(|spool| deliveries.iter().map(|delivery| take(spool, delivery, now)).collect())
    }

    /// The events whose command may start now, those that wait longest first.
    pub(crate) fn startable(&self, most: usize) -> rusqlite::Result<Vec<u64>> {
        let mut query = self.database.prepare_cached(
            "select id from events as one where state = 'pending' and due_ms <= ? and not exists
                (select 1 from events where state = 'running' and project is one.project and ref is one.ref)
                order by due_ms limit ?",
        )?;
        let most = i64::try_from(most).unwrap_or(i64::MAX);
        query.query_map(params![millis(now()), most], |row| row.get(0))?.collect()
    }

    /// Marks an event as running, in this slot; none if it is not to be started any more.
    pub(crate) fn begin(&mut self, id: u64, slot: u32) -> rusqlite::Result<Option<Work>> {
        self.write(|spool| {
            let begun = spool.execute(
                "update events as one set state = 'running', why = null, exit_status = null, tries = tries + 1, slot = ?2
                    where id = ?1 and state = 'pending' and not exists
                    (select 1 from events where state = 'running' and project is one.project and ref is one.ref)",
                params![id, slot],
            )?;
            if begun == 0 {
                return Ok(None);
            }
            let query = format!("select {FIELDS}, payload from events where id = ?");
            let work = |row: &Row| Ok(Work { event: event(row)?, payload: row.get("payload")? });
            spool.query_row(&query, [id], work).map(Some)
        })
    }

    /// Tells how a command ended.
    pub(crate) fn end(&mut self, id: u64, ended: &Ended) -> rusqlite::Result<()> {
        self.write(|spool| {
            // While it ran a later one may have come: then that takes its turn.
            let later = "select 1 from events as other where other.state = 'pending' and other.id <> ?1
                and other.project is events.project and other.ref is events.ref";
            let query = format!(
                "update events set state = case when ?2 = 'pending' and exists ({later}) then 'joined' else ?2 end,
                    why = ?3, exit_status = ?4, due_ms = ?5 where id = ?1 and state = 'running'"
            );
            let due = millis(now() + ended.pause);
            spool.execute(&query, params![id, Word(ended.state), ended.why, ended.exit_status, due]).map(drop)
        })
    }

    /// Tells of events that are said to run, and where.
    pub(crate) fn running(&self) -> rusqlite::Result<Vec<(u64, u32)>> {
        let mut query =
            self.database.prepare_cached("select id, slot from events where state = 'running'")?;
        query.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?.collect()
    }

    /// Nobody is in this slot: what is said to run there was cut off. Tells which events these are.
    pub(crate) fn cut_off(&mut self, slot: u32) -> rusqlite::Result<Vec<u64>> {
        self.write(|spool| {
            let mut query = spool.prepare(
                "update events set state = 'cut_off' where state = 'running' and slot = ? returning id",
            )?;
            query.query_map([slot], |row| row.get(0))?.collect()
        })
    }

    /// Events, the newest last.
    pub(crate) fn each(&self, mut see: impl FnMut(HookEvent) -> cli::Result<()>) -> cli::Result<()> {
        let doing = "reading the spool";
        let query = format!("select {FIELDS} from events order by id");
        let mut query = self.database.prepare(&query).unavailable(doing)?;
        for found in query.query_map([], event).unavailable(doing)? {
            see(found.unavailable(doing)?)?;
        }
        Ok(())
    }

    /// Makes an event wait for its command once more. None if there is no such event; otherwise what it is then.
    pub(crate) fn replay(&mut self, id: u64) -> rusqlite::Result<Option<HookEvent>> {
        let due = millis(now());
        self.write(|spool| {
            // One that waits for another try need not wait any longer.
            spool.execute(
                "update events set state = 'pending', why = null, tries = 0, due_ms = ?2 where id = ?1 and state <> 'running'",
                params![id, due],
            )?;
            spool.query_row(&format!("select {FIELDS} from events where id = ?"), [id], event).optional()
        })
    }

    /// Forgets what is over for longer than this.
    pub(crate) fn forget(&mut self, age: Duration) -> rusqlite::Result<usize> {
        let before = millis(now().saturating_sub(age));
        self.write(|spool| {
            spool.execute(
                "delete from events where due_ms < ? and state not in ('pending', 'running')",
                [before],
            )
        })
    }

    /// How long the log of what was written lately is, in pages.
    pub(crate) fn log_pages(&self) -> u32 {
        self.log_pages.load(Ordering::Relaxed)
    }

    /// Moves what was written lately to its last place, while others write on. The little that they have
    /// written meanwhile is moved while they wait: only then does the log begin anew, and to write over it takes
    /// half the time of making it longer.
    pub(crate) fn tidy(&self) -> rusqlite::Result<()> {
        let tidy = || self.database.query_row("pragma wal_checkpoint(passive)", [], |_| Ok(()));
        tidy()?;
        let _turn = files::Lock::acquire_blocking(&beside(&self.path, "turn")).ok();
        tidy()
    }

    /// How many wait.
    pub(crate) fn pending(&self) -> rusqlite::Result<u32> {
        self.database.query_row("select count(*) from events where state = 'pending'", [], |row| row.get(0))
    }
}

/// A file that belongs to a spool.
pub(crate) fn beside(path: &Path, what: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!("-{what}"));
    name.into()
}

fn take(spool: &Transaction, delivery: &Delivery, now: i64) -> rusqlite::Result<Taken> {
    let Delivery { key, hook, payload } = delivery;
    let mut known = spool.prepare_cached("select id, state from events where key = ?")?;
    let found = known.query_row([key], |row| Ok((row.get(0)?, row.get::<_, Word>(1)?.0))).optional()?;
    if let Some((id, state)) = found {
        // The same push after a rollback has the same body.
        if !(key.starts_with(BODY_KEY) && History::load(spool, hook)?.is_continued_by(hook, id)) {
            return Ok(Taken { id, state, is_again: true });
        }
        spool.execute("update events set key = key || ' ' || id where id = ?", [id])?;
    }
    let (state, why) = match hook.action {
        BuildAction::Build if History::load(spool, hook)?.is_ahead_of(hook) => {
            (HookState::Joined, Some("late"))
        }
        BuildAction::Build => (HookState::Pending, None),
        BuildAction::Ignore(why) | BuildAction::Cancel(why) => (HookState::Skipped, Some(why)),
    };
    if state == HookState::Pending || matches!(hook.action, BuildAction::Cancel(_)) {
        // The latest wins.
        spool
            .prepare_cached(
                "update events set state = 'joined' where state = 'pending' and project is ? and ref is ?",
            )?
            .execute(params![hook.project, hook.git_ref])?;
    }
    spool
        .prepare_cached(
            "insert into events (key, event, project, ref, sha, before, mr_iid, user, received_ms, state, why, due_ms, payload)
                values (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?9, ?12)",
        )?
        .execute(params![
            key,
            hook.event,
            hook.project,
            hook.git_ref,
            hook.sha,
            hook.before,
            hook.merge_request,
            hook.user,
            now,
            Word(state),
            why,
            payload
        ])?;
    let id = u64::try_from(spool.last_insert_rowid()).unwrap_or_default();
    Ok(Taken { id, state, is_again: false })
}

/// The latest moves of a ref, newest first. GitLab sends webhooks in parallel and repeats failed ones, so
/// they arrive in any order.
struct History(Vec<Move>);

struct Move {
    id: u64,
    before: Option<String>,
    sha: Option<String>,
    is_skipped: bool,
    is_late: bool,
}

impl History {
    fn load(spool: &Transaction, hook: &Webhook) -> rusqlite::Result<Self> {
        let mut query = spool.prepare_cached(
            "select id, before, sha, state = 'skipped', why is 'late' from events
                where project is ? and ref is ? order by id desc limit ?",
        )?;
        let moves = query.query_map(params![hook.project, hook.git_ref, HISTORY_LENGTH], |row| {
            Ok(Move {
                id: row.get(0)?,
                before: row.get(1)?,
                sha: row.get(2)?,
                is_skipped: row.get(3)?,
                is_late: row.get(4)?,
            })
        })?;
        moves.collect::<rusqlite::Result<_>>().map(Self)
    }

    fn tip(&self) -> Option<&Move> {
        self.0.iter().find(|one| !one.is_late)
    }

    /// Whether the event starts at a commit to which the ref has moved since event `id`.
    fn is_continued_by(&self, hook: &Webhook, id: u64) -> bool {
        self.tip().is_some_and(|tip| tip.id > id && tip.sha == hook.before && hook.sha != hook.before)
    }

    /// Whether a push that followed this event was accepted before it. A rollback is not late: it starts at
    /// the tip, or returns to a commit that another push had brought.
    fn is_ahead_of(&self, hook: &Webhook) -> bool {
        let has_successor =
            hook.sha.is_some() && self.0.iter().any(|one| !one.is_skipped && one.before == hook.sha);
        let is_rollback = self.tip().is_some_and(|tip| tip.sha == hook.before)
            || self.0.iter().any(|one| one.sha == hook.sha && one.before != hook.before);
        has_successor && !is_rollback
    }
}

fn event(row: &Row) -> rusqlite::Result<HookEvent> {
    let received = UNIX_EPOCH + Duration::from_millis(row.get("received_ms")?);
    Ok(HookEvent {
        id: row.get("id")?,
        event: row.get("event")?,
        project: row.get("project")?,
        git_ref: row.get("ref")?,
        sha: row.get("sha")?,
        before: row.get("before")?,
        mr_iid: row.get("mr_iid")?,
        user: row.get("user")?,
        received_at: cli::rfc3339(received).to_string(),
        state: row.get::<_, Word>("state")?.0,
        why: row.get("why")?,
        tries: row.get("tries")?,
        exit_status: row.get("exit_status")?,
        payload: None,
    })
}

/// A state as the database and records have it.
struct Word(HookState);

const WORDS: [(HookState, &str); 7] = [
    (HookState::Pending, "pending"),
    (HookState::Running, "running"),
    (HookState::Done, "done"),
    (HookState::Failed, "failed"),
    (HookState::Skipped, "skipped"),
    (HookState::Joined, "joined"),
    (HookState::CutOff, "cut_off"),
];

impl ToSql for Word {
    fn to_sql(&self) -> rusqlite::Result<ToSqlOutput<'_>> {
        Ok(word(self.0).into())
    }
}

impl FromSql for Word {
    fn column_result(value: ValueRef<'_>) -> FromSqlResult<Self> {
        let text = value.as_str()?;
        let state = WORDS.iter().find(|(_, word)| *word == text).map(|(state, _)| Self(*state));
        state.ok_or(rusqlite::types::FromSqlError::InvalidType)
    }
}

pub(crate) fn word(state: HookState) -> &'static str {
    WORDS.iter().find(|(one, _)| *one == state).map_or("", |(_, word)| word)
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
            before: some(before),
            merge_request: None,
            user: None,
            action,
        };
        Delivery { key: key.to_owned(), hook, payload: b"{}".to_vec() }
    }

    fn spool() -> (tempfile::TempDir, Spool) {
        let folder = tempfile::tempdir().unwrap();
        let spool = Spool::open(&folder.path().join("s")).unwrap();
        (folder, spool)
    }

    fn states(spool: &Spool) -> Vec<&'static str> {
        let mut states = Vec::new();
        spool
            .each(|event| {
                states.push(word(event.state));
                Ok(())
            })
            .unwrap();
        states
    }

    const DONE: Ended =
        Ended { state: HookState::Done, why: None, exit_status: Some(0), pause: Duration::ZERO };

    #[test]
    fn a_delivery_that_comes_again_is_known() {
        let (_folder, mut spool) = spool();
        let taken = spool
            .take(&[push("a", "0", "1", BuildAction::Build), push("a", "0", "1", BuildAction::Build)])
            .unwrap();
        assert_eq!((taken[0].id, taken[0].is_again), (taken[1].id, false));
        assert!(taken[1].is_again);
        spool.begin(taken[0].id, 1).unwrap().unwrap();
        spool.end(taken[0].id, &DONE).unwrap();
        assert_eq!(spool.take(&[push("a", "0", "1", BuildAction::Build)]).unwrap()[0].state, HookState::Done);
    }

    #[test]
    fn the_latest_push_of_a_place_wins_in_whatever_order_they_come() {
        let (_folder, mut spool) = spool();
        spool
            .take(&[push("a", "0", "1", BuildAction::Build), push("b", "1", "2", BuildAction::Build)])
            .unwrap();
        assert_eq!(states(&spool), ["joined", "pending"]);
        // The push before that one, and then somebody who goes back.
        spool.take(&[push("c", "0", "1", BuildAction::Build)]).unwrap();
        assert_eq!(states(&spool), ["joined", "pending", "joined"]);
        spool.take(&[push("d", "2", "1", BuildAction::Build)]).unwrap();
        assert_eq!(states(&spool), ["joined", "joined", "joined", "pending"]);
        spool.take(&[push("e", "1", "0", BuildAction::Cancel("deleted"))]).unwrap();
        assert_eq!(states(&spool)[3..], ["joined", "skipped"]);
    }

    /// Delivers a push, and completes its command; returns whether there was one.
    fn is_built(spool: &mut Spool, key: &str, before: &str, sha: &str) -> bool {
        let id = spool.take(&[push(key, before, sha, BuildAction::Build)]).unwrap()[0].id;
        let is_started = spool.begin(id, 1).unwrap().is_some();
        spool.end(id, &DONE).unwrap();
        is_started
    }

    #[test]
    fn a_push_that_arrives_after_its_successor_has_finished_is_not_built() {
        let (_folder, mut spool) = spool();
        assert!(is_built(&mut spool, "c", "2", "3"));
        assert!(!is_built(&mut spool, "b", "1", "2"));
        assert!(!is_built(&mut spool, "a", "0", "1"));
        assert!(is_built(&mut spool, "d", "3", "4"));
    }

    #[test]
    fn a_rollback_over_several_pushes_is_built() {
        let (_folder, mut spool) = spool();
        assert!(is_built(&mut spool, "a", "0", "1"));
        spool.take(&[push("b", "1", "2", BuildAction::Build)]).unwrap();
        spool.begin(2, 1).unwrap().unwrap();
        spool
            .take(&[push("c", "2", "3", BuildAction::Build), push("d", "3", "1", BuildAction::Build)])
            .unwrap();
        assert_eq!(states(&spool), ["done", "running", "joined", "pending"]);
        // The event of the push to 9 was lost.
        assert_eq!(
            spool.take(&[push("e", "9", "2", BuildAction::Build)]).unwrap()[0].state,
            HookState::Pending
        );
    }

    #[test]
    fn the_same_body_after_a_rollback_is_a_new_push() {
        let (_folder, mut spool) = spool();
        assert!(is_built(&mut spool, "body a", "1", "2"));
        assert!(!is_built(&mut spool, "body a", "1", "2"));
        assert!(is_built(&mut spool, "body b", "2", "1"));
        assert!(is_built(&mut spool, "body a", "1", "2"));
        assert!(!is_built(&mut spool, "body a", "1", "2"));
    }

    #[test]
    fn one_command_runs_for_a_place_and_one_waits() {
        let (_folder, mut spool) = spool();
        spool.take(&[push("a", "0", "1", BuildAction::Build)]).unwrap();
        assert_eq!(spool.startable(9).unwrap(), [1]);
        assert_eq!(spool.begin(1, 1).unwrap().unwrap().payload, b"{}");
        assert!(spool.begin(1, 2).unwrap().is_none(), "it was started before");
        spool.take(&[push("b", "1", "2", BuildAction::Build)]).unwrap();
        assert!(spool.startable(9).unwrap().is_empty() && spool.begin(2, 2).unwrap().is_none());
        // It is to be tried again, but there is something newer.
        spool.end(1, &Ended { state: HookState::Pending, exit_status: Some(3), ..DONE }).unwrap();
        assert_eq!(states(&spool), ["joined", "pending"]);
        assert_eq!(spool.startable(9).unwrap(), [2]);
    }

    #[test]
    fn what_was_cut_off_is_told_and_can_be_asked_for_again() {
        let (_folder, mut spool) = spool();
        spool.take(&[push("a", "0", "1", BuildAction::Build)]).unwrap();
        spool.begin(1, 3).unwrap().unwrap();
        assert_eq!(spool.running().unwrap(), [(1, 3)]);
        assert!(spool.cut_off(2).unwrap().is_empty());
        assert_eq!(spool.cut_off(3).unwrap(), [1]);
        assert_eq!(states(&spool), ["cut_off"]);
        assert_eq!(spool.replay(1).unwrap().unwrap().state, HookState::Pending);
        assert!(spool.replay(2).unwrap().is_none());
        assert_eq!(spool.forget(Duration::ZERO).unwrap(), 0, "it waits");
    }

    #[test]
    fn the_log_begins_anew_once_it_was_tidied_and_a_second_opening_leaves_the_locks() {
        let (folder, mut spool) = spool();
        for key in 0..9 {
            spool.take(&[push(&key.to_string(), "0", "1", BuildAction::Build)]).unwrap();
        }
        let long = spool.log_pages();
        Spool::open(&folder.path().join("s")).unwrap().tidy().unwrap();
        spool.take(&[push("a", "0", "1", BuildAction::Build)]).unwrap();
        assert!(spool.log_pages() < long, "{long} pages, and then {}", spool.log_pages());
        let locks = std::fs::read_to_string("/proc/locks").unwrap();
        let file = std::fs::metadata(folder.path().join("s")).unwrap();
        let inode = std::os::unix::fs::MetadataExt::ino(&file);
        assert!(locks.contains(&format!(":{inode} ")), "whoever closes last would take the log away");
    }

    #[test]
    fn a_file_of_something_else_and_one_of_a_newer_release_are_refused() {
        let (folder, spool) = spool();
        spool.database.pragma_update(None, "user_version", 99).unwrap();
        let error = Spool::open(&folder.path().join("s")).unwrap_err();
        assert!(error.status() == 2 && error.to_string().contains("newer release (version 99"), "{error}");
        let other = folder.path().join("other");
        std::fs::write(&other, "a text that is long enough to be no empty database, and is none").unwrap();
        assert_eq!(Spool::open(&other).unwrap_err().status(), 2);
    }
}
