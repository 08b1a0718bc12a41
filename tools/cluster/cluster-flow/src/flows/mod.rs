//! The flows. Each has its options, and a function that runs its list of parts.

mod backup;
mod bundle;
mod kubeconfig;
mod reboot;
mod renew;
mod reset;
mod restore;
mod rotation;
mod up;
mod volumes;

use std::rc::Rc;

use clap::ValueEnum;
use platform::Risk;

use crate::options::Options;
use crate::run::{Outcome, Run};
use crate::system::System;

#[derive(Clone, Copy, ValueEnum)]
#[expect(clippy::enum_variant_names, reason = "the names of the flows")]
pub(crate) enum FlowName {
    ClusterBackup,
    ClusterBundle,
    ClusterKubeconfig,
    ClusterReboot,
    ClusterRenew,
    ClusterReset,
    ClusterRestore,
    ClusterRestoreVolume,
    ClusterUp,
}

impl FlowName {
    /// Runs the flow with these arguments, and returns its exit status.
    pub(crate) fn run(self, words: &[String], system: Rc<dyn System>) -> cli::Result<u8> {
        match self {
            Self::ClusterBackup => self.start(backup::run, words, system),
            Self::ClusterBundle => self.start(bundle::run, words, system),
            Self::ClusterKubeconfig => self.start(kubeconfig::run, words, system),
            Self::ClusterReboot => self.start(reboot::run, words, system),
            Self::ClusterRenew => self.start(renew::run, words, system),
            Self::ClusterReset => self.start(reset::run, words, system),
            Self::ClusterRestore => self.start(restore::run, words, system),
            Self::ClusterRestoreVolume => self.start(volumes::run, words, system),
            Self::ClusterUp => self.start(up::run, words, system),
        }
    }

    /// Returns the highest risk with which the flow accepts a term of `--select` that matches no host.
    fn max_risk(self) -> Risk {
        match self {
            Self::ClusterBackup | Self::ClusterBundle | Self::ClusterKubeconfig => Risk::Misspelling,
            Self::ClusterReboot | Self::ClusterRenew | Self::ClusterUp => Risk::Exclusion,
            // These delete data.
            Self::ClusterReset | Self::ClusterRestore | Self::ClusterRestoreVolume => Risk::None,
        }
    }

    fn start<A: clap::Args>(
        self,
        flow: fn(&mut Run, A) -> Outcome,
        words: &[String],
        system: Rc<dyn System>,
    ) -> cli::Result<u8> {
        let name = self.to_possible_value().unwrap_or_default().get_name().to_owned();
        let (options, args) = Options::parse(&name, words)?;
        let mut run = Run::start(&name, options, self.max_risk(), system)?;
        let outcome = flow(&mut run, args);
        Ok(run.finish(&outcome))
    }
}

fn require_control_plane(run: &mut Run) -> Outcome {
    if run.selected().control_planes().is_empty() {
        let expression = run.options.select.clone().unwrap_or_default();
        return run.refuse(2, format!("no control plane matches --select {expression}"));
    }
    Ok(())
}
