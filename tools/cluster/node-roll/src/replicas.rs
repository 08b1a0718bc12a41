//! The lock and the copies of the journal, on the control planes, etcd hosts and balancers.
//!
//! They are on the hosts' disks and not in the API, which a roll may itself take away. A run needs the locks of
//! a majority of these hosts, and a write needs a majority too, so any two runs have a host in common.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use maintenance::Refusal;
use platform::{Host, Role};

use crate::cluster::Cluster;
use crate::failure::{Failure, Kind, LOCKED, Result};
use crate::journal::{FORMAT_VERSION, Journal};
use crate::protocol::{Request, Stored};

/// The time for which a write is retried if it reaches no majority.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// Whether the host keeps a copy of the journal.
pub(crate) fn is_replica(host: &Host) -> bool {
    host.roles.iter().any(|role| !matches!(role, Role::Worker | Role::Monitor))
}

/// The newest journal on the hosts that answered.
pub(crate) struct Reading {
    pub(crate) journal: Option<Journal>,
    /// The holder of the lock, if that is another run.
    pub(crate) holder: Option<String>,
    /// The hosts that did not answer.
    absent: Vec<(String, Failure)>,
}

impl Reading {
    pub(crate) fn unfinished(&self) -> Option<&Journal> {
        self.journal.as_ref().filter(|journal| !journal.is_finished)
    }
}

fn replica_names<'a>(cluster: &Cluster<'a>) -> Vec<&'a str> {
    cluster.platform.hosts.iter().filter(|host| is_replica(host)).map(|host| host.name.as_str()).collect()
}

/// Reads the journal without a lock.
pub(crate) fn read(cluster: &Cluster) -> Result<Reading> {
    let names = replica_names(cluster);
    let replies =
        cluster.in_parallel(&names, |name| cluster.call(name, &Request::ReadJournal { holder: None }));
    combine(cluster, names.into_iter().zip(replies))
}

fn combine<'a>(
    cluster: &Cluster,
    replies: impl Iterator<Item = (&'a str, Result<Stored>)>,
) -> Result<Reading> {
    let mut copies = Vec::new();
    let mut absent = Vec::new();
    for (name, reply) in replies {
        match reply {
            Ok(stored) => copies.push(stored),
            Err(failure) if failure.kind == Kind::Unavailable => absent.push((name.to_owned(), failure)),
            Err(failure) => return Err(failure),
        }
    }

    if copies.is_empty() && !absent.is_empty() {
        return Err(absent.swap_remove(0).1);
    }

    let holder = copies.iter().find_map(|stored| stored.holder.clone());
    let journals = copies.into_iter().filter_map(|stored| stored.journal);
    let journal = journals.max_by_key(|journal| (journal.epoch, journal.sequence));
    let reading = Reading { journal, holder, absent };

    match reading.unfinished() {
        Some(journal) if journal.cluster != cluster.platform.cluster.name => {
            let reason = format!("the hosts have an unfinished roll of the cluster {}", journal.cluster);
            Err(Refusal::new("other-target", reason).with_hint("use that cluster's platform document").into())
        }
        _ => Ok(reading),
    }
}

/// The journal of a run that holds the lock.
pub(crate) struct Replicas<'a> {
    cluster: &'a Cluster<'a>,
    names: Vec<&'a str>,
    holder: &'a str,
    state: Mutex<State>,
}

struct State {
    journal: Journal,
    /// The hosts that failed last time. They are tried only if a majority needs them.
    absent: BTreeSet<String>,
}

impl<'a> Replicas<'a> {
    /// Takes the lock and reads the journal. If a majority is missing because the journal's own roll has taken a
    /// host down, waits for it until `timeout`.
    pub(crate) fn lock(cluster: &'a Cluster<'a>, holder: &'a str, timeout: Duration) -> Result<Self> {
        let names = replica_names(cluster);
        let has_majority = |reading: &Reading| reading.absent.len() * 2 < names.len();
        // `wait_for` repeats the attempt after an outer `Err`. An inner result, good or bad, is final.
        let mut reading = cluster.wait_for(timeout, || {
            let result = lock_reachable(cluster, &names, holder);
            let Some(reading) = result.as_ref().ok().filter(|reading| !has_majority(reading)) else {
                return Ok(result);
            };
            let is_active = |name: &String| reading.unfinished().is_some_and(|j| j.active.contains_key(name));
            match reading.absent.iter().find(|(name, _)| is_active(name)) {
                Some((_, failure)) => Err(failure.clone()),
                None => Ok(result),
            }
        })??;

        if !has_majority(&reading) {
            let hint = "the lock needs a majority of the control planes, etcd hosts and balancers";
            return Err(reading.absent.swap_remove(0).1.or_hint(hint));
        }

        let mut journal = reading.journal.unwrap_or(Journal { is_finished: true, ..Journal::default() });
        journal.version = FORMAT_VERSION;
        journal.epoch += 1;
        let absent = reading.absent.into_iter().map(|(name, _)| name).collect();
        Ok(Self { cluster, names, holder, state: Mutex::new(State { journal, absent }) })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn read<T>(&self, read: impl FnOnce(&Journal) -> T) -> T {
        read(&self.state().journal)
    }

    /// Notes that a host answers again, so that the next write includes it.
    pub(crate) fn rejoin(&self, host: &str) {
        self.state().absent.remove(host);
    }

    /// Changes the journal, and writes it if it differs.
    pub(crate) fn update(&self, change: impl FnOnce(&mut Journal)) -> Result {
        let mut state = self.state();
        let mut journal = state.journal.clone();
        change(&mut journal);
        if journal == state.journal {
            return Ok(());
        }

        journal.sequence += 1;
        state.journal = journal.clone();
        let request = Request::WriteJournal { holder: self.holder.to_owned(), journal: Box::new(journal) };
        // An outer `Err` means that no majority was reached, and all hosts are tried again. An inner `Err` means that
        // another run has the lock, which is final.
        let result = self.cluster.wait_for(WRITE_TIMEOUT, || {
            let names: Vec<_> = self.names.iter().filter(|name| !state.absent.contains(**name)).collect();
            let replies = self.cluster.in_parallel(&names, |name| self.cluster.call::<()>(name, &request));
            let mut last_failure = None;
            for (name, failure) in
                names.iter().zip(replies).filter_map(|(name, reply)| Some((name, reply.err()?)))
            {
                if failure.code == LOCKED {
                    return Ok(Err(failure));
                }
                state.absent.insert((**name).to_owned());
                last_failure = Some(failure);
            }

            match last_failure {
                Some(failure) if state.absent.len() * 2 >= self.names.len() => {
                    state.absent.clear();
                    Err(failure)
                }
                _ => Ok(Ok(())),
            }
        });
        result.flatten().map_err(|failure| failure.within("writing the journal"))
    }
}

/// Locks the hosts that answer. They are locked in the document's order, so that one of two runs gets them all.
fn lock_reachable(cluster: &Cluster, names: &[&str], holder: &str) -> Result<Reading> {
    let absent = read(cluster)?.absent;
    let mut replies = Vec::new();
    for name in names {
        let reply = match absent.iter().find(|(absent_name, _)| absent_name == name) {
            Some((_, failure)) => Err(failure.clone()),
            None => cluster.call(name, &Request::ReadJournal { holder: Some(holder.to_owned()) }),
        };
        match reply {
            Err(failure) if failure.code == LOCKED => return Err(failure),
            reply => replies.push((*name, reply)),
        }
    }

    combine(cluster, replies.into_iter())
}
