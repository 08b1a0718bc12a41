//! Rolls AWS machines over to a new AMI.
//!
//! It gives each launch template a new default version with the new image. Auto Scaling groups that use a
//! fixed version are switched to it. Running machines are kept, unless you use `--refresh`: it replaces them
//! step by step and waits for the end.
//!
//! To preview, deploy, follow and revert a new image:
//!
//! ```sh
//! $ ami-deploy plan --image ami-0abc --template web --group web-blue
//! $ ami-deploy apply --image ami-0abc --template web --group web-blue --refresh
//! $ ami-deploy status --image ami-0abc --template web --group web-blue
//! $ ami-deploy undo
//! ```
//!
//! `undo` restores the previous versions, cancels a running refresh, and replaces the machines again if the
//! apply did. It refuses if a template or group has got another version since.
//!
//! # Refused changes
//! - an image that is unavailable or deprecated, or that the template's machines cannot run or hold
//! - a group that uses none of the templates, or a version newer than the default with other settings
//! - without `--adopt`: a template, or a group with a fixed version, that belongs to a `CloudFormation` stack or
//!   an EKS node group, or has a tag such as `ManagedBy=Terraform`. Reading a template's tags needs
//!   `ec2:DescribeLaunchTemplates`
//!
//! Templates that take the image from a parameter are left alone: change the parameter instead.
//!
//! # Interruption
//! After `--timeout`, a refresh continues at AWS. Run the same command again to follow it; nothing is done
//! twice. The same holds for a killed run. While a refresh runs, `status` and `plan --refresh` do not pass.
//!
//! # Undo
//! The journal records account, region and endpoint, and `undo` refuses any other. The account is requested
//! from STS; if that is unreachable, a long-term access key stands in for it. With a journal of an earlier
//! release, `undo` requires that ami-deploy created the default version of each template.
//!
//! # Exit status
//! 0 done, or nothing to change; 1 changes pending (`plan`, `status`), a change is refused, or a refresh
//! failed; 2 invalid argument or credentials; 3 time limit reached, or AWS is unavailable: try again.

mod disk;
mod fleet;
mod group;
mod image;
mod refresh;
mod template;

use std::process::ExitCode;

use aws_change::AdoptArgs;
use aws_options::AccountArgs;
use clap::{Args as Group, Parser, Subcommand};
use cli::{Answer, Duration, Error, Out, RunContext};
use plan_apply::objects::{self, JournalArgs};
use records::{Finding, Rule, Severity};

use crate::fleet::{Fleet, wanted};

const TOOL: &str = env!("CARGO_PKG_NAME");

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Show what would change
    Plan(Job),
    /// Apply the changes
    Apply {
        #[command(flatten)]
        job: Job,
        #[command(flatten)]
        journal: JournalArgs,
    },
    /// Take the last apply back
    Undo {
        #[command(flatten)]
        site: Site,
        #[command(flatten)]
        journal: JournalArgs,
    },
    /// Show the progress
    Status(Job),
}

#[derive(Group)]
struct Job {
    /// AMI to deploy
    #[arg(long, value_name = "AMI", value_parser = ami)]
    image: String,
    /// Launch template to update; may be repeated
    #[arg(long, value_name = "NAME", required = true)]
    template: Vec<String>,
    /// Auto Scaling group that uses one of the templates; may be repeated
    #[arg(long, value_name = "NAME")]
    group: Vec<String>,
    /// Replace machines that run another image, and wait until this is done
    #[arg(long, requires = "group")]
    refresh: bool,
    #[command(flatten)]
    ownership: AdoptArgs,
    #[command(flatten)]
    site: Site,
}

#[derive(Group)]
struct Site {
    #[command(flatten)]
    account: AccountArgs,
    /// Time limit for the whole run
    #[arg(long, value_name = "TIME", default_value = "1h")]
    timeout: Duration,
}

fn ami(text: &str) -> Result<String, String> {
    let is_one = text
        .strip_prefix("ami-")
        .is_some_and(|id| !id.is_empty() && id.bytes().all(|c| c.is_ascii_alphanumeric()));
    if is_one { Ok(text.to_owned()) } else { Err("an image id starts with ami-".to_owned()) }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.verb {
        Verb::Plan(job) => job.run(out, |fleet, out| objects::plan(TOOL, fleet, &job.wanted(), out)),
        Verb::Apply { job, journal } => {
            job.run(out, |fleet, out| objects::apply(TOOL, fleet, &job.wanted(), journal, out))
        }
        Verb::Undo { site, journal } => objects::undo(TOOL, &mut site.fleet(true)?, journal, out),
        Verb::Status(job) => status(job, out),
    }
}

impl Site {
    fn fleet(&self, undoes: bool) -> cli::Result<Fleet> {
        Fleet::new(&self.account, &RunContext::with_timeout(*self.timeout)?, undoes)
    }
}

