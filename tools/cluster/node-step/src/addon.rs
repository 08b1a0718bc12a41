//! Installs and removes add-ons, on a control plane.
//!
//! The `ConfigMap` kube-system/bareplane-addon-NAME records an add-on: its kind and namespace, a manifest's objects, and
//! the digest of its files. The digest is written last, once the add-on is ready, so an interrupted run is repeated.

use std::collections::BTreeSet;
use std::fs;
use std::time::{Duration, Instant};

use clap::{Args as Group, ValueEnum};
use cli::Context;
use files::Lock;
use process::Retry;
use records::{Action, Finding, Severity, Status};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::deletion::{self, Deletion, existing_objects};
use crate::objects::{Object, Objects, condense, has_objects, lines, parse};
use crate::step::{
    ADMIN_CONF, RUN_DIR, Result, Step, Stop, exists, last_lines, read_file, text, with_retries,
};
use crate::{chart, redact};

/// A file for each installed add-on, by which cluster-up knows to look for leftovers.
const MARKERS: &str = "/var/lib/bareplane/addons";
const MANAGER: [&str; 3] = ["--server-side", "--field-manager", "bareplane"];
/// kubectl's messages while a definition, a namespace or a webhook of the manifest is not served yet.
const TRANSIENT_ERRORS: [&str; 5] =
    ["no matches for kind", "failed calling webhook", "not found", "connection refused", "unable to"];

#[derive(Group)]
#[group(skip)]
pub(crate) struct Args {
    /// What to do
    operation: Operation,
    /// The add-on's name; for `leftovers`, those of the document, separated by commas
    name: String,
    /// Its namespace
    #[arg(default_value = "default")]
    namespace: String,
    /// Seconds to wait until it is ready
    #[arg(default_value = "300")]
    seconds: u32,
    /// Delete this object, although it may hold data; may be repeated
    #[arg(long, value_name = "KIND/NAME")]
    delete_data: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Operation {
    /// Install NAME.yaml, or the chart NAME.tgz with NAME.values
    Install,
    /// Remove an add-on, except objects that may hold data
    Remove,
    /// Name the installed add-ons that are not in the document
    Leftovers,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Record {
    kind: String,
    namespace: String,
    digest: String,
    /// A line `KIND[.GROUP] NAMESPACE NAME` for each object.
    objects: String,
}

#[derive(Deserialize)]
struct ConfigMap {
    data: Record,
}

pub(crate) fn run(step: &mut Step, args: &Args) -> Result {
    if args.operation == Operation::Leftovers {
        return report_leftovers(step, &args.name);
    }
    let lock = step.is_apply().then(|| {
        Retry::new(Duration::from_secs(1), Duration::from_secs(2))
            .timeout(Duration::from_mins(1))
            .run(|| Lock::acquire(format!("{RUN_DIR}/addons.lock").as_ref()))
    });
    let _lock = lock.transpose().context("waiting for another run that installs add-ons")?;
    let files = format!("{}/addons", step.dir);
    // With --namespace, kubectl would refuse objects that name another one.
    let kubeconfig = format!("{files}/kubeconfig");
    step.call(&["install", "-D", "-m", "0600", ADMIN_CONF, &kubeconfig])?;
    step.search_path.0.insert(0, format!("{}/bin", step.dir).into());
    step.environment = vec![("KUBECONFIG", kubeconfig)];
    step.environment.extend(
        ["HELM_CACHE_HOME", "HELM_CONFIG_HOME", "HELM_DATA_HOME"].map(|it| (it, format!("{files}/helm"))),
    );
    step.call(&["kubectl", "config", "set-context", "--current", "--namespace", &args.namespace])?;
    let addon = Addon { step, args };
    let recorded = addon.recorded()?;
    let change = if args.operation == Operation::Install {
        addon.install(recorded.as_ref())
    } else {
        addon.remove(recorded)
    }?;
    let Some(AddonChange { action, diff, deletion }) = change else {
        Deletion::default().warn_of_unmatched(&args.name, &args.delete_data);
        return Ok(());
    };
    deletion.warn_of_unmatched(&args.name, &args.delete_data);
    step.report_change(&format!("add-on {}", args.name), action, diff)?;
    deletion.report(step, &args.name)
}

fn report_leftovers(step: &mut Step, wanted: &str) -> Result {
    let labels = "jsonpath={.items[*].metadata.labels.bareplane-addon}";
    let installed = with_retries(|| {
        step.read(&[
            "kubectl",
            "-n",
            "kube-system",
            "get",
            "configmap",
            "-l",
            "bareplane-addon",
            "-o",
            labels,
        ])
    })?;
    for name in installed.split_whitespace().filter(|name| !wanted.split(',').any(|it| it == *name)) {
        let fix = format!("to uninstall it, list it as {{name: {name}, remove: true}}");
        let finding = step.finding("addon-left-over", "an installed add-on is not in the document", &fix);
        step.out.emit(&Finding {
            status: Status::Warn,
            severity: Severity::Low,
            ..finding.with_current(name)
        })?;
    }
    Ok(())
}

struct AddonChange {
    action: Action,
    diff: Option<String>,
    deletion: Deletion,
}

type Outcome = Result<Option<AddonChange>>;

struct Addon<'a, 'b> {
    step: &'a Step<'b>,
    args: &'a Args,
}

impl Addon<'_, '_> {
    fn file(&self, extension: &str) -> String {
        format!("{}/addons/{}.{extension}", self.step.dir, self.args.name)
    }

    fn record_name(&self) -> String {
        format!("bareplane-addon-{}", self.args.name)
    }

    fn recorded(&self) -> cli::Result<Option<Record>> {
        let get = [
            "kubectl",
            "-n",
            "kube-system",
            "get",
            "configmap",
            &self.record_name(),
            "--ignore-not-found",
            "-o",
            "json",
        ];
        let reply = with_retries(|| self.step.read(&get))?;
        (!reply.trim().is_empty()).then(|| Ok(parse::<ConfigMap>(&reply)?.data)).transpose()
    }

    fn record(&self, kind: &str, digest: &str, objects: &BTreeSet<String>) -> Result {
        let Args { name, namespace, .. } = self.args;
        let objects = objects.iter().map(String::as_str).collect::<Vec<_>>().join("\n");
        let data = Record { kind: kind.into(), namespace: namespace.clone(), digest: digest.into(), objects };
        let metadata = json!({"name": self.record_name(), "namespace": "kube-system", "labels": {"bareplane-addon": name}});
        let map =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}).to_string();
        with_retries(|| {
            self.step
                .feed(&[&["kubectl", "apply", "--force-conflicts", "-f", "-"], &MANAGER[..]].concat(), &map)
        })?;
        Ok(fs::create_dir_all(MARKERS)
            .and_then(|()| fs::write(format!("{MARKERS}/{name}"), ""))
            .unavailable(MARKERS)?)
    }

