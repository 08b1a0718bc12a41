//! Command-line options for connecting to container image registries. [`RegistryArgs`] collects credentials
//! from `--login` and from the Docker and Podman configuration files, and flattens [`RouteArgs`]: mirrors, proxy
//! and TLS.

use std::env;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::{Duration as StdDuration, Instant};

use fault::{Fault, SecretRef};
use http_options::{ProxyArgs, TlsArgs};
use registry::Mirror;
use registry::login::{Login, Logins, RegistryConfig};

use cli::{Context, Duration, Error, Result, read_secret};

/// The maximum size of an auth file or CA bundle, far above any real one.
const MAX_FILE_BYTES: u64 = 4 << 20;

/// The options for connecting to registries.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Registry options")]
pub struct RegistryArgs {
    /// Logins saved by `docker login` or `podman login` [default: `DOCKER_AUTH_CONFIG` or `REGISTRY_AUTH_FILE` from the environment, or their usual files]
    #[arg(long, value_name = "FILE")]
    auth_file: Option<PathBuf>,
    /// Login for one registry; can be repeated
    #[arg(long, value_name = "USER@HOST=env:NAME|file:PATH")]
    login: Vec<LoginArg>,
    /// The mirrors, the proxy and the TLS options.
    #[command(flatten)]
    pub route: RouteArgs,
    /// Mirrors and certificates for each registry, as in /etc/containerd/certs.d or /etc/docker/certs.d
    #[arg(long, value_name = "DIR")]
    pub hosts_dir: Option<PathBuf>,
    /// Time limit for a response, and for a transfer without progress
    #[arg(long, value_name = "TIME", default_value = "1m")]
    stall_timeout: Duration,
    /// Number of attempts without progress before giving up
    #[arg(long, value_name = "N", default_value = "6")]
    tries: u32,
    /// Time limit for the whole run
    #[arg(long, value_name = "TIME", default_value = "1h")]
    pub timeout: Duration,
}

/// The options for reaching registries, which also apply to programs that pull on a command's behalf.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Registry options")]
pub struct RouteArgs {
    /// Pull from this mirror first, then from the registry; can be repeated. REGISTRY may have a namespace, or be * [default: docker.io]
    #[arg(long, value_name = "[REGISTRY=]HOST[/PATH]")]
    registry_mirror: Vec<String>,
    /// Use plain HTTP for this registry; can be repeated
    #[arg(long, value_name = "HOST")]
    pub plain_http: Vec<String>,
    /// The TLS options.
    #[command(flatten)]
    pub tls: TlsArgs,
    /// The proxy option.
    #[command(flatten)]
    pub proxy: ProxyArgs,
}

impl RouteArgs {
    /// Returns the mirrors, in order. They are parsed here because clap would print a rejected URL with its
    /// password.
    ///
    /// # Errors
    /// Fails if one is invalid.
    pub fn mirrors(&self) -> Result<Vec<Mirror>> {
        let parse = |text: &String| {
            text.parse().map_err(|reason| Error::invalid("reading --registry-mirror", reason))
        };
        self.registry_mirror.iter().map(parse).collect()
    }
}

/// The value of `--login`, `USER@HOST=env:NAME`: a user, a registry, and a reference to the password.
#[derive(Clone, Debug, PartialEq, Eq)]
struct LoginArg {
    user: String,
    registry: String,
    password: SecretRef,
}

impl FromStr for LoginArg {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        let parts = text
            .split_once('=')
            .and_then(|(user_at_host, reference)| Some((user_at_host.rsplit_once('@')?, reference)));

        match parts {
            Some(((user, registry), reference)) if !user.is_empty() && !registry.is_empty() => Ok(Self {
                user: user.to_owned(),
                registry: registry.to_owned(),
                password: reference.parse()?,
            }),
            // Do not echo the input: it may contain a password.
            _ => Err("not USER@HOST=env:NAME, such as ci@registry.lan:5000=env:PASSWORD".to_owned()),
        }
    }
}

impl RegistryArgs {
    /// Whether an option or GitLab's variable gives logins, which other programs would not find on their own.
    pub fn has_own_logins(&self) -> bool {
        !self.login.is_empty()
            || self.auth_file.is_some()
            || env::var_os("DOCKER_AUTH_CONFIG").is_some_and(|value| !value.is_empty())
    }

    /// Returns the passwords of `--login`.
    ///
    /// # Errors
    /// Fails if a file or variable cannot be read.
    pub fn passwords(&self) -> Result<Vec<String>> {
        self.login.iter().map(|login| read_secret(&login.password)).collect()
    }

