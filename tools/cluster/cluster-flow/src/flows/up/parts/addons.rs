//! The part `addons`: the charts and manifests of the document.

use super::network::{self, Network};
use super::{logging, updates};
use crate::flows::up::addon_files::{self, StagedAddon};
use crate::flows::up::{Up, operators};
use crate::hosts::{Host, Hosts};
use crate::outcome::{Outcome, Verb};
use crate::part::{Commands, Part};
use crate::remote::Remote;
use crate::run::Run;

/// The add-ons that belong to other parts.
const RENDERED_ADDONS: [&str; 2] = [updates::ADDON, logging::ADDON];

pub(in crate::flows::up) struct Addons;

impl Addons {
    /// Returns the add-ons that the part `network` does not install.
    pub(in crate::flows::up) fn list(run: &Run, up: &Up) -> Vec<platform::Addon> {
        let mut addons = run.platform().resolved_addons();
        addons.retain(|addon| !(up.selects(&Network) && network::is_plugin(run, addon)));
        addons
    }
}

impl Part<Up> for Addons {
    type Checked = Vec<StagedAddon>;

    fn name(&self) -> &'static str {
        "addons"
    }

    fn keys(&self) -> &'static [&'static str] {
        &["addons"]
    }

    fn subjects(&self) -> &'static [&'static str] {
        &["tls"]
    }

    fn is_needed(&self, run: &Run) -> bool {
        !run.platform().addons.is_empty() || run.any_host(has_addon_of_document)
    }

    fn commands(&self, run: &Run) -> Commands {
        addon_files::commands(&run.platform().resolved_addons())
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.seed().selected()
    }

    fn preflight(&self, run: &mut Run, up: &mut Up, _: &Hosts) -> Outcome<Vec<StagedAddon>> {
        let mut addons = Self::list(run, up);
        operators::pin_kafka(run, up, &mut addons)?;
        addon_files::stage(run, up, &addons)
    }

    fn plan(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, addons: Vec<StagedAddon>) -> Outcome {
        converge(run, hosts, &addons, Verb::Plan)
    }

    fn apply(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, addons: Vec<StagedAddon>) -> Outcome {
        converge(run, hosts, &addons, Verb::Apply)
    }
}

fn converge(run: &mut Run, seed: &Hosts, addons: &[StagedAddon], verb: Verb) -> Outcome {
    addon_files::converge_all(run, seed, addons, verb)?;
    if !run.has_cluster() {
        return Ok(());
    }
    let listed = run.platform().resolved_addons();
    let names: Vec<_> = listed.iter().map(|addon| addon.name.as_str()).chain(RENDERED_ADDONS).collect();
    run.step(seed, &Remote::node_step("addon", verb).args(["leftovers", &names.join(",")]))
}

/// Whether the host has installed an add-on other than those that other parts render.
fn has_addon_of_document(host: &Host) -> bool {
    host.addons().any(|name| !RENDERED_ADDONS.contains(&name))
}
