//! Identifies the account and region that an apply changed.

use std::time::{Duration, SystemTime};

use crate::ServiceClient;
use file_transaction::objects::ServerIdentity;
use serde_json::Value;

/// The time by which the clock of AWS may be ahead of the local one.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(2);
/// The longest gap between two writes of an apply, or between the last write and that of the journal.
const MAX_WRITE_GAP: Duration = Duration::from_mins(1);

/// Identifies the region, endpoint and account. Without STS, a long-term access key stands in for the
/// account. So apply records both, and undo compares the key only if it cannot determine the account.
pub fn server_identity(client: &ServiceClient, is_undo: bool) -> ServerIdentity {
    let options = client.options();
    let endpoint = client.custom_endpoint().unwrap_or_else(|| "AWS".to_owned());
    let mut identity = ServerIdentity::new("region", &options.region).with("endpoint", endpoint);
    let account = client.account_id();
    if let Some(key_id) = options.credentials.long_term_key_id()
        && !(is_undo && account.is_some())
    {
        let access_key_hash = files::sha256_hex(key_id.as_bytes());
        identity = identity.with("access key hash", format!("{access_key_hash:.12}"));
    }

    match account {
        Some(account) => identity.with("account", account),
        None => identity,
    }
}

/// Parses a timestamp of the AWS JSON protocols: seconds since 1970.
pub fn parse_epoch_time(seconds: &Value) -> Option<SystemTime> {
    SystemTime::UNIX_EPOCH.checked_add(Duration::try_from_secs_f64(seconds.as_f64()?).ok()?)
}

/// Checks that an apply made the last modification of resources: its writes closely precede the last write of
/// its journal.
#[derive(Debug, Default)]
pub struct WriteTimes {
    earliest_write_at: Option<SystemTime>,
}

impl WriteTimes {
    /// Whether the apply that ended at `applied_at` made this modification. Call it for the last write
    /// first. If the server reports no time, the content has to suffice.
    pub fn accept(&mut self, name: &str, modified_at: Option<SystemTime>, applied_at: SystemTime) -> bool {
        let Some(modified_at) = modified_at else { return true };
        let earliest_write_at = self.earliest_write_at.unwrap_or(applied_at);
        let is_late = modified_at.duration_since(applied_at).is_ok_and(|gap| gap > MAX_CLOCK_SKEW);
        let is_early = earliest_write_at.duration_since(modified_at).is_ok_and(|gap| gap > MAX_WRITE_GAP);
        if is_late || is_early {
            let modified_at = values::time::format_millis(modified_at);
            let applied_at = values::time::format_millis(applied_at);
            fault::log::warn_with_hint(
                format!("{name} was last modified at {modified_at}, the journal at {applied_at}"),
                format!(
                    "if account and region are right, correct the journal's time: touch -d {modified_at} FILE"
                ),
            );
            return false;
        }

        self.earliest_write_at = Some(earliest_write_at.min(modified_at));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_a_chain_of_writes_that_ends_at_the_journal() {
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        let accepts_all = |times: &[u64]| {
            let mut writes = WriteTimes::default();
            times.iter().all(|time| writes.accept("a", Some(at(*time)), at(1000)))
        };
        assert!(accepts_all(&[1001, 960, 910, 860]));
        assert!(!accepts_all(&[860]), "the source of a copy");
        assert!(!accepts_all(&[1030]), "a later copy");
    }
}
