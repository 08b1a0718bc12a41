//! The part `join`: all other nodes that are new.

use cli::Error;
use records::host_files::JOIN_CREDENTIALS;
use serde_json::{Map, Value};

use crate::flows::up::{Up, kubeadm};
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::{Commands, Part};
use crate::remote::{ENCRYPTION_KEYS, HostFile, Negative, Remote};
use crate::run::Run;

/// A worker gets no other field. The certificate key would open the CA's keys.
const WORKER_FIELDS: [&str; 5] = ["version", "endpoint", "ca_cert_hash", "token", "token_expires"];

pub(in crate::flows::up) struct Join;

impl Part<Up> for Join {
    type Checked = ();

    fn name(&self) -> &'static str {
        "join"
    }

    fn commands(&self, _: &Run) -> Commands {
        Commands::default().on_nodes(&["kubeadm-join"])
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.selected().new_nodes().without(&run.seed())
    }

    fn preflight(&self, _: &mut Run, _: &mut Up, _: &Hosts) -> Outcome {
        Ok(())
    }

    fn plan(&self, run: &mut Run, up: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        let command = Remote::command("kubeadm-join", Verb::Plan).for_host().args(up.kubeadm.trailing_args());
        run.step(hosts, &kubeadm::hiding_planned_steps(command, up))
    }

    fn apply(&self, run: &mut Run, up: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        if hosts.is_empty() {
            return Ok(());
        }

        let mut credentials = fetch_credentials(run)?;
        let complete = run.stage("credentials.json", Value::from(credentials.clone()).to_string())?;
        credentials.retain(|field, _| WORKER_FIELDS.contains(&field.as_str()));

        let token = run.stage("token.json", Value::from(credentials).to_string())?;
        let planes = hosts.control_planes();
        share_encryption_keys(run, &planes)?;

        // Control planes join one at a time, since each adds an etcd member.
        for (_, host) in planes.one_by_one() {
            run.step(&host, &join(up, &complete))?;
        }
        run.step(&hosts.workers(), &join(up, &token))
    }
}

fn join(up: &Up, credentials: &HostFile) -> Remote {
    Remote::node_step("join", Verb::Apply)
        .using(&["kubeadm-join"])
        .arg("--credentials")
        .arg(credentials)
        .args(up.kubeadm.node_args())
        .args(up.kubeadm.trailing_args())
        .tolerating_findings()
        .timeout(kubeadm::PULL_TIMEOUT)
}

/// Returns the seed's credentials, which are first renewed if they expire soon.
fn fetch_credentials(run: &mut Run) -> Outcome<Map<String, Value>> {
    let seed = run.seed();
    let status = Remote::command("kubeadm-join", "status").args([
        "--credentials",
        JOIN_CREDENTIALS,
        "--min-ttl",
        "15m",
    ]);
    if run.try_output(&seed, &status)?.is_none() {
        let renew = Remote::node_step("renew", Verb::Apply).args(["--out", JOIN_CREDENTIALS]).for_host();
        let reply = run.try_on(&seed, &renew, Negative::Failure)?;
        if reply.status != 0 {
            return run.stop_with(&reply);
        }
    }

    let text = run.output(&seed, &Remote::system("cat").arg(JOIN_CREDENTIALS))?;
    // The parser's message could quote a secret.
    Ok(serde_json::from_str(&text)
        .map_err(|_| Error::invalid(format!("reading {JOIN_CREDENTIALS}"), "it is not a JSON object"))?)
}

/// Gives the joining control planes the seed's encryption keys, if it has any.
fn share_encryption_keys(run: &mut Run, planes: &Hosts) -> Outcome {
    if planes.is_empty() {
        return Ok(());
    }

    let keys = run.output(
        &run.seed(),
        &Remote::system("sh").args(["-c", r#"[ ! -e "$0" ] || cat "$0""#, ENCRYPTION_KEYS]),
    )?;
    if keys.is_empty() {
        return Ok(());
    }
    run.copy(planes, &[run.work.write("encryption.yaml", keys)?], ENCRYPTION_KEYS)
}