    fn refuse(&self, check: &'static str, current: &str, why: &str, fix: &str) -> Stop {
        let finding = self.step.finding(check, &format!("add-on {}: {why}", self.args.name), fix);
        let values = serde_json::from_str(&read_file(&self.file("values"))).unwrap_or_default();
        Finding { current: (!current.is_empty()).then(|| redact::message(current, &values)), ..finding }
            .into()
    }

    fn timeout(&self) -> Duration {
        Duration::from_secs(self.args.seconds.into())
    }

    /// Returns the difference that applying a manifest would make; `None` if there is none.
    fn diff(&self, manifest: &str) -> cli::Result<Option<String>> {
        if !has_objects(manifest) {
            return Ok(None);
        }
        let output = self
            .step
            .run(&[&["kubectl", "diff", "--force-conflicts", "-f", "-"], &MANAGER[..]].concat(), manifest)?;
        Ok((!output.exit.success()).then(|| condense(&text(&output.stdout))))
    }

    fn install(&self, recorded: Option<&Record>) -> Outcome {
        let (Args { name, namespace, .. }, chart) = (self.args, self.file("tgz"));
        let (kind, manifest, digests) = if exists(&chart) {
            let release = match self.step.read(&["helm", "get", "manifest", "--namespace", namespace, name]) {
                // Without an answer, another owner's release could be taken over.
                Err(error) if recorded.is_none() && !error.to_string().contains("not found") => {
                    let why = "not checked whether a release of this name exists";
                    let finding =
                        self.step.finding("addon-owner", why, "run this again when the API answers");
                    let finding = finding.with_current(error.to_string());
                    return Err(Finding { target: name.clone(), status: Status::Unknown, ..finding }.into());
                }
                release => release.unwrap_or_default(),
            };
            if recorded.is_none() && !release.is_empty() {
                let why = "a release of this name exists, which cluster-up did not install";
                return Err(self.refuse("addon-owner", "", why, "uninstall it, or leave the add-on out"));
            }
            ("chart", release, chart::digests(self.step, &chart, &read_file(&self.file("values")))?.to_vec())
        } else {
            let bytes = fs::read(self.file("yaml")).invalid(format!("reading {}", self.file("yaml")))?;
            ("manifest", text(&bytes), vec![files::sha256_hex(&bytes)])
        };
        let (mut diff, mut wanted) = (None, manifest.clone());
        if let Some(record) = recorded {
            if record.kind != kind || record.namespace != *namespace {
                let why = format!("it is installed as a {} in {}", record.kind, record.namespace);
                return Err(self.refuse("addon-moved", "", &why, "first remove it with `remove: true`"));
            }
            let is_current = digests.contains(&record.digest);
            if kind == "chart" && !is_current {
                wanted = chart::render(self.step, name, namespace, &chart, &self.file("values"));
            }
            diff = self.diff(&wanted)?;
            if is_current
                && diff.is_none()
                && !manifest.is_empty()
                && !(kind == "chart" && chart::lacks_definitions(self.step, &chart)?)
            {
                return Ok(None);
            }
        }
        let before = match (recorded, kind) {
            (None, _) => BTreeSet::new(),
            (_, "chart") => existing_objects(self.step, &manifest)?,
            (Some(record), _) => lines(&record.objects),
        };
        let deletion = match (self.step.is_apply(), kind) {
            // A chart that cannot be rendered fails before it deletes anything.
            (false, _) if before.is_empty() || wanted.is_empty() => Deletion::default(),
            (false, _) => self.deletion(&before - &existing_objects(self.step, &wanted)?)?,
            (true, "chart") => self.install_chart(&digests[0], &before)?,
            (true, _) => self.install_manifest(&digests[0], &before)?,
        };
        Ok(Some(AddonChange {
            action: if recorded.is_some() { Action::Update } else { Action::Create },
            diff: diff
                .filter(|it| !it.is_empty())
                .map(|it| if kind == "chart" { redact::diff(&it) } else { it }),
            deletion,
        }))
    }

