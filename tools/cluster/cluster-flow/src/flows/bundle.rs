//! Collects a support bundle from the hosts of a cluster. It needs only ssh, so it
//! works while the API is down. It installs nothing.
//!
//! # Contents
//!
//! The bundle has the document, and for each host: system and network state; the
//! kernel log; journals and configuration of the kubelet, containerd, haproxy and
//! keepalived; static pod manifests; the logs on disk of the pods in kube-system
//! and Calico's namespaces; and the records of cert-expiry, etcd-check,
//! cluster-verify, lb-stats and vip-status. If the API answers, it lists nodes,
//! pods and events. Each log is cut to its last 4 MiB. HOST/incomplete.txt names
//! what could not be collected.
//!
//! Keys, kubeconfigs, Secrets and etcd's data are never included. Before other text
//! leaves the host, it loses private keys, tokens, passwords in URLs, the values of
//! settings named like a password, token or secret, and lines with one of the
//! host's own keys, or with a password of eight or more characters that cluster-up
//! has given it. Names and addresses stay, and so does another program's secret
//! that its log does not name as one.
//!
//! # Exit status
//!
//! 0 collected from every host; 1 a plan, the bundle lacks hosts, or a command
//! timed out; 2 the document or an option is invalid; 3 no host is reachable, or
//! the bundle cannot be written.

use std::fs;
use std::path::PathBuf;
use std::time::SystemTime;

use cli::Context;
use records::Status;
use serde_json::Value;

use crate::hosts::Hosts;
use crate::manual::Manual;
use crate::options::parse_minutes;
use crate::outcome::{Outcome, Stop};
use crate::part::Part;
use crate::remote::{Arg, Remote};
use crate::reply::{HostFinding, HostResult};
use crate::run::Run;
use crate::work_dir::check_writable;

const SCRIPT: &str = include_str!("collect-diagnostics.sh");

pub(super) const MANUAL: Manual = Manual {
    source: include_str!("bundle.rs"),
    plan: "only prints the path that would be written",
    shared_options: &[("select", "Collect only from these hosts, as in inventory(1)")],
};

#[derive(clap::Args)]
pub(super) struct Args {
    /// Where to write the bundle, a .tar.gz with mode 0600
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// How far back to read journals, in m, h or d
    #[arg(long = "since", default_value = "24h", value_parser = parse_minutes, value_name = "TIME")]
    minutes: u64,
}

pub(super) fn run(run: &mut Run, mut args: Args) -> Outcome {
    run.run_parts(&mut args, &[&Collect])
}

struct Collect;

impl Part<Args> for Collect {
    /// The name of the archive's top directory.
    type Checked = String;

    fn name(&self) -> &'static str {
        "collecting"
    }

    fn hosts(&self, run: &Run, _: &Args) -> Hosts {
        run.selected()
    }

    fn preflight(&self, run: &mut Run, args: &mut Args, _: &Hosts) -> Outcome<String> {
        check_writable(&args.out)?;
        run.require_programs(&["inventory", "tar", "gzip"])?;
        let time = cli::rfc3339(SystemTime::now()).to_string().replace(['-', ':'], "");
        Ok(format!("{}-{}Z", run.cluster(), time.split('.').next().unwrap_or_default()))
    }

    fn plan(&self, run: &mut Run, args: &mut Args, _: &Hosts, name: String) -> Outcome {
        run.save_file(None, &name, &args.out, None)
    }

    fn apply(&self, run: &mut Run, args: &mut Args, hosts: &Hosts, name: String) -> Outcome {
        let (hosts, mut findings) = run.survey_machines(hosts)?;
        if hosts.is_empty() {
            run.refuse_machines(&findings)?;
        }

        let document = redacted_document(run)?;
        run.work.write(&format!("bundle/{name}/platform.json"), document)?;
        let (collected, failed): (Vec<_>, Vec<_>) =
            collect(run, args, &hosts)?.into_iter().partition(|result| result.error.is_none());
        findings.extend(failed.iter().map(|result| absence(run, result)));
        run.report_unresolved(&findings);
        if collected.is_empty() {
            return run.refuse(3, "no host is reachable");
        }

        let lines: String = findings.iter().map(|finding| finding.to_line() + "\n").collect();
        run.work.write(&format!("bundle/{name}/missing-hosts.ndjson"), lines)?;
        for result in &collected {
            unpack(run, &name, &result.host)?;
        }

        let archive = run.work.path("bundle.tgz");
        if run.try_local(&["tar", "-czf", &archive, "-C", &run.work.path("bundle"), &name])?.status != 0 {
            return Err(Stop::Status(3));
        }
        let content = fs::read(archive).unavailable("reading the bundle")?;
        run.save_file(None, &name, &args.out, Some(&content))
    }
}

