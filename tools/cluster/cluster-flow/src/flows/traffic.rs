//! The last part of the flows that restart nodes.

use crate::hosts::Hosts;
use crate::outcome::Outcome;
use crate::part::Part;
use crate::run::Run;

/// Sends traffic through the pod network at the end of an apply.
pub(super) struct Traffic;

impl<F> Part<F> for Traffic {
    type Checked = ();

    fn name(&self) -> &'static str {
        ""
    }

    fn hosts(&self, run: &Run, _: &F) -> Hosts {
        run.seed()
    }

    fn preflight(&self, _: &mut Run, _: &mut F, _: &Hosts) -> Outcome {
        Ok(())
    }

    fn plan(&self, _: &mut Run, _: &mut F, _: &Hosts, (): ()) -> Outcome {
        Ok(())
    }

    fn apply(&self, run: &mut Run, _: &mut F, _: &Hosts, (): ()) -> Outcome {
        run.verify_traffic()
    }
}
