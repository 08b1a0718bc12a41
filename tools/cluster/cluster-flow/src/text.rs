//! Renders a flow's output for people. Changes and findings that hosts have in common are printed once, when a
//! line of another kind follows.

use std::collections::{BTreeSet, HashMap};

use cluster_records::volumes::{Content, Placement, VolumeBackup, VolumeRestore};
use cluster_records::{Access, ChangeSummary, EtcdBackup, RollHost};
use records::NextStep;
use serde::Deserialize;
use serde_json::Value;

use crate::reply::{HostResult, Outline};

const DEFAULT_WIDTH: usize = 80;
const MIN_WIDTH: usize = 40;
const HOST_COLUMN: usize = 48;
const MAX_LISTED_HOSTS: usize = 20;
const MAX_NAMED_HOSTS: usize = 5;
const MAX_DIFF_BYTES: usize = 400;
const MAX_DIFF_LINES: usize = 4;

/// The fields of a change or a finding. Without its subject, it is what hosts can have in common.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(default)]
struct Entry {
    host: Option<String>,
    target: Option<String>,
    action: Option<String>,
    path: Option<String>,
    diff: Option<String>,
    status: Option<String>,
    check: String,
    why: Option<String>,
    file: Option<String>,
    current: Option<String>,
    want: Option<String>,
    fix: Option<String>,
    #[serde(rename = "ref")]
    reference: Option<String>,
}

#[derive(Deserialize)]
struct StepRecord {
    host: Option<String>,
    step: String,
    ok: bool,
    #[serde(default)]
    elapsed_ms: u64,
    error: Option<String>,
}

#[derive(Debug, Default)]
pub(crate) struct Renderer {
    tool: String,
    is_plan: bool,
    width: usize,
    /// The hosts of each entry that is not printed yet, and its position.
    pending: HashMap<Entry, (usize, BTreeSet<String>)>,
    changed_hosts: BTreeSet<String>,
    changes: usize,
    findings: usize,
    turns: usize,
    steps: usize,
    /// The number of failed steps and of other records. With any, the total does not claim "no changes".
    others: usize,
}

pub(crate) fn plural(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Text from a host must not drive the terminal.
fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}

fn length(text: &str) -> usize {
    text.chars().count()
}

fn join(parts: &[&Option<String>]) -> String {
    parts.iter().filter_map(|part| part.as_deref()).collect::<Vec<_>>().join(": ")
}

/// Lists as many hosts as fit into `room` columns.
fn list_hosts(hosts: &BTreeSet<String>, room: usize) -> String {
    let names: Vec<_> = hosts.iter().map(String::as_str).collect();
    for shown in (1..=names.len().min(MAX_LISTED_HOSTS)).rev() {
        let list = match names.len() - shown {
            0 => names.join(" "),
            more => format!("{} and {more} more", names[..shown].join(" ")),
        };
        if length(&list) <= room {
            return printable(&list);
        }
    }

    if let [name] = names[..] { printable(name) } else { plural(names.len(), "host") }
}

/// Returns the changed lines of a short diff. A long one is left to the records.
fn short_diff(diff: &str) -> Option<String> {
    let is_changed =
        |line: &&str| line.starts_with(['+', '-']) && !line.starts_with("+++ ") && !line.starts_with("--- ");
    let lines: Vec<_> = diff.lines().filter(is_changed).collect();
    if diff.len() >= MAX_DIFF_BYTES || !(1..=MAX_DIFF_LINES).contains(&lines.len()) {
        return None;
    }
    Some(lines.join("\n"))
}

/// Whether a fix only says to apply another command, which the flow runs itself.
fn recommends_own_step(fix: &str) -> bool {
    let command = fix.trim_end_matches(" continues").strip_circumfix('`', " apply`");
    command.is_some_and(|command| !command.contains(' '))
}

fn describe_step(step: StepRecord) -> String {
    let mut outcome = if step.ok { "done" } else { "FAILED" }.to_owned();
    if step.elapsed_ms >= 1000 {
        outcome += &format!(" in {} s", (step.elapsed_ms + 500) / 1000);
    }
    join(&[&step.host, &Some(step.step), &Some(outcome), &step.error])
}

/// Describes a record of an unknown kind: its host and kind, and then `NAME=VALUE` for each field.
fn describe_fields(mut fields: serde_json::Map<String, Value>) -> String {
    let plain = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    fields.retain(|_, value| !value.is_null());

    let mut words = Vec::new();
    for name in ["host", "record"] {
        if let Some(value) = fields.shift_remove(name) {
            words.push(plain(&value));
        }
    }
    words.extend(fields.iter().map(|(name, value)| format!("{name}={}", plain(value))));
    words.join(" ")
}

fn describe_backup(backup: &VolumeBackup) -> String {
    let mebibytes = backup.size_bytes.div_ceil(1 << 20);
    let content = match backup.content {
        Content::Output => "of the backup command",
        Content::Files if backup.is_consistent => "of files",
        Content::Files => "of files that changed meanwhile",
    };
    format!("{}, {mebibytes} MiB {content}, in {}", backup.created_at, backup.repository)
}

