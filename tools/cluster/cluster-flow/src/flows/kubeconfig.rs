//! cluster-kubeconfig: issues a short-lived kubeconfig for a person, and lists and withdraws access.

use std::fs;
use std::path::PathBuf;

use cli::Error;

use crate::hosts::Hosts;
use crate::local::check_writable;
use crate::options::{MINUTES_PER_DAY, parse_minutes};
use crate::part::Part;
use crate::remote::{Arg, Remote};
use crate::run::{Outcome, Run, Verb};

const MAX_VALIDITY_DAYS: u64 = 30;

const ISSUING_OPTIONS: [&str; 7] = ["user", "out", "group", "minutes", "role", "namespace", "force"];

#[derive(clap::Args)]
pub(super) struct Args {
    #[arg(long, conflicts_with_all = ISSUING_OPTIONS)]
    list: bool,
    #[arg(long, conflicts_with_all = ISSUING_OPTIONS, conflicts_with = "list")]
    withdraw: Option<String>,
    #[arg(long, required_unless_present_any = ["list", "withdraw"])]
    user: Option<String>,
    #[arg(long, required_unless_present_any = ["list", "withdraw"])]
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

pub(super) fn run(run: &mut Run, args: Args) -> Outcome {
    if let Some((user, out)) = args.user.zip(args.out) {
        let mut request = Request { user, out, terms: args.terms };
        request.validate(run).map_err(|reason| Error::invalid("", reason))?;
        check_writable(&request.out)?;
        return run.run_parts(&mut request, &[&Issue]);
    }

    let verb = if run.is_plan() { Verb::Plan } else { Verb::Apply };
    let command = args.withdraw.map_or(Remote::standalone_step("access"), |user| {
        Remote::standalone_step("withdraw").arg(verb).arg("--").arg(Arg::literal(&user)).tolerating_findings()
    });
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

impl Request {
    fn subjects(&self) -> impl Iterator<Item = &String> {
        [&self.user].into_iter().chain(&self.terms.group)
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
        if let Some(name) =
            self.subjects().chain(&self.terms.role).chain(&self.terms.namespace).find(is_forbidden)
        {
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
        // The file would do more than its role says.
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