    fn deletion(&self, objects: BTreeSet<String>) -> cli::Result<Deletion> {
        Deletion::plan(self.step, objects, &self.args.delete_data)
    }

    fn apply(&self, file: &str, input: &str, is_forced: bool) -> Result {
        let words: Vec<_> = ["kubectl", "apply", "-f", file]
            .into_iter()
            .chain(MANAGER)
            .chain(is_forced.then_some("--force-conflicts"))
            .collect();
        let mut retry = Retry::new(Duration::from_secs(1), Duration::from_secs(2)).timeout(self.timeout());
        loop {
            let output = self.step.run(&words, input)?;
            let errors = text(&output.stderr);
            let first = errors.lines().find(|line| !line.starts_with("Warning:")).unwrap_or_default();
            if output.exit.success() {
                return Ok(());
            } else if errors.contains("Apply failed with") && errors.contains("conflict") {
                let why = "its objects exist, and belong to another tool";
                return Err(self.refuse("addon-owner", first, why, "remove them, or leave the add-on out"));
            } else if !TRANSIENT_ERRORS.iter().any(|it| errors.contains(it)) || retry.wait(None).is_err() {
                return Err(self.refuse(
                    "addon-invalid",
                    first,
                    "the API server refuses it",
                    "correct the manifest",
                ));
            }
        }
    }

    fn install_manifest(&self, digest: &str, before: &BTreeSet<String>) -> Result<Deletion> {
        let (namespace, file) = (&self.args.namespace, self.file("yaml"));
        if !self.step.succeeds(&["kubectl", "get", "namespace", namespace]) {
            self.step.call(&["kubectl", "create", "namespace", namespace])?;
        }
        self.apply(&file, "", !before.is_empty())?;
        let objects =
            parse::<Objects>(&self.step.read(&["kubectl", "get", "-f", &file, "-o", "json"])?)?.into_list();
        let now: BTreeSet<_> = objects.iter().map(Object::line).collect();
        self.record("manifest", "", &(before | &now))?;
        let deadline = Instant::now() + self.timeout();
        objects.iter().try_for_each(|object| self.wait_until_ready(object, deadline))?;
        let deletion = self.deletion(before - &now)?;
        deletion.apply(self.step)?;
        self.record("manifest", digest, &now).map(|()| deletion)
    }

