//! Updates each image in the clone that chart-push has made.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use app_files::release_log::Release;
use cli::{Answer, Context, Out};
use delivery_records::{ChartImage, TagChoice};
use serde::{Deserialize, Serialize};

use crate::child::{self, Output};
use crate::settings::Task;

/// The file at the root of the clone by which helm-bump checks a release.
const KEYS_FILE: &str = "trusted-keys.pem";
const MAX_JOB_BYTES: u64 = 16 << 20;

/// The exit status for an image whose settings or file must be corrected.
const STATUS_INVALID: u8 = 2;

/// The input of an edit.
#[derive(Serialize, Deserialize)]
pub(crate) struct Job {
    pub(crate) tasks: Vec<Task>,
    /// Whether the clone is complete. Nothing is changed in a shallow one, which may hide a revert.
    pub(crate) has_history: bool,
}

/// The result of an edit. It is a file, since chart-push would push nothing if one image made the edit fail.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct EditReport {
    /// The worst exit status among the images.
    pub(crate) status: u8,
    pub(crate) needs_history: bool,
}

fn write_json(path: &Path, value: &impl Serialize) -> cli::Result<()> {
    let context = format!("writing {}", path.display());
    std::fs::write(path, serde_json::to_vec(value).invalid(&context)?).context(context)
}

fn read_json<T: serde::de::DeserializeOwned>(path: &Path) -> cli::Result<T> {
    let context = format!("reading {}", path.display());
    serde_json::from_slice(&files::read(path, MAX_JOB_BYTES).context(&context)?).invalid(context)
}

impl Job {
    pub(crate) fn write(&self, path: &Path) -> cli::Result<()> {
        write_json(path, self)
    }
}

impl EditReport {
    /// Reads and removes the report of a job. There is none if chart-push failed before the edit.
    pub(crate) fn take(job: &Path) -> cli::Result<Self> {
        let path = job.with_extension("report");
        if !path.exists() {
            return Ok(Self::default());
        }
        let report = read_json(&path)?;
        files::remove(&path).context(format!("removing {}", path.display()))?;
        Ok(report)
    }
}

/// The result for one image.
enum Outcome {
    Status(u8),
    NeedsHistory,
}

pub(crate) fn run(job_path: &Path, out: &mut Out) -> cli::Result {
    let job: Job = read_json(job_path)?;
    let mut report = EditReport::default();
    for task in &job.tasks {
        match update(task, job.has_history, out)? {
            Outcome::Status(status) => report.status = report.status.max(status),
            Outcome::NeedsHistory => {
                report.needs_history = true;
                break;
            }
        }
    }

    write_json(&job_path.with_extension("report"), &report)?;
    Ok(Answer::Yes)
}

fn helm_bump(subcommand: &str, image: &str, options: &[String], files: &[&String]) -> cli::Result<Output> {
    child::run(
        Command::new("helm-bump")
            .arg(subcommand)
            .arg(format!("--image={image}"))
            .args(options)
            .arg("--")
            .args(files),
    )
}

/// Updates one image: `helm-bump get` and `history` report what runs and what is withdrawn, tag-watch selects the
/// next release, and `helm-bump release` writes it.
fn update(task: &Task, has_history: bool, out: &mut Out) -> cli::Result<Outcome> {
    let versions = helm_bump("get", &task.image, &[], &[&task.file])?;
    versions.print_messages();
    if versions.status != 0 {
        return Ok(Outcome::Status(versions.status));
    }

    let versions: Vec<ChartImage> = versions.records();
    let Some(running) = running_release(task, &versions) else { return Ok(Outcome::Status(STATUS_INVALID)) };
    let mut history = Vec::new();
    if versions.iter().filter_map(|version| version.digest.as_ref()).collect::<BTreeSet<_>>().len() > 1 {
        cli::warn(format!(
            "{}: {} has several digests, so a rollback cannot be recognized; pin one",
            task.file, task.image
        ));
    } else {
        let output = helm_bump("history", &task.image, &[], &[&task.file])?;
        // Without a log, a shallow clone has no history.
        if output.status != 0 && has_history {
            output.print_messages();
            return Ok(Outcome::Status(output.status));
        }
        history = output.records();
    }

    let mut tag_watch = Command::new("tag-watch");
    tag_watch.args(&task.selection_options).args(&task.registry_options).args(history_options(&history));
    let selection = child::run(tag_watch.arg("--").arg(running.reference(&task.image)))?;
    let choice = selection.records::<TagChoice>().pop();
    if !has_history && choice.as_ref().is_some_and(|choice| choice.error.as_deref() == Some("no_date")) {
        // Git knows when the running image was released.
        return Ok(Outcome::NeedsHistory);
    }

    selection.print_messages();
    let Some(choice) = choice else { return Ok(Outcome::Status(selection.status.max(1))) };
    report_held_back(task, &choice, &history);
    if selection.status != 0 {
        return Ok(Outcome::Status(selection.status));
    }

    // A tag that is unsigned or withheld needs attention, so it gives status 1 even if the update succeeds.
    let has_blocked_tag = ["unsigned", "withheld"].iter().any(|reason| choice.skipped.contains_key(*reason));
    let status = u8::from(has_blocked_tag);
    let next = next_release(task, &running, &choice);
    if next == running && (!has_history || choice.held_back.is_empty()) {
        return Ok(Outcome::Status(status));
    }

    if next != running && !task.has_key && !Path::new(KEYS_FILE).exists() {
        cli::warn_with_hint(
            format!(
                "{}: {} is not released: no key is trusted for it",
                task.file,
                next.reference(&task.image)
            ),
            format!(
                "give it a `public_key`, or commit {KEYS_FILE} with its key or the line `unsigned: {}`",
                task.image
            ),
        );
        return Ok(Outcome::Status(STATUS_INVALID));
    }

    if !has_history {
        return Ok(Outcome::NeedsHistory);
    }

    // If `next` is the running release, helm-bump changes no version, and only records a revert in the log.
    let mut options = task.registry_options.clone();
    if task.follows_digest {
        options.push("--moving-tag".to_owned());
    }

    if task.chart.is_some() {
        options.push("--bump=patch".to_owned());
    }
    let files: Vec<_> = [&task.file].into_iter().chain(&task.chart).collect();
    let edit = helm_bump("release", &next.reference(&task.image), &options, &files)?;
    edit.print_messages();
    out.write(&edit.stdout)?;
    Ok(Outcome::Status(status.max(edit.status)))
}

