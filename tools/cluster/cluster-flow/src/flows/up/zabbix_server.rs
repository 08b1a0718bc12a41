//! The Zabbix server of the role `monitor`: its secrets, its set-up, and its return from the control planes' copies.

use std::fs::DirBuilder;
use std::net::IpAddr;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

use cli::{Context, Error, Input};
use cluster_records::zabbix::{DUMP_PATH, Secrets};
use data_encoding::BASE64;
use files::Attributes;
use platform::monitor::OperatorFile;

use super::sections;
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::remote::{Arg, HostFile, NO_TIME_LIMIT, Remote};
use crate::run::Run;

/// Nothing renews the certificate, and only Bareplane's commands trust it.
const CERTIFICATE_DAYS: &str = "36500";

/// Finds or creates the secrets, and copies those that commands need to the operator's machine. Returns them for the
/// hosts; `None` if a problem has been added.
pub(super) fn prepare(run: &mut Run, address: IpAddr) -> Outcome<Option<HostFile>> {
    let monitor = run.hosts().monitors();
    let mut secrets = match read_secrets(run)? {
        Some(secrets) => secrets,
        // A host that is down may have the only copy.
        None if monitor.is_empty()
            || run.hosts().control_planes().len() < run.inventory.control_planes().len() =>
        {
            run.add_local_problem("Zabbix's secrets are on no host that is reachable");
            return Ok(None);
        }
        None => create_secrets(run, address)?,
    };

    if secrets.address != address {
        (secrets.certificate, secrets.key) = create_certificate(run, address)?;
        secrets.address = address;
    }

    let findings = run.query(&monitor.selected(), &Remote::node_step("zabbix", "check"))?.findings()?;
    run.findings.missing.extend(findings);

    save_for_operator(run, &secrets)?;
    let text = serde_json::to_string(&secrets).invalid("printing Zabbix's secrets")?;
    Ok(Some(run.stage("zabbix-secrets.json", text)?))
}

/// Asks the server first, and then the control planes.
fn read_secrets(run: &mut Run) -> Outcome<Option<Secrets>> {
    for hosts in [run.hosts().monitors(), run.hosts().control_planes()] {
        for (name, host) in hosts.one_by_one() {
            let text = run.output(&host, &Remote::host_script("show").arg(Secrets::PATH))?;
            if text.is_empty() {
                continue;
            }

            let Some(secrets) = serde_json::from_str(&text).ok().filter(Secrets::is_valid) else {
                let context = format!("reading {} on {name}", Secrets::PATH);
                return Err(Error::invalid(context, "it is damaged, or of a later release").into());
            };
            return Ok(Some(secrets));
        }
    }

    Ok(None)
}

fn create_secrets(run: &mut Run, address: IpAddr) -> Outcome<Secrets> {
    let (certificate, key) = create_certificate(run, address)?;
    let mut random = |bytes: &str| -> Outcome<String> {
        Ok(run.local_output(&["openssl", "rand", "-hex", bytes])?.trim().to_owned())
    };

    Ok(Secrets {
        version: Secrets::VERSION,
        admin_password: random("16")?,
        api_token: random("32")?,
        backup_token: random("32")?,
        psk: random("32")?,
        address,
        certificate,
        key,
    })
}

/// Returns a certificate that has signed itself and can sign no other, and its key.
fn create_certificate(run: &mut Run, address: IpAddr) -> Outcome<(String, String)> {
    run.require_programs(&["openssl"])?;
    let key_path = run.work.path("zabbix.key");
    let subject = format!("/CN=Zabbix of {}", run.cluster());
    let names = format!("subjectAltName=IP:{address}");

    let mut command: Vec<_> =
        "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256".split(' ').collect();
    command.extend(["-days", CERTIFICATE_DAYS, "-subj", &subject, "-keyout", &key_path]);
    command.extend(["-addext", &names, "-addext", "basicConstraints=critical,CA:FALSE"]);

    let reply = run.local_silently(&command, None)?;
    if reply.status != 0 {
        return Err(Error::unavailable("creating Zabbix's certificate", reply.messages.trim()).into());
    }
    Ok((reply.text, std::fs::read_to_string(&key_path).context("reading Zabbix's key")?))
}

fn operator_path(run: &Run, file: OperatorFile) -> PathBuf {
    Input::Stdin.locate(&run.platform().operator_file(file)).into()
}

