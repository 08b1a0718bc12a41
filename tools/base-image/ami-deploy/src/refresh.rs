//! Starts, follows and cancels the instance refresh of a group.

use std::time::Duration;

use cli::{Context, Error};
use plan_apply::RefusedChange;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::fleet::Fleet;

/// The initial and the maximum interval between polls of an instance refresh.
const POLL_INTERVALS: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(20));

/// An instance refresh, as Auto Scaling returns it.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct InstanceRefresh {
    status: String,
    percentage_complete: Option<String>,
    status_reason: Option<String>,
}

impl InstanceRefresh {
    /// Returns the failure to report for a finished refresh of `group`; `None` if it succeeded.
    fn failure(&self, group: &str) -> Option<RefusedChange> {
        if self.status == "Successful" {
            return None;
        }
        Some(RefusedChange {
            name: format!("machines/{group}"),
            reason: self.to_string(),
            fix: Some("see why machines do not become healthy, then apply again, or undo".to_owned()),
        })
    }

    pub(crate) fn is_running(&self) -> bool {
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
    /// Fetches the most recent instance refresh of a group.
    pub(crate) fn newest_refresh(&mut self, name: &str) -> cli::Result<Option<InstanceRefresh>> {
        const OPERATION: &str = "DescribeInstanceRefreshes";
        let context = format!("looking at the refresh of {name}");
        let request = json!({"AutoScalingGroupName": name, "MaxRecords": 1});
        let response = self.autoscaling.call(OPERATION, &request).context(&context)?;
        Ok(aws::parse_optional_field::<Vec<_>>(OPERATION, &response, "InstanceRefreshes")
            .context(&context)?
            .into_iter()
            .next())
    }

    /// Polls the most recent refresh until it ends, and returns its final state.
    fn wait_for_refresh(&mut self, name: &str) -> cli::Result<Option<InstanceRefresh>> {
        for attempt in 1.. {
            let Some(refresh) = self.newest_refresh(name)? else { return Ok(None) };
            if !refresh.is_running() {
                return Ok(Some(refresh));
            }

            cli::verbose(format!("{name}: {refresh}"));
            let interval = POLL_INTERVALS.0.saturating_mul(attempt).min(POLL_INTERVALS.1);
            if !self.autoscaling.wait(interval) {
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

    /// Replaces the instances that run another image, and waits for the result. Returns the failure if the
    /// refresh does not succeed.
    pub(crate) fn refresh(&mut self, name: &str, object: &Value) -> cli::Result<Option<RefusedChange>> {
        let context = format!("refreshing {name}");
        let mut request = json!({"AutoScalingGroupName": name});
        if self.newest_refresh(name)?.is_some_and(|refresh| refresh.is_running()) {
            if self.is_undo {
                self.autoscaling.call("CancelInstanceRefresh", &request).context(&context)?;
            }
            let finished_refresh = self.wait_for_refresh(name)?;
            // That refresh may have started before the template changed, so check the images that run now.
            if self.running_images(name)? == object["images"] {
                return Ok(finished_refresh
                    .filter(|_| !self.is_undo)
                    .and_then(|refresh| refresh.failure(name)));
            }
        }

        request["Preferences"] = json!({"SkipMatching": true});
        self.autoscaling.call_once("StartInstanceRefresh", &request).context(&context)?;
        Ok(self.wait_for_refresh(name)?.and_then(|refresh| refresh.failure(name)))
    }
}
