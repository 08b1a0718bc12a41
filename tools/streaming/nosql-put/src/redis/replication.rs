//! Decides how many replicas must acknowledge a write before it is counted.
//!
//! Redis replicates asynchronously, and a failover may promote any replica. So all replicas that are in sync
//! must acknowledge. When one stops, it may have just been promoted: it is given up only after the primary has
//! stayed the same for [`REPLICA_GRACE`]. A failover prefers the replica with the most data, so the last one is not
//! given up while it could be promoted.

use std::time::{Duration, Instant};

use redis::{Cmd, Value};

use super::connection::convert;
use super::error::{Error, Result};

/// The time for which a silent replica is waited for. It exceeds the default `cluster-node-timeout`, after
/// which a primary that is cut off refuses writes.
const REPLICA_GRACE: Duration = Duration::from_secs(20);

const WAIT_TIMEOUT_MS: u32 = 1000;

/// The lag above which a replica is not in sync, as in the default of `min-replicas-max-lag`.
const MAX_LAG_SECONDS: u64 = 10;

/// The way in which the replicas of a primary are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Census {
    Info,
    /// A `WAIT` for more replicas than there are. It is slower, but `INFO` is in the ACL category `@dangerous`.
    Wait,
    /// The URL sets the number.
    Fixed,
}

/// The replication state of one primary. It outlives connections.
#[derive(Debug)]
pub(super) struct Replication {
    required: u32,
    /// The number below which no replica is given up.
    min_required: u32,
    has_given_up_replicas: bool,
    census: Census,
    counted_at: Option<Instant>,
    /// The time of the first `WAIT` that fell short since the last success.
    lagging_since: Option<Instant>,
}

impl Replication {
    /// Starts with the number from the URL, or else with the one from discovery.
    pub(super) fn new(fixed: Option<u32>, discovered: usize) -> Self {
        let required = fixed.unwrap_or_else(|| u32::try_from(discovered).unwrap_or(u32::MAX));
        let census = if fixed.is_some() { Census::Fixed } else { Census::Info };
        Self {
            required,
            min_required: 0,
            has_given_up_replicas: false,
            census,
            counted_at: None,
            lagging_since: None,
        }
    }

    /// Notes whether a failover could promote a replica now, even one that is not in sync.
    pub(super) fn set_promotable(&mut self, has_promotable_replica: bool) {
        if self.census != Census::Fixed {
            self.min_required = u32::from(has_promotable_replica);
            self.required = self.required.max(self.min_required);
        }
    }

    /// Whether writes need a `WAIT`.
    pub(super) fn is_required(&self) -> bool {
        self.required > 0
    }

    /// Whether the primary has or had a replica that could take its place.
    pub(super) fn has_had_replicas(&self) -> bool {
        self.is_required() || self.has_given_up_replicas
    }

    /// Makes a count due at once, for a new connection.
    pub(super) fn expire_count(&mut self) {
        self.counted_at = None;
    }

    /// Returns the command that counts the replicas, if that is due. Replicas may be added at any time.
    pub(super) fn count_command(&mut self) -> Option<Cmd> {
        let is_due = |seconds| self.counted_at.is_none_or(|at| at.elapsed().as_secs() >= seconds);
        let command = match self.census {
            Census::Info if is_due(1) => redis::cmd("INFO").arg("replication").take(),
            // No primary has 1000 replicas, so this returns after 100 ms with the number that have answered.
            Census::Wait if is_due(10) => redis::cmd("WAIT").arg(1000).arg(100).take(),
            _ => return None,
        };
        self.counted_at = Some(Instant::now());
        Some(command)
    }

    /// Takes the reply to [`Self::count_command`]. It never lowers the requirement.
    pub(super) fn record_count(&mut self, reply: Value) {
        let count = match reply {
            Value::Int(count) => Ok(u32::try_from(count).unwrap_or_default()),
            reply => convert::<String>(reply).map(|info| count_synced_replicas(&info)),
        };

        match count {
            Ok(count) => self.required = self.required.max(count),
            Err(error) if self.census == Census::Info && error.is_unsupported_command() => {
                self.census = Census::Wait;
                self.counted_at = None;
            }
            // Other errors also strike the writes that follow.
            Err(_) => {}
        }
    }

