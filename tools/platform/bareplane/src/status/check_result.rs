//! The subcommand `report`: sends the result of any check command to Zabbix, for monitor-check.
//!
//! Such checks run at intervals of their own, so Zabbix cannot end a problem by counting runs. The tracker has the open ones,
//! and the first complete result without one of them ends it.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cli::{Answer, Context, Out, Result};
use serde_json::Value;

use super::tracker::{Hold, Tracker};
use super::zabbix::{self, Notice, ProblemItems, Triggers};

const MAX_PROBLEMS: usize = 200;
const MAX_ID_BYTES: usize = 1500;
/// Zabbix cuts a text at 65,535 characters.
const MAX_TEXT_CHARS: usize = 60_000;
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(90);
/// A check that has not run for so long is no longer discovered.
const CHECK_LIFETIME: Duration = Duration::from_hours(31 * 24);

#[derive(Debug, clap::Args)]
pub(crate) struct ReportArgs {
    /// What the check has printed on standard output
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// What it has printed on standard error
    #[arg(long, value_name = "FILE")]
    messages: PathBuf,
    /// Its exit status
    #[arg(long, value_name = "N")]
    exit_status: u8,
    /// Its name
    #[arg(long, value_name = "NAME", value_parser = file_name)]
    name: String,
    /// Its host in Zabbix
    #[arg(long, value_name = "NAME", value_parser = file_name)]
    host: String,
    /// Directory for the state of all checks
    #[arg(long, value_name = "DIR")]
    state: PathBuf,
    /// Zabbix server or proxy, as for zbx-send
    #[arg(long, value_name = "HOST[:PORT]")]
    server: String,
    /// Further options of zbx-send
    #[arg(last = true, value_name = "OPTION")]
    options: Vec<String>,
}

fn file_name(text: &str) -> std::result::Result<String, &'static str> {
    if text.starts_with('.') || text.contains('/') {
        Err("a name has no slash, and no dot at its start")
    } else {
        Ok(text.to_owned())
    }
}

/// The result of one run of a check.
struct CheckResult {
    /// Those that fail or warn, worst first. Any program may have printed them, so all fields are optional.
    findings: Vec<Value>,
    messages: Vec<String>,
    status: u8,
    has_unreadable_finding: bool,
}

fn field(finding: &Value, name: &str) -> Option<String> {
    let value = finding.get(name).filter(|value| !value.is_null())?;
    Some(value.as_str().map_or_else(|| value.to_string(), str::to_owned))
}

fn is_urgent(finding: &Value) -> bool {
    finding["status"] != "warn" && !matches!(finding["severity"].as_str(), Some("medium" | "low" | "info"))
}

fn headline(finding: &Value) -> String {
    let [check, target, current, want, why] =
        ["check", "target", "current", "want", "why"].map(|name| field(finding, name));
    let wanted = if current.is_some() { want.map(|want| format!(" (wanted: {want})")) } else { None };
    let [check, target, state, wanted] =
        [check, target, current.or(why), wanted].map(Option::unwrap_or_default);
    format!("{check} of {target}: {state}{wanted}")
}

/// Returns an ID that needs no quotes in a key. Releases up to 0.2.0 encoded it with jq, which has left `!*'()` alone until
/// its version 1.7; an open problem keeps either spelling.
fn problem_id(identity: &str, tracker: &Tracker) -> String {
    let encode = |kept: &[u8]| {
        let encode_byte = |byte: u8| {
            if byte.is_ascii_alphanumeric() || kept.contains(&byte) {
                char::from(byte).to_string()
            } else {
                format!("%{byte:02X}")
            }
        };
        format!("{:.MAX_ID_BYTES$}", identity.bytes().map(encode_byte).collect::<String>())
    };
    let id_of_newer_jq = encode(b"-_.~");
    if tracker.is_raised(&id_of_newer_jq) { id_of_newer_jq } else { encode(b"-_.~!*'()") }
}

