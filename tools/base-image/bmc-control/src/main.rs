//! Switches a server on or off through its BMC, or boots it once from an image.
//!
//! The BMC must report the host's `uuid` before anything changes, so a mistyped address cannot switch off another server.
//! Each state is read back. The address, the login and the certificate are those of the host's `bmc` and of `logins.bmc`.
//!
//! ```sh
//! $ bmc-control apply pin platform.yaml
//! $ bmc-control apply off --host w1 platform.yaml
//! $ bmc-control apply boot --host w1 --image http://files.lan/hosts/w1.iso platform.yaml
//! ```
//!
//! ```console
//! $ bmc-control plan off platform.yaml || echo "status $?"
//! bmc-control: reading arguments: no host given
//! hint: add --host NAME
//! status 2
//! ```
//!
//! # Actions
//!
//! - `pin`: prints each machine with its disks and interfaces, and writes the `uuid` of the hosts without one into the
//!   document. Compare the serial numbers with your inventory first. It never replaces a UUID
//! - `on`, `off`: `off` cuts the power without a shutdown, and asks no cluster
//! - `boot`: inserts the image as a virtual CD, chooses it for one boot, and only then switches off and on. A server that is
//!   on is refused unless `--reboot` names it, and left alone if it has this image already
//! - `eject`: removes the image of `--image`, or else any
//!
//! IPMI has no virtual media, so it has only the first three. `legacy_ciphers` is not supported: use IPMI for such a BMC.
//! The image's server must answer range requests, and its URL have no query. docs/bmcs.md lists the vendors' differences
//! that are handled; no vendor's BMC has been tested.
//!
//! # If a boot fails
//!
//! After a failure, a signal or the end of `--timeout`, the drives, the boot device and the power are put back as they were
//! found. Each may take another minute, and a warning names what could not be put back. No change is printed.
//!
//! An iLO takes no boot device while its server is in the self-test, so that server is switched off first. An iDRAC 7 or 8
//! cannot show its boot device, and is put back to the normal order.
//!
//! # Exit status
//!
//! 0 it is in that state; 1 a plan has changes, or a refusal; 2 the document is invalid, or the BMC refuses the login or the
//! request; 3 the BMC does not answer, or does not reach the state in time.

mod boot;
mod boot_device;
mod connect;
mod facts;
mod media;
mod pin;
mod power;
mod refusal;
mod resources;
mod server;

use std::process::ExitCode;

use clap::{Parser, Subcommand, ValueEnum};
use cli::{Answer, Error, Input, Out, RunContext};
use platform::Host;
use records::{Change, Finding, Rule, Severity, Status};

use crate::boot::Boot;
use crate::connect::Controller;
use crate::media::Media;
use crate::resources::Drive;
use crate::server::Server;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Show what would change
    Plan(ControlArgs),
    /// Bring the server into that state
    Apply(ControlArgs),
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Action {
    Pin,
    On,
    Off,
    Boot,
    Eject,
}

#[derive(clap::Args)]
struct ControlArgs {
    /// What to do
    action: Action,
    /// The host's name in the platform document [default for pin: all with a BMC]
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    /// URL at which the BMC reaches the ISO file
    #[arg(long, value_name = "URL", required_if_eq("action", "boot"))]
    image: Option<String>,
    /// Boot this host although it is on
    #[arg(long, value_name = "NAME")]
    reboot: Option<String>,
    /// Time limit for the whole run
    #[arg(long, value_name = "TIME", default_value = "10m")]
    timeout: cli::Duration,
    /// Read only the host's excerpt of the document, which host-up writes to standard input
    #[arg(long, hide = true)]
    excerpt: bool,
    /// The platform document; standard input if `-`
    #[arg(value_name = "PLATFORM", default_value = cli::default_platform())]
    file: Input,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn refusal(host: &Host, check: &'static str, why: &str, fix: &str) -> Finding {
    Finding {
        why: why.to_owned(),
        fix: Some(fix.to_owned()),
        ..Rule::new("bmc-control", check, Severity::High, "").finding(&host.name, Status::Fail)
    }
}

fn other_machine(host: &Host, reported: &[String]) -> Finding {
    let finding = match host.uuid {
        Some(_) => refusal(
            host,
            "uuid",
            "its BMC reports another machine",
            "correct bmc.address; change uuid only if the machine was replaced",
        ),
        None => refusal(host, "uuid", "the document does not pin its machine", "run `bmc-control apply pin`"),
    };
    Finding { want: host.uuid.clone(), ..finding }.with_current(reported.join(", "))
}

/// Prints a change, and makes it unless this is a plan.
struct Changes<'a> {
    host: &'a Host,
    out: &'a mut Out,
    is_plan: bool,
    is_pending: bool,
}

