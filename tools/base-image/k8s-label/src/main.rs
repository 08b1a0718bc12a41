//! Checks or sets labels in Kubernetes manifests.
//!
//! `check` reports missing and invalid labels, `plan` shows what would change, and `apply` changes only these
//! lines.
//!
//! To list missing labels, and to set one:
//!
//! ```console
//! $ k8s-label check --require app.kubernetes.io/version shop.yaml | jq -r 'select(.status == "fail") | "\(.target): \(.why)"'
//! Deployment shop/api: app.kubernetes.io/version is missing
//! $ cp shop.yaml mine.yaml; k8s-label apply --set app.kubernetes.io/version=1.5 mine.yaml >changes; diff shop.yaml mine.yaml
//! 7c7
//! <   labels: {app.kubernetes.io/name: api}
//! ---
//! >   labels: {app.kubernetes.io/name: api, app.kubernetes.io/version: "1.5"}
//! 29c29
//! <     app.kubernetes.io/version: "1.4.1"
//! ---
//! >     app.kubernetes.io/version: "1.5"
//! ```
//!
//! To copy the version from the labels of an image:
//!
//! ```sh
//! $ k8s-label apply --image-from registry.lan/shop/api:1.5 --require app.kubernetes.io/version deploy/
//! ```
//!
//! Invalid labels are refused, with a hint:
//!
//! ```console
//! $ k8s-label plan --set image=registry.lan/shop/api:1.5 shop.yaml || echo "status $?"
//! k8s-label: reading arguments: `registry.lan/shop/api:1.5` is not a valid label value: an image's name belongs elsewhere: use only its tag, 1.5, or an annotation
//! status 2
//! ```
//!
//! # Labels
//! The labels of each object, also inside a List. `--template` adds those of the pods that workloads create;
//! this restarts the pods when you apply the manifest. The pods of a Job and the volume claims of a
//! `StatefulSet` are never changed.
//!
//! Selectors are never changed. `plan` and `apply` leave out a change, and report it with status 1, if:
//!
//! - a selector in one of the files would lose the object, or a Service would gain pods beside its own
//! - the label is shared through a YAML alias, or a template fills it in
//! - the file is encrypted by SOPS, or signed: by a sigstore annotation, or a signature such as `FILE.sig`
//! - a Kustomize file overrides the label
//!
//! Name all files of an application together: selectors in other files are not seen.
//!
//! `--image-from` sets the labels `app.kubernetes.io/version` and `org.opencontainers.image.revision`, and
//! the annotation `org.opencontainers.image.source`.
//!
//! # Undo
//! Use Git: `git restore FILE`. For changes that are not committed yet, keep the output of `apply`:
//!
//! ```console
//! $ cp shop.yaml mine.yaml; k8s-label apply --set team=shop mine.yaml >changes
//! $ jq -j '.diff // empty' changes | git apply -R && cmp shop.yaml mine.yaml && echo as it was
//! as it was
//! ```
//!
//! # Checks
//! - label-required: a label of `--require` is missing; by default, the name and version that Kubernetes
//!   recommends
//! - label-value: the API server would refuse the label, such as `version: 1.4` without quotes, which is a
//!   number; with `--template`, also pods that lack a label which their own workload selects
//! - refused: `plan` or `apply` left out a change
//! - read: the file is a template; check the rendered output instead. With `--template`, also the pods of a
//!   kind that is not built in
//!
//! # Exit status
//! 0 no problems found, or done; 1 findings, or changes pending; `apply` also if it could not change
//! everything, or changed nothing because `--require` would not be met; 2 invalid argument or file, or no
//! objects in it; 3 a registry is unavailable: try again.

mod change;
mod grammar;
mod judge;
mod place;
mod selectors;
mod wish;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use cli::{Answer, Context, Error, Out, Result};
use gate_options::JunitArgs;
use manifest_options::{FileEdit, ManifestArgs, ManifestFile};
use manifests::{ResolvedDocument, first_template_line, objects};
use records::Finding;
use yaml_edit::Stream;

use crate::selectors::Selectors;
use crate::wish::Wish;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Report missing and invalid labels
    Check {
        #[command(flatten)]
        scope: Scope,
        #[command(flatten)]
        junit: JunitArgs,
    },
    /// Show what would change
    Plan(Job),
    /// Apply the changes
    Apply(Job),
}

#[derive(clap::Args)]
struct Scope {
    /// Required labels, separated by commas; may be repeated
    #[arg(long, value_name = "KEYS", value_delimiter = ',')]
    require: Vec<String>,
    /// Include the labels of pods that workloads create
    #[arg(long)]
    template: bool,
    #[command(flatten)]
    files: ManifestArgs,
}

#[derive(clap::Args)]
struct Job {
    #[command(flatten)]
    wish: Wish,
    #[command(flatten)]
    scope: Scope,
}

