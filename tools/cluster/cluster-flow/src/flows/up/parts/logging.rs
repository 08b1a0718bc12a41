//! The part `logging`: the streams and dashboards on the servers, and the shippers on the hosts.

use std::time::Duration;

use platform::{Platform, Role};
use records::host_files::ADDON_MARKERS_DIR;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::flows::up::addon_files::StagedAddon;
use crate::flows::up::{Up, catalog, images, sections, servers};
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::{Commands, Part};
use crate::remote::{HostFile, Remote};
use crate::run::Run;

pub(super) const ADDON: &str = "bareplane-logs";
const SECTION: &str = "logging";
const SHIPPER_COMMANDS: &[&str] = &["journal-tail", "efk-ship"];
const POD_SHIPPER_COMMANDS: &[&str] = &["log-tail", "log-parse", "kube-enrich"];
const DASHBOARDS: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../scripts/dashboards/logs-dashboards.yaml"));
/// Above es-setup's default, so that a template for `logs-*` does not collide with ours.
const STREAM_PRIORITY: u32 = 210;
const ROLLOUT_TIMEOUT_S: u32 = 600;
const ARRIVAL_TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct Shippers {
    secrets: Vec<HostFile>,
    /// The daemon set that ships the pods' logs, or its removal.
    daemon_set: StagedAddon,
}

pub(super) struct Logging;

impl Part<Up> for Logging {
    type Checked = Shippers;

    fn name(&self) -> &'static str {
        "logging"
    }

    fn keys(&self) -> &'static [&'static str] {
        &["logging"]
    }

    fn is_needed(&self, run: &Run) -> bool {
        run.platform().logging.is_some()
            || run.any_host(|host| host.has_agents(SECTION) || host.addons().any(|name| name == ADDON))
    }

    fn commands(&self, run: &Run) -> Commands {
        Commands::of_area("logging")
            .locally_if(true, &["node-agents", "es-setup", "es-query", "kibana-objects"])
            .locally_if(run.platform().shipper_image().is_some(), &["fluentd-render"])
            .on_all(&["node-agents"])
            .on_all(SHIPPER_COMMANDS)
            .on(Role::Worker, POD_SHIPPER_COMMANDS)
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.selected()
    }

    fn preflight(&self, run: &mut Run, up: &mut Up, _: &Hosts) -> Outcome<Shippers> {
        let mut secrets = Vec::new();
        let mut manifest = None;
        if let Some(settings) = run.platform().logging.clone() {
            sections::check_login(run, "elasticsearch");
            if run.platform().endpoints.kibana.is_some() {
                sections::check_login(run, "kibana");
            }
            if up.has_local_commands {
                secrets = sections::stage_agent_files(run, SECTION)?;
            }

            if !run.findings.has_local_failure() {
                if let Some(image) = &settings.image {
                    manifest = Some(render_daemon_set(run)?);
                    images::look_up(run, "logging.image", image)?;
                }
                for (server, tool, args) in server_documents(run, &settings)? {
                    let plan: Vec<_> =
                        [tool, "plan"].into_iter().chain(args.iter().map(String::as_str)).collect();
                    servers::try_plan(run, server, &plan)?;
                }
            }
        }

        Ok(Shippers {
            secrets,
            daemon_set: StagedAddon::rendered(run, ADDON, "logging", ROLLOUT_TIMEOUT_S, manifest)?,
        })
    }

    fn plan(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, shippers: Shippers) -> Outcome {
        converge(run, hosts, &shippers, Verb::Plan)
    }

    fn apply(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, shippers: Shippers) -> Outcome {
        converge(run, hosts, &shippers, Verb::Apply)?;
        if run.platform().logging.is_some() { await_logs(run, &run.available(hosts)) } else { Ok(()) }
    }
}

/// Returns the manifests of fluentd-render, with the shippers' login.
fn render_daemon_set(run: &mut Run) -> Outcome<String> {
    let mut manifest = run.local(&["fluentd-render", "--engine", "bareplane", &run.work.snapshot()])?.text;
    if let Some(login) = run.platform().shipper_login() {
        let [password, _] = sections::read_login_files(login)?;
        let entries = [("username", login.user.as_deref().unwrap_or_default()), ("password", &password)];
        manifest += &format!("\n---\n{}\n", catalog::secret("node-logs", &entries));
    }
    Ok(manifest)
}

