//! The subcommand `silence`: a maintenance period of Zabbix for the problems of one object.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cli::{Context, Error, Out, Result, RunContext};
use http_options::{ConnectionArgs, Url};
use platform::Platform;
use platform_options::PlatformArgs;
use records::{Finding, Rule, Severity, Status};
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::json;

use crate::server::Server;

const RULE: Rule = Rule::new(super::TOOL, "silence", Severity::Info, "");
/// Zabbix takes no shorter period. The silence ends on time nevertheless.
const MIN_PERIOD_SECONDS: u64 = 300;
const MAX_DURATION: Duration = Duration::from_hours(90 * 24);

/// The tags by which a problem names its object.
const OBJECT_TAGS: [&str; 2] = ["object", "namespace"];
/// The evaluation type by which one matching tag is enough.
const ANY_TAG: u8 = 2;
// The operator "equals" has a different number in a maintenance period and in a query.
const EQUALS_IN_PERIOD: u8 = 0;
const EQUALS_IN_QUERY: u8 = 1;

#[derive(clap::Args)]
pub(crate) struct SilenceArgs {
    /// A host, a namespace, NAMESPACE/KIND/NAME, or one of `monitoring.urls`
    object: String,
    /// Length of the silence, up to 90d
    #[arg(long = "for", value_name = "TIME", required_unless_present = "end", requires = "reason")]
    duration: Option<cli::Duration>,
    /// Why nobody needs to be told
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// End the object's silence now
    #[arg(long, conflicts_with_all = ["duration", "reason"])]
    end: bool,
    /// URL of the Zabbix frontend, such as <https://zabbix.lan>
    #[arg(long, value_name = "URL")]
    url: Url,
    #[command(flatten)]
    platform: PlatformArgs,
    /// Time limit for the whole run
    #[arg(long, value_name = "TIME", default_value = "1m")]
    timeout: cli::Duration,
    #[command(flatten)]
    access: ConnectionArgs,
}

#[derive(Deserialize, Serialize)]
struct HostId {
    hostid: String,
}

#[derive(Deserialize)]
struct Period {
    maintenanceid: String,
    /// The object, and the reason in the next line.
    description: String,
    #[serde(rename = "active_till", deserialize_with = "epoch_seconds")]
    end: SystemTime,
}

/// Zabbix sends numbers as strings.
fn epoch_seconds<'de, D: Deserializer<'de>>(input: D) -> std::result::Result<SystemTime, D::Error> {
    let seconds: u32 = String::deserialize(input)?.parse().map_err(serde::de::Error::custom)?;
    Ok(UNIX_EPOCH + Duration::from_secs(seconds.into()))
}

impl Period {
    fn object(&self) -> &str {
        self.description.lines().next().unwrap_or_default()
    }

    fn finding(&self) -> Finding {
        let (_, reason) = self.description.split_once('\n').unwrap_or_default();
        let end = cli::rfc3339(self.end).to_string().replace('T', " ");
        // The first 16 characters end with the minutes.
        let why = format!("its problems send no message until {end:.16} UTC: {reason}");
        Finding { why, ..RULE.finding(self.object(), Status::Warn) }
    }
}

fn name_prefix(platform: &Platform) -> String {
    format!("{} silence ", super::object_name(platform))
}

fn periods(server: &Server, platform: &Platform) -> Result<Vec<Period>> {
    let query = json!({"output": ["maintenanceid", "description", "active_till"], "search": {"name": name_prefix(platform)}, "startSearch": true});
    server.query_list("maintenance.get", &query)
}

/// Returns a finding for each silence that has not ended.
pub(super) fn active(server: &Server, platform: &Platform) -> Result<Vec<Finding>> {
    let mut periods = periods(server, platform)?;
    periods.retain(|period| period.end > SystemTime::now());

    // The silence of a host consists of two periods, which give the same finding.
    let mut findings: Vec<_> = periods.iter().map(Period::finding).collect();
    findings.sort_by(|left, right| left.target.cmp(&right.target));
    findings.dedup();
    Ok(findings)
}