impl Changes<'_> {
    fn make(&mut self, part: &str, diff: &str, change: impl FnOnce() -> cli::Result<()>) -> cli::Result<()> {
        if !self.is_plan {
            change()?;
        }
        self.print(part, diff)
    }

    fn print(&mut self, part: &str, diff: &str) -> cli::Result<()> {
        self.is_pending = self.is_plan;
        let target = format!("{}/{part}", self.host.name);
        self.out.emit(&Change {
            target,
            path: None,
            action: records::Action::Update,
            before_sha256: None,
            after_sha256: None,
            diff: Some(diff.to_owned()),
        })?;
        self.out.flush()
    }
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let is_plan = matches!(args.command, Command::Plan(_));
    let (Command::Plan(args) | Command::Apply(args)) = &args.command;
    let invalid = |reason: &str| Error::invalid("reading arguments", reason);
    let platform = &if args.excerpt {
        Input::Stdin.parse_document(platform::parse_excerpt)?
    } else {
        args.file.parse_with_secrets(platform::parse)?
    };
    let context = &RunContext::with_timeout(*args.timeout)?;
    let host = args
        .host
        .as_ref()
        .map(|name| platform.host(name).ok_or_else(|| invalid(&format!("no host is called {name}"))))
        .transpose()?;

    if args.action == Action::Pin {
        let Input::File(path) = &args.file else { return Err(invalid("pin needs the document as a file")) };
        let hosts = platform
            .hosts
            .iter()
            .filter(|other| host.map_or(other.bmc.is_some(), |host| host.name == other.name));
        return pin::run(platform, &hosts.collect::<Vec<_>>(), path, is_plan, context, out);
    }

    let host = host.ok_or_else(|| invalid("no host given").hint("add --host NAME"))?;
    if args.reboot.as_ref().is_some_and(|name| *name != host.name) {
        return Err(invalid("--reboot and --host name different hosts"));
    }
    if args.image.as_ref().is_some_and(|url| !url.contains("://") || url.contains(['?', '=', ' '])) {
        return Err(invalid("expected a URL without a query, such as http://files.lan/w1.iso"));
    }

    connect::with_controller(platform, host, context, |mut controller| {
        let reported = controller.uuids()?;
        let Some(index) = reported.iter().position(|uuid| host.has_uuid(uuid)) else {
            return out.emit_findings([other_machine(host, &reported)]);
        };
        controller.select(index);
        let mut changes = Changes { host, out, is_plan, is_pending: false };
        match control(args, &mut controller, &mut changes)? {
            Some(refusal) => changes.out.emit_findings([refusal]),
            None => Ok(Answer::from(!changes.is_pending)),
        }
    })
}

/// Carries out or plans an action other than `pin`. Returns a finding if it is refused.
fn control(
    args: &ControlArgs,
    controller: &mut Controller,
    changes: &mut Changes,
) -> cli::Result<Option<Finding>> {
    let power = controller.power()?;
    let name = |is_on| if is_on { "+on" } else { "+off" };
    let server = match (args.action, controller) {
        (Action::On | Action::Off, controller) => {
            let is_on = args.action == Action::On;
            if power != Some(is_on) {
                changes.make("power", name(is_on), || controller.switch(is_on))?;
            }
            return Ok(None);
        }
        (_, Controller::Redfish(server)) => &*server,
        (_, Controller::Ipmi { .. }) => {
            return Err(Error::invalid(
                format!("booting {}", changes.host.name),
                "IPMI has no virtual media",
            )
            .hint("use kind: redfish, or attach the image by hand"));
        }
    };

    let media = Media::find(server)?;

    if args.action == Action::Boot
        && let Some(image) = &args.image
    {
        let is_off = power == Some(false);
        if is_off || args.reboot.is_some() {
            boot(server, &media, image, is_off, changes)?;
            return Ok(None);
        }

        if power == Some(true) && media.inserted(Some(image)).next().is_some() {
            return Ok(None);
        }
        let fix = format!("if its work may be cut off, add --reboot {}", changes.host.name);
        return Ok(Some(refusal(changes.host, "power", "it is switched on", &fix)));
    }

    for drive in media.inserted(args.image.as_deref()) {
        changes.make("media", &ejection_diff(drive), || media::eject(server, drive))?;
    }
    Ok(None)
}

fn ejection_diff(drive: &Drive) -> String {
    format!("-{}", drive.image.as_deref().unwrap_or_default())
}

/// Prints the changes only after all were made, since a failure takes them back.
fn boot(server: &Server, media: &Media, image: &str, is_off: bool, changes: &mut Changes) -> cli::Result<()> {
    let boot = Boot::prepare(server, media, image)?;
    if !changes.is_plan {
        boot.run(server)?;
    }

    for drive in media.inserted(None) {
        changes.print("media", &ejection_diff(drive))?;
    }

    changes.print("media", &format!("+{image}"))?;
    changes.print("boot", "+cd, once")?;
    if !is_off {
        changes.print("power", "+off")?;
    }
    changes.print("power", "+on")
}
