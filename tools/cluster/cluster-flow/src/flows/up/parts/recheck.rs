//! The end of an apply: the check `traffic`, and the comparisons that had to wait for the API.

use records::Status;

use super::Verify;
use crate::flows::up::{Up, comparison};
use crate::hosts::Hosts;
use crate::outcome::Outcome;
use crate::part::Part;
use crate::reply::{HostFinding, Hosted};
use crate::run::Run;

pub(in crate::flows::up) struct Recheck;

impl Recheck {
    /// Whether this part repeats the comparison that the finding is from, so that the preflight need not report it.
    pub(in crate::flows::up) fn repeats(run: &Run, finding: &HostFinding) -> bool {
        Self.is_needed(run) && lacks_result(finding)
    }
}

fn lacks_result(finding: &HostFinding) -> bool {
    finding.status == Status::Unknown
}

impl Part<Up> for Recheck {
    /// The nodes whose API server has not responded. An earlier part may bring it back.
    type Checked = Hosts;

    fn name(&self) -> &'static str {
        ""
    }

    fn is_needed(&self, run: &Run) -> bool {
        !run.is_plan()
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.selected().joined()
    }

    fn preflight(&self, run: &mut Run, up: &mut Up, hosts: &Hosts) -> Outcome<Hosts> {
        let unknown: Vec<_> = up.differences(run).filter(|finding| lacks_result(finding)).cloned().collect();
        up.expects_change |= !unknown.is_empty();
        Ok(hosts.named(unknown.iter().map(Hosted::host)))
    }

    fn plan(&self, _: &mut Run, _: &mut Up, _: &Hosts, _: Hosts) -> Outcome {
        Ok(())
    }

    fn apply(&self, run: &mut Run, up: &mut Up, _: &Hosts, unanswered: Hosts) -> Outcome {
        if run.has_rolled || up.selects(&Verify) {
            run.verify_traffic()?;
        }
        let findings = comparison::compare_settings(run, up, &unanswered)?;
        run.findings.differences.extend(findings);
        run.report_differences()
    }
}
