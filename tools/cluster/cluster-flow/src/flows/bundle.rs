//! cluster-bundle: collects diagnostics of all hosts into one archive.

use std::fs;
use std::path::PathBuf;
use std::time::SystemTime;

use cli::Context;
use records::Status;
use serde_json::Value;

use crate::hosts::Hosts;
use crate::local::check_writable;
use crate::options::parse_minutes;
use crate::part::Part;
use crate::remote::{Arg, Remote};
use crate::reply::{HostFinding, HostResult};
use crate::run::{Outcome, Run, Stop};

const SCRIPT: &str = include_str!("collect-diagnostics.sh");

#[derive(clap::Args)]
pub(super) struct Args {
    #[arg(long)]
    out: PathBuf,
    #[arg(long = "since", default_value = "24h", value_parser = parse_minutes)]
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
        run.save_file(None, &name, &args.out, Some(&fs::read(archive).unavailable("reading the bundle")?))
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
    match reply.results()? {
        _ if reply.status == 2 => Err(Stop::Status(2)),
        results if results.len() < hosts.len() => run.refuse(3, "ssh-fan has not reported on every host"),
        results => Ok(results),
    }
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
