//! Fetches and renders the files of add-ons, and installs them from the seed. No other host gets them.

use std::fs;
use std::path::Path;
use std::rc::Rc;

use platform::Addon;
use serde::Deserialize;
use serde_json::Value;

use super::catalog::Renderer;
use super::sources::{Download, cluster_download};
use super::{Up, images};
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::Commands;
use crate::remote::{Arg, HostFile, Remote};
use crate::run::Run;
use crate::work_dir::check_writable;

/// An add-on that is ready to be installed or removed.
pub(super) struct StagedAddon {
    name: String,
    namespace: String,
    timeout_s: u32,
    /// `None` if it is to be removed.
    files: Option<Vec<HostFile>>,
    may_need_helm: bool,
    /// The `KIND/NAME` of each object with data that may be deleted.
    deletable: Vec<String>,
}

/// Parses `ADDON/KIND/NAME` into the add-on and the rest.
pub(super) fn parse_object(text: &str) -> Result<(String, String), &'static str> {
    match text.split('/').collect::<Vec<_>>()[..] {
        [addon, kind, name] if ![addon, kind, name].contains(&"") => {
            Ok((addon.into(), format!("{}/{name}", kind.to_lowercase())))
        }
        _ => Err("expected ADDON/KIND/NAME, as the plan shows it"),
    }
}

fn is_remote(addon: &Addon) -> bool {
    addon.repo.is_some()
        || addon.chart.as_ref().is_some_and(|chart| chart.starts_with("oci://"))
        || addon.manifest.as_ref().is_some_and(|manifest| manifest.starts_with("https://"))
}

pub(super) fn commands(addons: &[Addon]) -> Commands {
    let installed = || addons.iter().filter(|addon| !addon.remove);
    Commands::default()
        .locally_if(installed().any(|addon| addon.chart.is_some()), &["helm"])
        .locally_if(installed().any(is_remote), &["cluster-download"])
}

/// Fetches the add-ons and reads their secrets. Each that fails is a local problem.
pub(super) fn stage(run: &mut Run, up: &Up, addons: &[Addon]) -> Outcome<Vec<StagedAddon>> {
    if !up.has_local_commands {
        return Ok(Vec::new());
    }
    if up.comparison.is_some() && addons.iter().any(|addon| addon.chart.is_some() && !addon.remove) {
        check_helm(run)?;
    }

    let has_remote = addons.iter().any(|addon| !addon.remove && is_remote(addon));
    let downloads = if has_remote { download(run)? } else { Vec::new() };

    let mut staged = Vec::new();
    for addon in addons {
        staged.push(stage_one(run, up, addon, &downloads)?);
    }

    if up.comparison.is_some() && run.is_running() && !run.findings.has_local_failure() {
        check_all(run, &staged)?;
    }
    Ok(staged)
}

/// Downloads the remote add-ons. An apply pins them in the lock file beside the document.
fn download(run: &mut Run) -> Outcome<Vec<Download>> {
    let is_writable = check_writable(&Path::new(&run.document.path).with_extension("lock")).is_ok();
    if !is_writable {
        run.report.message("the document's directory is read-only, so new add-ons are not pinned; run cluster-download on it");
    }

    let mut options = Vec::new();
    if run.is_plan() || !is_writable {
        options.push(format!("--out={}", run.work.path("addon-downloads")));
    }
    let (status, files) = cluster_download(run, "addons", &options)?;

    // A wrong checksum is an error of the document.
    run.findings.add_local_status(if status == 1 { 2 } else { status });
    Ok(files)
}

fn stage_one(run: &mut Run, up: &Up, addon: &Addon, downloads: &[Download]) -> Outcome<StagedAddon> {
    if !addon.remove && addon.has_redacted_value() {
        run.add_local_problem(format!(
            "add-on {}: a value is still `redacted:`; put the real one back",
            addon.name
        ));
    }

    let files = if addon.remove { None } else { Some(stage_files(run, addon, downloads)?) };
    if images::has_own_registries(run.platform()) && (run.is_plan() || !run.is_running()) {
        look_up_images(run, addon, files.as_deref().unwrap_or_default())?;
    }

    let deletable = up.deletable.iter().filter(|(name, _)| *name == addon.name);
    Ok(StagedAddon {
        name: addon.name.clone(),
        namespace: addon.namespace.clone().unwrap_or_else(|| "default".into()),
        timeout_s: addon.timeout_s,
        files,
        may_need_helm: addon.chart.is_some() || addon.remove,
        deletable: deletable.map(|(_, object)| object.clone()).collect(),
    })
}

