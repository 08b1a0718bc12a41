//! Reads the settings, and turns them into options of tag-watch, helm-bump and chart-push.

use std::collections::BTreeSet;
use std::path::Path;

use cli::{Context, Error, Input};
use serde::Deserialize;

const MAX_FILE_BYTES: u64 = 16 << 20;
const DEFAULT_MAX_INSPECT: u32 = 2000;
const SYSTEM_CA_FILES: [&str; 2] = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"];

/// The keys of the platform document that the updater reads. A file of `--settings` may omit their defaults.
#[derive(Deserialize)]
struct Document {
    endpoints: Option<Endpoints>,
    logins: Option<Logins>,
    image_updates: Option<Updates>,
}

#[derive(Deserialize)]
struct Endpoints {
    charts: Option<String>,
}

#[derive(Default, Deserialize)]
struct Logins {
    charts: Option<Login>,
    registry: Option<Login>,
}

#[derive(Default, Deserialize)]
struct Login {
    user: Option<String>,
    password: Option<String>,
    token: Option<String>,
    ca_file: Option<String>,
}

#[derive(Deserialize)]
struct Updates {
    image: Option<String>,
    branch: Option<String>,
    images: Vec<WatchedImage>,
}

#[derive(Deserialize)]
struct WatchedImage {
    name: String,
    file: String,
    chart: Option<String>,
    strategy: Option<String>,
    constraint: Option<String>,
    allow: Option<String>,
    ignore: Option<Vec<String>>,
    extract: Option<String>,
    prereleases: Option<bool>,
    any_series: Option<bool>,
    min_age: Option<String>,
    require_platform: Option<String>,
    max_inspect: Option<u32>,
    public_key: Option<String>,
}

pub(crate) struct Settings {
    repository: String,
    charts_login: Login,
    registry_login: Login,
    updates: Updates,
}

/// One image to update, with the options of the commands.
#[derive(serde::Serialize, Deserialize)]
pub(crate) struct Task {
    pub(crate) image: String,
    pub(crate) file: String,
    /// The `Chart.yaml` whose version rises.
    pub(crate) chart: Option<String>,
    pub(crate) follows_digest: bool,
    pub(crate) has_key: bool,
    /// The options with which tag-watch selects a tag.
    pub(crate) selection_options: Vec<String>,
    /// The key, the login and the CA, for tag-watch and helm-bump.
    pub(crate) registry_options: Vec<String>,
}

fn options<'a>(values: impl IntoIterator<Item = (&'a str, Option<&'a String>)>) -> Vec<String> {
    values.into_iter().filter_map(|(name, value)| Some(format!("--{name}={}", value?))).collect()
}

fn host_of(image: &str) -> &str {
    image.split('/').next().unwrap_or_default()
}

impl Settings {
    pub(crate) fn from_json(input: &Input) -> cli::Result<Self> {
        Self::new(
            serde_json::from_str(&input.read_text(MAX_FILE_BYTES)?).invalid(format!("reading {input}"))?,
            input,
        )
    }

    pub(crate) fn from_platform(input: &Input) -> cli::Result<Self> {
        let platform = input.parse_with_secrets(platform::parse)?;
        Self::new(
            serde_json::to_value(platform)
                .and_then(serde_json::from_value)
                .invalid(format!("reading {input}"))?,
            input,
        )
    }

    fn new(document: Document, input: &Input) -> cli::Result<Self> {
        let (Some(repository), Some(updates)) =
            (document.endpoints.and_then(|endpoints| endpoints.charts), document.image_updates)
        else {
            return Err(Error::invalid(
                format!("reading {input}"),
                "it has no section image_updates, or no endpoints.charts",
            ));
        };

        let logins = document.logins.unwrap_or_default();
        Ok(Self {
            repository,
            charts_login: logins.charts.unwrap_or_default(),
            registry_login: logins.registry.unwrap_or_default(),
            updates,
        })
    }

    pub(crate) fn branch(&self) -> &str {
        self.updates.branch.as_deref().unwrap_or("main")
    }

    /// Whether there is a server with an API, and a secret for it.
    pub(crate) fn can_open_merge_request(&self) -> bool {
        let has_secret = self.charts_login.token.is_some() || self.charts_login.password.is_some();
        has_secret && self.repository.contains(':') && !self.repository.starts_with("file:")
    }

    pub(crate) fn push_options(&self) -> Vec<String> {
        let login = &self.charts_login;
        options([
            ("repo", Some(&self.repository)),
            ("branch", Some(&self.branch().to_owned())),
            ("token", login.token.as_ref().or(login.password.as_ref())),
            ("user", login.user.as_ref()),
            ("ca-file", login.ca_file.as_ref()),
        ])
    }

