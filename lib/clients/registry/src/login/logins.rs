//! Reads registry credentials from Docker's `config.json`.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use data_encoding::BASE64;
use serde::Deserialize;

use super::{Error, helper};

/// The credentials for one registry.
#[derive(Clone, PartialEq, Eq)]
pub enum Login {
    /// A user name and password.
    Password {
        /// The user name of the registry account.
        user: String,
        /// The password, or a token that is used as one.
        password: String,
    },
    /// A refresh token that the token server exchanges for access tokens (`identitytoken`).
    Identity(String),
    /// A bearer token that the registry accepts directly (`registrytoken`).
    Token(String),
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Login")
    }
}

/// The credentials for all registries, from explicit logins and Docker configuration files.
#[derive(Clone, Debug, Default)]
pub struct Logins {
    explicit_logins: Vec<(String, Login)>,
    /// The configuration files, searched in order until one has credentials.
    configs: Vec<Config>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Config {
    #[serde(default)]
    auths: BTreeMap<String, Auth>,
    #[serde(default)]
    cred_helpers: BTreeMap<String, String>,
    #[serde(default)]
    creds_store: String,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
struct Auth {
    /// `user:password`, encoded as base64.
    #[serde(rename = "auth")]
    encoded: String,
    username: String,
    password: String,
    identitytoken: String,
    registrytoken: String,
}

impl fmt::Debug for Auth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Auth")
    }
}

impl Logins {
    /// Parses the credentials of one `config.json`.
    ///
    /// # Errors
    /// See [`Logins::add_config`].
    pub fn parse(config: &[u8]) -> Result<Self, Error> {
        let mut logins = Self::default();
        logins.add_config(config)?;
        Ok(logins)
    }

    /// Adds a `config.json` with lower precedence than the earlier ones. Unrelated keys are ignored.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if the file is invalid. The message does not quote its content.
    pub fn add_config(&mut self, config: &[u8]) -> Result<(), Error> {
        let invalid_config_error =
            |line, column| Error::Config(format!("line {line} column {column}: not a Docker config.json"));
        // serde would accept a JSON array as a struct whose fields all have defaults.
        if !config.trim_ascii_start().starts_with(b"{") {
            return Err(invalid_config_error(1, 1));
        }
        let config = serde_json::from_slice(config)
            .map_err(|error| invalid_config_error(error.line(), error.column()))?;
        self.configs.push(config);
        Ok(())
    }

    /// Adds a login that takes precedence over the configuration files.
    pub fn add(&mut self, registry: &str, login: Login) {
        self.explicit_logins.push((normalize_registry(registry).to_owned(), login));
    }

    /// Looks up the credentials for a repository of a registry; `None` if there are none.
    ///
    /// A helper in `credHelpers` takes precedence over an entry in `auths`, and that over `credsStore`. An
    /// entry for `registry/path` applies to the repositories below that path.
    ///
    /// # Errors
    /// Fails if a helper cannot be run, times out, or prints invalid output.
    pub fn lookup(
        &self,
        registry: &str,
        repository: &str,
        timeout: Duration,
    ) -> Result<Option<Login>, Error> {
        let registry = normalize_registry(registry);
        if let Some((_, login)) = self.explicit_logins.iter().find(|(name, _)| name == registry) {
            return Ok(Some(login.clone()));
        }
        for config in &self.configs {
            if let Some(login) = config.lookup(registry, repository, timeout)? {
                return Ok(Some(login));
            }
        }
        Ok(None)
    }
}

impl Config {
    fn lookup(&self, registry: &str, repository: &str, timeout: Duration) -> Result<Option<Login>, Error> {
        let registry_helper = self.cred_helpers.iter().find(|(name, _)| normalize_registry(name) == registry);
        if let Some((name, program)) = registry_helper {
            return helper::get_credentials(program, name, timeout);
        }
        if let Some(login) = self.lookup_in_auths(registry, repository)? {
            return Ok(Some(login));
        }

        match self.creds_store.as_str() {
            "" => Ok(None),
            // Docker Hub's credentials are stored under its v1 API address.
            program if registry == "docker.io" => {
                helper::get_credentials(program, "https://index.docker.io/v1/", timeout)
            }
            program => helper::get_credentials(program, registry, timeout),
        }
    }

    fn lookup_in_auths(&self, registry: &str, repository: &str) -> Result<Option<Login>, Error> {
        let mut auth_key = format!("{registry}/{repository}");
        loop {
            let entries = self.auths.iter().filter(|(key, _)| normalize_registry(key) == auth_key);
            for (key, auth) in entries {
                let login = auth.login(key)?;
                if login.is_some() {
                    return Ok(login);
                }
            }
            match auth_key.rfind('/') {
                Some(slash) => auth_key.truncate(slash),
                None => return Ok(None),
            }
        }
    }
}