/// Returns the one tag of an image, with its first digest. A warning says why there is none.
fn running_release(task: &Task, versions: &[ChartImage]) -> Option<Release> {
    let tags: BTreeSet<_> = versions.iter().filter_map(|version| version.tag.as_deref()).collect();
    let tags = Vec::from_iter(tags);
    let is_tag = |tag: &str| {
        !tag.starts_with(['.', '-'])
            && !tag.is_empty()
            && tag.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
    };
    match tags[..] {
        [tag] if is_tag(tag) => Some(Release {
            tag: Some(tag.to_owned()),
            digest: versions.iter().find_map(|version| version.digest.clone()),
        }),
        _ => {
            let found = if tags.is_empty() { "none".to_owned() } else { tags.join(" ") };
            cli::warn(format!("{}: expected one tag of {}, found: {found}", task.file, task.image));
            None
        }
    }
}

/// Returns the options that tell tag-watch the withdrawn releases, and the time of the running one.
fn history_options(history: &[ChartImage]) -> BTreeSet<String> {
    let mut options = BTreeSet::new();
    for release in history.iter().filter(|release| release.rolled_back == Some(true)) {
        // The digest also excludes the other tags of a bad image.
        let tag = if release.tag_rolled_back == Some(true) { release.tag.as_ref() } else { None };
        options.extend(release.digest.iter().chain(tag).map(|name| format!("--rolled-back={name}")));
    }

    options.extend(
        history
            .last()
            .and_then(|running| running.released_at.as_ref())
            .map(|time| format!("--running-since={time}")),
    );
    options
}

fn next_release(task: &Task, running: &Release, choice: &TagChoice) -> Release {
    if choice.digest.is_none() || !(choice.changed || task.has_key) {
        return running.clone();
    }
    Release { tag: choice.selected.clone(), digest: choice.digest.clone() }
}

/// Names each release that is held back, and the command that allows it.
fn report_held_back(task: &Task, choice: &TagChoice, history: &[ChartImage]) {
    // The tags come with the best first. One that is not withdrawn itself is held back by the last withdrawn one.
    let mut cause = None;
    for held in &choice.held_back {
        let (tag, digest) = held.split_once('@').unwrap_or((held, ""));
        let withdrawn = history.iter().find(|release| {
            let has_tag = release.tag_rolled_back == Some(true) && release.tag.as_deref() == Some(tag);
            has_tag || release.rolled_back == Some(true) && release.digest.as_deref() == Some(digest)
        });
        let name = withdrawn.map(|release| {
            let digest = if release.tag_rolled_back == Some(true) { None } else { release.digest.clone() };
            Release { tag: release.tag.clone(), digest }
        });
        let is_withdrawn = name.is_some();

        cause = name.or(cause);
        let Some(cause) = &cause else { continue };
        let reason = if is_withdrawn {
            format!("{cause} is withdrawn")
        } else {
            format!("it is older than the withdrawn {cause}")
        };
        cli::warn_with_hint(
            format!("{}: {}:{tag} is held back: {reason}", task.file, task.image),
            format!(
                "to allow it again: chart-push --history … -- helm-bump allow --image {} {}",
                cause.reference(&task.image),
                task.file
            ),
        );
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_withdrawn_version_excludes_its_tag_but_a_withdrawn_build_only_its_digest() {
        let release = |tag: &str, digest: &str, is_withdrawn: bool, is_tag_withdrawn: bool| {
            json!({"record": "chart-image", "file": "f", "image": "i", "tag": tag, "digest": digest, "verified": false,
                "rolled_back": is_withdrawn, "tag_rolled_back": is_tag_withdrawn})
        };
        let history = json!([
            release("1", "a", false, false),
            release("1", "b", true, false),
            release("2", "c", true, true)
        ]);
        let options = history_options(&serde_json::from_value::<Vec<_>>(history).unwrap());
        assert_eq!(Vec::from_iter(options), ["--rolled-back=2", "--rolled-back=b", "--rolled-back=c"]);
    }
}
