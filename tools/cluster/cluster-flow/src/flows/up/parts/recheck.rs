//! The end of an apply: the check `traffic`, and the comparisons that had to wait for the API.

use records::Status;

use super::Verify;
use crate::flows::up::{Up, comparison};
use crate::hosts::Hosts;
use crate::part::Part;
use crate::reply::Hosted;
use crate::run::{Outcome, Run};

pub(super) struct Recheck;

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
        let unknown: Vec<_> =
            run.findings.differences.extract_if(.., |finding| finding.status == Status::Unknown).collect();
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
        comparison::compare_settings(run, up, &unanswered)?;
        run.report_differences()
    }
}