impl Auth {
    /// Returns the entry's credentials; `None` if it is empty, as when a helper stores them. `key` names the
    /// entry in messages.
    fn login(&self, key: &str) -> Result<Option<Login>, Error> {
        let password_login = |user: &str, password_login: &str| {
            Some(Login::Password { user: user.to_owned(), password: password_login.to_owned() })
        };
        let decode = || {
            let pair = String::from_utf8(BASE64.decode(self.encoded.trim().as_bytes()).ok()?).ok()?;
            // Docker sometimes pads the value with zero bytes.
            let (user, secret) = pair.trim_end_matches('\0').split_once(':')?;
            password_login(user, secret)
        };

        Ok(match self {
            Self { identitytoken: token, .. } if !token.is_empty() => Some(Login::Identity(token.clone())),
            Self { registrytoken: token, .. } if !token.is_empty() => Some(Login::Token(token.clone())),
            Self { username, .. } if !username.is_empty() => password_login(username, &self.password),
            Self { encoded, .. } if encoded.is_empty() => None,
            _ => Some(decode().ok_or_else(|| Error::Config(format!("the auth of {key} is invalid")))?),
        })
    }
}

/// Normalizes a key of the file to a registry name, keeping any repository path.
fn normalize_registry(key: &str) -> &str {
    let name = key.strip_prefix("https://").or_else(|| key.strip_prefix("http://")).unwrap_or(key);
    let name = name.trim_end_matches('/');
    let name = name.strip_suffix("/v1").or_else(|| name.strip_suffix("/v2")).unwrap_or(name);
    match name {
        "index.docker.io" | "registry-1.docker.io" => "docker.io",
        name => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(5);

    fn user(logins: &Logins, registry: &str, repository: &str) -> Option<String> {
        match logins.lookup(registry, repository, TIMEOUT).unwrap()? {
            Login::Password { user, password } => Some(format!("{user}:{password}")),
            Login::Identity(token) | Login::Token(token) => Some(token),
        }
    }

    #[test]
    fn finds_a_registry_under_any_spelling() {
        // The auths are those of `a:1`, `b:2`, `c:3` and `d:x:y`.
        let logins = Logins::parse(
            br#"{"auths":{
                "https://index.docker.io/v1/":{"auth":"YTox"},
                "http://plain.lan:5000":{"auth":"Yjoy"},
                "quay.lan/team":{"auth":"Yzoz"},
                "quay.lan":{"auth":"ZDp4Onk="},
                "empty.lan":{},
                "azure.lan":{"auth":"YTox","identitytoken":"refresh"}},
              "HttpHeaders":{"a":"b"}}"#,
        )
        .unwrap();

        assert_eq!(user(&logins, "docker.io", "library/debian").as_deref(), Some("a:1"));
        assert_eq!(user(&logins, "plain.lan:5000", "x").as_deref(), Some("b:2"));
        assert_eq!(user(&logins, "quay.lan", "team/app").as_deref(), Some("c:3"));
        assert_eq!(user(&logins, "quay.lan", "teams/app").as_deref(), Some("d:x:y"));
        assert_eq!(user(&logins, "azure.lan", "x").as_deref(), Some("refresh"));
        assert_eq!(user(&logins, "empty.lan", "x"), None);
        assert_eq!(user(&logins, "lan", "x"), None);
    }

    #[test]
    fn explicit_logins_override_the_file() {
        let mut logins = Logins::parse(br#"{"auths":{"a.lan":{"auth":"YTox"}}}"#).unwrap();
        logins.add("a.lan", Login::Password { user: "me".into(), password: "p".into() });
        assert_eq!(user(&logins, "a.lan", "x").as_deref(), Some("me:p"));
    }

    #[test]
    fn rejects_an_invalid_file_without_showing_secrets() {
        for broken in ["", "[]", r#"{"auths":{"a":{"auth":5}}}"#, r#"{"auths":{"a":{"auth":"secret"#] {
            let error = Logins::parse(broken.as_bytes()).unwrap_err();
            assert!(!error.to_string().contains("secret"), "{error}");
        }
        let logins = Logins::parse(br#"{"auths":{"a.lan":{"auth":"!secret!"}}}"#).unwrap();
        let error = logins.lookup("a.lan", "x", TIMEOUT).unwrap_err();
        assert_eq!(error.to_string(), "the auth of a.lan is invalid");
        assert!(!format!("{logins:?}").contains("secret"));
    }
}