impl CheckResult {
    fn parse(name: &str, status: u8, stdout: &str, stderr: &str) -> Self {
        let prefix = format!("{name}: ");
        let messages = stderr.lines().map(|line| line.trim_prefix(&prefix)).filter(|line| !line.is_empty());
        let messages = messages.map(str::to_owned).collect();
        let mut result = Self { findings: Vec::new(), messages, status, has_unreadable_finding: false };
        for line in stdout.lines() {
            let record: Value = serde_json::from_str(line).unwrap_or_default();
            let is_cut = record.is_null() && line.replace(' ', "").starts_with(r#"{"record":"finding""#);
            match record["status"].as_str() {
                _ if record["record"] != "finding" => result.has_unreadable_finding |= is_cut,
                Some("fail" | "unknown" | "warn") => result.findings.push(record),
                Some("pass" | "not_applicable") => {}
                _ => result.has_unreadable_finding = true,
            }
        }

        if result.has_unreadable_finding {
            result.messages.push("it has printed a finding that cannot be read".to_owned());
        }

        result.findings.sort_by_key(|finding| (!is_urgent(finding), finding["severity"] != "critical"));
        result
    }

    /// Without a complete result, no earlier problem has ended.
    fn is_complete(&self) -> bool {
        self.status <= 1 && !self.has_unreadable_finding
    }

    fn join(&self, lines: &[String]) -> String {
        if lines.is_empty() {
            format!("it ended with status {}", self.status)
        } else {
            format!("{:.MAX_TEXT_CHARS$}", lines.join("\n"))
        }
    }

    fn summary(&self) -> String {
        let mut parts = [self.findings.iter().map(headline).collect(), self.messages.clone()];
        if !self.is_complete() {
            parts.reverse();
        }
        self.join(&parts.concat())
    }

    /// Returns a problem for each finding, and one for the messages of a check that has failed without any. The worst is first.
    fn notices(&self, name: &str, tracker: &Tracker) -> Vec<Notice> {
        let notice = |identity: &str, object: &str, is_urgent, text: String| Notice {
            id: problem_id(&format!("{name} {} {identity}", zabbix::level(is_urgent)), tracker),
            title: format!("{name}: {}", text.lines().next().unwrap_or_default()),
            text: format!("{}: {text}", zabbix::level(is_urgent)),
            area: String::new(),
            check: name.to_owned(),
            object: object.to_owned(),
            namespace: String::new(),
            is_urgent,
            delay: (1, ""),
        };

        let mut notices = Vec::new();
        if !self.is_complete() || self.status == 1 && self.findings.is_empty() {
            notices.push(notice("", name, true, self.join(&self.messages)));
        }

        let (listed, rest) = self.findings.split_at(self.findings.len().min(MAX_PROBLEMS));
        for finding in listed {
            let identity = ["check", "target", "file", "want"]
                .map(|name| field(finding, name).unwrap_or_else(|| "null".to_owned()));
            let fix = field(finding, "fix").map_or_default(|fix| format!("\nfix: {fix}"));
            notices.push(notice(
                &identity.join(" "),
                &identity[1],
                is_urgent(finding),
                headline(finding) + &fix,
            ));
        }

        if let Some(worst) = rest.first() {
            let text = format!(
                "{} more findings have no problem of their own; run the check to see them",
                rest.len()
            );
            notices.push(notice("more", name, is_urgent(worst), text));
        }

        let mut ids = BTreeSet::new();
        notices.retain(|notice| ids.insert(notice.id.clone()));
        notices
    }
}

/// Returns the checks of the host that have run lately, and deletes the markers of the others. Zabbix drops the items
/// that a discovery leaves out.
fn recent_checks(directory: &Path) -> BTreeSet<String> {
    let is_expired = |marker: &fs::DirEntry| {
        let age =
            marker.metadata().and_then(|file| file.modified()).ok().and_then(|time| time.elapsed().ok());
        age.is_some_and(|age| age > CHECK_LIFETIME) && fs::remove_file(marker.path()).is_ok()
    };
    let markers = fs::read_dir(directory).into_iter().flatten().flatten();
    markers
        .filter(|marker| !is_expired(marker))
        .filter_map(|marker| marker.file_name().into_string().ok())
        .collect()
}

/// Changes the saved problems. It keeps those that an overlapping run has added.
fn update_state(path: &Path, notices: &[Notice], ended: &[String]) -> Result<()> {
    let context = format!("writing {}", path.display());
    let directory = path.parent().unwrap_or(path);
    fs::create_dir_all(directory).unavailable(&context)?;

    let _lock = files::Lock::acquire_blocking(&directory.join(".lock")).unavailable(&context)?;

    let mut tracker = Tracker::read(path)?;
    for notice in notices {
        tracker.entry(&notice.id).raise();
    }

    tracker.end_run(Hold::None, |id, _| !ended.iter().any(|ended_id| ended_id == id));
    tracker.save(path).unavailable(context)
}

fn read_text(path: &Path) -> Result<String> {
    Ok(String::from_utf8_lossy(&fs::read(path).invalid(format!("reading {}", path.display()))?).into_owned())
}

pub(crate) fn run(args: &ReportArgs, out: &mut Out) -> Result {
    let ReportArgs { name, host, state, .. } = args;
    let result =
        CheckResult::parse(name, args.exit_status, &read_text(&args.file)?, &read_text(&args.messages)?);
    if result.has_unreadable_finding {
        cli::warn(format!("{name} has printed a finding that cannot be read"));
    }

    let markers = state.join("checks").join(host);
    fs::create_dir_all(&markers)
        .invalid(format!("creating {}", markers.display()))
        .map_err(|error| error.hint("run as root, or use --state"))?;

    // The marker is empty once Zabbix has accepted a value; until then each run waits for the discovery.
    let marker = markers.join(name);
    let is_known = fs::metadata(&marker).is_ok_and(|file| file.len() == 0);
    if fs::write(&marker, if is_known { "" } else { "new\n" }).is_err() {
        cli::warn("the state cannot be saved; sending all the same");
    }

    let mut checks = recent_checks(&markers);
    checks.insert(name.clone());

    let state_file = state.join("problems").join(host).join(name);
    let mut tracker = Tracker::read(&state_file)?;
    let mut notices = result.notices(name, &tracker);
    let summary =
        zabbix::summary(host, name, notices.first().map(|worst| worst.is_urgent), &result.summary());
    let items = ProblemItems::OF_CHECKS;
    let options = args.options.iter().map(String::as_str).collect::<Vec<_>>();
    let discovery = items.discovery(host, &notices);

    let is_found = |id: &str| notices.iter().any(|notice| notice.id == id);
    let ended = tracker.end_run(Hold::None, |id, _| is_found(id) || !result.is_complete());
    let has_problems = !notices.is_empty();

    // The problems are saved before they are sent, so that a later run ends them. If they cannot be saved, none is
    // sent, and the triggers of the check's summary raise the alarm instead.
    let is_saved = update_state(&state_file, &notices, &[]).is_ok();
    let triggers = if is_saved { Triggers::Silence } else { Triggers::All };
    if !is_saved {
        notices.clear();
    }

    let mut values =
        vec![discovery, zabbix::checks(host, checks.iter().map(String::as_str), triggers), summary];
    values.extend(notices.iter().map(|notice| items.value(host, &notice.id, &notice.text)));
    values.extend(ended.iter().map(|id| items.value(host, id, "ok")));

    let timeout = if is_known && !has_problems { Duration::ZERO } else { DISCOVERY_TIMEOUT };
    let delivery = zabbix::send(&args.server, &options, timeout, &values)?;
    delivery.messages.lines().for_each(cli::warn);
    for value in &delivery.refused {
        out.emit(value)?;
    }
    if is_saved {
        update_state(&state_file, &notices, &ended)?;
    }

    if delivery.is_complete {
        // `status` reads the time of `sent`.
        fs::write(&marker, "")
            .and_then(|()| fs::write(state.join("sent"), ""))
            .unavailable(format!("writing {}", state.display()))?;
    }
    Ok(Answer::from(delivery.is_complete && !result.has_unreadable_finding))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn notices(status: u8, findings: &[Value], stderr: &str) -> Vec<Notice> {
        let stdout = findings.iter().map(Value::to_string).collect::<Vec<_>>().join("\n");
        CheckResult::parse("disks", status, &stdout, stderr).notices("disks", &Tracker::default())
    }

    fn finding(target: &str, status: &str) -> Value {
        json!({"record": "finding", "check": "disk", "target": target, "status": status, "why": "it is full"})
    }

    #[test]
    fn failures_come_first_and_the_rest_is_counted() {
        let mut findings: Vec<_> = (0..250).map(|number| finding(&format!("/{number}"), "warn")).collect();
        findings.extend([finding("/var", "fail"), finding("/srv", "pass")]);
        let notices = notices(1, &findings, "");
        assert_eq!((&*notices[0].text, &*notices[0].object), ("critical: disk of /var: it is full", "/var"));
        assert_eq!(notices.len(), MAX_PROBLEMS + 1);
        assert!(notices[MAX_PROBLEMS].text.starts_with("warning: 51 more findings"));
    }

    #[test]
    fn a_failure_without_a_finding_is_a_problem_with_its_messages() {
        assert_eq!(notices(3, &[], "disks: no response\n")[0].text, "critical: no response");
        assert_eq!(notices(1, &[], "")[0].text, "critical: it ended with status 1");
        assert!(notices(0, &[], "disks: 3 checked\n").is_empty());
    }

    #[test]
    fn an_open_problem_keeps_the_spelling_of_its_id() {
        assert_eq!(problem_id("up(a) >= 2", &Tracker::default()), "up(a)%20%3E%3D%202");
        let strict = "up%28a%29%20%3E%3D%202";
        let mut tracker = Tracker::default();
        tracker.entry(strict).raise();
        assert_eq!(problem_id("up(a) >= 2", &tracker), strict);
    }

    #[test]
    fn the_list_of_an_earlier_release_keeps_its_problems_until_they_end() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("disks");
        let [var, srv] =
            ["var", "srv"].map(|name| format!("disks%20critical%20disk%20%2F{name}%20null%20null"));
        fs::write(&path, format!("{srv}\n{var}\n")).unwrap();

        update_state(&path, &notices(1, &[finding("/var", "fail")], ""), &[]).unwrap();
        assert_eq!(Tracker::read(&path).unwrap().raised().collect::<Vec<_>>(), [&srv, &var]);
        update_state(&path, &[], &[srv]).unwrap();
        assert_eq!(Tracker::read(&path).unwrap().raised().collect::<Vec<_>>(), [&var]);

        fs::write(&path, r#"{"version": 3}"#).unwrap();
        assert!(Tracker::read(&path).is_err());
    }
}