fn describe_restore(restore: &VolumeRestore) -> String {
    let place = match restore.placement {
        Placement::InPlace => "in place of its files",
        Placement::NewVolume => "on a new volume",
    };
    let backup = &restore.backup;
    format!("{} gets, {place}, the backup of {}: {}", restore.claim, backup.claim, describe_backup(backup))
}

fn describe_access(access: &Access) -> String {
    let holder = match (&access.user, &access.group) {
        (Some(user), Some(group)) => format!("{user}, through the group {group},"),
        (Some(user), None) => user.clone(),
        (None, group) => format!("the group {}", group.as_deref().unwrap_or_default()),
    };

    let role = access.role.as_ref().map_or("no role".to_owned(), |role| format!("the role {role}"));
    let namespace =
        access.binding.as_ref().and_then(|path| path.strip_prefix("rolebinding/")?.split_once('/'));
    let scope = namespace.map_or_default(|(namespace, _)| format!(" in {namespace}"));
    let end =
        access.expires_at.as_ref().map_or_default(|time| format!("; the kubeconfig is valid until {time}"));
    format!("{holder} has {role}{scope}{end}")
}

impl Renderer {
    pub(crate) fn new(tool: &str, is_plan: bool, columns: Option<usize>) -> Self {
        Self {
            tool: tool.to_owned(),
            is_plan,
            width: columns.unwrap_or(DEFAULT_WIDTH).max(MIN_WIDTH),
            ..Self::default()
        }
    }

    /// Returns the lines of the changes and findings that are not printed yet.
    pub(crate) fn flush(&mut self) -> Vec<String> {
        let mut entries: Vec<_> = self.pending.drain().collect();
        entries.sort_by_key(|(_, (position, _))| *position);
        entries.iter().flat_map(|(entry, (_, hosts))| self.render_entry(entry, hosts)).collect()
    }

    /// Returns the lines that are due after this line of the flow.
    pub(crate) fn push(&mut self, line: &str) -> Vec<String> {
        let kind = Outline::parse(line).record;
        if (kind == "change" || kind == "finding")
            && let Ok(entry) = serde_json::from_str(line)
        {
            self.add(entry);
            return Vec::new();
        }

        let mut lines = self.flush();
        // A line without a kind is no record: a line of progress such as `[2/9] …`, a hint, or a message.
        match kind.as_str() {
            "" if line.starts_with('[') => lines.push(printable(line)),
            "" if line.starts_with("hint: ") => lines.extend(self.wrap("      ", 12, line)),
            "" => lines.extend(self.wrap("  ", 6, line.trim_prefix(&format!("{}: ", self.tool)))),
            _ => {
                let text = self.describe(&kind, line).unwrap_or_else(|_| line.to_owned());
                lines.extend(self.wrap("  ", 6, &text));
            }
        }

        lines
    }

    fn add(&mut self, mut entry: Entry) {
        let subject = entry.host.take().or_else(|| entry.target.clone()).unwrap_or_default();
        if let Some(action) = &entry.action {
            let shows_diff =
                action == "update" || entry.path.as_ref().is_some_and(|path| path.starts_with("/usr/bin/"));
            entry.diff = if shows_diff { entry.diff.as_deref().and_then(short_diff) } else { None };
            entry.path = entry.path.or(entry.target.take());
            self.changes += 1;
            self.changed_hosts.insert(subject.clone());
        }

        self.findings += usize::from(matches!(entry.status.as_deref(), Some("fail" | "unknown")));
        entry.target.take_if(|target| *target == subject);
        let position = self.pending.len();
        self.pending.entry(entry).or_insert((position, BTreeSet::new())).1.insert(subject);
    }

    /// Breaks the text at spaces. The first line starts with `lead`, the others with `indent` spaces.
    fn wrap(&self, lead: &str, indent: usize, text: &str) -> Vec<String> {
        let mut lines = vec![lead.to_owned()];
        for (index, word) in printable(text).split_whitespace().enumerate() {
            match lines.last_mut() {
                Some(line) if index == 0 => line.push_str(word),
                Some(line) if length(line) + length(word) < self.width => line.push_str(&format!(" {word}")),
                _ => lines.push(format!("{:indent$}{word}", "")),
            }
        }
        lines
    }

    fn render_entry(&self, entry: &Entry, hosts: &BTreeSet<String>) -> Vec<String> {
        let Some(action) = &entry.action else { return self.render_finding(entry, hosts) };
        let head = printable(&format!("  {action} {}", entry.path.as_deref().unwrap_or_default()));
        let column = HOST_COLUMN.max(length(&head) + 2);
        let mut lines = match self.width.checked_sub(column) {
            Some(room @ 8..) => vec![format!("{head:column$}{}", list_hosts(hosts, room))],
            _ => vec![
                head,
                format!("{:HOST_COLUMN$}{}", "", list_hosts(hosts, self.width.saturating_sub(HOST_COLUMN))),
            ],
        };

        for line in entry.diff.iter().flat_map(|diff| diff.lines()).map(printable) {
            let room = self.width - 9;
            lines.push(if length(&line) > room + 3 {
                format!("      {line:.room$}...")
            } else {
                format!("      {line}")
            });
        }
        lines
    }

