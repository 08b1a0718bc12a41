//! Installs and removes add-ons, on a control plane.

use std::collections::BTreeSet;
use std::fs;
use std::time::{Duration, Instant};

use clap::{Args as Group, ValueEnum};
use cli::Context;
use files::Lock;
use process::{ProcessExit, Retry};
use records::host_files::RUN_DIR;
use records::{Action, Finding, Severity, Status};

use crate::addon_record::{FIELD_MANAGER, Kind, Record};
use crate::deletion::{self, Deletion};
use crate::objects::{Object, Objects, condense, existing_lines, has_objects, lines, parse, use_namespace};
use crate::step::{ADMIN_CONF, Result, Step, Stop, exists, last_lines, read_file, text, with_retries};
use crate::{Mode, chart, redact};

const MANAGER: [&str; 3] = ["--server-side", "--field-manager", FIELD_MANAGER];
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
    /// Another add-on of the run, whose files are there too; may be repeated
    #[arg(long, value_name = "NAME=NAMESPACE", value_parser = parse_pair)]
    pub(crate) beside: Vec<(String, String)>,
}

fn parse_pair(text: &str) -> std::result::Result<(String, String), &'static str> {
    let (name, namespace) = text.split_once('=').ok_or("expected NAME=NAMESPACE")?;
    Ok((name.to_owned(), namespace.to_owned()))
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

