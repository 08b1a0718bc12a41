//! Asks the BMC whether a node that is removed by force is off. If it still runs, its pods go on writing beside their replacements.

use std::process::Command;
use std::time::Duration;

use maintenance::Refusal;
use platform::Host;
use process::{ProcessExit, RunOptions};

use crate::ReplaceArgs;

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum IfOn {
    Warn,
    Stop,
}

enum Power {
    Off,
    On,
    /// Holds the reason.
    Unknown(String),
}

fn ask(options: &ReplaceArgs, host: &Host) -> Power {
    let cli::Input::File(document) = &options.file else {
        return Power::Unknown("its BMC is not asked, since the document is no file".to_owned());
    };

    let mut command = Command::new("bmc-control");
    command.args(["plan", "off", "--timeout", "20s", "--host", &host.name, "--"]).arg(document);
    let output = match process::run(&mut command, &RunOptions::with_timeout(Duration::from_secs(30))) {
        Ok(output) => output,
        Err(error) => return Power::Unknown(format!("its BMC is not asked: {error}")),
    };

    match output.exit {
        ProcessExit::Code(0) => Power::Off,
        ProcessExit::Code(1) if output.stdout.starts_with(br#"{"record":"change""#) => Power::On,
        ProcessExit::Code(1) => {
            Power::Unknown("its BMC does not report the host's uuid, so it may still be on".to_owned())
        }
        _ => {
            let messages = String::from_utf8_lossy(&output.stderr);
            Power::Unknown(format!("it may still be on: {}", messages.lines().next().unwrap_or_default()))
        }
    }
}

/// Refuses to release the pods of a host with a BMC, unless its machine is off.
pub(crate) fn check(options: &ReplaceArgs, host: &Host) -> Result<(), Refusal> {
    if host.bmc.is_none() {
        return Ok(());
    }

    let refusal = |reason: &str| Refusal::new("power", format!("{}: {reason}", host.name));
    match ask(options, host) {
        Power::Off => Ok(()),
        Power::On => Err(refusal("its BMC says that it is still on")
            .with_hint("switch it off first, for example with `bmc-control apply off`")),
        Power::Unknown(reason) if options.if_on == IfOn::Warn => {
            cli::warn(format!("{}: {reason}", host.name));
            Ok(())
        }
        Power::Unknown(reason) => {
            Err(refusal(&reason).with_hint("if you know that the machine is off, add `--if-on warn`"))
        }
    }
}
