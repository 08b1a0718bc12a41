//! Starts, follows and cancels the instance refresh of a group.

use std::time::Duration;

use plan_apply::Refused;
use cli::{Context, Error};
use serde_json::{Value, json};

use crate::fleet::Fleet;

/// The pauses between two looks at a refresh: the first ones are short.
const PAUSES: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(20));

/// An instance refresh.
#[derive(Clone, Debug)]
pub(crate) struct Refresh {
    status: String,
    percent: String,
    why: String,
}

impl Refresh {
    /// Why an ended refresh of this group has not done its work.
    fn failure(&self, group: &str) -> Option<Refused> {
        (self.status != "Successful").then(|| Refused {
            name: format!("machines/{group}"),
            by: self.to_string(),
            fix: Some("see why machines do not become healthy, then apply again, or undo".to_owned()),
        })
    }

    pub(crate) fn runs(&self) -> bool {
        ["Pending", "InProgress", "Cancelling", "RollbackInProgress", "Baking"].contains(&&*self.status)
    }
}

impl std::fmt::Display for Refresh {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { status, percent, why } = self;
        write!(f, "refresh {status}")?;
        if !percent.is_empty() {
            write!(f, " at {percent} %")?;
        }
        if why.is_empty() { Ok(()) } else { write!(f, ": {why}") }
    }
}

impl Fleet {
    /// The newest refresh of a group: its status, how far it is in percent, and why.
    pub(crate) fn newest_refresh(&mut self, name: &str) -> cli::Result<Option<Refresh>> {
        let asked = json!({"AutoScalingGroupName": name, "MaxRecords": 1});
        let answer = self.groups.call("DescribeInstanceRefreshes", &asked);
        let answer = answer.doing(format!("looking at the refresh of {name}"))?;
        let text =
            |field: &str| answer["InstanceRefreshes"][0][field].as_str().unwrap_or_default().to_owned();
        let refresh = Refresh {
            status: text("Status"),
            percent: text("PercentageComplete"),
            why: text("StatusReason"),
        };
        Ok(Some(refresh).filter(|refresh| !refresh.status.is_empty()))
    }

    /// Follows the newest refresh to its end.
    fn follow(&mut self, name: &str) -> cli::Result<Option<Refresh>> {
        for looks in 1.. {
            let Some(refresh) = self.newest_refresh(name)? else { return Ok(None) };
            if !refresh.runs() {
                return Ok(Some(refresh));
            }
            cli::note(format!("{name}: {refresh}"));
            let pause = PAUSES.0.saturating_mul(looks).min(PAUSES.1);
            if !self.groups.wait(pause) {
                let hint =
                    "it continues by itself: run the same command to follow it, or `undo` to revert it";
                return Err(Error::unavailable(
                    format!("refreshing {name}"),
                    format!("{refresh}, and the time limit is reached"),
                )
                .hint(hint));
            }
        }
        Ok(None)
    }

    /// Replaces the machines that run another image; tells why it did not work.
    pub(crate) fn refresh(&mut self, name: &str, object: &Value) -> cli::Result<Option<Refused>> {
        let doing = format!("refreshing {name}");
        let asked = json!({"AutoScalingGroupName": name});
        if self.newest_refresh(name)?.is_some_and(|refresh| refresh.runs()) {
            if self.undoes {
                self.groups.call("CancelInstanceRefresh", &asked).doing(&doing)?;
            }
            let ended = self.follow(name)?;
            // It may have begun before the template changed.
            if self.running(name)? == object["images"] {
                return Ok(ended.filter(|_| !self.undoes).and_then(|refresh| refresh.failure(name)));
            }
        }
        let mut asked = asked;
        asked["Preferences"] = json!({"SkipMatching": true});
        self.groups.call_once("StartInstanceRefresh", &asked).doing(&doing)?;
        Ok(self.follow(name)?.and_then(|refresh| refresh.failure(name)))
    }
}