    /// Returns the one registry that `logins.registry` is for.
    fn login_host(&self) -> Option<&str> {
        let hosts: BTreeSet<_> = self.updates.images.iter().map(|image| host_of(&image.name)).collect();
        if hosts.len() == 1 {
            return hosts.first().copied();
        }
        self.updates.image.as_deref().map(host_of).filter(|host| hosts.contains(host))
    }

    /// Writes the CAs for the other registries, which may have the login's CA or a public one. Returns their file.
    fn write_other_cas(&self, directory: &Path) -> cli::Result<Option<String>> {
        let Some(own) = &self.registry_login.ca_file else { return Ok(None) };
        let system = std::env::var("SSL_CERT_FILE").ok().filter(|path| !path.is_empty());
        let sources = [own, system.as_deref().unwrap_or(SYSTEM_CA_FILES[0]), SYSTEM_CA_FILES[1]];
        let contents: Vec<_> =
            sources.iter().filter_map(|path| files::read(path.as_ref(), MAX_FILE_BYTES).ok()).collect();
        let path = directory.join("cas.pem");
        std::fs::write(&path, contents.join(&b'\n')).context(format!("writing {}", path.display()))?;
        Ok(Some(path.display().to_string()))
    }

    /// Returns a task for each image. They may refer to files in `directory`.
    pub(crate) fn tasks(&self, directory: &Path) -> cli::Result<Vec<Task>> {
        let login = &self.registry_login;
        let host = self.login_host();
        if login.user.is_some() && host.is_none() {
            cli::warn(
                "logins.registry is not used: the images are in several registries, and image_updates.image is in none of them",
            );
        }

        let other_cas = self.write_other_cas(directory)?;
        let secret = login.password.as_ref().or(login.token.as_ref());
        let login_option = login
            .user
            .as_ref()
            .zip(host)
            .zip(secret)
            .map(|((user, host), secret)| format!("{user}@{host}={secret}"));

        let to_task = |image: &WatchedImage| {
            let ca_file = if Some(host_of(&image.name)) == host { &login.ca_file } else { &other_cas };
            Task {
                image: image.name.clone(),
                file: image.file.clone(),
                chart: image.chart.clone(),
                follows_digest: image.strategy.as_deref() == Some("digest"),
                has_key: image.public_key.is_some(),
                selection_options: image.selection_options(),
                registry_options: options([
                    ("key", image.public_key.as_ref()),
                    ("ca-file", ca_file.as_ref()),
                    ("login", login_option.as_ref()),
                ]),
            }
        };
        Ok(self.updates.images.iter().map(to_task).collect())
    }
}

impl WatchedImage {
    fn selection_options(&self) -> Vec<String> {
        let mut all = options([
            ("strategy", self.strategy.as_ref()),
            ("constraint", self.constraint.as_ref()),
            ("allow", self.allow.as_ref()),
            ("extract", self.extract.as_ref()),
            ("min-age", self.min_age.as_ref()),
            ("require-platform", self.require_platform.as_ref()),
            ("max-inspect", Some(&self.max_inspect.unwrap_or(DEFAULT_MAX_INSPECT).to_string())),
        ]);

        all.extend(options(self.ignore.iter().flatten().map(|pattern| ("ignore", Some(pattern)))));
        for (flag, is_set) in [("--prereleases", self.prereleases), ("--any-series", self.any_series)] {
            if is_set == Some(true) {
                all.push(flag.to_owned());
            }
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn settings(job_image: &str, images: &[&str]) -> Settings {
        let images: Vec<_> = images.iter().map(|name| json!({"name": name, "file": "values.yaml"})).collect();
        let document = json!({"endpoints": {"charts": "charts.git"}, "image_updates": {"image": job_image, "images": images}});
        Settings::new(serde_json::from_value(document).unwrap(), &Input::Stdin).unwrap()
    }

    #[test]
    fn the_login_is_for_the_only_registry_or_that_of_the_job() {
        assert_eq!(settings("c.lan/job:1", &["a.lan/x", "a.lan/y"]).login_host(), Some("a.lan"));
        assert_eq!(settings("b.lan/job:1", &["a.lan/x", "b.lan/y"]).login_host(), Some("b.lan"));
        assert_eq!(settings("c.lan/job:1", &["a.lan/x", "b.lan/y"]).login_host(), None);
    }
}