fn save_for_operator(run: &Run, secrets: &Secrets) -> cli::Result<()> {
    for (file, content) in [
        (OperatorFile::AdminPassword, &secrets.admin_password),
        (OperatorFile::ApiToken, &secrets.api_token),
        (OperatorFile::Certificate, &secrets.certificate),
        (OperatorFile::Psk, &secrets.psk),
    ] {
        let path = operator_path(run, file);
        let context = format!("writing {}", path.display());
        DirBuilder::new().recursive(true).mode(0o700).create(path.with_file_name("")).context(&context)?;
        let line = format!("{}\n", content.trim_end());
        files::replace(&path, line.as_bytes(), &Attributes::mode(0o600)).context(&context)?;
    }

    Ok(())
}

/// Returns the time of this host's dump, if it has one.
fn dump_time(run: &mut Run, host: &Hosts) -> Outcome<Option<u64>> {
    let time = run.output(host, &Remote::host_script("modified").arg(DUMP_PATH))?;
    Ok(time.trim().parse().ok())
}

/// Whether no run has finished the set-up of the server, which ends with its first dump.
pub(super) fn is_new(run: &mut Run, hosts: &Hosts) -> Outcome<bool> {
    let monitor = run.available(&hosts.monitors());
    Ok(!monitor.is_empty() && dump_time(run, &monitor)?.is_none())
}

/// Fetches the control planes' newest dump, unless the server has made one itself, and so has its database.
fn stage_dump(run: &mut Run, monitor: &Hosts) -> Outcome<Option<HostFile>> {
    if !is_new(run, monitor)? {
        return Ok(None);
    }

    let mut copies = Vec::new();
    for (_, host) in run.hosts().control_planes().one_by_one() {
        copies.extend(dump_time(run, &host)?.map(|time| (time, host)));
    }

    let Some((_, newest)) = copies.into_iter().max_by_key(|(time, _)| *time) else { return Ok(None) };

    let text = run.output(&newest, &Remote::system("base64").args(["--wrap=0", DUMP_PATH]))?;
    let dump = BASE64.decode(text.trim().as_bytes()).unavailable("fetching the dump of Zabbix's database")?;
    Ok(Some(run.stage("zabbix.dump", dump)?))
}

/// The control planes get the secrets first, so that these outlive the server.
pub(super) fn converge(run: &mut Run, hosts: &Hosts, secrets: &HostFile, verb: Verb) -> Outcome {
    let mut command = Remote::node_step("zabbix", verb).arg(Arg::File("--secrets=", secrets.clone()));
    run.step(&hosts.control_planes(), &command)?;

    let monitor = hosts.monitors();
    if monitor.is_empty() {
        return Ok(());
    }
    if let Some(dump) = stage_dump(run, &monitor)? {
        command = command.arg(Arg::File("--dump=", dump));
    }
    if let Some(path) = run.platform().logins.get("mail").and_then(|login| login.ca_file.clone()) {
        let certificates = sections::read_ca(&path)?.to_pem();
        command = command.arg(Arg::File("--mail-ca=", run.stage("zabbix-mail-ca.crt", certificates)?));
    }

    run.step(&monitor, &command.timeout(NO_TIME_LIMIT))
}

/// Makes the first dump and its copies, so that the run's own backups have them.
pub(super) fn start_dumps(run: &mut Run, hosts: &Hosts) -> Outcome {
    let upkeep = Remote::system("systemctl").args(["start", "bareplane-zabbix.service"]);
    for group in [hosts.monitors(), hosts.control_planes()] {
        for (name, host) in group.one_by_one() {
            if dump_time(run, &host)?.is_none() && run.try_output(&host, &upkeep)?.is_none() {
                let why = "it has no dump of Zabbix's database";
                run.report_unresolved(&[run.finding(
                    name,
                    "zabbix-dump",
                    why,
                    "see `journalctl -u bareplane-zabbix` on it",
                )]);
            }
        }
    }

    Ok(())
}

/// Tells the operator how to log in.
pub(super) fn print_login(run: &mut Run) {
    let url =
        run.platform().endpoints.zabbix.as_ref().and_then(|zabbix| zabbix.api.clone()).unwrap_or_default();
    let password = operator_path(run, OperatorFile::AdminPassword);
    run.report
        .message(format!("Zabbix is at {url}; the first password of Admin is in {}", password.display()));
}
