//! Keeps the alarms that become due while Zabbix is away, and sends them when it is back.
//!
//! The runs of an outage are counted in a copy of the tracker, so they end no problem that Zabbix has open. A missed alarm
//! keeps its ID: if its failure lasts, the problem that it opens continues.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::problems::{self, Alarms, Situation};
use super::report::Report;
use super::tracker::Tracker;
use super::zabbix::Notice;

/// The deliveries that repeat a missed alarm, since Zabbix first has to create its item.
const DELIVERIES: u8 = 5;
/// Their IDs must fit into the list of open problems, beside the others.
const MAX_ALARMS: usize = 300;

#[derive(Serialize, Deserialize)]
struct MissedAlarm {
    notice: Notice,
    first_seen: String,
    last_seen: String,
    deliveries: u8,
}

/// The missed alarms of one Zabbix host.
pub(super) struct MissedAlarms {
    path: PathBuf,
    tracker_path: PathBuf,
    by_id: BTreeMap<String, MissedAlarm>,
}

impl MissedAlarms {
    /// Reads the files beside the tracker's own.
    pub(super) fn load(state_path: &Path) -> Self {
        let path = state_path.with_extension("missed");
        let stored = std::fs::read(&path).unwrap_or_default();
        let by_id = serde_json::from_slice(&stored).unwrap_or_default();
        Self { path, tracker_path: state_path.with_extension("outage"), by_id }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Counts a run of an outage. `delivered` is the tracker after the last run that Zabbix has got.
    pub(super) fn record(
        &mut self,
        reports: &[Report],
        situation: &Situation,
        delivered: &Tracker,
    ) -> files::Result<()> {
        let mut tracker = Tracker::read_recent(&self.tracker_path).unwrap_or_else(|| delivered.clone());
        let due = problems::evaluate(reports, situation, &mut tracker).notices;
        let now = Timestamp::now().strftime("%Y-%m-%d %H:%M UTC").to_string();

        for notice in due.into_iter().filter(|notice| !delivered.is_raised(&notice.id)) {
            let first_seen =
                self.by_id.remove(&notice.id).map_or_else(|| now.clone(), |alarm| alarm.first_seen);
            if self.by_id.len() >= MAX_ALARMS {
                cli::warn(format!(
                    "{MAX_ALARMS} alarms wait for Zabbix, so this one is not kept: {}",
                    notice.title
                ));
                continue;
            }
            let alarm = MissedAlarm { notice, first_seen, last_seen: now.clone(), deliveries: 0 };
            self.by_id.insert(alarm.notice.id.clone(), alarm);
        }

        files::write_state(&self.path, &self.by_id)?;
        tracker.save(&self.tracker_path)
    }

    /// Adds the missed alarms to those of this run.
    pub(super) fn add_to(&self, alarms: &mut Alarms) {
        for MissedAlarm { notice, first_seen, last_seen, .. } in self.by_id.values() {
            let mut notice = notice.clone();
            if !alarms.is_listed(&notice.id) {
                notice.title = format!("during an outage of Zabbix: {}", notice.title);
            }
            notice.text += &format!("\nSeen from {first_seen} to {last_seen}, while Zabbix was away.");
            alarms.add(notice);
        }
    }

    /// Notes a run that Zabbix has got, which ends the outage.
    pub(super) fn note_delivery(&mut self) -> files::Result<()> {
        self.by_id.retain(|_, alarm| {
            alarm.deliveries += 1;
            alarm.deliveries < DELIVERIES
        });

        files::remove(&self.tracker_path)?;
        if self.is_empty() { files::remove(&self.path) } else { files::write_state(&self.path, &self.by_id) }
    }
}

#[cfg(test)]
mod tests {
    use records::Status;

    use super::*;
    use crate::status::operation::Operation;
    use crate::status::problems::Counter;

    const SITUATION: Situation<'static> =
        Situation { counter: Counter::Host, operation: &Operation::None, is_working_time: true };

    fn failures(sites: &[&str]) -> [Report; 1] {
        let mut report = Report::new("urls");
        for site in sites {
            report.add(Status::Fail, "url", site, "it is down", "true");
        }
        [report]
    }

    /// Makes a run that Zabbix gets, and returns the titles of its alarms.
    fn deliver(path: &Path, tracker: &mut Tracker, sites: &[&str]) -> Vec<String> {
        let mut missed = MissedAlarms::load(path);
        let mut alarms = problems::evaluate(&failures(sites), &SITUATION, tracker);
        missed.add_to(&mut alarms);
        missed.note_delivery().unwrap();

        assert!(alarms.notices.iter().all(|notice| alarms.is_listed(&notice.id) && notice.delay.0 == 1));
        let mut titles: Vec<_> = alarms.notices.into_iter().map(|notice| notice.title).collect();
        titles.sort();
        titles
    }

    #[test]
    fn a_failure_within_an_outage_is_sent_afterwards_and_then_ends() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("problems");
        let mut tracker = Tracker::default();
        deliver(&path, &mut tracker, &["open"]);
        assert_eq!(deliver(&path, &mut tracker, &["open"]), ["open is down"]);

        let outage: [&[&str]; 3] = [&["open", "over", "brief"], &["open", "over", "lasting"], &["lasting"]];
        for sites in outage {
            MissedAlarms::load(&path).record(&failures(sites), &SITUATION, &tracker).unwrap();
        }

        for _ in 0..DELIVERIES {
            let titles = deliver(&path, &mut tracker, &["lasting"]);
            assert_eq!(titles, ["during an outage of Zabbix: over is down", "lasting is down"]);
        }
        assert_eq!(deliver(&path, &mut tracker, &["lasting"]), ["lasting is down"]);
        assert_eq!(directory.path().read_dir().unwrap().count(), 0);
    }
}
