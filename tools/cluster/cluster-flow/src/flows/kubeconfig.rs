//! Issues a short-lived kubeconfig for a person. A control plane signs the client
//! certificate, and checks that the API server accepts it.
//!
//! # Usage
//!
//! ```text
//! cluster-kubeconfig [plan|apply] --user NAME --out FILE [OPTION…] PLATFORM
//! cluster-kubeconfig [plan|apply] --list|--withdraw NAME [OPTION…] PLATFORM
//! ```
//!
//! # Access
//!
//! Kubernetes cannot revoke a certificate, so names that start with `system:` or
//! `kubeadm:` are refused. Bindings stay until they are withdrawn, and add up, so
//! --role is refused for a user who has another. Each run issues a new certificate,
//! and records its user, groups and end in a `ConfigMap` of kube-system.
//!
//! # Exit status
//!
//! 0 issued and accepted, listed or withdrawn; 1 a plan, a machine is not its
//! entry's, the API server rejects the certificate, or the user has another role,
//! or none to withdraw; 2 an option, the document, the role or the namespace is
//! invalid; 3 no control plane answers.

use std::fs;
use std::path::PathBuf;

use cli::Error;

use crate::hosts::Hosts;
use crate::manual::Manual;
use crate::options::{MINUTES_PER_DAY, parse_minutes};
use crate::outcome::{Outcome, Verb};
use crate::part::Part;
use crate::remote::{Arg, Remote};
use crate::run::Run;
use crate::work_dir::check_writable;

const MAX_VALIDITY_DAYS: u64 = 30;

const ISSUING_OPTIONS: [&str; 7] = ["user", "out", "group", "minutes", "role", "namespace", "force"];

pub(super) const MANUAL: Manual = Manual {
    source: include_str!("kubeconfig.rs"),
    plan: "prints what would change",
    shared_options: &[("accept", "With `roles.NAME`, add the role although the user NAME has another")],
};

#[derive(clap::Args)]
pub(super) struct Args {
    /// Print the roles of all users and groups instead
    #[arg(long, conflicts_with_all = ISSUING_OPTIONS)]
    list: bool,
    /// Delete the bindings that this command has made for NAME
    #[arg(long, conflicts_with_all = ISSUING_OPTIONS, conflicts_with = "list", value_name = "NAME")]
    withdraw: Option<String>,
    /// The user name that RBAC and the audit log see
    #[arg(long, required_unless_present_any = ["list", "withdraw"], value_name = "NAME")]
    user: Option<String>,
    /// Where to write the kubeconfig, with mode 0600
    #[arg(long, required_unless_present_any = ["list", "withdraw"], value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    terms: Terms,
}

/// A request for a kubeconfig.
struct Request {
    user: String,
    out: PathBuf,
    terms: Terms,
}

#[derive(clap::Args)]
struct Terms {
    /// A group of the user; may be repeated
    #[arg(long, value_name = "NAME")]
    group: Vec<String>,
    /// How long it is valid, in m, h or d, such as 90m; at most 30d
    #[arg(long = "valid-for", default_value = "8h", value_parser = parse_minutes, value_name = "TIME")]
    minutes: u64,
    /// Also bind the user to this `ClusterRole`, such as view
    #[arg(long, value_name = "NAME")]
    role: Option<String>,
    /// Bind the role only in this namespace
    #[arg(long, requires = "role", value_name = "NAME")]
    namespace: Option<String>,
    /// Replace FILE even if it holds another kubeconfig
    #[arg(long)]
    force: bool,
}

pub(super) fn run(run: &mut Run, args: Args) -> Outcome {
    if let Some((user, out)) = args.user.zip(args.out) {
        let mut request = Request { user, out, terms: args.terms };
        request.validate(run).map_err(|reason| Error::invalid("", reason))?;
        check_writable(&request.out)?;
        return run.run_parts(&mut request, &[&Issue]);
    }

    let verb = if run.is_plan() { Verb::Plan } else { Verb::Apply };
    let command = match args.withdraw {
        Some(user) => Remote::standalone_step("withdraw")
            .arg(verb)
            .arg("--")
            .arg(Arg::literal(&user))
            .tolerating_findings(),
        None => Remote::standalone_step("access"),
    };
    let host = find_issuer(run)?;
    run.step(&host, &command)
}

/// Returns the first control plane that reaches the API.
fn find_issuer(run: &mut Run) -> Outcome<Hosts> {
    for (_, host) in run.usable_control_planes()?.one_by_one() {
        match run.result_of(&host, &Remote::kubectl(&["get", "--raw", "/readyz"]))?.into_output() {
            Ok(_) => return Ok(host),
            Err(message) => run.report.message(message),
        }
    }
    run.refuse(3, "no control plane reaches the API")
}