/// Tries the add-ons that change against the API server, before any part runs.
fn check_all(run: &mut Run, addons: &[StagedAddon]) -> Outcome {
    let seed = run.seed().selected();
    for addon in addons.iter().filter(|addon| !addon.is_removed()) {
        addon.provide(run, &seed)?;
        let (result, _) = run.attempt(|run| run.query(&seed, &addon.command("check", &[])))?;
        let Ok(reply) = result else {
            // An earlier part may bring the API back.
            run.report.message("the add-ons are not tried, since the API does not answer");
            return Ok(());
        };

        for finding in reply.findings()? {
            if finding.check == "addon-invalid" {
                run.add_danger(&format!("addons.{}", addon.name), finding);
            } else {
                run.findings.missing.push(finding);
            }
        }
    }

    Ok(())
}

/// Installs or removes the add-ons in turn. The seed first gets all files, since an object may move between them.
pub(super) fn converge_all(run: &mut Run, seed: &Hosts, addons: &[StagedAddon], verb: Verb) -> Outcome {
    if run.has_cluster() {
        for addon in addons {
            addon.provide(run, seed)?;
        }
    }
    for addon in addons {
        addon.converge_beside(run, seed, addons, verb)?;
    }
    Ok(())
}

fn look_up_images(run: &mut Run, addon: &Addon, files: &[HostFile]) -> Outcome {
    let origin = format!("the add-on {}", addon.name);
    let Some(references) = images_of(run, addon, files)? else {
        if !files.is_empty() {
            run.report.message(format!(
                "the images of {origin} are not checked: its chart does not render without a cluster"
            ));
        }
        return Ok(());
    };
    images::look_up_own(run, &origin, &references)
}

/// Returns the images of an add-on's containers; `None` if it cannot be rendered.
pub(super) fn images_of(
    run: &mut Run,
    addon: &Addon,
    files: &[HostFile],
) -> Outcome<Option<std::collections::BTreeSet<String>>> {
    let manifest = match &files.iter().map(|file| run.local_path(file)).collect::<Vec<_>>()[..] {
        [manifest] if addon.chart.is_none() => fs::read_to_string(manifest).unwrap_or_default(),
        [values, _, chart] => {
            let version = &run.platform().cluster.kubernetes;
            let command = [
                "helm",
                "template",
                &addon.name,
                chart,
                "--skip-tests",
                "--values",
                values,
                "--kube-version",
                version,
            ];

            let reply = run.local_silently(&command, None)?;
            if reply.status != 0 {
                return Ok(None);
            }
            reply.text
        }
        _ => return Ok(None),
    };
    Ok(Some(images::of_manifest(&manifest)))
}

/// The seed installs charts with a copy of the operator's helm.
fn check_helm(run: &mut Run) -> Outcome {
    for (name, seed) in run.seed().selected().one_by_one() {
        run.lend_programs(&seed, &["helm"])?;
        let version = Remote::system("env").arg(Arg::InRunDir("bin/helm")).arg("version");
        if let Err(reason) = run.result_of(&seed, &version)?.into_output() {
            let fix = "put Helm's own program for this host's architecture first in your PATH";
            run.add_missing(name, "helm", format!("your helm does not run here: {reason}"), fix);
        }
    }
    Ok(())
}

/// Stages the files of an add-on: its manifest, or a chart's values, secrets and archive, in this order. If the add-on
/// is not available or its values cannot be rendered, that is a local problem, and files are missing.
pub(super) fn stage_files(run: &mut Run, addon: &Addon, downloads: &[Download]) -> Outcome<Vec<HostFile>> {
    let document = Rc::clone(&run.document);
    let renderer = Renderer { platform: &document.platform, addon };
    let prefix = format!("addons/{}", addon.name);
    let path = if let Some(download) = downloads.iter().find(|file| file.name == prefix) {
        download.path.clone()
    } else if is_remote(addon) {
        // The download has failed.
        return Ok(Vec::new());
    } else if let Some(path) = addon.chart.as_ref().or(addon.manifest.as_ref()) {
        document.resolve(path)
    } else {
        return stage_json(run, &format!("{prefix}.yaml"), renderer.manifest());
    };

    let Some(content) = read_source(run, addon, &path)? else { return Ok(Vec::new()) };
    if addon.chart.is_none() {
        return Ok(vec![run.stage(&format!("{prefix}.yaml"), content)?]);
    }

    let mut files = Vec::new();
    if let Some(values) = run.or_local_problem(renderer.values()) {
        let secrets = renderer.secrets(&values);
        files.push(run.stage(&format!("{prefix}.values"), format!("{:#}\n", sorted(values)))?);
        files.push(run.stage(&format!("{prefix}.secrets"), secrets.to_string())?);
    }

    files.push(run.stage(&format!("{prefix}.tgz"), content)?);
    Ok(files)
}

fn stage_json(run: &mut Run, name: &str, content: cli::Result<Value>) -> Outcome<Vec<HostFile>> {
    let Some(content) = run.or_local_problem(content) else { return Ok(Vec::new()) };
    Ok(vec![run.stage(name, format!("{content:#}\n"))?])
}

