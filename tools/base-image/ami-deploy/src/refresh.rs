//! Starts, follows and cancels the instance refresh of a group.

use std::time::Duration;

use cli::{Context, Error};
use plan_apply::RefusedChange;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::fleet::Fleet;

/// The pauses between two looks at a refresh: the first ones are short.
const PAUSES: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(20));

#[derive(Debug, Deserialize)]
struct DescribeRefreshesResponse {
    #[serde(rename = "InstanceRefreshes", default, deserialize_with = "aws::empty_as_default")]
    refreshes: Vec<InstanceRefresh>,
}

/// An instance refresh, as Auto Scaling returns it.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct InstanceRefresh {
    status: String,
    percentage_complete: Option<String>,
    status_reason: Option<String>,
}

impl InstanceRefresh {
    /// Why an ended refresh of this group has not done its work.
    fn failure(&self, group: &str) -> Option<RefusedChange> {
        (self.status != "Successful").then(|| RefusedChange {
            name: format!("machines/{group}"),
            reason: self.to_string(),
            fix: Some("see why machines do not become healthy, then apply again, or undo".to_owned()),
        })
    }

    pub(crate) fn runs(&self) -> bool {
        ["Pending", "InProgress", "Cancelling", "RollbackInProgress", "Baking"].contains(&&*self.status)
    }
}

impl std::fmt::Display for InstanceRefresh {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "refresh {}", self.status)?;
        if let Some(percentage) = &self.percentage_complete {
            write!(f, " at {percentage} %")?;
        }
        match self.status_reason.as_deref() {
            None | Some("") => Ok(()),
            Some(reason) => write!(f, ": {reason}"),
        }
    }
}

impl Fleet {
    /// The newest refresh of a group: its status, how far it is in percent, and why.
    pub(crate) fn newest_refresh(&mut self, name: &str) -> cli::Result<Option<InstanceRefresh>> {
        const OPERATION: &str = "DescribeInstanceRefreshes";
        let doing = format!("looking at the refresh of {name}");
        let request = json!({"AutoScalingGroupName": name, "MaxRecords": 1});
        let response = self.autoscaling.call(OPERATION, &request).context(&doing)?;
        let response: DescribeRefreshesResponse = aws::parse_response(OPERATION, response).context(&doing)?;
        Ok(response.refreshes.into_iter().next())
    }

    /// Follows the newest refresh to its end.
    fn follow(&mut self, name: &str) -> cli::Result<Option<InstanceRefresh>> {
        for looks in 1.. {
            let Some(refresh) = self.newest_refresh(name)? else { return Ok(None) };
            if !refresh.runs() {
                return Ok(Some(refresh));
            }
            cli::verbose(format!("{name}: {refresh}"));
            let pause = PAUSES.0.saturating_mul(looks).min(PAUSES.1);
            if !self.autoscaling.wait(pause) {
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
    pub(crate) fn refresh(&mut self, name: &str, object: &Value) -> cli::Result<Option<RefusedChange>> {
        let doing = format!("refreshing {name}");
        let asked = json!({"AutoScalingGroupName": name});
        if self.newest_refresh(name)?.is_some_and(|refresh| refresh.runs()) {
            if self.is_undo {
                self.autoscaling.call("CancelInstanceRefresh", &asked).context(&doing)?;
            }
            let ended = self.follow(name)?;
            // It may have begun before the template changed.
            if self.running_images(name)? == object["images"] {
                return Ok(ended.filter(|_| !self.is_undo).and_then(|refresh| refresh.failure(name)));
            }
        }
        let mut asked = asked;
        asked["Preferences"] = json!({"SkipMatching": true});
        self.autoscaling.call_once("StartInstanceRefresh", &asked).context(&doing)?;
        Ok(self.follow(name)?.and_then(|refresh| refresh.failure(name)))
    }
}