fn is_reserved(name: &str) -> bool {
    name.starts_with("system:") || name.starts_with("kubeadm:") || name == "kubernetes-admin"
}

/// kubeadm splits --org at commas, ssh-fan expands braces, and a binding's name cannot hold / or %.
fn has_forbidden_character(name: &str) -> bool {
    name.starts_with('-') || name.contains(|c: char| c.is_control() || ",\"{}/%".contains(c))
}

impl Request {
    fn subjects(&self) -> impl Iterator<Item = &String> {
        [&self.user].into_iter().chain(&self.terms.group)
    }

    fn header(&self, run: &Run) -> String {
        format!("# Issued by cluster-kubeconfig for {} in the cluster {}.\n", self.user, run.cluster())
    }

    fn validate(&self, run: &Run) -> Result<(), String> {
        if let Some(name) = self.subjects().find(|name| is_reserved(name)) {
            return Err(format!(
                "{name} is reserved, and its access could not be withdrawn; use --role cluster-admin instead"
            ));
        }

        let mut names = self.subjects().chain(&self.terms.role).chain(&self.terms.namespace);
        if let Some(name) = names.find(|name| has_forbidden_character(name)) {
            return Err(format!("a name may not start with - or contain any of , \" {{ }} / %: {name}"));
        }

        if self.terms.minutes > MAX_VALIDITY_DAYS * MINUTES_PER_DAY {
            return Err(format!(
                "--valid-for is at most {MAX_VALIDITY_DAYS}d, since a certificate cannot be revoked"
            ));
        }

        let is_other = |text: Vec<u8>| !text.is_empty() && !text.starts_with(self.header(run).as_bytes());
        if !self.terms.force && self.out.is_file() && fs::read(&self.out).map_or(true, is_other) {
            return Err(format!(
                "{} holds another kubeconfig; choose another file, or use --force",
                self.out.display()
            ));
        }
        Ok(())
    }

    fn binding(&self, run: &Run, verb: Verb) -> Remote {
        let [role, namespace] =
            [&self.terms.role, &self.terms.namespace].map(|name| name.as_deref().unwrap_or_default());
        Remote::standalone_step("bind").arg(verb).args([&run.cluster(), &self.user, role, namespace])
    }

    /// A role in one namespace is of no use in the namespace `default`.
    fn with_namespace(&self, kubeconfig: String) -> String {
        let Some(namespace) = &self.terms.namespace else { return kubeconfig };
        let context = "- context:\n";
        kubeconfig.replacen(
            context,
            &format!("{context}    namespace: {}\n", values::quoting::yaml_string(namespace)),
            1,
        )
    }
}

struct Issue;

impl Part<Request> for Issue {
    /// The first control plane that reaches the API.
    type Checked = Hosts;

    fn name(&self) -> &'static str {
        ""
    }

    fn hosts(&self, run: &Run, _: &Request) -> Hosts {
        run.selected().control_planes()
    }

    fn preflight(&self, run: &mut Run, args: &mut Request, _: &Hosts) -> Outcome<Hosts> {
        let issuer = find_issuer(run)?;
        // Bindings add up, so another role of this user would give the kubeconfig more rights than `--role` says.
        if args.terms.role.is_some() {
            let name = format!("roles.{}", args.user);
            if !run.platform().accepts(&name) {
                for finding in run.query(&issuer, &args.binding(run, Verb::Plan))?.findings()? {
                    run.add_danger(&name, finding);
                }
            }
        }

        Ok(issuer)
    }

    fn plan(&self, run: &mut Run, args: &mut Request, _: &Hosts, issuer: Hosts) -> Outcome {
        run.step(&issuer, &args.binding(run, Verb::Plan))?;
        run.save_file(None, &args.user, &args.out, None)
    }

    fn apply(&self, run: &mut Run, args: &mut Request, _: &Hosts, issuer: Hosts) -> Outcome {
        run.step(&issuer, &args.binding(run, Verb::Apply))?;
        let command = Remote::standalone_step("issue")
            .arg(format!("{}m", args.terms.minutes))
            .args(args.subjects().cloned());
        let result = run.result_of(&issuer, &command)?;
        let status = if result.is_negative() { 1 } else { 3 };
        let kubeconfig = result.into_output().or_else(|message| run.refuse(status, message))?;
        let content = args.header(run) + &args.with_namespace(kubeconfig);
        run.save_file(None, &args.user, &args.out, Some(content.as_bytes()))
    }
}