/// The hosts keep a digest of the values' text, so the order of keys in the document must not matter.
fn sorted(mut value: Value) -> Value {
    value.sort_all_objects();
    value
}

/// Returns the manifest or the packaged chart. If it is not the add-on that the document names, that is a local problem.
fn read_source(run: &mut Run, addon: &Addon, path: &str) -> Outcome<Option<Vec<u8>>> {
    let name = &addon.name;
    let file = if Path::new(path).is_dir() { package_chart(run, name, path)? } else { Some(path.to_owned()) };
    let Some(file) = file else {
        run.add_local_problem(format!("add-on {name} is not available"));
        return Ok(None);
    };

    let content = match fs::read(&file) {
        Ok(content) => content,
        Err(error) => {
            run.add_local_problem(format!("add-on {name} is not available: {file}: {error}"));
            return Ok(None);
        }
    };

    if addon.chart.is_some()
        && let Some(version) = &addon.version
    {
        let found = chart_version(run, &file)?;
        if version.trim_start_matches('v') != found.trim_start_matches('v') {
            run.add_local_problem(format!("add-on {name}: the chart does not have the version {version}"));
            return Ok(None);
        }
    }

    let checksum = files::sha256_hex(&content);
    if addon.sha256.as_ref().is_some_and(|wanted| *wanted != checksum) {
        run.add_local_problem(format!("add-on {name}: its sha256 is {checksum}, not that of the document"));
        return Ok(None);
    }
    Ok(Some(content))
}

/// Packages the directory of a chart, and returns the file; `None` if helm fails.
fn package_chart(run: &mut Run, name: &str, path: &str) -> Outcome<Option<String>> {
    let dir = run.work.create_dir(&format!("charts/{name}"))?;
    let reply = run.try_local(&["helm", "package", "--destination", &dir, "--", path])?;
    if reply.status != 0 {
        return Ok(None);
    }

    let package = fs::read_dir(dir).ok().and_then(|mut files| files.next()?.ok());
    Ok(package.map(|package| package.path().display().to_string()))
}

fn chart_version(run: &mut Run, file: &str) -> Outcome<String> {
    #[derive(Default, Deserialize)]
    struct Chart {
        /// YAML reads a version such as 1.2 as a number.
        version: Value,
    }

    let reply = run.try_local(&["helm", "show", "chart", file])?;
    let metadata = yaml::parse(&reply.text).map_or_default(|tree| tree.value.to_json());
    let chart: Chart = serde_json::from_value(metadata).unwrap_or_default();
    Ok(match chart.version {
        Value::String(text) => text,
        other => other.to_string(),
    })
}

impl StagedAddon {
    /// Stages a manifest that a part has rendered. Without one, the add-on is removed.
    pub(super) fn rendered(
        run: &mut Run,
        name: &str,
        namespace: &str,
        timeout_s: u32,
        manifest: Option<String>,
    ) -> Outcome<Self> {
        let file = manifest.map(|text| run.stage(&format!("addons/{name}.yaml"), text)).transpose()?;
        Ok(Self {
            name: name.into(),
            namespace: namespace.into(),
            timeout_s,
            files: file.map(|file| vec![file]),
            may_need_helm: false,
            deletable: Vec::new(),
        })
    }

    pub(super) fn is_removed(&self) -> bool {
        self.files.is_none()
    }

    /// Installs or removes the add-on, or plans that.
    pub(super) fn converge(&self, run: &mut Run, seed: &Hosts, verb: Verb) -> Outcome {
        converge_all(run, seed, std::slice::from_ref(self), verb)
    }

    fn converge_beside(&self, run: &mut Run, seed: &Hosts, all: &[Self], verb: Verb) -> Outcome {
        if !run.has_cluster() {
            if verb == Verb::Plan && !seed.is_empty() && !self.is_removed() {
                run.plan_creation(&format!("add-on {}", self.name));
            }
            return Ok(());
        }
        run.step(seed, &self.command(verb, all))
    }

    fn provide(&self, run: &mut Run, seed: &Hosts) -> Outcome {
        run.send(seed, self.files.as_deref().unwrap_or_default())?;
        if self.may_need_helm && run.system.find("helm").is_some() {
            run.lend_programs(seed, &["helm"])?;
        }
        Ok(())
    }

    fn command(&self, mode: impl Into<Arg>, all: &[Self]) -> Remote {
        let action = if self.is_removed() { "remove" } else { "install" };
        let others = all.iter().filter(|other| other.name != self.name && !other.is_removed());
        Remote::node_step("addon", mode)
            .args([action, &self.name, &self.namespace, &self.timeout_s.to_string()])
            .args(self.deletable.iter().map(|object| Arg::literal(&format!("--delete-data={object}"))))
            .args(others.map(|other| format!("--beside={}={}", other.name, other.namespace)))
            .timeout(&format!("{}s", self.timeout_s * 2 + 300))
    }
}
