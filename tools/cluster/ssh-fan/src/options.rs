//! Options shared by all subcommands.

use std::collections::HashMap;
use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;
use cli::{Error, Input};
use fault::SecretRef;
use records::HostEntry;
use ssh::CountOrPercent;
use ssh::remote::Sudo;

/// Options for host selection, concurrency, retries and time limits.
#[derive(Args, Debug)]
pub(crate) struct ScheduleArgs {
    /// Host records to read, `-` for standard input
    #[arg(long, value_name = "FILE", default_value = "-")]
    pub(crate) hosts: Input,
    /// Work on all hosts of this platform document instead
    #[arg(long, value_name = "FILE", conflicts_with = "hosts")]
    pub(crate) platform: Option<Input>,
    /// Number of hosts to work on at once
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub(crate) parallel: u16,
    /// Work in batches of N hosts, or N% of them
    #[arg(long, value_name = "N|N%")]
    pub(crate) serial: Option<CountOrPercent>,
    /// Start no more hosts after more than N, or N%, have failed
    #[arg(long, value_name = "N|N%")]
    pub(crate) max_fail: Option<CountOrPercent>,
    /// Time limit for each host
    #[arg(long, value_name = "TIME", default_value = "10m")]
    pub(crate) host_timeout: cli::Duration,
    /// Time limit for the whole run
    #[arg(long, value_name = "TIME")]
    pub(crate) timeout: Option<cli::Duration>,
    /// Retry a host N times if ssh cannot connect
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) retry: u32,
    /// Print the results in the order of the input
    #[arg(long)]
    pub(crate) ordered: bool,
    /// Skip hosts that succeeded in these results of an earlier run
    #[arg(long, value_name = "FILE")]
    pub(crate) resume: Option<Input>,
}

/// Options for the ssh connection and for capturing output.
#[derive(Args, Debug)]
pub(crate) struct ConnectionArgs {
    /// Connect by host name, with this ssh configuration
    #[arg(long, value_name = "FILE")]
    pub(crate) ssh_config: Option<PathBuf>,
    /// The ssh program to run
    #[arg(long, value_name = "PROGRAM", default_value = "ssh")]
    pub(crate) ssh: OsString,
    /// Time limit for connecting
    #[arg(long, value_name = "TIME", default_value = "10s")]
    connect_timeout: cli::Duration,
    /// Keep connections open for the next run with the same --control-path
    #[arg(long, value_name = "TIME", requires = "control_path")]
    keep: Option<cli::Duration>,
    /// Share connections through sockets in DIR
    #[arg(long, value_name = "DIR")]
    pub(crate) control_path: Option<PathBuf>,
    /// Accept keys of new hosts; changed keys are still refused
    #[arg(long)]
    accept_new: bool,
    /// Offer the post-quantum key exchange sntrup761 last; it takes up to 0.3 s of CPU for each login
    #[arg(long)]
    pub(crate) fast_kex: bool,
    /// Run as root, with `sudo -n`
    #[arg(long = "become")]
    become_root: bool,
    /// Run as root, with this password for sudo: `env:NAME` or `file:PATH`
    #[arg(long, value_name = "SECRET")]
    sudo_password: Option<SecretRef>,
    /// Keep at most this many bytes of each output stream, from its start and end
    /// [default: 256 KiB; 64 MiB with --records]
    #[arg(long, value_name = "BYTES")]
    pub(crate) limit_output: Option<usize>,
    /// Write complete outputs to DIR/HOST.out and DIR/HOST.err instead
    #[arg(long, value_name = "DIR")]
    pub(crate) output_dir: Option<PathBuf>,
}

impl ConnectionArgs {
    /// Returns the way to become root on each host. Each password is read once, since it may come from a pipe.
    pub(crate) fn sudo(&self, hosts: &[HostEntry]) -> cli::Result<Vec<Sudo>> {
        let invalid = |reason: &str| Error::invalid("reading the password for sudo", reason);
        let mut passwords = HashMap::new();
        let mut ways = Vec::new();
        for host in hosts {
            let reference =
                self.sudo_password.as_ref().map(ToString::to_string).or(host.ssh.sudo_password.clone());
            if let Some(text) = reference.as_ref().filter(|text| !passwords.contains_key(*text)) {
                let secret = text.parse::<SecretRef>().map_err(|reason| invalid(&reason))?;
                passwords.insert(text.clone(), cli::read_secret(&secret)?);
            }
            let password = reference.and_then(|text| passwords.get(&text).cloned());
            ways.push(Sudo::new(host, self.become_root, password).map_err(invalid)?);
        }

        Ok(ways)
    }

    /// Returns the ssh arguments common to all hosts; see `ssh_config(5)` for the options.
    pub(crate) fn ssh_args(&self) -> Vec<OsString> {
        let mut options = Vec::new();
        if let Some(directory) = &self.control_path {
            options.push(format!("ControlPath={}/%C", directory.display()));
            match self.keep {
                Some(persist) => {
                    options.push("ControlMaster=auto".to_owned());
                    options.push(format!("ControlPersist={}", persist.as_secs().max(1)));
                }
                None => options.push("ControlMaster=no".to_owned()),
            }
        }

        ssh::client::batch_args(*self.connect_timeout, self.accept_new, options)
    }
}
