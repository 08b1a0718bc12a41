//! The repository's address, and the options for connecting to its server.

use std::str::FromStr;

use fault::SecretRef;
use http_options::{ProxyArgs, TlsArgs};

pub(crate) const GITLAB_API_PATH: &str = "api/v4";
pub(crate) const GITEA_API_PATH: &str = "api/v1";

/// The credentials, the TLS and proxy options, and the URL of the server's API.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Server options")]
pub(crate) struct ServerArgs {
    /// Token or password: a variable or a file
    #[arg(long, value_name = "env:NAME|file:PATH")]
    pub(crate) token: Option<SecretRef>,
    /// User name for the token; most servers ignore it
    #[arg(long, value_name = "NAME", default_value = "oauth2", requires = "token")]
    pub(crate) user: String,
    #[command(flatten)]
    pub(crate) tls: TlsArgs,
    #[command(flatten)]
    pub(crate) proxy: ProxyArgs,
    /// URL of GitLab's or Gitea's API [default: /api/v4, or else /api/v1, on the repository's host]
    #[arg(long, value_name = "URL", value_parser = cli::parse_server_url)]
    pub(crate) api: Option<String>,
}

/// A Git repository address: a URL, `HOST:PATH` or a directory. It never contains a password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Repository(String);

impl FromStr for Repository {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        // No error message repeats the text, which may contain a password.
        let authority = text.split_once("://").map(|(_, rest)| rest.split('/').next().unwrap_or_default());
        if authority
            .is_some_and(|host| host.rsplit_once('@').is_some_and(|(userinfo, _)| userinfo.contains(':')))
        {
            return Err("the URL contains a password: remove it, and use --token");
        }
        if text.is_empty() || text.starts_with('-') || text.chars().any(char::is_control) {
            return Err("not a repository such as https://git.lan/shop/charts.git");
        }
        Ok(Self(text.to_owned()))
    }
}

impl Repository {
    /// Returns the address to pass to Git. A directory is made absolute, since Git runs in the clone.
    pub(crate) fn remote_url(&self) -> String {
        let is_dir = !self.0.contains("://") && std::path::Path::new(&self.0).is_dir();
        let absolute_dir = if is_dir { std::fs::canonicalize(&self.0).ok() } else { None };
        absolute_dir.map_or_else(|| self.0.clone(), |dir| format!("file://{}", dir.display()))
    }

    /// Returns the URL of the API, GitLab's by default, and the project's path; `None` for a directory.
    pub(crate) fn api_and_project(&self, api: Option<&str>) -> Option<(String, String)> {
        let (scheme, host, path) = if let Some((scheme, rest)) = self.0.split_once("://") {
            let (host, path) = rest.split_once('/')?;
            (scheme, host, path)
        } else {
            let (host, path) = self.0.split_once(':')?;
            ("ssh", host, path)
        };
        let host = host.rsplit('@').next().unwrap_or(host);
        let api = match api {
            Some(api) => api.to_owned(),
            None if scheme.starts_with("http") => format!("{scheme}://{host}/api/v4"),
            // The port in an SSH address is not that of the API.
            None if scheme == "ssh" => format!("https://{}/api/v4", host.split(':').next().unwrap_or(host)),
            None => return None,
        };

        // A server with a relative URL root has this prefix in both the API URL and the repository path.
        let url_root =
            api.split_once("://").and_then(|(_, rest)| rest.split_once('/')).map_or("", |(_, path)| path);
        let url_root = url_root
            .strip_suffix(GITLAB_API_PATH)
            .or(url_root.strip_suffix(GITEA_API_PATH))
            .unwrap_or_default();
        let path = path.trim_matches('/');
        let path = path.strip_prefix(url_root).unwrap_or(path);
        Some((api, path.trim_suffix(".git").to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_in_the_url_is_refused_without_repeating_it() {
        for text in ["https://u:hunter2@git.lan/a.git", "http://:hunter2@git.lan/a.git"] {
            assert!(!text.parse::<Repository>().unwrap_err().contains("hunter2"));
        }
        for text in
            ["https://oauth2@git.lan/a.git", "git@git.lan:a/b.git", "../charts", "ssh://git@git.lan:22/a"]
        {
            assert!(text.parse::<Repository>().is_ok(), "{text}");
        }
        assert!("--upload-pack=x".parse::<Repository>().is_err());
    }

    #[test]
    fn derives_the_gitlab_api_and_project_from_the_repository() {
        let project = |text: &str, api| text.parse::<Repository>().unwrap().api_and_project(api);
        let expected = |api: &str, path: &str| Some((api.to_owned(), path.to_owned()));
        assert_eq!(
            project("https://git.lan:8443/a/b/c.git", None),
            expected("https://git.lan:8443/api/v4", "a/b/c")
        );
        assert_eq!(project("git@git.lan:a/b.git", None), expected("https://git.lan/api/v4", "a/b"));
        assert_eq!(project("ssh://git@git.lan:2222/a/b", None), expected("https://git.lan/api/v4", "a/b"));

        let prefixed_api = "https://lan/gitlab/api/v4";
        assert_eq!(project("https://lan/gitlab/a/b.git", Some(prefixed_api)), expected(prefixed_api, "a/b"));
        assert_eq!(project("file:///srv/charts.git", None), None);
    }
}
