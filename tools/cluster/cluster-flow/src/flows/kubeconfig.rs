//! cluster-kubeconfig: issues a short-lived kubeconfig for a person.

use std::fs;
use std::path::PathBuf;

use cli::Error;

use crate::hosts::Hosts;
use crate::local::check_writable;
use crate::options::{MINUTES_PER_DAY, parse_minutes};
use crate::part::Part;
use crate::remote::Remote;
use crate::run::{Outcome, Run, Verb};

const MAX_VALIDITY_DAYS: u64 = 30;

#[derive(clap::Args)]
pub(super) struct Args {
    #[arg(long)]
    user: String,
    #[arg(long)]
    out: PathBuf,
    #[arg(long)]
    group: Vec<String>,
    #[arg(long = "valid-for", default_value = "8h", value_parser = parse_minutes)]
    minutes: u64,
    #[arg(long)]
    role: Option<String>,
    #[arg(long, requires = "role")]
    namespace: Option<String>,
    #[arg(long)]
    force: bool,
}

pub(super) fn run(run: &mut Run, mut args: Args) -> Outcome {
    args.validate(run).map_err(|reason| Error::invalid("", reason))?;
    check_writable(&args.out)?;
    run.run_parts(&mut args, &[&Issue])
}

impl Args {
    fn subjects(&self) -> impl Iterator<Item = &String> {
        [&self.user].into_iter().chain(&self.group)
    }

    fn header(&self, run: &Run) -> String {
        format!("# Issued by cluster-kubeconfig for {} in the cluster {}.\n", self.user, run.cluster())
    }

    fn validate(&self, run: &Run) -> Result<(), String> {
        let is_reserved = |name: &&String| {
            name.starts_with("system:") || name.starts_with("kubeadm:") || *name == "kubernetes-admin"
        };
        if let Some(name) = self.subjects().find(is_reserved) {
            return Err(format!(
                "{name} is reserved, and its access could not be withdrawn; use --role cluster-admin instead"
            ));
        }
        // kubeadm splits --org at commas, ssh-fan expands braces, and a binding's name cannot hold / or %.
        let is_forbidden = |name: &&String| {
            name.starts_with('-') || name.contains(|c: char| c.is_control() || ",\"{}/%".contains(c))
        };
        if let Some(name) = self.subjects().chain(&self.role).chain(&self.namespace).find(is_forbidden) {
            return Err(format!("a name may not start with - or contain any of , \" {{ }} / %: {name}"));
        }
        if self.minutes > MAX_VALIDITY_DAYS * MINUTES_PER_DAY {
            return Err(format!(
                "--valid-for is at most {MAX_VALIDITY_DAYS}d, since a certificate cannot be revoked"
            ));
        }
        let is_other = |text: Vec<u8>| !text.is_empty() && !text.starts_with(self.header(run).as_bytes());
        if !self.force && self.out.is_file() && fs::read(&self.out).map_or(true, is_other) {
            return Err(format!(
                "{} holds another kubeconfig; choose another file, or use --force",
                self.out.display()
            ));
        }
        Ok(())
    }

    fn bind(&self, run: &mut Run, issuer: &Hosts, verb: Verb) -> Outcome {
        let [role, namespace] = [&self.role, &self.namespace].map(|name| name.as_deref().unwrap_or_default());
        run.step(
            issuer,
            &Remote::standalone_step("bind").arg(verb).args([&run.cluster(), &self.user, role, namespace]),
        )
    }
}

struct Issue;

impl Part<Args> for Issue {
    /// The first control plane that reaches the API.
    type Checked = Hosts;

    fn name(&self) -> &'static str {
        ""
    }

    fn hosts(&self, run: &Run, _: &Args) -> Hosts {
        run.selected().control_planes()
    }

    fn preflight(&self, run: &mut Run, _: &mut Args, _: &Hosts) -> Outcome<Hosts> {
        for (_, host) in run.usable_control_planes()?.one_by_one() {
            match run.result_of(&host, &Remote::kubectl(&["get", "--raw", "/readyz"]))?.into_output() {
                Ok(_) => return Ok(host),
                Err(message) => run.report.message(message),
            }
        }
        run.refuse(3, "no control plane reaches the API")
    }

    fn plan(&self, run: &mut Run, args: &mut Args, _: &Hosts, issuer: Hosts) -> Outcome {
        args.bind(run, &issuer, Verb::Plan)?;
        run.save_file(None, &args.user, &args.out, None)
    }

    fn apply(&self, run: &mut Run, args: &mut Args, _: &Hosts, issuer: Hosts) -> Outcome {
        args.bind(run, &issuer, Verb::Apply)?;
        let command =
            Remote::standalone_step("issue").arg(format!("{}m", args.minutes)).args(args.subjects().cloned());
        let result = run.result_of(&issuer, &command)?;
        let status = if result.is_negative() { 1 } else { 3 };
        let kubeconfig = result.into_output().or_else(|message| run.refuse(status, message))?;
        run.save_file(None, &args.user, &args.out, Some((args.header(run) + &kubeconfig).as_bytes()))
    }
}
