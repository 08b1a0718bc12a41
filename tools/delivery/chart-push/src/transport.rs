//! Passes the TLS and proxy options on to Git, which makes its own connections.

use std::ffi::OsString;
use std::fs::File;
use std::io::Write;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use cli::{Context, Error};
use connection::tls::Trust;
use connection::{Address, Proxy, ProxyUrl};
use fault::FailureReason;
use nix::sys::memfd::{MFdFlags, memfd_create};

use crate::server::ServerArgs;

/// The variables from which Git and libcurl take a proxy, or the exceptions from it.
const PROXY_VARIABLES: [&str; 8] = [
    "https_proxy",
    "HTTPS_PROXY",
    "http_proxy",
    "HTTP_PROXY",
    "all_proxy",
    "ALL_PROXY",
    "no_proxy",
    "NO_PROXY",
];

/// The settings of every Git command that contacts the remote.
#[derive(Default)]
pub(crate) struct GitTransport {
    /// Options that precede the subcommand.
    pub(crate) options: Vec<&'static str>,
    /// Variables to set, or with `None` to remove. Later entries win.
    variables: Vec<(&'static str, Option<OsString>)>,
    /// The proxy that Git was told to use.
    proxy: Option<ProxyUrl>,
    /// The certificates of `--ca-file` as PEM, the only format that Git reads.
    ca_pem: Option<Vec<u8>>,
    /// The client certificate and its key as PEM, in a file without a name that Git opens through `/proc`.
    identity_file: Option<File>,
}

impl GitTransport {
    pub(crate) fn new(server: &ServerArgs, remote_url: &str, deadline: Instant) -> cli::Result<Self> {
        let mut transport = Self::default();
        let http_server = http_server(remote_url);
        match server.tls.trust()? {
            Trust::Ca(pem) => transport.ca_pem = Some(pem),
            Trust::Insecure => transport.set("GIT_SSL_NO_VERIFY", "true"),
            Trust::Fingerprints(_) if matches!(http_server, Some(("https", _))) => {
                return Err(Error::invalid(
                    "reading arguments",
                    "Git cannot pin a certificate by its fingerprint",
                )
                .hint("use --ca-file; --fingerprint is for the API beside an SSH repository"));
            }
            _ => {}
        }

        if let Some(identity) = server.tls.identity()? {
            let context = "passing the client certificate to Git";
            let mut file = File::from(memfd_create("identity.pem", MFdFlags::MFD_CLOEXEC).invalid(context)?);
            file.write_all(&identity.into_pem()).context(context)?;
            let path = format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd());
            transport.set("GIT_SSL_CERT", &path);
            transport.set("GIT_SSL_KEY", path);
            transport.identity_file = Some(file);
        }

        let setting = server.proxy.proxy()?;
        let proxy = match (&setting, &http_server) {
            (Proxy::Forced(proxy), _) => Some(proxy),
            (_, Some((scheme, address))) => {
                setting.route(scheme, address, deadline).context("selecting a proxy")?
            }
            (_, None) if server.proxy.is_given() => None,
            // Git's configuration may rewrite the address to HTTP (`insteadOf`), so the variables stay.
            (_, None) => return Ok(transport),
        };

        transport.variables.extend(PROXY_VARIABLES.map(|name| (name, None)));
        let url = proxy.map_or_default(ProxyUrl::url_with_credentials).replacen("socks5://", "socks5h://", 1);
        transport.set("all_proxy", url);
        if server.proxy.is_given() {
            // Unlike a variable, the option also overrides Git's configuration.
            transport.options.push("--config-env=http.proxy=all_proxy");
        }

        transport.proxy = if http_server.is_some() { proxy.cloned() } else { None };
        Ok(transport)
    }

    fn set(&mut self, name: &'static str, value: impl Into<OsString>) {
        self.variables.push((name, Some(value.into())));
    }

    /// Adds the proxy to a failure of the connection, because Git's messages often omit it.
    pub(crate) fn name_proxy(&self, mut reason: FailureReason) -> FailureReason {
        if ["unreachable", "auth", "certificate"].contains(&reason.code)
            && let Some(proxy) = &self.proxy
        {
            reason.message = format!("through the proxy {proxy}: {}", reason.message);
        }
        reason
    }

    /// Sets the variables of a Git command that runs in `clone`.
    pub(crate) fn apply(&self, git: &mut Command, clone: &Path) -> std::io::Result<()> {
        for (name, value) in &self.variables {
            match value {
                Some(value) => git.env(name, value),
                None => git.env_remove(name),
            };
        }
        if let Some(pem) = &self.ca_pem {
            let path = std::path::absolute(clone.join(".git/ca.pem"))?;
            std::fs::write(&path, pem)?;
            git.env("GIT_SSL_CAINFO", path);
        }

        Ok(())
    }
}

/// Returns the scheme and the server of an HTTP or HTTPS repository.
fn http_server(url: &str) -> Option<(&str, Address)> {
    let (scheme, rest) = url.split_once("://")?;
    let default_port = match scheme {
        "http" => 80,
        "https" => 443,
        _ => return None,
    };
    let authority = rest.split('/').next()?.rsplit('@').next()?;
    Some((scheme, Address::with_default_port(authority, default_port).ok()?))
}
