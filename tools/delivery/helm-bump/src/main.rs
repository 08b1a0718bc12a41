//! Sets a new version in Helm values, charts or Kustomize files.
//!
//! It changes only the values you name. Comments, quotes, blank lines and line endings stay. If one change is
//! impossible, no file is written.
//!
//! To change one file, and to preview changes in several:
//!
//! ```console
//! $ helm-bump edit --image registry.lan/shop/api:1.4.2 values.yaml | diff values.yaml -
//! 6c6
//! <     tag: "1.4.1"   # the release that runs
//! ---
//! >     tag: "1.4.2"   # the release that runs
//! $ helm-bump plan --image registry.lan/shop/api:1.4.2 --bump patch values.yaml Chart.yaml | jq -r 'select(.field) | "\(.file): \(.field) \(.after)"'
//! Chart.yaml: version 0.3.8
//! values.yaml: api.image.tag 1.4.2
//! ```
//!
//! In a release pipeline (it is safe to run again):
//!
//! ```sh
//! $ helm-bump apply --image "$IMAGE:$CI_COMMIT_TAG" --app-version "$CI_COMMIT_TAG" --bump patch values.yaml Chart.yaml
//! ```
//!
//! # Places
//! `--set PLACE=TEXT` sets the value at a path: `api.image.tag`, `hosts[0].name`,
//! `containers[name=api].image`. Write a dot inside a key as `\.`. Numbers stay numbers, and text is quoted
//! where YAML needs it: `1.10`, `012`, `1e5`, `on`, dates.
//!
//! `--image NAME:TAG` finds the image by its name: in `repository` and `tag`, in `image: NAME:TAG`, or in a
//! Kustomize file. If there are several, use `--all`. A `digest` beside the tag overrides the tag, so give
//! the new one as well: `NAME:TAG@sha256:…`.
//!
//! `--policy NAMESPACE:NAME=IMAGE` sets the values that Flux marks for an image policy:
//! `# {"$imagepolicy": "NAMESPACE:NAME:tag"}`.
//!
//! In `.argocd-source-*.yaml` files and Argo CD applications, `--set` and `--image` also find Helm parameters
//! and Kustomize images.
//!
//! Setting a value with an anchor changes all its aliases. You cannot set a value through an alias.
//!
//! # Unset variables
//! An empty value is refused. So is a version or image with a missing part, such as `v`, `main-`, `null`,
//! `shop/api:` or `shop/api@`. To set such a value on purpose, use `--set-literal`: `--set-literal image.digest=`.
//!
//! # Refused edits
//! A file that SOPS has encrypted is never changed, since SOPS could no longer decrypt it. Neither is a pod
//! label that the workload's selector needs. `--create` adds no key beside the `spec` of an `Application`,
//! `ApplicationSet` or `HelmRelease`.
//!
//! # Charts
//! `--app-version` sets the `appVersion` of `Chart.yaml`. `--bump` raises its `version` once, and only if
//! something else changes.
//!
//! # Exit status
//! 0 done, or nothing to change; 1 `plan` found changes; 2 invalid argument or file, a refused edit, no such
//! place, or several such images (`ambiguous`). If a run is killed between two files, run it again to
//! complete it; until then, the file `.Chart.yaml.helm-bump` records that the version has to be raised.

mod chart;
mod edit;
mod image;
mod path;
mod pending;
mod readers;
mod unset;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use cli::{Answer, Context, Error, Input, Out};
use delivery_records::ChartValue;
use oci::Reference;
use yaml_edit::Stream;