    /// Builds the connection settings for registries: credentials, mirrors, proxy, TLS, timeouts and retries.
    ///
    /// # Errors
    /// Fails if a file or variable cannot be read or is invalid.
    pub fn access(&self) -> Result<RegistryConfig> {
        let mut logins = Logins::default();
        for LoginArg { user, registry, password } in &self.login {
            logins.add(registry, Login::Password { user: user.clone(), password: read_secret(password)? });
        }

        self.load_auth_files(&mut logins)?;
        if let Some(directory) = &self.hosts_dir {
            std::fs::read_dir(directory).context(format!("reading {}", directory.display()))?;
        }

        let timeout = (*self.timeout).min(StdDuration::from_hours(24 * 365));
        Ok(RegistryConfig {
            logins,
            http: self.route.tls.client_options(&self.route.proxy)?,
            mirrors: self.route.mirrors()?,
            hosts_dir: self.hosts_dir.clone(),
            plain_http_hosts: self.route.plain_http.clone(),
            deadline: Instant::now() + timeout,
            stall_timeout: (*self.stall_timeout).min(timeout),
            max_attempts: self.tries,
            rate_limit: None,
            warn: |message| cli::warn(message),
        })
    }

    /// Loads credentials from the given auth file, or else from the environment and the files of Podman and
    /// Docker.
    fn load_auth_files(&self, logins: &mut Logins) -> Result<()> {
        let env_var = |name: &str| env::var_os(name).filter(|value| !value.is_empty());
        // GitLab passes the JSON itself to its jobs in this variable, not a path.
        let auth_config_json = if self.auth_file.is_none() { env_var("DOCKER_AUTH_CONFIG") } else { None };
        if let Some(auth_config_json) = auth_config_json {
            logins.add_config(auth_config_json.as_encoded_bytes()).context("reading $DOCKER_AUTH_CONFIG")?;
        }

        let mut load_auth_file = |path: &Path| {
            let context = format!("reading {}", path.display());
            logins.add_config(&files::read(path, MAX_FILE_BYTES).context(&context)?).context(&context)
        };
        if let Some(path) =
            self.auth_file.clone().or_else(|| env_var("REGISTRY_AUTH_FILE").map(PathBuf::from))
        {
            return load_auth_file(&path);
        }

        let path_from_env =
            |name, relative| env_var(name).map(|directory| Path::new(&directory).join(relative));
        let docker_config_path = path_from_env("DOCKER_CONFIG", "config.json")
            .or_else(|| path_from_env("HOME", ".docker/config.json"));

        // The order of containers-auth.json(5).
        let session_path = path_from_env("XDG_RUNTIME_DIR", "containers/auth.json")
            .unwrap_or_else(|| format!("/run/containers/{}/auth.json", nix::unistd::getuid()).into());
        let persistent_path = path_from_env("XDG_CONFIG_HOME", "containers/auth.json")
            .or_else(|| path_from_env("HOME", ".config/containers/auth.json"));
        for path in [Some(session_path), persistent_path, docker_config_path]
            .into_iter()
            .flatten()
            .filter(|path| path.exists())
        {
            load_auth_file(&path)?;
        }

        Ok(())
    }
}

/// Parses `--key`, the source of a signing key. A value without `env:` or `file:` is a file path.
///
/// # Errors
/// Fails if the name after the prefix is invalid.
pub fn parse_key_source(text: &str) -> std::result::Result<SecretRef, String> {
    if text.starts_with("env:") || text.starts_with("file:") {
        text.parse()
    } else {
        Ok(SecretRef::File(text.to_owned()))
    }
}

/// Converts a registry error with the error code `code` into a command error. Adds a login hint if the code
/// is `denied`.
#[expect(clippy::needless_pass_by_value, reason = "callers use it in `map_err`")]
pub fn registry_error(context: impl Display, code: &str, error: impl Fault) -> Error {
    let command_error = Error::from_fault(context, &error);
    if code == "denied" {
        command_error.hint(
            "use --login USER@HOST=env:NAME, or run `docker login`, `podman login` or `skopeo login` first",
        )
    } else {
        command_error
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn denied_error_has_a_login_hint() {
        let error = |code| registry_error("asking for app", code, std::io::Error::other("answered 401"));
        assert_eq!(error("denied").to_string(), "asking for app: answered 401");
        assert!(error("denied").hint_text().is_some() && error("remote").hint_text().is_none());
    }

    #[test]
    fn parses_a_login_and_never_echoes_a_password() {
        let parse = |text: &str| text.parse::<LoginArg>();
        let robot_login = parse("a@b.lan@registry.lan:5000=env:PW").unwrap();
        assert_eq!((&*robot_login.user, &*robot_login.registry), ("a@b.lan", "registry.lan:5000"));
        assert_eq!(parse("ci@r=file:/a=b").unwrap().password, SecretRef::File("/a=b".to_owned()));
        for invalid in ["", "ci", "ci@r", "ci=env:A", "@r=env:A", "ci@=env:A", "ci@r=hunter2", "ci:hunter2@r"]
        {
            let message = parse(invalid).unwrap_err();
            assert!(!message.contains("hunter2"), "{message}");
        }
    }
}