impl Job {
    fn wanted(&self) -> Vec<plan_apply::DesiredObject> {
        wanted(&self.image, &self.template, &self.group, self.refresh)
    }

    /// Goes on if nothing speaks against the image.
    fn run(&self, out: &mut Out, go_on: impl FnOnce(&mut Fleet, &mut Out) -> cli::Result) -> cli::Result {
        let mut fleet = self.site.fleet(false)?;
        let mut findings = self.check_groups(&mut fleet)?;
        if !self.ownership.adopt {
            findings.extend(self.check_owners(&mut fleet)?);
        }
        findings.extend(image::judge(&mut fleet, &self.image, &self.template)?);
        if findings.is_empty() { go_on(&mut fleet, out) } else { out.emit_findings(findings) }
    }

    /// No other tool manages a template or group that would change: its next run would revert the image.
    fn check_owners(&self, fleet: &mut Fleet) -> cli::Result<Vec<Finding>> {
        const OWNER: Rule = Rule::new(TOOL, "owner", Severity::High, "another tool manages it")
            .fix("change the image there, or use --adopt");
        let mut findings = Vec::new();
        for name in &self.template {
            if fleet.default_version(name)?.image() != self.image {
                findings.extend(
                    fleet.template_owner(name)?.map(|owner| OWNER.pass_if(name, false).with_current(owner)),
                );
            }
        }
        for name in &self.group {
            let group = fleet.group(name)?;
            if let Some(owner) = group.owner.as_ref().filter(|_| group.is_pinned())
                && fleet.group_version(&group)?.image() != self.image
            {
                findings.push(OWNER.pass_if(name, false).with_current(owner));
            }
        }
        Ok(findings)
    }

    /// Each group uses one of the templates, and loses nothing by a copy of its default version.
    fn check_groups(&self, fleet: &mut Fleet) -> cli::Result<Vec<Finding>> {
        const SETTINGS: Rule = Rule::new(
            TOOL,
            "group-settings",
            Severity::High,
            "it would lose settings that the default version lacks",
        )
        .fix("make the group's version the default of the template first");
        let ours =
            self.template.iter().map(|name| fleet.default_version(name)).collect::<cli::Result<Vec<_>>>()?;
        let mut findings = Vec::new();
        for name in &self.group {
            let group = fleet.group(name)?;
            let Some(default) = ours.iter().find(|it| group.template.id == it.template_id) else {
                let used = group.template.name.as_deref().unwrap_or("another one");
                let why = format!("it uses the launch template {used}");
                return Err(Error::invalid(format!("looking at the group {name}"), why)
                    .hint(format!("--template {used}")));
            };
            if self.refresh
                && group.blocking_instances > 0
                && fleet.instances_by_image(name)?.keys().any(|it| *it != self.image)
            {
                cli::warn_with_hint(
                    format!(
                        "{name}: machines protected from scale-in, or in standby: {}",
                        group.blocking_instances
                    ),
                    "release them, or the refresh waits for an hour and fails",
                );
            }
            let version = fleet.group_version(&group)?;
            let lost = version.settings_changed_since(default);
            if !lost.is_empty() && (version.image() != self.image || default.image() != self.image) {
                let is = format!(
                    "version {} differs from {} in {}",
                    version.number,
                    default.number,
                    lost.join(", ")
                );
                findings.push(SETTINGS.pass_if(name, false).with_current(is));
            }
        }
        Ok(findings)
    }
}

/// Judges templates and groups, and tells how far each refresh is.
fn status(job: &Job, out: &mut Out) -> cli::Result {
    const MACHINES: Rule = Rule::new(
        TOOL,
        "machines",
        Severity::Medium,
        "machines run another image, or their refresh has not ended",
    )
    .fix("replace them with ami-deploy apply --refresh");
    let mut fleet = job.site.fleet(false)?;
    let told = objects::check(TOOL, &mut fleet, &wanted(&job.image, &job.template, &job.group, false), out)?;
    let mut findings: Vec<Finding> = Vec::new();
    for name in &job.group {
        let refresh = fleet.newest_refresh(name)?;
        let machines = fleet.instances_by_image(name)?;
        let (all, new) = (machines.values().sum::<usize>(), machines.get(&job.image).copied().unwrap_or(0));
        let is_done = all == new && !refresh.as_ref().is_some_and(refresh::InstanceRefresh::runs);
        let refresh = refresh.map_or_else(String::new, |refresh| format!("; {refresh}"));
        let finding = MACHINES
            .pass_if(name, is_done)
            .with_current(format!("{new} of {all} run {}{refresh}", job.image));
        findings.push(finding);
    }
    let machines = out.emit_findings(findings)?;
    Ok(if told == Answer::Yes { machines } else { told })
}
