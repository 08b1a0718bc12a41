//! Shared steps of the optional sections: logins, changes on their servers, and the agents on the hosts.

use std::path::PathBuf;
use std::{env, fs};

use cli::{Context, Error};
use fault::SecretRef;
use serde_json::Value;

use crate::hosts::Hosts;
use crate::options::words;
use crate::outcome::{Outcome, Stop, Verb};
use crate::remote::{Arg, HostFile, Remote};
use crate::reply::{Hosted, Reply};
use crate::run::Run;

/// Returns the secret and the CA's certificates of a login; each is empty if there is none.
pub(super) fn read_login_files(login: &platform::Login) -> cli::Result<[String; 2]> {
    let secret = login.secret().map(|reference| cli::read_shared_password(&parse_reference(reference)?));
    let ca = login.ca_file.as_deref().map(|path| read_ca(path).map(|bundle| bundle.to_pem()));
    Ok([secret.transpose()?.unwrap_or_default(), ca.transpose()?.unwrap_or_default()])
}

pub(super) fn read_ca(path: &str) -> cli::Result<pki::x509::Bundle> {
    let bundle = pki::x509::Bundle::read(path.as_ref()).context("reading")?;
    for omission in bundle.omissions() {
        cli::warn_once(format!("{path}: {omission}"), "keep only the CA's certificates in this file");
    }
    Ok(bundle)
}

/// Reads the private key at a location. `name` is the document's key that has it.
pub(super) fn read_private_key(reference: &str, name: &str) -> cli::Result<pki::x509::PrivateKey> {
    let reference = parse_reference(reference)?;
    let key = pki::x509::PrivateKey::parse(&cli::read_secret_bytes(&reference)?);
    match &reference {
        SecretRef::File(path) => {
            key.map_err(|error| error.in_file(path.as_ref())).context(format!("reading {name}"))
        }
        SecretRef::Env(_) => key.context(format!("reading {name}: {reference}")),
    }
}

fn parse_reference(text: &str) -> cli::Result<SecretRef> {
    text.parse().map_err(|reason| Error::invalid("reading a secret", reason))
}

/// Adds a local problem if the secret or CA of this server's login cannot be read.
pub(super) fn check_login(run: &mut Run, server: &str) {
    let result = run.platform().logins.get(server).map(read_login_files).transpose();
    run.or_local_problem(result);
}

/// Plans or applies a document on a server. The undo journal stays on the operator's machine.
pub(super) fn on_server(
    run: &mut Run,
    server: &str,
    tool: &str,
    verb: Verb,
    args: &[impl AsRef<str>],
) -> Outcome<Reply> {
    let mut command = words(&[tool, verb.as_str(), "--platform", &run.work.snapshot()]);
    if verb == Verb::Apply {
        let state = env::var_os("XDG_STATE_HOME").filter(|path| !path.is_empty()).map(PathBuf::from);
        let state = state.unwrap_or_else(|| env::home_dir().unwrap_or_default().join(".local/state"));
        command.push(format!(
            "--journal={}/bareplane/{}/undo/{tool}/objects.json",
            state.display(),
            run.cluster()
        ));
    }

    run_on_server(run, server, &[command, words(args)].concat())
}

/// Runs a local command that talks to a server, and prints its records with the server as their host.
pub(super) fn run_on_server(run: &mut Run, server: &str, command: &[impl AsRef<str>]) -> Outcome<Reply> {
    let reply = run.try_local(command)?;
    for line in reply.text.lines() {
        match serde_json::from_str::<Value>(line) {
            Ok(inner) if inner.get("host").is_none() => {
                run.report.records(&[Hosted { host: Some(server.into()), inner }]);
            }
            _ => run.report.lines([line]),
        }
    }

    run.findings.is_unresolved |= reply.status != 0;
    match reply.status {
        // Success, or pending changes and findings, which were printed above.
        0 | 1 => {}
        // The server is unavailable. An add-on of this run may still install it.
        3 if run.is_plan() => {
            let why = "the server is unavailable, so this plan lacks its changes";
            run.report_unchecked(server, "server", why, "check its address in the document");
        }
        status => return Err(Stop::Status(status)),
    }

    Ok(reply)
}

/// Reads the secrets and files that a section's agents need. A missing one is a local problem.
pub(super) fn stage_agent_files(run: &mut Run, section: &str) -> Outcome<Vec<HostFile>> {
    let dir = run.work.create_dir(section)?;
    let snapshot = run.work.snapshot();
    let document = run.document.path.clone();
    let reply = run.try_local(&[
        "node-agents",
        "stage",
        "--only",
        section,
        "--out",
        &dir,
        "--snapshot",
        &snapshot,
        &document,
    ])?;

    run.findings.add_local_status(reply.status);
    let mut files = Vec::new();
    for entry in fs::read_dir(&dir).context("reading the agents' files")?.flatten() {
        let content = fs::read(entry.path()).context("reading the agents' files")?;
        files.push(run.stage(&format!("agents/{}", entry.file_name().display()), content)?);
    }
    Ok(files)
}

/// Sets up a section's agents with the files that were sent, or removes them if the section has left the document.
pub(super) fn converge_agents(run: &mut Run, hosts: &Hosts, section: &str, verb: Verb) -> Outcome {
    let command = Remote::command("node-agents", verb)
        .args(["--only", section, "--tools-dir", &run.install_dir(), "--files"])
        .arg(Arg::InRunDir("agents"));
    run.step(hosts, &command.for_host().tolerating_findings())
}
