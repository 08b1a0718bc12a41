//! The part `network`: Calico's manifest or the add-on of another network plugin, and the site's name servers.

use platform::Addon;

use super::Upgrade;
use crate::flows::up::addon_files::{self, StagedAddon};
use crate::flows::up::{Up, calico, images};
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::{Commands, Part};
use crate::remote::{Remote, SHARED_DIR};
use crate::run::Run;

const RELEASES: &str = "https://raw.githubusercontent.com/projectcalico/calico";
const MANIFEST_FIX: &str = "download it, and give it with cluster.cni.manifest or --calico; if you install Calico \
    yourself, add --skip-checks calico";

pub(in crate::flows::up) struct Network;

impl Part<Up> for Network {
    type Checked = Vec<StagedAddon>;

    fn name(&self) -> &'static str {
        "network"
    }

    fn subjects(&self) -> &'static [&'static str] {
        &["cni", "calico", "dns"]
    }

    fn commands(&self, run: &Run) -> Commands {
        addon_files::commands(&plugin_addons(run))
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.seed()
    }

    fn preflight(&self, run: &mut Run, up: &mut Up, _: &Hosts) -> Outcome<Vec<StagedAddon>> {
        if !up.selects(&Upgrade) {
            calico::compare_versions(run, up)?;
        }
        if let Some(manifest) = &up.sources.calico_manifest
            && images::has_own_registries(run.platform())
        {
            let text = std::fs::read_to_string(run.local_path(manifest)).unwrap_or_default();
            images::look_up_own(run, "cluster.cni", &images::of_manifest(&text))?;
        }

        let addons = plugin_addons(run);
        if addons.is_empty() && up.sources.calico.path().is_none() {
            check_without_manifest(run, up);
        }
        addon_files::stage(run, up, &addons)
    }

    fn plan(&self, run: &mut Run, up: &mut Up, hosts: &Hosts, addons: Vec<StagedAddon>) -> Outcome {
        for addon in &addons {
            addon.converge(run, hosts, Verb::Plan)?;
        }
        if !run.has_cluster()
            && let Some(manifest) = &up.sources.calico_manifest
        {
            run.plan_creation(&format!("{SHARED_DIR}/{}", manifest.name()));
        }
        converge_manifest(run, up, Verb::Plan)?;
        converge_dns(run, up, Verb::Plan)
    }

    fn apply(&self, run: &mut Run, up: &mut Up, hosts: &Hosts, addons: Vec<StagedAddon>) -> Outcome {
        for addon in &addons {
            addon.converge(run, hosts, Verb::Apply)?;
        }

        // The API may have been unavailable during the preflight.
        if up.sources.calico_manifest.is_some() && run.is_running() && !up.calico.has_compared_pools {
            calico::compare_pools(run, up)?;
            calico::compare_versions(run, up)?;
            run.report_differences()?;
        }

        converge_manifest(run, up, Verb::Apply)?;
        converge_dns(run, up, Verb::Apply)
    }
}

pub(super) fn converge_manifest(run: &mut Run, up: &Up, verb: Verb) -> Outcome {
    match &up.sources.calico_manifest {
        Some(manifest) if run.has_cluster() => {
            run.step(&run.seed(), &Remote::node_step("manifest", verb).arg(manifest))
        }
        _ => Ok(()),
    }
}

fn converge_dns(run: &mut Run, up: &Up, verb: Verb) -> Outcome {
    let is_dns_key = |key: &str| key == "network.dns" || key.starts_with("network.dns.");
    let has_changed = up.applied.changes.iter().any(|change| is_dns_key(&change.key));
    // The step also runs once after the setting has left the document.
    if run.platform().network.dns.is_none() && !has_changed {
        return Ok(());
    }

    if run.has_cluster() {
        return run.step(&run.seed(), &Remote::node_step("dns", verb));
    }
    if verb == Verb::Plan {
        run.plan_creation("Corefile of CoreDNS");
    }
    Ok(())
}

/// Whether the add-on is the network plugin, which must run before the verification.
pub(super) fn is_plugin(run: &Run, addon: &Addon) -> bool {
    run.platform().cluster.other_cni.as_ref().is_some_and(|plugin| plugin.addon.as_ref() == Some(&addon.name))
}

fn plugin_addons(run: &Run) -> Vec<Addon> {
    run.platform().resolved_addons().into_iter().filter(|addon| is_plugin(run, addon)).collect()
}

/// Without a pod network no node becomes Ready.
fn check_without_manifest(run: &mut Run, up: &Up) {
    match (calico::managed_version(run), run.is_running(), up.calico.is_installed()) {
        (None, false, _) if run.platform().cluster.other_cni.is_some() => {
            run.report.message("nodes become Ready only when you install your pod network");
        }
        (None, false, _) => {
            run.report.message("no --calico: nodes become Ready only when you install a pod network");
        }
        // Nothing was downloaded or requested.
        _ if run.findings.has_local_failure() => {}
        (None, true, _) | (Some(_), true, Some(true)) => {}
        (Some(_), true, None) => {
            let why = "the API does not answer: Calico stays as it is";
            run.report_unchecked(&run.cluster(), "calico", why, "run this again when the API answers");
        }
        (Some(version), ..) => {
            let why = format!("the document asks for Calico {version}, but its manifest is not available");
            let mut finding = run.finding(&run.cluster(), "calico-manifest", why, MANIFEST_FIX);
            finding
                .reference(format!("{RELEASES}/v{}/manifests/calico.yaml", version.trim_start_matches('v')));
            run.findings.missing.push(finding);
        }
    }
}