    fn render_finding(&self, entry: &Entry, hosts: &BTreeSet<String>) -> Vec<String> {
        let status = entry.status.as_deref().unwrap_or_default().to_uppercase();
        let text = join(&[&entry.target, &entry.file, &entry.why]);
        let mut lines =
            self.wrap("  ", 6, &format!("{status} {} ({}): {text}", entry.check, list_hosts(hosts, 40)));

        let mut fix = entry.fix.clone();
        if fix.as_deref().is_some_and(recommends_own_step) {
            fix = Some(format!("run `{} apply`", self.tool));
        }

        for (label, value) in [("found:", &entry.current), ("want:", &entry.want), ("fix:", &fix)] {
            for value in value.iter().filter(|value| !value.is_empty()) {
                lines.extend(self.wrap(&format!("      {label:7}"), 13, value));
            }
        }
        match entry.reference.as_deref().filter(|url| url.starts_with("http")).map(printable) {
            Some(url) if length(&url) + 13 > self.width => lines.extend(["      see:".to_owned(), url]),
            Some(url) => lines.push(format!("      see:   {url}")),
            None => {}
        }

        lines
    }

    /// Counts a record of another kind, and returns its text.
    fn describe(&mut self, kind: &str, line: &str) -> serde_json::Result<String> {
        Ok(match kind {
            "step" => {
                let step: StepRecord = serde_json::from_str(line)?;
                if step.ok {
                    self.steps += 1;
                } else {
                    self.others += 1;
                }
                describe_step(step)
            }
            "roll-host" => {
                let turn: RollHost = serde_json::from_str(line)?;
                self.turns += 1;
                format!("turn {}: {}: {}", turn.batch, turn.host, turn.steps.join(", "))
            }
            "change-summary" => {
                let summary: ChangeSummary = serde_json::from_str(line)?;
                format!("{}: {}", summary.class, summary.keys.join(", "))
            }
            "cluster-access" => {
                self.others += 1;
                describe_access(&serde_json::from_str(line)?)
            }
            "etcd-backup" => {
                let backup: EtcdBackup = serde_json::from_str(line)?;
                self.others += 1;
                let mebibytes = backup.size_bytes.unwrap_or_default().div_ceil(1 << 20);
                format!("saved a backup of {mebibytes} MiB as {}", backup.path)
            }
            "volume-backup" => {
                let backup: VolumeBackup = serde_json::from_str(line)?;
                self.others += 1;
                format!("{}: {}", backup.claim, describe_backup(&backup))
            }
            "volume-restore" => {
                let restore: VolumeRestore = serde_json::from_str(line)?;
                self.others += 1;
                describe_restore(&restore)
            }
            "next-step" => {
                let step: NextStep = serde_json::from_str(line)?;
                self.others += 1;
                format!("next, on {}: `{}`: {}", step.on, step.command, step.why)
            }
            "ssh-result" => {
                let result: HostResult = serde_json::from_str(line)?;
                let messages =
                    result.stderr.clone().filter(|text| !text.is_empty() && result.reason.is_none());
                format!("{}: {}", result.host, messages.unwrap_or_else(|| result.failure_reason()))
            }
            _ => {
                let fields = serde_json::from_str(line)?;
                self.others += 1;
                describe_fields(fields)
            }
        })
    }

    /// Returns the last line; `None` for a run that failed before it had anything to count.
    pub(crate) fn total(&self, status: u8, is_complete: bool) -> Option<String> {
        if self.changes + self.findings + self.steps == 0 && status > 1 {
            return None;
        }

        let is_stopped = status != 0 && !is_complete;
        let outcome = match (is_stopped, self.is_plan) {
            (true, true) => "Plan stopped; nothing was changed",
            (true, false) => "Stopped",
            (false, true) => "Plan",
            (false, false) if status == 0 => "Done",
            (false, false) => "Done, with problems",
        };

        let change = if is_stopped && self.is_plan { "pending change" } else { "change" };
        let hosts = plural(self.changed_hosts.len(), "host");
        let counts = [
            (self.changes, format!("{} on {hosts}", plural(self.changes, change))),
            (self.turns, plural(self.turns, "host turn")),
            (self.steps, plural(self.steps, "step")),
        ];
        let mut totals: Vec<_> =
            counts.into_iter().filter(|(count, _)| *count > 0).map(|(_, text)| text).collect();
        if totals.is_empty() && self.others == 0 && !(is_stopped && self.is_plan) {
            totals.push("no changes".into());
        }

        if self.findings > 0 {
            totals.push(plural(self.findings, "finding"));
        }
        Some(if totals.is_empty() { outcome.into() } else { format!("{outcome}: {}", totals.join(", ")) })
    }
}

/// Joins the names of hosts, and only counts those after the first few.
pub(crate) fn abridge(names: &[&str]) -> String {
    match names.split_at_checked(MAX_NAMED_HOSTS) {
        Some((named, others)) if others.len() > 1 => {
            format!("{} and {} more", named.join(", "), others.len())
        }
        _ => names.join(", "),
    }
}
