//! Checks whether a node that is removed by force is off. If it still runs, its pods go on writing beside their replacements.

use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::time::Duration;

use maintenance::Refusal;
use platform::Host;
use process::{ProcessExit, RunOptions};

use crate::ReplaceArgs;

const KUBELET_PORT: u16 = 10250;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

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

/// Returns an address at which the host's sshd or kubelet accepts a connection. A rejection proves nothing, since a
/// firewall on the way may send it.
fn find_open_port(host: &Host) -> Option<SocketAddr> {
    let ports = [host.ssh.port, KUBELET_PORT];
    let mut addresses = host.addresses().flat_map(|ip| ports.map(|port| SocketAddr::new(ip, port)));
    addresses.find(|address| TcpStream::connect_timeout(address, CONNECT_TIMEOUT).is_ok())
}

/// Refuses to release the pods of a host unless its BMC says that it is off, or it has no BMC and is silent.
pub(crate) fn check(options: &ReplaceArgs, host: &Host) -> Result<(), Refusal> {
    let refusal = |reason: &str| Refusal::new("power", format!("{}: {reason}", host.name));

    if host.bmc.is_none() {
        if options.if_on == IfOn::Stop
            && let Some(address) = find_open_port(host)
        {
            return Err(refusal(&format!("it is still on, and accepts connections at {address}"))
                .with_hint("switch it off first; if a new machine has its address, add `--if-on warn`"));
        }
        return Ok(());
    }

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
