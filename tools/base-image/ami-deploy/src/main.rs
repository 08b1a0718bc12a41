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
//! - an image that is unavailable or deprecated
//! - an image that an instance type of the template or of a group cannot boot: by architecture, boot mode,
//!   virtualization or ENA support; or Windows in place of Linux, and the reverse
//! - an image that the template's disks do not fit: too small, unencrypted, or set for a root device of
//!   another name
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

// `Fleet` wraps the EC2 and Auto Scaling clients and implements the plan/apply engine's object store;
// `template`, `group` and `refresh` add its API calls. Before a plan or apply, `DeployArgs::run` validates
// the groups, their owners and the image.
mod disk;
mod fleet;
mod group;
mod image;
mod instance_type;
mod refresh;
mod template;

use std::process::ExitCode;

use aws_options::AccountArgs;
use aws_options::change::AdoptArgs;
use clap::{Args as Group, Parser, Subcommand};
use cli::{Answer, Duration, Error, Out, RunContext};
use plan_apply::objects::{self, JournalArgs};
use records::{Finding, Rule, Severity};

use crate::fleet::{Fleet, desired_state};

const TOOL: &str = env!("CARGO_PKG_NAME");

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Show what would change
    Plan(DeployArgs),
    /// Apply the changes
    Apply {
        #[command(flatten)]
        deploy: DeployArgs,
        #[command(flatten)]
        journal: JournalArgs,
    },
    /// Take the last apply back
    Undo {
        #[command(flatten)]
        connection: ConnectionArgs,
        #[command(flatten)]
        journal: JournalArgs,
    },
    /// Show the progress
    Status(DeployArgs),
}

#[derive(Group)]
struct DeployArgs {
    /// AMI to deploy
    #[arg(long, value_name = "AMI", value_parser = parse_ami_id)]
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
    connection: ConnectionArgs,
}

#[derive(Group)]
struct ConnectionArgs {
    #[command(flatten)]
    account: AccountArgs,
    /// Time limit for the whole run
    #[arg(long, value_name = "TIME", default_value = "1h")]
    timeout: Duration,
}

fn parse_ami_id(text: &str) -> Result<String, String> {
    let is_valid = text
        .strip_prefix("ami-")
        .is_some_and(|id| !id.is_empty() && id.bytes().all(|c| c.is_ascii_alphanumeric()));
    if is_valid { Ok(text.to_owned()) } else { Err("an image id starts with ami-".to_owned()) }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Plan(deploy) => {
            deploy.run(out, |fleet, out| objects::plan(TOOL, fleet, &deploy.desired_state(), out))
        }
        Command::Apply { deploy, journal } => {
            deploy.run(out, |fleet, out| objects::apply(TOOL, fleet, &deploy.desired_state(), journal, out))
        }
        Command::Undo { connection, journal } => {
            objects::undo(TOOL, &mut connection.connect(true)?, journal, out)
        }
        Command::Status(deploy) => status(deploy, out),
    }
}

impl ConnectionArgs {
    fn connect(&self, is_undo: bool) -> cli::Result<Fleet> {
        Fleet::new(&self.account, &RunContext::with_timeout(*self.timeout)?, is_undo)
    }
}

impl DeployArgs {
    fn desired_state(&self) -> Vec<plan_apply::DesiredObject> {
        desired_state(&self.image, &self.template, &self.group, self.refresh)
    }

    /// Runs `action` if the groups, their owners and the image pass all checks; otherwise reports the
    /// findings.
    fn run(&self, out: &mut Out, action: impl FnOnce(&mut Fleet, &mut Out) -> cli::Result) -> cli::Result {
        let mut fleet = self.connection.connect(false)?;
        let mut findings = self.check_groups(&mut fleet)?;
        if !self.ownership.adopt {
            findings.extend(self.check_owners(&mut fleet)?);
        }
        findings.extend(image::validate(&mut fleet, &self.image, &self.template, &self.group)?);
        if findings.is_empty() { action(&mut fleet, out) } else { out.emit_findings(findings) }
    }

