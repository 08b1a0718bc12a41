//! The checks that run another of Bareplane's commands.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use process::RunOptions;
use records::host_files::{AGENTS_DIR, MONITOR_DIR};

use super::Prober;
use crate::status::line::{Line, is_scrape};
use crate::status::probes::{MACHINE_LIMITS, MAX_OUTPUT_BYTES, Probe, RATES_DIR};

const PKI: &str = "/etc/kubernetes/pki";

impl Prober {
    /// Runs a program. `words` are split at blanks, and `arguments` follow them unchanged.
    pub(super) fn command(&self, words: &str, arguments: &[&str], input: &str) -> Probe {
        let path = format!(
            "{}:{}:/usr/sbin:/sbin",
            self.settings.commands,
            std::env::var("PATH").unwrap_or_default()
        );

        let mut words = words.split(' ');
        let name = words.next().unwrap_or_default();
        let Some(program) =
            std::env::split_paths(&path).map(|directory| directory.join(name)).find(|file| file.is_file())
        else {
            return Probe { status: Some(127), ..Probe::failed(format!("{name}: command not found")) };
        };

        let mut command = Command::new(program);
        command.args(words).args(arguments).envs([
            ("PATH", &*path),
            ("LC_ALL", "C"),
            ("KUBECONFIG", "/etc/kubernetes/admin.conf"),
        ]);

        let timeout = Duration::from_millis(self.settings.timeout_ms);
        let options = RunOptions {
            input: input.into(),
            max_output_bytes: MAX_OUTPUT_BYTES,
            ..RunOptions::with_timeout(timeout)
        };
        match process::run(&mut command, &options) {
            Ok(output) => output.into(),
            Err(error) => Probe::failed(format!("{name}: {error}")),
        }
    }

    fn check(&self, words: &str, arguments: &[&str]) -> Probe {
        self.command(&format!("{words} --timeout {}ms", self.settings.check_timeout_ms), arguments, "")
    }

    fn check_document(&self, words: &str) -> Probe {
        self.command(
            &format!("{words} --timeout {}ms -", self.settings.check_timeout_ms),
            &[],
            &self.settings.document,
        )
    }

    fn check_urls(&self, ca_name: &str, urls: &[String]) -> Probe {
        let ca_file = format!("{AGENTS_DIR}/{ca_name}");
        let mut arguments: Vec<_> = urls.iter().map(String::as_str).collect();
        if Path::new(&ca_file).exists() {
            arguments.extend(["--ca-file", &ca_file]);
        }
        self.check("cluster-verify urls", &arguments)
    }
}

/// Returns the option for the earlier readings, if a timer keeps them.
fn rates(name: &str) -> String {
    if Path::new(RATES_DIR).is_dir() { format!(" --state {RATES_DIR}/{name}") } else { String::new() }
}

pub(super) fn components(prober: &Prober) -> Probe {
    let words = format!(
        "cluster-verify components --timeout {}ms{}",
        prober.settings.connect_timeout().as_millis(),
        rates("components")
    );
    prober.command(&words, &["--host", &prober.host, "-"], &prober.settings.document)
}

pub(super) fn log_servers(prober: &Prober) -> Probe {
    prober.check_urls("shipper-ca.crt", &prober.settings.log_servers)
}

pub(super) fn urls(prober: &Prober) -> Probe {
    prober.check_urls("urls-ca.crt", &prober.settings.urls)
}

pub(super) fn haproxy(prober: &Prober) -> Probe {
    prober.check("lb-stats show", &["--socket", &prober.settings.stats_socket])
}

pub(super) fn vip(prober: &Prober) -> Probe {
    prober
        .check("vip-status", &prober.settings.vips.iter().flat_map(|vip| ["--vip", vip]).collect::<Vec<_>>())
}

pub(super) fn etcd(prober: &Prober) -> Probe {
    prober.check_document(&format!("etcd-check check --ca {PKI}/etcd/ca.crt --cert {PKI}/apiserver-etcd-client.crt --key {PKI}/apiserver-etcd-client.key"))
}

pub(super) fn nodes(prober: &Prober) -> Probe {
    prober.check_document(&format!("cluster-verify run --checks {}", prober.settings.node_checks))
}

pub(super) fn objects(prober: &Prober) -> Probe {
    prober.check_document(&format!("cluster-verify run --checks workloads,kubelets{}", rates("kubelets")))
}

pub(super) fn redundancy(prober: &Prober) -> Probe {
    prober.check_document("cluster-verify run --checks redundancy")
}

pub(super) fn tls(prober: &Prober) -> Probe {
    prober.check(
        "cert-expiry scan --warn 21d --crit 7d",
        &prober.settings.tls_endpoints.iter().map(String::as_str).collect::<Vec<_>>(),
    )
}

pub(super) fn certificates(prober: &Prober) -> Probe {
    prober.check("cert-expiry scan", &[])
}

/// Returns the scrapes of the last poll, and the findings of the poller's own run of thresh, which has the state for delays.
pub(super) fn hardware(_: &Prober) -> Probe {
    let path = format!("{MONITOR_DIR}/readings");
    let readings = match std::fs::read_to_string(&path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Probe::passed(Vec::new()),
        Err(error) => return Probe::failed(format!("reading {path}: {error}")),
        Ok(readings) => readings,
    };

    let path = format!("{MONITOR_DIR}/findings");
    let findings = match std::fs::read_to_string(&path) {
        Ok(findings) => findings,
        Err(error) => return Probe::failed(format!("reading {path}: {error}")),
    };

    let scrapes = readings.lines().filter(|line| is_scrape(line));
    let mut lines: Vec<_> = scrapes.chain(findings.lines()).map(Line::parse).collect();
    // The status reports failed scrapes itself.
    lines.retain(|line| line.as_record().is_none_or(|record| record["check"] != "scrape-up"));
    Probe::passed(lines)
}

pub(super) fn machine_limits(prober: &Prober) -> Probe {
    prober.command(&format!("thresh -q --findings-only - {MONITOR_DIR}/readings"), &[], MACHINE_LIMITS)
}