/// What every object should say, by Kubernetes' recommended labels.
const RECOMMENDED: [&str; 2] = ["app.kubernetes.io/name", "app.kubernetes.io/version"];

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> Result {
    match &args.verb {
        Verb::Check { scope, junit } => junit.report("k8s-label", |cases| {
            let own = RECOMMENDED.map(str::to_owned);
            let require = if scope.require.is_empty() { &own[..] } else { &scope.require };
            let texts = scope.files.read()?;
            let mut findings = Vec::new();
            for text in &texts {
                match Sight::of(&text.name, text.body(), require, scope.template) {
                    Ok(sight) => findings.extend(sight.findings.into_iter().chain(sight.unseen)),
                    // One broken file does not keep the others from being judged.
                    Err(error) if texts.len() > 1 => findings.push(judge::broken(&text.name, &error)),
                    Err(error) => return Err(error),
                }
            }
            judged(&findings)?;
            cases.extend(findings.iter().map(Into::into));
            out.emit_findings(&findings)
        }),
        Verb::Plan(job) => job.run(out, manifest_options::plan),
        Verb::Apply(job) => job.run(out, manifest_options::apply),
    }
}

/// What a file tells of labels.
#[derive(Default)]
struct Sight {
    findings: Vec<Finding>,
    /// Pods whose labels were asked for, and not judged.
    unseen: Vec<Finding>,
}

impl Sight {
    fn of(name: &str, text: &str, require: &[String], with_template: bool) -> Result<Self> {
        let stream = match (Stream::parse(text), first_template_line(text)) {
            (Ok(stream), _) => stream,
            (Err(_), Some(line)) => {
                return Ok(Self { findings: vec![judge::unread(name, line)], ..Self::default() });
            }
            (Err(error), None) => return Err(error).context(format!("reading {name}")),
        };
        let (mut sight, mut is_any) = (Self::default(), false);
        for document in &stream.documents {
            let values = ResolvedDocument::new(&document.root);
            if let Some(line) = added_by_kustomize(&values) {
                is_any = true;
                sight.findings.push(judge::added(name, line));
            }
            for object in objects(&values) {
                if let Some(line) = change::foreign_pods(&values, &object).filter(|_| with_template) {
                    sight.unseen.push(judge::foreign(name, line, &object));
                }
                sight.findings.extend(judge::unquoted(name, &values, &object));
                for place in place::places(&values, &object, with_template) {
                    is_any = true;
                    sight.findings.extend(judge::judge(name, &values, &place, require));
                    sight.findings.extend(judge::unselected(name, &values, &object, &place));
                }
            }
        }
        if !is_any {
            sight.findings.push(judge::no_object(name));
        }
        Ok(sight)
    }
}

/// The line of the labels that a Kustomize file adds to all objects; none if it does not, or is none.
fn added_by_kustomize(values: &ResolvedDocument) -> Option<u32> {
    let common = values.get(values.root, "commonLabels");
    let pairs = || values.items(values.root, "labels").find(|labels| labels.get("pairs").is_some());
    Some(common.or_else(pairs)?.line)
}

/// Where there is nothing to judge, nothing is well.
fn judged(findings: &[Finding]) -> Result<()> {
    if findings.iter().all(|finding| finding.status == records::Status::NotApplicable) {
        let files: Vec<_> = findings.iter().map(|finding| finding.target.as_str()).collect();
        let why = "no Kubernetes object in it";
        return Err(Error::invalid(format!("reading {}", files.join(", ")), why));
    }
    Ok(())
}

impl Job {
    fn run(&self, out: &mut Out, hand_over: fn(&[FileEdit], &mut Out) -> Result) -> Result {
        let Scope { require, template, files } = &self.scope;
        let texts = files.read_to_edit()?;
        let sights = texts.iter().map(|text| Sight::of(&text.name, text.body(), &[], *template));
        let sights = sights.collect::<Result<Vec<_>>>()?;
        // An object without labels has no findings, a file without objects has.
        if sights.iter().all(|sight| !sight.findings.is_empty()) {
            judged(&sights.iter().flat_map(|sight| sight.findings.clone()).collect::<Vec<_>>())?;
        }
        let mut selectors = Selectors::default();
        for text in &texts {
            for document in Stream::parse(text.body()).iter().flat_map(|stream| &stream.documents) {
                selectors.add(&text.name, &ResolvedDocument::new(&document.root));
            }
        }
        let wanted = self.wish.wanted()?;
        let (mut edited, mut refused, mut restarted, mut missing) =
            (Vec::new(), Vec::new(), Vec::new(), false);
        for text in &texts {
            let made = change::relabel(text, &wanted, *template, &selectors)?;
            missing |= self.misses(text, &made.body, require)?;
            refused.extend(made.refused);
            restarted.extend(made.restarted);
            edited.extend(text.edit(&made.body));
        }
        if missing {
            manifest_options::report_refused(&refused, out)?;
            return Ok(Answer::No);
        }
        if !restarted.is_empty() {
            cli::warn(format!("applying this restarts the pods of: {}", restarted.join(", ")));
        }
        let answer = hand_over(&edited, out)?;
        Ok(if manifest_options::report_refused(&refused, out)? == Answer::Yes { answer } else { Answer::No })
    }

    /// Whether anything that is required would be missing, or what is there is wrong; tells it.
    fn misses(&self, text: &ManifestFile, body: &str, require: &[String]) -> Result<bool> {
        let findings = Sight::of(&text.name, body, require, self.scope.template)?.findings;
        let bad: Vec<_> = findings.iter().filter(|finding| finding.is_failing()).collect();
        bad.iter().for_each(|finding| manifest_options::warn_finding(finding));
        Ok(!require.is_empty() && bad.iter().any(|finding| finding.check == judge::MISSING))
    }
}