    /// Reports the templates and groups that would change but are managed by another tool, whose next run
    /// would revert the image.
    fn check_owners(&self, fleet: &mut Fleet) -> cli::Result<Vec<Finding>> {
        const OWNER_RULE: Rule = Rule::new(TOOL, "owner", Severity::High, "another tool manages it")
            .fix("change the image there, or use --adopt");

        let mut findings = Vec::new();
        for name in &self.template {
            if fleet.default_version(name)?.image() != self.image {
                findings.extend(
                    fleet
                        .template_owner(name)?
                        .map(|owner| OWNER_RULE.pass_if(name, false).with_current(owner)),
                );
            }
        }

        for name in &self.group {
            let group = fleet.group(name)?;
            if group.is_pinned()
                && let Some(owner) = &group.owner
                && fleet.group_version(&group)?.image() != self.image
            {
                findings.push(OWNER_RULE.pass_if(name, false).with_current(owner));
            }
        }
        Ok(findings)
    }

    /// Checks that each group uses one of the templates, and that it would lose no settings by switching to a
    /// copy of the default version.
    fn check_groups(&self, fleet: &mut Fleet) -> cli::Result<Vec<Finding>> {
        const GROUP_SETTINGS_RULE: Rule = Rule::new(
            TOOL,
            "group-settings",
            Severity::High,
            "it would lose settings that the default version lacks",
        )
        .fix("make the group's version the default of the template first");

        let default_versions =
            self.template.iter().map(|name| fleet.default_version(name)).collect::<cli::Result<Vec<_>>>()?;
        let mut findings = Vec::new();
        for name in &self.group {
            let group = fleet.group(name)?;
            let Some(default_version) =
                default_versions.iter().find(|version| group.template.id == version.template_id)
            else {
                let template_name = group.template.name.as_deref().unwrap_or("another one");
                let reason = format!("it uses the launch template {template_name}");
                return Err(Error::invalid(format!("looking at the group {name}"), reason)
                    .hint(format!("--template {template_name}")));
            };

            if self.refresh
                && group.blocking_instances > 0
                && fleet.instances_by_image(name)?.keys().any(|image| *image != self.image)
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
            let lost_settings = version.settings_changed_since(default_version);
            if !lost_settings.is_empty()
                && (version.image() != self.image || default_version.image() != self.image)
            {
                let difference = format!(
                    "version {} differs from {} in {}",
                    version.number,
                    default_version.number,
                    lost_settings.join(", ")
                );
                findings.push(GROUP_SETTINGS_RULE.pass_if(name, false).with_current(difference));
            }
        }

        Ok(findings)
    }
}

/// Checks that the templates and groups have the image, and reports the progress of each instance refresh.
fn status(deploy: &DeployArgs, out: &mut Out) -> cli::Result {
    const MACHINES_RULE: Rule = Rule::new(
        TOOL,
        "machines",
        Severity::Medium,
        "machines run another image, or their refresh has not ended",
    )
    .fix("replace them with ami-deploy apply --refresh");

    let mut fleet = deploy.connection.connect(false)?;
    let config_result = objects::check(
        TOOL,
        &mut fleet,
        &desired_state(&deploy.image, &deploy.template, &deploy.group, false),
        out,
    )?;

    let mut findings: Vec<Finding> = Vec::new();
    for name in &deploy.group {
        let refresh = fleet.newest_refresh(name)?;
        let counts_by_image = fleet.instances_by_image(name)?;
        let instance_count = counts_by_image.values().sum::<usize>();
        let updated_count = counts_by_image.get(&deploy.image).copied().unwrap_or(0);
        let is_done = instance_count == updated_count
            && !refresh.as_ref().is_some_and(refresh::InstanceRefresh::is_running);
        let refresh = refresh.map_or_else(String::new, |refresh| format!("; {refresh}"));
        let finding = MACHINES_RULE
            .pass_if(name, is_done)
            .with_current(format!("{updated_count} of {instance_count} run {}{refresh}", deploy.image));
        findings.push(finding);
    }

    let instances_result = out.emit_findings(findings)?;
    Ok(if config_result == Answer::Yes { instances_result } else { config_result })
}
