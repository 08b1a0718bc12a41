//! The options of commands that speak with registries of images.

use std::convert::Infallible;
use std::env;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::{Duration as Span, Instant};

use fault::{Fault, SecretRef};
use registry::login::{Login, Logins, RegistryConfig};

use cli::{Context, Duration, Error, Result, read_secret};

/// Far above any file of logins or certificates.
const FILE_BYTES: u64 = 4 << 20;

/// How registries are reached.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Registry options")]
pub struct Registries {
    /// Logins saved by `docker login` or `podman login` [default: `DOCKER_AUTH_CONFIG` or `REGISTRY_AUTH_FILE` from the environment, or their usual files]
    #[arg(long, value_name = "FILE")]
    auth_file: Option<PathBuf>,
    /// Login for one registry; can be repeated
    #[arg(long, value_name = "USER@HOST=env:NAME|file:PATH")]
    login: Vec<Named>,
    /// Trust only the CA certificates in FILE [default: the system's]
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Use plain HTTP for this registry; can be repeated
    #[arg(long, value_name = "HOST")]
    plain_http: Vec<String>,
    /// Time limit for a response, and for a transfer without progress
    #[arg(long, visible_alias = "stall", value_name = "TIME", default_value = "1m")]
    stall_timeout: Duration,
    /// Number of attempts without progress before giving up
    #[arg(long, value_name = "N", default_value = "6")]
    tries: u32,
    /// Time limit for the whole run
    #[arg(long, value_name = "TIME", default_value = "1h")]
    timeout: Duration,
}

/// `USER@HOST=env:NAME`: a name, a registry, and where the password is.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Named {
    user: String,
    registry: String,
    password: SecretRef,
}

impl FromStr for Named {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        let parts = text.split_once('=').and_then(|(who, place)| Some((who.rsplit_once('@')?, place)));
        match parts {
            Some(((user, registry), place)) if !user.is_empty() && !registry.is_empty() => {
                Ok(Self { user: user.to_owned(), registry: registry.to_owned(), password: place.parse()? })
            }
            // A password may stand in it.
            _ => Err("not USER@HOST=env:NAME, such as ci@registry.lan:5000=env:PASSWORD".to_owned()),
        }
    }
}

impl Registries {
    /// How registries are reached.
    ///
    /// # Errors
    /// Fails if a file or a variable cannot be read, or is not what it should be.
    pub fn access(&self) -> Result<RegistryConfig> {
        let mut logins = Logins::default();
        for Named { user, registry, password } in &self.login {
            logins.add(registry, Login::Password { user: user.clone(), password: read_secret(password)? });
        }
        self.configs(&mut logins)?;
        let read =
            |path: &PathBuf| files::read(path, FILE_BYTES).context("reading the certificates of --ca-file");
        let timeout = (*self.timeout).min(Span::from_hours(24 * 365));
        Ok(RegistryConfig {
            logins,
            ca_pem: self.ca_file.as_ref().map(read).transpose()?,
            plain_http_hosts: self.plain_http.clone(),
            deadline: Instant::now() + timeout,
            stall_timeout: (*self.stall_timeout).min(timeout),
            max_attempts: self.tries,
            rate_limit: None,
        })
    }

    /// The file that was named, else those the neighbours keep.
    fn configs(&self, logins: &mut Logins) -> Result<()> {
        let set = |name: &str| env::var_os(name).filter(|value| !value.is_empty());
        // As GitLab hands it to its jobs: the text itself.
        let text = set("DOCKER_AUTH_CONFIG").filter(|_| self.auth_file.is_none());
        if let Some(text) = text {
            logins.add_config(text.as_encoded_bytes()).context("reading $DOCKER_AUTH_CONFIG")?;
        }
        let mut read = |path: &Path| {
            let doing = format!("reading {}", path.display());
            logins.add_config(&files::read(path, FILE_BYTES).context(&doing)?).context(&doing)
        };
        if let Some(path) = self.auth_file.clone().or_else(|| set("REGISTRY_AUTH_FILE").map(PathBuf::from)) {
            return read(&path);
        }
        let below = |name, rest| set(name).map(|folder| Path::new(&folder).join(rest));
        let docker = below("DOCKER_CONFIG", "config.json").or_else(|| below("HOME", ".docker/config.json"));
        let podman = below("XDG_RUNTIME_DIR", "containers/auth.json");
        podman.into_iter().chain(docker).filter(|path| path.exists()).try_for_each(|path| read(&path))
    }
}

/// What went wrong with a registry, whose word for it is `word`. Who is `denied` is told what helps.
pub fn refused(doing: impl Display, word: &str, error: impl Fault) -> Error {
    let Err(told) = Err::<Infallible, _>(error).context(doing);
    if word == "denied" {
        told.hint(
            "use --login USER@HOST=env:NAME, or run `docker login`, `podman login` or `skopeo login` first",
        )
    } else {
        told
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_is_not_let_in_is_told_what_helps() {
        let told = |word| refused("asking for app", word, std::io::Error::other("answered 401"));
        assert_eq!(told("denied").to_string(), "asking for app: answered 401");
        assert!(told("denied").hint_text().is_some() && told("remote").hint_text().is_none());
    }

    #[test]
    fn a_login_names_its_registry_and_holds_no_password() {
        let named = |text: &str| text.parse::<Named>();
        let robot = named("a@b.lan@registry.lan:5000=env:PW").unwrap();
        assert_eq!((&*robot.user, &*robot.registry), ("a@b.lan", "registry.lan:5000"));
        assert_eq!(named("ci@r=file:/a=b").unwrap().password, SecretRef::File("/a=b".to_owned()));
        for wrong in ["", "ci", "ci@r", "ci=env:A", "@r=env:A", "ci@=env:A", "ci@r=hunter2", "ci:hunter2@r"] {
            let why = named(wrong).unwrap_err();
            assert!(!why.contains("hunter2"), "{why}");
        }
    }
}