    pub(super) fn wait_command(&self) -> Cmd {
        redis::cmd("WAIT").arg(self.required).arg(WAIT_TIMEOUT_MS).take()
    }

    /// Takes the reply to [`Self::wait_command`], and succeeds if the writes before it may be counted.
    pub(super) fn record_wait(&mut self, reply: Value) -> Result<()> {
        match convert::<u32>(reply) {
            Ok(acknowledged) if acknowledged >= self.required => self.lagging_since = None,
            Ok(acknowledged) => {
                self.lagging_since.get_or_insert_with(Instant::now);
                return Err(Error::Unreplicated { acknowledged, required: self.required });
            }
            Err(Error::Reply(text)) if text.starts_with("NOPERM") || text.contains("unknown command") => {
                if self.census == Census::Fixed {
                    return Err(Error::Reply(text));
                }
                return Err(Error::WaitRefused);
            }
            // UNBLOCKED, or WAIT on what is now a replica.
            Err(Error::Reply(text)) => return Err(Error::NoPrimary(text)),
            Err(error) => return Err(error),
        }

        Ok(())
    }

    /// Lowers the requirement if the grace period is over, until the replicas are counted again. Returns
    /// whether it did.
    pub(super) fn give_up_lagging_replicas(&mut self) -> bool {
        let is_over = self.census != Census::Fixed
            && self.required > self.min_required
            && self.lagging_since.is_some_and(|at| at.elapsed() >= REPLICA_GRACE);
        if is_over {
            self.required = self.min_required;
            self.lagging_since = None;
            self.has_given_up_replicas = true;
        }
        is_over
    }
}

/// Counts the lines of `INFO replication` such as `slave0:ip=…,port=…,state=online,offset=…,lag=0`.
fn count_synced_replicas(info: &str) -> u32 {
    let is_synced = |line: &&str| {
        let lag = line.split(',').find_map(|field| field.strip_prefix("lag=")?.parse::<u64>().ok());
        line.starts_with("slave")
            && line.contains("state=online")
            && lag.is_none_or(|lag| lag <= MAX_LAG_SECONDS)
    };
    u32::try_from(info.lines().filter(is_synced).count()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_that_load_or_lag_are_not_counted() {
        let info = "role:master\r\nconnected_slaves:3\r\n\
            slave0:ip=::1,port=1,state=online,offset=9,lag=1\r\n\
            slave1:ip=::1,port=2,state=send_bulk,offset=0,lag=0\r\n\
            slave2:ip=::1,port=3,state=online,offset=2,lag=25\r\n";
        assert_eq!(count_synced_replicas(info), 1);
    }

    #[test]
    fn a_replica_that_disappears_is_required_until_the_grace_is_over() {
        let mut replication = Replication::new(None, 0);
        replication.record_count(Value::Int(2));
        replication.record_count(Value::Int(1));
        assert_eq!(
            replication.record_wait(Value::Int(1)),
            Err(Error::Unreplicated { acknowledged: 1, required: 2 })
        );
        assert!(!replication.give_up_lagging_replicas());

        replication.lagging_since = Instant::now().checked_sub(REPLICA_GRACE);
        assert!(replication.give_up_lagging_replicas());
        replication.record_count(Value::Int(1));
        assert_eq!(replication.record_wait(Value::Int(1)), Ok(()));
    }

    #[test]
    fn the_last_replica_is_required_while_it_could_be_promoted() {
        let mut replication = Replication::new(None, 0);
        replication.set_promotable(true);
        assert!(replication.record_wait(Value::Int(0)).is_err());

        replication.lagging_since = Instant::now().checked_sub(REPLICA_GRACE);
        assert!(!replication.give_up_lagging_replicas());

        replication.set_promotable(false);
        assert!(replication.give_up_lagging_replicas());
        assert!(!replication.is_required());
    }

    #[test]
    fn a_number_from_the_url_is_never_lowered() {
        let mut replication = Replication::new(Some(1), 0);
        assert!(replication.record_wait(Value::Int(0)).is_err());
        replication.lagging_since = Instant::now().checked_sub(REPLICA_GRACE);
        assert!(!replication.give_up_lagging_replicas());
    }
}