    fn wait_until_ready(&self, object: &Object, deadline: Instant) -> Result {
        let Some(wait) = object.readiness() else { return Ok(()) };
        let (kind, namespace, name) = (object.resource(), object.namespace(), &object.metadata.name);
        let timeout =
            format!("--timeout={}s", deadline.saturating_duration_since(Instant::now()).as_secs().max(1));
        let output = self.step.run(
            &[&["kubectl", "-n", namespace], &wait[..], &[&timeout, &format!("{kind}/{name}")]].concat(),
            "",
        )?;
        if output.exit.success() {
            return Ok(());
        }
        let why = format!("{kind} {name} is not ready after {} s", self.args.seconds);
        let fix = format!("see `kubectl -n {namespace} describe {kind} {name}`");
        Err(self.refuse("addon-ready", &last_lines(&text(&output.stderr), 1), &why, &fix))
    }

    fn install_chart(&self, digest: &str, before: &BTreeSet<String>) -> Result<Deletion> {
        let (Args { name, namespace, seconds, .. }, chart) = (self.args, self.file("tgz"));
        self.record("chart", "", &BTreeSet::new())?;
        // Only the upgrade itself shows for certain what leaves the chart, so all data is protected.
        Deletion::plan(self.step, before.clone(), &[])?.protect_from_helm(self.step)?;
        chart::drop_pending_revisions(self.step, name, namespace)?;
        // Helm itself never upgrades the definitions in crds/.
        let definitions = chart::definitions(self.step, &chart)?;
        if has_objects(&definitions) {
            self.apply("-", &definitions, true)?;
        }
        let (values, timeout) = (self.file("values"), format!("--timeout={seconds}s"));
        let mut words = vec![
            "helm",
            "upgrade",
            "--install",
            "--create-namespace",
            "--namespace",
            namespace,
            name,
            &chart,
        ];
        words.extend([
            "--reset-values",
            "--values",
            &values,
            "--skip-crds",
            "--wait",
            "--wait-for-jobs",
            &timeout,
        ]);
        if !self.step.read(&["helm", "version", "--short"])?.starts_with("v3") {
            // By itself, Helm 4 keeps client-side apply for a release of Helm 3, and then refuses to force.
            words.extend(["--server-side=true", "--force-conflicts"]);
        }
        let output = self.step.run(&words, "")?;
        if !output.exit.success() {
            let fix = format!("see `helm -n {namespace} status {name}`");
            return Err(self.refuse(
                "addon-ready",
                &last_lines(&text(&output.stderr), 2),
                "Helm failed",
                &fix,
            ));
        }
        let mut deletion = Deletion::default();
        if !before.is_empty() {
            let release = self.step.read(&["helm", "get", "manifest", "--namespace", namespace, name])?;
            deletion = self.deletion(before - &existing_objects(self.step, &release)?)?;
            deletion::delete(self.step, &deletion.named)?;
        }
        self.record("chart", digest, &BTreeSet::new()).map(|()| deletion)
    }

    fn remove(&self, recorded: Option<Record>) -> Outcome {
        let Args { name, seconds, .. } = self.args;
        let mut change = None;
        if let Some(Record { kind, namespace, objects, .. }) = recorded {
            self.step.call(&["kubectl", "config", "set-context", "--current", "--namespace", &namespace])?;
            let objects = if kind == "chart" {
                existing_objects(self.step, &chart::release_manifest(self.step, name, &namespace)?)?
            } else {
                lines(&objects)
            };
            let deletion = self.deletion(objects)?;
            if self.step.is_apply() {
                if kind == "chart" {
                    deletion.protect_from_helm(self.step)?;
                    chart::uninstall(self.step, name, &namespace, *seconds, !deletion.kept.is_empty())?;
                    deletion::delete(self.step, &deletion.named)?;
                } else {
                    deletion.apply(self.step)?;
                }
                self.step.call(&[
                    "kubectl",
                    "-n",
                    "kube-system",
                    "delete",
                    "configmap",
                    &self.record_name(),
                ])?;
            }
            change = Some(AddonChange { action: Action::Delete, diff: None, deletion });
        }
        if self.step.is_apply() {
            fs::remove_file(format!("{MARKERS}/{name}")).ok();
        }
        Ok(change)
    }
}