/// Units and pods would ship the same files, so the kind that leaves stops first.
fn converge(
    run: &mut Run,
    hosts: &Hosts,
    Shippers { secrets, daemon_set }: &Shippers,
    verb: Verb,
) -> Outcome {
    let seed = run.seed();
    let marker = Remote::system("test").args(["-e", &format!("{ADDON_MARKERS_DIR}/{ADDON}")]);

    // A daemon set that may be installed is removed first. Only status 1 of `test` shows that its marker is absent.
    if daemon_set.is_removed() && run.is_running() && !run.result_of(&seed, &marker)?.is_negative() {
        daemon_set.converge(run, &seed, verb)?;
    }

    if let Some(settings) = run.platform().logging.clone() {
        for (server, tool, args) in server_documents(run, &settings)? {
            sections::on_server(run, server, tool, verb, &args)?;
        }
        if verb == Verb::Apply {
            run.provide_commands(hosts, SHIPPER_COMMANDS)?;
            run.provide_commands(&hosts.nodes(), POD_SHIPPER_COMMANDS)?;
        }
        run.send(hosts, secrets)?;
    }

    sections::converge_agents(run, hosts, SECTION, verb)?;
    if daemon_set.is_removed() { Ok(()) } else { daemon_set.converge(run, &seed, verb) }
}

/// Returns each server, with the command that sets it up and its arguments.
fn server_documents(
    run: &Run,
    settings: &platform::Logging,
) -> Outcome<Vec<(&'static str, &'static str, Vec<String>)>> {
    let streams = run.work.write("streams.json", streams(run.platform(), settings).to_string())?;
    let mut documents =
        vec![("elasticsearch", "es-setup", vec![format!("--kind={}", settings.kind), streams])];
    if run.platform().endpoints.kibana.is_some() {
        let dashboards = match &settings.dashboards {
            Some(path) => run.document.resolve(path),
            None => run.work.write("logs-dashboards.yaml", DASHBOARDS)?,
        };
        documents.push(("kibana", "kibana-objects", vec![dashboards]));
    }

    Ok(documents)
}

/// Returns the document of es-setup(1).
fn streams(platform: &Platform, settings: &platform::Logging) -> Value {
    let mut sources = vec!["pods", "journal"];
    if platform.shipped_audit_log().is_some() {
        sources.push("audit");
    }

    let cluster = &platform.cluster.name;
    let names = sources.into_iter().map(|source| platform.log_stream(source)).collect::<Vec<_>>();
    let mut stream = json!({"replicas": settings.replicas, "priority": STREAM_PRIORITY, "names": names});
    if let Some(keep) = &settings.keep {
        stream["keep"] = json!(keep);
    }

    let mut document = json!({"version": 1, "name": cluster, "streams": {cluster: stream}});
    if let Some(login) =
        platform.shipper_login().filter(|login| login.user.is_some() && settings.kind == "elasticsearch")
    {
        document["shipper"] = json!({"user": login.user, "password": login.secret()});
    }
    document
}

/// Waits until each host's heartbeat is in Elasticsearch.
fn await_logs(run: &mut Run, hosts: &Hosts) -> Outcome {
    #[derive(Deserialize)]
    struct Heartbeat {
        message: String,
    }

    let snapshot = run.work.snapshot();
    let stream = run.platform().log_stream("journal");
    let filter = r#"process.name:"bareplane-heartbeat""#;
    let query =
        ["es-query", "--platform", &snapshot, "--index", &stream, "--since=5m", "--limit=100000", filter];
    let deadline = run.system.now() + ARRIVAL_TIMEOUT;

    loop {
        let reply = run.local_silently(&query, None)?;
        let heartbeats: Vec<Heartbeat> =
            reply.text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
        let silent =
            hosts.without(&hosts.named(heartbeats.iter().map(|heartbeat| heartbeat.message.as_str())));
        if silent.is_empty() {
            return Ok(());
        }

        if run.system.now() >= deadline {
            run.report.messages(&reply.messages);
            let why = "no log of this host has reached Elasticsearch";
            let fix = "see `journalctl -u bareplane-logs-journal` on it";
            for name in silent.names() {
                run.report_unresolved(&[run.finding(name, "log-arrival", why, fix)]);
            }
            return Ok(());
        }
        run.system.sleep(POLL_INTERVAL)?;
    }
}