pub(crate) fn run(args: &SilenceArgs, out: &mut Out) -> Result {
    let invalid = |reason: &str| Error::invalid("reading arguments", reason);
    let platform = args.platform.document()?.ok_or_else(|| invalid("--platform must name a document"))?;
    let object = &args.object;
    if !is_object(&platform, object) {
        return Err(invalid(&format!("`{object}` is no host, namespace, workload or URL of the document"))
            .hint("a workload is named as in shop/deployment/api"));
    }
    if args.duration.is_some_and(|duration| !(Duration::from_mins(1)..=MAX_DURATION).contains(&*duration)) {
        return Err(invalid("--for takes 1m to 90d"));
    }

    let context = RunContext::with_timeout(*args.timeout)?;
    let server = Server::open(&args.url, &args.access, &context)?;
    let earlier = periods(&server, &platform)?;
    if args.end && !earlier.iter().any(|period| period.object() == object) {
        return Err(invalid(&format!("{object} has no silence")).hint("bareplane status lists them"));
    }

    if let (Some(duration), Some(reason)) = (args.duration, &args.reason) {
        create(&server, &platform, object, *duration, reason)?;
    }

    let outdated =
        earlier.iter().filter(|period| period.object() == object || period.end < SystemTime::now());
    let ids: Vec<_> = outdated.map(|period| &period.maintenanceid).collect();
    if !ids.is_empty() {
        server.api.mutate::<IgnoredAny>("maintenance.delete", &json!(ids)).context("ending a silence")?;
    }

    let silences = active(&server, &platform)?;
    out.emit_findings(silences)
}

/// Whether `object` is a host or URL of the document, or has the form of a namespace or of NAMESPACE/KIND/NAME.
fn is_object(platform: &Platform, object: &str) -> bool {
    let is_host = platform.host(object).is_some();
    let is_url = platform.monitoring.iter().flat_map(|monitoring| &monitoring.urls).any(|url| url == object);

    let names: Vec<_> = object.split('/').collect();
    let is_in_kubernetes = matches!(names.len(), 1 | 3) && names.into_iter().all(is_kubernetes_name);
    is_host || is_url || is_in_kubernetes
}

fn is_kubernetes_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-.".contains(&byte);
    !name.is_empty() && name.bytes().all(is_allowed)
}

fn create(
    server: &Server,
    platform: &Platform,
    object: &str,
    duration: Duration,
    reason: &str,
) -> Result<()> {
    let group_id = super::host_group_id(server, platform)?;
    let query = json!({"output": ["hostid"], "groupids": [group_id], "filter": {"host": object}});
    let hosts: Vec<HostId> = server.query_list("host.get", &query)?;

    let tags = OBJECT_TAGS.map(|tag| json!({"tag": tag, "operator": EQUALS_IN_PERIOD, "value": object}));
    let mut scopes = vec![json!({"groups": [{"groupid": group_id}], "tags_evaltype": ANY_TAG, "tags": tags})];
    // A host has problems of its own, and the cluster has others about it.
    if !hosts.is_empty() {
        scopes.push(json!({"hosts": hosts}));
    }

    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    // Zabbix counts whole minutes.
    let start = now.as_secs() / 60 * 60 - 60;
    let end = (now + duration).as_secs().div_ceil(60) * 60;
    for (number, scope) in scopes.iter_mut().enumerate() {
        scope["name"] = format!("{}{:x}-{number}", name_prefix(platform), now.as_micros()).into();
        scope["description"] = format!("{object}\n{reason}").into();
        scope["active_since"] = start.into();
        scope["active_till"] = end.into();
        scope["timeperiods"] =
            json!([{"start_date": start, "period": (end - start).max(MIN_PERIOD_SECONDS)}]);
    }

    server
        .api
        .mutate::<IgnoredAny>("maintenance.create", &json!(scopes))
        .context(format!("silencing {object}"))?;

    if hosts.is_empty() && !has_open_problem(server, group_id.as_deref(), object)? {
        cli::info(format!("{object} has no open problem now; check its spelling if you have expected one"));
    }
    Ok(())
}

fn has_open_problem(server: &Server, group_id: Option<&str>, object: &str) -> Result<bool> {
    let tags = OBJECT_TAGS.map(|tag| json!({"tag": tag, "value": object, "operator": EQUALS_IN_QUERY}));
    let query = json!({"output": ["eventid"], "groupids": [group_id], "evaltype": ANY_TAG, "tags": tags});
    let problems: Vec<IgnoredAny> = server.query_list("problem.get", &query)?;
    Ok(!problems.is_empty())
}
