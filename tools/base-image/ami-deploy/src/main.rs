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
use aws_options::AdoptArgs;
use clap::{Args as Group, Parser, Subcommand};
use cli::{Answer, Duration, Error, Out, RunContext};
use plan_apply::objects::{self, JournalArgs};
use records::{Finding, Rule, Severity};

use crate::fleet::{Fleet, desired_state};
use crate::refresh::InstanceRefresh;

const TOOL: &str = env!("CARGO_PKG_NAME");

const OWNER_RULE: Rule = Rule::new(TOOL, "owner", Severity::High, "another tool manages it")
    .fix("change the image there, or use --adopt");
const GROUP_SETTINGS_RULE: Rule = Rule::new(
    TOOL,
    "group-settings",
    Severity::High,
    "it would lose settings that the default version lacks",
)
.fix("make the group's version the default of the template first");
const MACHINES_RULE: Rule = Rule::new(
    TOOL,
    "machines",
    Severity::Medium,
    "machines run another image, or their refresh has not ended",
)
.fix("replace them with ami-deploy apply --refresh");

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
    let id = text.strip_prefix("ami-").unwrap_or_default();
    if id.is_empty() || !id.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return Err("an image id starts with ami-".to_owned());
    }
    Ok(text.to_owned())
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
            let mut fleet = connection.connect(true)?;
            objects::undo(TOOL, &mut fleet, journal, out)
        }
        Command::Status(deploy) => status(deploy, out),
    }
}

impl ConnectionArgs {
    fn connect(&self, is_undo: bool) -> cli::Result<Fleet> {
        let context = RunContext::with_timeout(*self.timeout)?;
        Fleet::new(&self.account, &context, is_undo)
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

        if !findings.is_empty() {
            return out.emit_findings(findings);
        }
        action(&mut fleet, out)
    }

    /// Reports the templates and groups that would change but are managed by another tool, whose next run
    /// would revert the image.
    fn check_owners(&self, fleet: &mut Fleet) -> cli::Result<Vec<Finding>> {
        let mut findings = Vec::new();
        for name in &self.template {
            let version = fleet.default_version(name)?;
            if version.image() == self.image {
                continue;
            }
            if let Some(owner) = fleet.template_owner(name)? {
                findings.push(OWNER_RULE.pass_if(name, false).with_current(owner));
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
        let mut default_versions = Vec::new();
        for name in &self.template {
            default_versions.push(fleet.default_version(name)?);
        }

        let mut findings = Vec::new();
        for name in &self.group {
            let group = fleet.group(name)?;
            let default_version =
                default_versions.iter().find(|version| group.template.id == version.template_id);
            let Some(default_version) = default_version else {
                return Err(other_template(name, &group));
            };

            if self.refresh {
                self.warn_of_blocked_refresh(fleet, name, &group)?;
            }

            let version = fleet.group_version(&group)?;
            let would_switch = version.image() != self.image || default_version.image() != self.image;
            let lost_settings = version.settings_changed_since(default_version);
            if would_switch && !lost_settings.is_empty() {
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

    /// Warns if the group needs a refresh, and has machines that would hold it up.
    fn warn_of_blocked_refresh(
        &self,
        fleet: &mut Fleet,
        name: &str,
        group: &group::Group,
    ) -> cli::Result<()> {
        if group.blocking_instances == 0 {
            return Ok(());
        }

        let counts_by_image = fleet.instances_by_image(name)?;
        if counts_by_image.keys().any(|image| *image != self.image) {
            cli::warn_with_hint(
                format!(
                    "{name}: machines protected from scale-in, or in standby: {}",
                    group.blocking_instances
                ),
                "release them, or the refresh waits for an hour and fails",
            );
        }
        Ok(())
    }
}

/// Returns the error for a group that uses none of the templates.
fn other_template(name: &str, group: &group::Group) -> Error {
    let template = group.template.name.as_deref().unwrap_or("another one");
    Error::invalid(format!("looking at the group {name}"), format!("it uses the launch template {template}"))
        .hint(format!("--template {template}"))
}

/// Checks that the templates and groups have the image, and reports the progress of each instance refresh.
fn status(deploy: &DeployArgs, out: &mut Out) -> cli::Result {
    let mut fleet = deploy.connection.connect(false)?;
    let desired = desired_state(&deploy.image, &deploy.template, &deploy.group, false);
    let settings_answer = objects::check(TOOL, &mut fleet, &desired, out)?;

    let mut findings = Vec::new();
    for name in &deploy.group {
        findings.push(check_machines(&mut fleet, name, &deploy.image)?);
    }
    let machines_answer = out.emit_findings(findings)?;

    Ok(if settings_answer == Answer::Yes { machines_answer } else { settings_answer })
}

/// Checks that all machines of a group run the image, and that no refresh is running.
fn check_machines(fleet: &mut Fleet, group: &str, image: &str) -> cli::Result<Finding> {
    let refresh = fleet.newest_refresh(group)?;
    let counts_by_image = fleet.instances_by_image(group)?;

    let instance_count = counts_by_image.values().sum::<usize>();
    let updated_count = counts_by_image.get(image).copied().unwrap_or(0);
    let is_refreshing = refresh.as_ref().is_some_and(InstanceRefresh::is_running);
    let is_done = instance_count == updated_count && !is_refreshing;

    let mut progress = format!("{updated_count} of {instance_count} run {image}");
    if let Some(refresh) = refresh {
        progress += &format!("; {refresh}");
    }
    Ok(MACHINES_RULE.pass_if(group, is_done).with_current(progress))
}
