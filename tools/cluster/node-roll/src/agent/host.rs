//! Requests about the host itself: its boot, its programs and its API server process.

use std::net::IpAddr;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, fs, io, thread};

use cli::Context;
use kubeadm::NodeRoot;
use kubeadm::static_pod::{StaticPod, StaticPods};
use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use process::{ProcessExit, RunOptions, RunOutput};

use crate::failure::{Failure, Result};
use crate::protocol::{HostState, Outcome};

const MAX_OUTPUT_BYTES: usize = 64 << 20;
const SYSTEM_PROGRAM_TIMEOUT: Duration = Duration::from_mins(1);
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The time in which a killed process disappears.
const KILL_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) fn state(root: &Path) -> Result<HostState> {
    let boot_id =
        fs::read_to_string(root.join("proc/sys/kernel/random/boot_id")).unavailable("reading the boot ID")?;
    let system_state = run_system_program("systemctl", &["is-system-running"]);
    Ok(HostState {
        boot_id: boot_id.trim().to_owned(),
        is_shutting_down: system_state.is_ok_and(|output| output.stdout.starts_with(b"stopping")),
        api_server_pid: api_server_pid(root),
        hostname: nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned(),
        addresses: if root == Path::new("/") { addresses()? } else { Vec::new() },
    })
}

fn addresses() -> Result<Vec<IpAddr>> {
    let interfaces = nix::ifaddrs::getifaddrs().unavailable("listing the addresses")?;
    let addresses = interfaces.filter_map(|interface| {
        let address = interface.address?;
        let ipv4 = address.as_sockaddr_in().map(|address| IpAddr::V4(address.ip()));
        ipv4.or_else(|| address.as_sockaddr_in6().map(|address| IpAddr::V6(address.ip())))
    });
    Ok(addresses.filter(|address| !address.is_loopback()).collect())
}

/// Returns the `PATH` with the directories of administrative programs, which `sudo` and sshd may leave out.
fn search_path() -> String {
    format!("{}:/usr/sbin:/sbin", env::var("PATH").unwrap_or_else(|_| "/usr/bin:/bin".to_owned()))
}

/// Runs a command. Its status is as in a shell: 128 plus the signal, 127 if the program is missing, and 126 if it
/// cannot start. It has none after the time limit.
pub(super) fn run(args: &[String], stdin: String, commands_dir: &str, timeout: Duration) -> Outcome {
    let mut command = Command::new(args.first().map_or("", String::as_str));
    command.args(args.iter().skip(1)).env("PATH", format!("{commands_dir}:{}", search_path()));
    let options = RunOptions {
        max_output_bytes: MAX_OUTPUT_BYTES,
        input: stdin.into_bytes(),
        ..RunOptions::with_timeout(timeout)
    };
    match process::run(&mut command, &options) {
        Ok(output) => Outcome {
            status: match output.exit {
                ProcessExit::Code(code) => Some(code),
                ProcessExit::Signal(signal) => Some(128 + signal),
                ProcessExit::TimedOut => None,
            },
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        },
        Err(error) => Outcome {
            status: Some(if error.source.kind() == io::ErrorKind::NotFound { 127 } else { 126 }),
            stdout: String::new(),
            stderr: cli::normalize_message(&error.to_string()),
        },
    }
}

pub(super) fn run_system_program(program: &str, args: &[&str]) -> Result<RunOutput> {
    let mut command = Command::new(program);
    command.args(args).env("PATH", search_path());
    Ok(process::run(&mut command, &RunOptions::with_timeout(SYSTEM_PROGRAM_TIMEOUT))
        .context("running a program")?)
}

fn run_checked(program: &str, args: &[&str]) -> Result {
    let output = run_system_program(program, args)?;
    if output.exit.success() {
        return Ok(());
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    Err(Failure::unavailable(
        "unavailable",
        format!("{program}: {}", stderr.lines().next().unwrap_or("failed")),
    ))
}

pub(super) fn nft(commands: &str) -> Result {
    run_checked("nft", &[commands])
}

pub(super) fn systemctl(args: &[&str]) -> Result {
    run_checked("systemctl", args)
}

fn api_server_pid(root: &Path) -> Option<u32> {
    StaticPods::new(&NodeRoot::new(root)).process(StaticPod::ApiServer).map(|process| process.pid)
}

/// After SIGTERM the API server accepts no connection, sends GOAWAY, and finishes its requests. It would then
/// wait a minute for watches, which never end, so it is killed after the grace period.
pub(super) fn stop_api_server(root: &Path, pid: u32, grace_period: Duration) -> Result {
    let target = Pid::from_raw(i32::try_from(pid).invalid("reading the pid")?);
    let is_running = || api_server_pid(root) == Some(pid);
    for (signal, timeout) in [(Signal::SIGTERM, grace_period), (Signal::SIGKILL, KILL_TIMEOUT)] {
        if !is_running() {
            return Ok(());
        }
        match kill(target, signal) {
            Err(Errno::ESRCH) => return Ok(()),
            result => result.unavailable("stopping the API server")?,
        }
        let deadline = Instant::now() + timeout;
        while kill(target, None).is_ok() && Instant::now() < deadline {
            thread::sleep(EXIT_POLL_INTERVAL);
        }
    }

    if is_running() { Err(Failure::unavailable("timeout", "the API server does not exit")) } else { Ok(()) }
}