use crate::chart::Bump;
use crate::edit::{Assignment, Editor, Found, Wishes};
use crate::path::{Lost, Path, Step};

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Print the file with the new values
    Edit {
        #[command(flatten)]
        wanted: Wanted,
        /// File to read; standard input if `-`
        #[arg(default_value = "-")]
        file: Input,
    },
    /// Show what would change
    Plan {
        #[command(flatten)]
        wanted: Wanted,
        /// Files to change
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
    /// Change the files
    Apply {
        #[command(flatten)]
        wanted: Wanted,
        /// Files to change
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
}

/// What is wanted.
#[derive(clap::Args)]
struct Wanted {
    /// Set the value at PLACE; may be repeated
    #[arg(long = "set", value_name = "PLACE=TEXT", value_parser = set)]
    sets: Vec<(Path, String)>,
    /// Like --set, but TEXT may be empty or look incomplete; may be repeated
    #[arg(long = "set-literal", value_name = "PLACE=TEXT", value_parser = set)]
    literals: Vec<(Path, String)>,
    /// Set the tag or digest of this image; may be repeated
    #[arg(long = "image", value_name = "NAME:TAG[@DIGEST]", value_parser = image_of)]
    images: Vec<Reference>,
    /// Set the values that Flux comments mark for this policy; may be repeated
    #[arg(long = "policy", value_name = "NAMESPACE:NAME=IMAGE", value_parser = policy)]
    policies: Vec<(String, Reference)>,
    /// Change every occurrence of the image
    #[arg(long)]
    all: bool,
    /// Create missing keys of --set
    #[arg(long)]
    create: bool,
    /// New `appVersion` of the chart
    #[arg(long, value_name = "VERSION", value_parser = complete_version)]
    app_version: Option<String>,
    /// Raise this part of the chart's own version if anything changes
    #[arg(long, value_name = "PART")]
    bump: Option<Bump>,
}

fn set(text: &str) -> Result<(Path, String), String> {
    // An equals sign in brackets is part of the place.
    let depth = |at: usize| text[..at].matches('[').count() > text[..at].matches(']').count();
    let at = text.match_indices('=').map(|(at, _)| at).find(|at| !depth(*at));
    let at = at.ok_or("use PLACE=TEXT, such as image.tag=1.4.2")?;
    Ok((text[..at].parse()?, text[at + 1..].to_owned()))
}

const INCOMPLETE: &str = "it is incomplete: is a variable unset?";

fn complete_version(text: &str) -> Result<String, &'static str> {
    if version::is_incomplete(text) { Err(INCOMPLETE) } else { Ok(text.to_owned()) }
}

fn image_of(text: &str) -> Result<Reference, String> {
    match Reference::split(text) {
        (_, None, None) => Err(format!("`{text}` has neither a tag nor a digest")),
        _ if unset::is_incomplete_image(text) => Err(INCOMPLETE.to_owned()),
        _ => text.parse().map_err(|error: oci::Error| error.to_string()),
    }
}

fn policy(text: &str) -> Result<(String, Reference), String> {
    let (name, image) = text.split_once('=').ok_or("use NAMESPACE:NAME=IMAGE")?;
    if name.split(':').any(str::is_empty) {
        return Err(INCOMPLETE.to_owned());
    }
    Ok((name.to_owned(), image_of(image)?))
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let (Verb::Edit { wanted, .. } | Verb::Plan { wanted, .. } | Verb::Apply { wanted, .. }) = &args.verb;
    let values = wanted.sets.len() + wanted.literals.len() + wanted.images.len() + wanted.policies.len();
    if values == 0 && wanted.app_version.is_none() && wanted.bump.is_none() {
        return Err(cli::Error::invalid("reading arguments", "no edit given")
            .hint("use --set, --image, --policy, --app-version or --bump"));
    }
    match &args.verb {
        Verb::Edit { wanted, file } => {
            let text = text_of(file)?;
            let edited = wanted.edit(&[(file.to_string(), text)])?;
            edited.iter().try_for_each(|file| out.write(file.after.as_bytes()))?;
            Ok(Answer::Yes)
        }
        Verb::Plan { wanted, files } => {
            let mut edited = edit_files(wanted, files)?;
            edited.retain(Edited::is_changed);
            edited.iter().try_for_each(|file| file.tell(out))?;
            Ok(Answer::from(edited.is_empty()))
        }
        Verb::Apply { wanted, files } => {
            let edited = edit_files(wanted, files)?;
            write_all(&edited, wanted.bump.is_some())?;
            edited.iter().filter(|file| file.is_changed()).try_for_each(|file| file.tell(out))?;
            Ok(Answer::Yes)
        }
    }
}