fn redacted_document(run: &mut Run) -> Outcome<String> {
    let document = run.local_output(&["inventory", "normalise", &run.work.snapshot()])?;
    let mut document: Value = serde_json::from_str(&document).invalid("reading the document")?;
    for addon in document.get_mut("addons").and_then(Value::as_array_mut).into_iter().flatten() {
        addon.get_mut("values").into_iter().for_each(mask_values);
        addon.get_mut("secret_values").into_iter().for_each(mask_values);
    }

    document.pointer_mut("/cluster/api_server/files").into_iter().for_each(mask_values);
    let document = run.work.write("platform.json", format!("{document}\n"))?;
    let script = run.work.write("redact.sh", SCRIPT)?;
    let reply = run.local_silently(&["bash", &script, "redact"], Some(&document))?;
    if reply.status == 0 {
        Ok(reply.text)
    } else {
        run.refuse(3, format!("redacting the document: {}", reply.messages))
    }
}

/// Keeps only the keys, since their names do not tell which value is a password.
fn mask_values(value: &mut Value) {
    match value {
        Value::Object(entries) => entries.values_mut().for_each(mask_values),
        Value::Array(items) => items.iter_mut().for_each(mask_values),
        Value::String(_) | Value::Number(_) => *value = "***".into(),
        Value::Bool(_) | Value::Null => {}
    }
}

/// The document travels inside the script, since a host in trouble may be unable to store a file.
fn collect(run: &mut Run, args: &Args, hosts: &Hosts) -> Outcome<Vec<HostResult>> {
    let script =
        format!("#!/bin/bash\nDOCUMENT={}\n{SCRIPT}", values::quoting::shell_word(&run.document.host_text));
    let socket = run.platform().load_balancing.as_ref().map_or("", |settings| &settings.stats_socket);
    let command = Remote::script(&script)
        .args(["collect", &run.install_dir(), &format!("{}m", args.minutes), "{roles}"])
        .arg(Arg::literal(socket))
        .timeout("5m")
        .fan_options(&["--quiet", "--output-dir", &run.work.path("archives")]);

    let reply = run.fan_out(hosts, &command)?;
    run.report.messages(&reply.messages);
    let results = reply.results()?;
    if reply.status == 2 {
        return Err(Stop::Status(2));
    }
    if results.len() < hosts.len() {
        return run.refuse(3, "ssh-fan has not reported on every host");
    }
    Ok(results)
}

fn absence(run: &Run, result: &HostResult) -> HostFinding {
    let why = format!(
        "the bundle lacks this host: {}",
        result.reason.clone().unwrap_or_else(|| result.error_name())
    );
    let mut finding = run.finding(&result.host, "collected", why, "");
    finding.status = Status::Unknown;
    finding.current = Some(result.error_name());
    finding.fix = None;
    finding
}

fn unpack(run: &mut Run, bundle: &str, host: &str) -> Outcome {
    let archive = run.work.path(&format!("archives/{host}.out"));
    let dir = run.work.create_dir(&format!("bundle/{bundle}/{host}"))?;
    if run.try_local(&["tar", "-xzf", &archive, "--no-same-owner", "-C", &dir])?.status != 0 {
        return run.refuse(3, format!("the archive of {host} is damaged"));
    }

    fs::remove_file(archive).ok();
    let incomplete = fs::read(format!("{dir}/incomplete.txt")).unwrap_or_default();
    let incomplete = String::from_utf8_lossy(&incomplete);
    let names: Vec<_> = incomplete.lines().filter_map(|line| line.split(':').next()).collect();
    if !names.is_empty() {
        run.report.message(format!("{host}: not collected: {}", names.join(" ")));
    }

    // The other failures are diagnostics themselves. This status is that of timeout(1).
    for (name, _) in incomplete.lines().filter_map(|line| line.split_once(": status 124:")) {
        run.report_unchecked(
            host,
            "collected",
            format!("{name} is cut off by the time limit"),
            "run it on the host",
        );
    }
    Ok(())
}
