//! The flows. Each has its manual as its header, its options, and a function that runs its list of parts.

mod api;
mod backup;
mod bundle;
mod kubeconfig;
mod reboot;
mod renew;
mod reset;
mod restore;
mod rotation;
mod traffic;
mod up;
mod volumes;

use std::rc::Rc;

use clap::{Command, ValueEnum};
use platform::Risk;

use crate::manual::Manual;
use crate::options::Options;
use crate::outcome::Outcome;
use crate::run::Run;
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

    /// Returns the documented command line, and the source text whose header is the rest of the manual.
    pub(crate) fn manual(self, name: &'static str) -> (Command, &'static str) {
        fn of<A: clap::Args>(manual: &Manual, name: &'static str) -> (Command, &'static str) {
            (manual.command::<A>(name), manual.source)
        }

        match self {
            Self::ClusterBackup => of::<backup::Args>(&backup::MANUAL, name),
            Self::ClusterBundle => of::<bundle::Args>(&bundle::MANUAL, name),
            Self::ClusterKubeconfig => of::<kubeconfig::Args>(&kubeconfig::MANUAL, name),
            Self::ClusterReboot => of::<reboot::Args>(&reboot::MANUAL, name),
            Self::ClusterRenew => of::<renew::Args>(&renew::MANUAL, name),
            Self::ClusterReset => of::<reset::Args>(&reset::MANUAL, name),
            Self::ClusterRestore => of::<restore::Args>(&restore::MANUAL, name),
            Self::ClusterRestoreVolume => of::<volumes::Args>(&volumes::MANUAL, name),
            Self::ClusterUp => of::<up::Args>(&up::MANUAL, name),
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