/// Writes the files that change, the charts last.
fn write_all(edited: &[Edited], is_bump: bool) -> cli::Result<()> {
    let (charts, values): (Vec<_>, Vec<_>) = edited.iter().partition(|file| file.is_chart);
    if is_bump {
        let mut raised = charts.iter().filter(|chart| chart.is_changed());
        raised.try_for_each(|chart| pending::record(&chart.name, &chart.before))?;
    }
    values.iter().chain(&charts).filter(|file| file.is_changed()).try_for_each(|file| file.write())?;
    if is_bump { charts.iter().try_for_each(|chart| pending::clear(&chart.name)) } else { Ok(()) }
}

const LIMIT_BYTES: u64 = yaml_edit::LIMIT_BYTES as u64;

/// The file as it is, with its byte order mark: what is edited in place keeps every byte.
fn text_of(file: &Input) -> cli::Result<String> {
    let text = String::from_utf8(file.read(LIMIT_BYTES)?);
    text.invalid(format!("reading {file}"))
        .map_err(|error| error.hint("only UTF-8 is edited in place: iconv -f UTF-16 -t UTF-8 FILE"))
}

/// Reads and edits the files; the charts come first.
fn edit_files(wanted: &Wanted, files: &[PathBuf]) -> cli::Result<Vec<Edited>> {
    let read = |path: &PathBuf| {
        let text = text_of(&Input::File(path.clone()))?;
        Ok((path.display().to_string(), text))
    };
    let files = files.iter().map(read).collect::<cli::Result<Vec<_>>>()?;
    let mut edited = wanted.edit(&files)?;
    edited.sort_by_key(|file| !file.is_chart);
    Ok(edited)
}

/// A file before and after.
struct Edited {
    name: String,
    before: String,
    after: String,
    values: Vec<ChartValue>,
    is_chart: bool,
}

impl Wanted {
    fn edit(&self, files: &[(String, String)]) -> cli::Result<Vec<Edited>> {
        let given =
            self.sets.iter().map(|set| (set, false)).chain(self.literals.iter().map(|set| (set, true)));
        let sets: Vec<_> = given
            .map(|((path, text), is_literal)| Assignment {
                path: path.clone(),
                text: text.clone(),
                is_literal,
            })
            .collect();
        sets.iter().try_for_each(|assignment| assignment.check(None))?;
        let wishes = Wishes {
            sets,
            images: self.images.clone(),
            policies: self.policies.clone(),
            all: self.all,
            create: self.create,
        };
        let mut found = Found::of(&wishes);
        let (mut edited, mut charts) = (Vec::new(), Vec::new());
        for (name, text) in files {
            // A byte order mark stays where it is.
            let mark = if text.starts_with('\u{feff}') { '\u{feff}'.len_utf8() } else { 0 };
            let stream = Stream::parse(&text[mark..]).doing(format!("reading {name}"))?;
            if stream.documents.first().is_some_and(|document| chart::is_chart(&document.root)) {
                charts.push((name, text, mark));
                continue;
            }
            let mut editor = Editor::new(name, &stream);
            editor.fulfil(&wishes, &mut found)?;
            edited.push(Edited::of(name, text, mark, editor, false)?);
        }
        rest(files, &wishes, &found, &mut edited)?;
        self.charts(&charts, &mut edited)?;
        for file in edited.iter().filter(|file| file.is_changed()) {
            readers::check(&file.name, &file.before[file.mark().len()..], file.body())?;
        }
        Ok(edited)
    }

    fn charts(&self, charts: &[(&String, &String, usize)], edited: &mut Vec<Edited>) -> cli::Result<()> {
        if charts.is_empty() && (self.bump.is_some() || self.app_version.is_some()) {
            let why = "--bump and --app-version need the chart's Chart.yaml among the files";
            return Err(Error::invalid("reading arguments", why));
        }
        let something = edited.iter().any(Edited::is_changed);
        for (name, text, mark) in charts {
            let stream = Stream::parse(&text[*mark..]).doing(format!("reading {name}"))?;
            let Some(document) = stream.documents.first() else { continue };
            let old = document.root.get("appVersion").and_then(yaml_edit::Node::text);
            let newer = self.app_version.as_deref().is_some_and(|version| old != Some(version));
            let mut editor = Editor::new(name, &stream);
            let bump = self.bump.filter(|_| something || newer || pending::is_recorded(name, text));
            chart::edit(&mut editor, &document.root, self.app_version.as_deref(), bump)?;
            edited.push(Edited::of(name, text, *mark, editor, true)?);
        }
        Ok(())
    }
}

