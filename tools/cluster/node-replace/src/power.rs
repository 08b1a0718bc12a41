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

/// Returns why the machine is not known to be off.
fn doubt(options: &ReplaceArgs, host: &Host) -> Option<String> {
    let cli::Input::File(document) = &options.file else {
        return Some("its BMC is not asked, since the document is no file".to_owned());
    };
    let mut command = Command::new("bmc-control");
    command.args(["plan", "off", "--timeout", "20s", "--host", &host.name, "--"]).arg(document);
    Some(match process::run(&mut command, &RunOptions::with_timeout(Duration::from_secs(30))) {
        Ok(output) if output.exit.success() => return None,
        Ok(output)
            if output.exit == ProcessExit::Code(1) && output.stdout.starts_with(br#"{"record":"change""#) =>
        {
            "its BMC says that it is still on".to_owned()
        }
        Ok(output) if output.exit == ProcessExit::Code(1) => {
            "its BMC does not report the host's uuid, so it may still be on".to_owned()
        }
        Ok(output) => format!(
            "it may still be on: {}",
            String::from_utf8_lossy(&output.stderr).lines().next().unwrap_or_default()
        ),
        Err(error) => format!("its BMC is not asked: {error}"),
    })
}

pub(crate) fn check(options: &ReplaceArgs, host: &Host) -> Result<(), Refusal> {
    const HINT: &str = "switch it off first, for example with `bmc-control apply off`";
    let Some(reason) = (options.force && host.bmc.is_some()).then(|| doubt(options, host)).flatten() else {
        return Ok(());
    };
    if options.if_on == IfOn::Stop {
        return Err(Refusal::new("power", format!("{}: {reason}", host.name)).with_hint(HINT));
    }
    cli::warn_with_hint(format!("{}: {reason}", host.name), HINT);
    Ok(())
}
