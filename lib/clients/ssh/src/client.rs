//! The arguments of the ssh client; see `ssh_config(5)` for the options.

use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use records::HostEntry;

/// Returns the arguments for a session without a terminal, followed by `extra_options` (`NAME=VALUE`).
pub fn batch_args(connect_timeout: Duration, accept_new: bool, extra_options: Vec<String>) -> Vec<OsString> {
    let host_key_checking = if accept_new { "accept-new" } else { "yes" };
    let options = [
        "BatchMode=yes".to_owned(),
        format!("StrictHostKeyChecking={host_key_checking}"),
        format!("ConnectTimeout={}", connect_timeout.as_secs().max(1)),
        // Detect an unresponsive host within a minute.
        "ServerAliveInterval=15".to_owned(),
        "ServerAliveCountMax=3".to_owned(),
        "ClearAllForwardings=yes".to_owned(),
        "ForwardAgent=no".to_owned(),
        "LogLevel=INFO".to_owned(),
    ];
    let options = options.into_iter().chain(extra_options).flat_map(|option| ["-o".into(), option.into()]);
    ["-T", "-e", "none"].map(OsString::from).into_iter().chain(options).collect()
}

/// Returns the last arguments before the remote command. With `config`, that file alone says how to reach the
/// host by its name. Otherwise the record does: by `ssh.host` with the user's or its own configuration, or else
/// by address.
pub fn destination_args(host: &HostEntry, config: Option<&Path>) -> Vec<OsString> {
    let ssh = &host.ssh;
    if let Some(file) = config {
        return vec!["-F".into(), file.into(), "--".into(), ssh.host.as_ref().unwrap_or(&host.name).into()];
    }
    // The default port must not override that of the configuration.
    let port = if ssh.host.is_none() || ssh.port != 22 { Some(ssh.port.to_string()) } else { None };
    let options = [("-F", &ssh.config), ("-p", &port), ("-l", &ssh.user), ("-i", &ssh.key)];
    let options =
        options.into_iter().filter_map(|(option, value)| Some([option.into(), value.as_ref()?.into()]));
    options.flatten().chain(["--".into(), ssh.host.clone().unwrap_or_else(|| address(host)).into()]).collect()
}

/// Returns the address to connect to without an ssh configuration: IPv4, else IPv6, else the host's name.
pub fn address(host: &HostEntry) -> String {
    let ip = host.ip.map(|ip| ip.to_string()).or(host.ip6.map(|ip| ip.to_string()));
    ip.unwrap_or_else(|| host.name.clone())
}