/// What no file has: made in the first one, or told with what is there.
fn rest(
    files: &[(String, String)],
    wishes: &Wishes,
    found: &Found,
    edited: &mut [Edited],
) -> cli::Result<()> {
    let names: Vec<_> = files.iter().map(|(name, _)| name.as_str()).collect();
    let doing = format!("looking in {}", names.join(", "));
    let first = |list: &[bool]| list.iter().position(|found| !found);
    if let Some(number) = first(&found.images) {
        let image = &wishes.images[number];
        if let Some(path) = edited.iter().find_map(|file| file.untagged(image)) {
            let why = format!("{path} has {} without a tag", edit::name(image));
            let tag = path.with(Step::Key("tag".to_owned()));
            return Err(Error::invalid(doing, why).hint(format!("--create --set {tag}={}", image.version())));
        }
        let why = format!("no value has the image {}", edit::name(image));
        return Err(Error::invalid(doing, why)
            .hint("give its place with --set image.tag=…; add --create if the key is new"));
    }
    if let Some(number) = first(&found.policies) {
        let why = format!("no comment marks a value for the policy {}", wishes.policies[number].0);
        return Err(Error::invalid(doing, why));
    }
    let missing = found.sets.iter().zip(&wishes.sets).filter(|(found, _)| !**found);
    for (_, Assignment { path, text, .. }) in missing {
        let Some(file) = edited.first_mut() else {
            return Err(Error::invalid(doing, format!("no file has values for {path}")));
        };
        let stream = Stream::parse(file.body()).doing(&doing)?;
        if !wishes.create {
            let beside = match stream.documents.first().map(|document| path.find(&document.root)) {
                Some(Err(Lost::Missing(_, node))) => edit::there(node),
                _ => "the file is empty".to_owned(),
            };
            let why = format!("no key {path}; {beside}");
            return Err(Error::invalid(doing, why).hint("add a missing key with --create"));
        }
        let mut editor = Editor::new(&file.name, &stream);
        editor.create(path, text)?;
        let (after, values) = editor.finish()?;
        file.after = format!("{}{after}", file.mark());
        file.values.extend(values);
    }
    Ok(())
}

impl Found {
    fn of(wishes: &Wishes) -> Self {
        Self {
            sets: vec![false; wishes.sets.len()],
            images: vec![false; wishes.images.len()],
            policies: vec![false; wishes.policies.len()],
        }
    }
}

impl Edited {
    fn of(name: &str, text: &str, mark: usize, editor: Editor, is_chart: bool) -> cli::Result<Self> {
        let (after, values) = editor.finish()?;
        let after = format!("{}{after}", &text[..mark]);
        Ok(Self { name: name.to_owned(), before: text.to_owned(), after, values, is_chart })
    }

    fn is_changed(&self) -> bool {
        self.before != self.after
    }

    /// Where it names an image without a tag.
    fn untagged(&self, image: &Reference) -> Option<Path> {
        let stream = Stream::parse(self.body()).ok()?;
        stream.documents.iter().find_map(|document| image::untagged(&document.root, image))
    }

    /// The byte order mark it begins with, if it has one.
    fn mark(&self) -> &'static str {
        if self.before.starts_with('\u{feff}') { "\u{feff}" } else { "" }
    }

    /// What it says now, without the mark.
    fn body(&self) -> &str {
        self.after.strip_prefix('\u{feff}').unwrap_or(&self.after)
    }

    fn tell(&self, out: &mut Out) -> cli::Result<()> {
        self.values.iter().try_for_each(|value| out.emit(value))?;
        out.emit(&file_transaction::text(&self.name, &self.before, &self.after))
    }

    fn write(&self) -> cli::Result<()> {
        let doing = format!("writing {}", self.name);
        // Behind a link the file itself is written.
        let path = std::fs::canonicalize(&self.name).doing(&doing)?;
        let attributes = files::Attributes::of(&path).doing(&doing)?;
        files::replace(&path, self.after.as_bytes(), &attributes).doing(doing)
    }
}