pub(crate) fn run(step: &mut Step, args: &Args) -> Result {
    if args.operation == Operation::Leftovers {
        return report_leftovers(step, &args.name);
    }

    let lock = if step.is_apply() {
        Some(
            Retry::new(Duration::from_secs(1), Duration::from_secs(2))
                .timeout(Duration::from_mins(1))
                .run(|| Lock::acquire(format!("{RUN_DIR}/addons.lock").as_ref())),
        )
    } else {
        None
    };

    let _lock = lock.transpose().context("waiting for another run that installs add-ons")?;
    let files = format!("{}/addons", step.dir);

    // A copy, since its context gets the namespace.
    let kubeconfig = format!("{files}/kubeconfig");
    step.call(&["install", "-D", "-m", "0600", ADMIN_CONF, &kubeconfig])?;
    step.search_path.0.insert(0, format!("{}/bin", step.dir).into());
    step.environment = vec![("KUBECONFIG", kubeconfig)];
    step.environment.extend(
        ["HELM_CACHE_HOME", "HELM_CONFIG_HOME", "HELM_DATA_HOME"].map(|it| (it, format!("{files}/helm"))),
    );
    use_namespace(step, &args.namespace)?;

    let addon = Addon { step, args, name: &args.name, namespace: &args.namespace };
    if step.mode == Mode::Check {
        return addon.check(Record::read(step, &args.name)?.as_ref());
    }

    let recorded = with_retries(|| Record::read(step, &args.name))?;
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
    for name in Record::read_all(step)?.keys().filter(|name| !wanted.split(',').any(|it| it == *name)) {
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

#[derive(Clone, Copy)]
pub(crate) struct Addon<'a, 'b> {
    pub(crate) step: &'a Step<'b>,
    pub(crate) args: &'a Args,
    pub(crate) name: &'a str,
    pub(crate) namespace: &'a str,
}

/// An add-on in the cluster, beside its files.
struct Installation {
    /// The digest of its files.
    digest: String,
    /// The manifest of a chart's release.
    release: String,
    /// Whether these files were installed, and Helm has changed nothing since.
    is_current: bool,
}

/// The result of `kubectl diff`.
enum Difference {
    None,
    Found(String),
    Refused,
}

impl Addon<'_, '_> {
    pub(crate) fn file(&self, extension: &str) -> String {
        format!("{}/addons/{}.{extension}", self.step.dir, self.name)
    }

    pub(crate) fn kind(&self) -> Kind {
        if exists(&self.file("tgz")) { Kind::Chart } else { Kind::Manifest }
    }

    /// Returns the manifest that the add-on's files ask for.
    pub(crate) fn wanted(&self) -> Result<String> {
        if self.kind() == Kind::Manifest {
            let path = self.file("yaml");
            return Ok(text(&fs::read(&path).invalid(format!("reading {path}"))?));
        }

        chart::render(self.step, self.name, self.namespace, &self.file("tgz"), &self.file("values")).map_err(
            |error| {
                self.refuse(
                    "addon-invalid",
                    &error.to_string(),
                    "Helm cannot render it",
                    "correct its values",
                )
            },
        )
    }

    fn record(&self, digest: &str, objects: &BTreeSet<String>, release: Option<&str>) -> Result {
        let record = Record {
            kind: self.kind(),
            namespace: self.namespace.to_owned(),
            digest: digest.to_owned(),
            objects: objects.iter().map(String::as_str).collect::<Vec<_>>().join("\n"),
            release: release.map_or_default(|manifest| files::sha256_hex(manifest.as_bytes())),
        };
        record.write(self.step, self.name)
    }

    pub(crate) fn refuse(&self, check: &'static str, current: &str, why: &str, fix: &str) -> Stop {
        let mut finding = self.step.finding(check, &format!("add-on {}: {why}", self.name), fix);
        if !current.is_empty() {
            // Without a list of the secret ones, any value may be a password.
            let list = if exists(&self.file("secrets")) { self.file("secrets") } else { self.file("values") };
            let secrets = serde_json::from_str(&read_file(&list)).unwrap_or_default();
            finding.current = Some(redact::message(current, &secrets));
        }
        finding.into()
    }

    fn timeout(&self) -> Duration {
        Duration::from_secs(self.args.seconds.into())
    }

    fn diff(&self, manifest: &str) -> cli::Result<Difference> {
        if !has_objects(manifest) {
            return Ok(Difference::None);
        }
        let diff = [&["kubectl", "diff", "--force-conflicts", "-f", "-"], &MANAGER[..]].concat();
        let output = self.step.run(&diff, manifest)?;
        Ok(match output.exit {
            ProcessExit::Code(0) => Difference::None,
            ProcessExit::Code(1) => Difference::Found(condense(&text(&output.stdout))),
            _ => Difference::Refused,
        })
    }

    /// Compares the record with the files. Refuses another owner's release, and a move to another namespace.
    fn installation(&self, recorded: Option<&Record>) -> Result<Installation> {
        if let Some(record) = recorded
            && (record.kind != self.kind() || record.namespace != self.namespace)
        {
            let why = format!("it is installed as a {} in {}", record.kind.name(), record.namespace);
            return Err(self.refuse("addon-moved", "", &why, "first remove it with `remove: true`"));
        }

        if self.kind() == Kind::Manifest {
            let digest = files::sha256_hex(self.wanted()?.as_bytes());
            let is_current = recorded.is_some_and(|record| record.digest == digest);
            return Ok(Installation { digest, release: String::new(), is_current });
        }

        let release = self.release()?;
        if recorded.is_none() && !release.is_empty() {
            let why = "a release of this name exists, which cluster-up did not install";
            return Err(self.refuse("addon-owner", "", why, "uninstall it, or leave the add-on out"));
        }

        let digests = chart::digests(self.step, &self.file("tgz"), &read_file(&self.file("values")))?;
        let is_current = recorded.is_some_and(|record| {
            let is_untouched =
                record.release.is_empty() || record.release == files::sha256_hex(release.as_bytes());
            digests.contains(&record.digest) && !release.is_empty() && is_untouched
        });
        let [digest, _] = digests;
        Ok(Installation { digest, release, is_current })
    }

    /// Returns the manifest of the release; an empty one if there is none.
    fn release(&self) -> Result<String> {
        match self.step.read(&["helm", "get", "manifest", "--namespace", self.namespace, self.name]) {
            Ok(manifest) => Ok(manifest),
            Err(error) if error.to_string().contains("not found") => Ok(String::new()),
            // Without an answer, another owner's release could be taken over.
            Err(error) => {
                let why = "not checked whether a release of this name exists";
                let finding = self.step.finding("addon-owner", why, "run this again when the API answers");
                let finding = finding.with_current(error.to_string());
                Err(Finding { target: self.name.to_owned(), status: Status::Unknown, ..finding }.into())
            }
        }
    }

    /// Returns the objects that the add-on has now.
    fn objects(&self, recorded: Option<&Record>, release: &str) -> cli::Result<BTreeSet<String>> {
        match recorded {
            None => Ok(BTreeSet::new()),
            Some(record) if record.kind == Kind::Chart => existing_lines(self.step, release),
            Some(record) => Ok(lines(&record.objects)),
        }
    }

    /// Refuses an add-on whose installation would be refused.
    fn check(&self, recorded: Option<&Record>) -> Result {
        let installation = self.installation(recorded)?;
        if installation.is_current {
            return Ok(());
        }

        let wanted = self.wanted()?;
        self.arriving(&wanted, &self.objects(recorded, &installation.release)?)?;
        if recorded.is_none() && self.kind() == Kind::Chart {
            self.check_definitions()?;
        }
        self.dry_run(&wanted)
    }

    fn install(&self, recorded: Option<&Record>) -> Outcome {
        let Installation { digest, release, is_current } = self.installation(recorded)?;
        let is_chart = self.kind() == Kind::Chart;

        // A chart may generate values, so it is compared with its own release as long as that is the recorded one.
        let is_release_known = is_current && recorded.is_some_and(|record| !record.release.is_empty());
        let wanted = if is_release_known { release.clone() } else { self.wanted()? };

        let difference = if recorded.is_some() { self.diff(&wanted)? } else { Difference::None };
        let diff = match difference {
            Difference::None if is_current => {
                if !is_chart || !chart::lacks_definitions(self.step, &self.file("tgz"))? {
                    return Ok(None);
                }
                None
            }
            // The API refuses files that it has accepted before, so an object was edited by hand. `check` skips an
            // add-on that is current, so the dry run that gives the reason is made here.
            Difference::Refused if is_current => self.dry_run(&wanted).map(|()| None)?,
            Difference::None | Difference::Refused => None,
            Difference::Found(diff) if is_chart => Some(redact::diff(&diff)),
            Difference::Found(diff) => Some(diff),
        };

        let before = self.objects(recorded, &release)?;
        let deletion = if !self.step.is_apply() {
            let staying =
                if before.is_empty() { BTreeSet::new() } else { existing_lines(self.step, &wanted)? };
            self.leaving(&(&before - &staying), &self.args.delete_data)?
        } else if is_chart {
            self.install_chart(&digest, &wanted, &before)?
        } else {
            self.install_manifest(&digest, &wanted, &before)?
        };

        let action = if recorded.is_some() { Action::Update } else { Action::Create };
        Ok(Some(AddonChange { action, diff: diff.filter(|diff| !diff.is_empty()), deletion }))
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

    fn install_manifest(&self, digest: &str, wanted: &str, before: &BTreeSet<String>) -> Result<Deletion> {
        let arriving = self.arriving(wanted, before)?;
        if !self.step.succeeds(&["kubectl", "get", "namespace", self.namespace]) {
            self.step.call(&["kubectl", "create", "namespace", self.namespace])?;
        }

        let file = self.file("yaml");
        self.apply(&file, "", !before.is_empty() || !arriving.is_empty())?;
        let objects =
            parse::<Objects>(&self.step.read(&["kubectl", "get", "-f", &file, "-o", "json"])?)?.into_list();
        let now: BTreeSet<_> = objects.iter().map(Object::line).collect();
        // The empty digest marks the installation as unfinished, so that an interrupted run is repeated.
        self.record("", &(before | &now), None)?;

        let deadline = Instant::now() + self.timeout();
        for object in &objects {
            self.wait_until_ready(object, deadline)?;
        }

        let deletion = self.leaving(&(before - &now), &self.args.delete_data)?;
        deletion.release(self.step, self.name)?;
        deletion.apply(self.step)?;
        self.record(digest, &now, None)?;
        Ok(deletion)
    }

    fn wait_until_ready(&self, object: &Object, deadline: Instant) -> Result {
        let Some(wait) = object.readiness() else { return Ok(()) };
        let kind = object.resource();
        let namespace = object.namespace();
        let name = &object.metadata.name;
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

    fn install_chart(&self, digest: &str, wanted: &str, before: &BTreeSet<String>) -> Result<Deletion> {
        let Args { name, namespace, seconds, .. } = self.args;
        let chart = self.file("tgz");
        let arriving = self.arriving(wanted, before)?;
        // The empty digest marks the installation as unfinished, so that an interrupted run is repeated.
        self.record("", &BTreeSet::new(), None)?;
        self.hand_to_helm(&arriving)?;

        // Only the upgrade itself shows for certain what leaves the chart, so all data is protected.
        Deletion::plan(self.step, before.clone(), &[])?.protect_from_helm(self.step)?;
        let expected =
            self.leaving(&(before - &existing_lines(self.step, wanted)?), &self.args.delete_data)?;
        expected.release(self.step, name)?;
        expected.protect_from_helm(self.step)?;

        chart::drop_pending_revisions(self.step, name, namespace)?;
        // Helm itself never upgrades the definitions in crds/.
        let definitions = chart::definitions(self.step, &chart)?;
        if has_objects(&definitions) {
            self.apply("-", &definitions, true)?;
        }

        let values = self.file("values");
        let timeout = format!("--timeout={seconds}s");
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

        expected.end_protection(self.step)?;

        // Helm has deleted the objects without data.
        let release = self.release()?;
        let remaining =
            self.leaving(&(before - &existing_lines(self.step, &release)?), &self.args.delete_data)?;
        deletion::delete(self.step, &remaining.named)?;
        self.record(digest, &BTreeSet::new(), Some(&release))?;
        Ok(Deletion { plain: expected.plain, ..remaining })
    }

    fn remove(&self, recorded: Option<Record>) -> Outcome {
        let mut change = None;
        if let Some(record) = recorded {
            let installed = Addon { namespace: &record.namespace, ..*self };
            change = Some(AddonChange {
                action: Action::Delete,
                diff: None,
                deletion: installed.uninstall(&record)?,
            });
        }

        if self.step.is_apply() {
            Record::remove_marker(self.name);
        }
        Ok(change)
    }

    fn uninstall(&self, record: &Record) -> Result<Deletion> {
        use_namespace(self.step, self.namespace)?;
        let is_chart = record.kind == Kind::Chart;
        let release = if is_chart {
            chart::release_manifest(self.step, self.name, self.namespace)?
        } else {
            String::new()
        };
        let deletion = self.leaving(&self.objects(Some(record), &release)?, &self.args.delete_data)?;
        if !self.step.is_apply() {
            return Ok(deletion);
        }

        deletion.release(self.step, self.name)?;
        if is_chart {
            deletion.protect_from_helm(self.step)?;
            let keeps_objects = !deletion.kept.is_empty() || !deletion.moved.is_empty();
            chart::uninstall(self.step, self.name, self.namespace, self.args.seconds, keeps_objects)?;
            deletion.end_protection(self.step)?;
            deletion::delete(self.step, &deletion.named)?;
        } else {
            deletion.apply(self.step)?;
        }

        Record::delete(self.step, self.name)?;
        Ok(deletion)
    }
}
