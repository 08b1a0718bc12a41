//! Downloads a file over HTTP, or a chart with helm.

use std::io::Write;
use std::process::Command;
use std::time::{Duration, Instant};

use cli::{Context, Error, Result};
use http_client::{Client, Options, Proxy, Trust};
use http_options::{ProxyArgs, TlsArgs};
use platform::Platform;
use process::{Retry, RunOptions};

use crate::MAX_FILE_BYTES;
use crate::artifact::{Artifact, Source};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_mins(2);
const MAX_ATTEMPTS: u32 = 2;
const MAX_REDIRECTS: usize = 10;
const OFFLINE_HINT: &str =
    "set network.proxy, or run cluster-download on a machine with internet and copy its files here";

pub(crate) struct Fetched {
    pub(crate) content: Vec<u8>,
    /// Whether it came from a local mirror, or from servers with verified certificates.
    pub(crate) is_authentic: bool,
}

pub(crate) struct Fetcher<'a> {
    platform: &'a Platform,
    tls: &'a TlsArgs,
    options: Options,
    uses_documents_proxy: bool,
}

impl<'a> Fetcher<'a> {
    pub(crate) fn new(platform: &'a Platform, tls: &'a TlsArgs, proxy: &ProxyArgs) -> Result<Self> {
        let options = Options { connect_timeout: Some(CONNECT_TIMEOUT), ..tls.client_options(proxy)? };
        Ok(Self {
            platform,
            tls,
            options,
            uses_documents_proxy: !proxy.is_given() && platform.network.proxy.is_some(),
        })
    }

    /// Any failure of a server counts as unavailable: a proxy or firewall may have given the response.
    pub(crate) fn fetch(&self, artifact: &Artifact) -> Result<Fetched> {
        let urls = match &artifact.source {
            Source::Chart { name, repo, version } => {
                return self.pull_chart(name, repo.as_deref(), version, TIMEOUT);
            }
            Source::Urls(urls) => &urls[..],
            Source::File(_) => &[],
        };

        let mut parts = Vec::new();
        let mut missing = None;
        for url in urls {
            let retry =
                Retry::new(Duration::from_millis(300), Duration::from_secs(1)).max_attempts(MAX_ATTEMPTS);
            let failure = |error| Error::unavailable(format!("downloading {url}"), error);

            match retry.run(|| self.get(url)) {
                Ok(part) => parts.push(part),
                Err(error) if is_missing(&error) => {
                    missing.get_or_insert(
                        failure(error)
                            .hint("check the version and the mirror, or name a file in the document"),
                    );
                }
                Err(error) => return Err(failure(error).hint(OFFLINE_HINT)),
            }
        }

        if parts.is_empty()
            && let Some(error) = missing
        {
            return Err(error);
        }

        let is_authentic = parts.iter().all(|part| part.is_authentic);
        let mut contents: Vec<_> = parts.into_iter().map(|part| part.content).collect();
        // The repositories for apt and for rpm may have the same key.
        let keys = |content: &Vec<u8>| pki::openpgp::parse(content).map(|keyring| keyring.keys).ok();
        contents.dedup_by(|a, b| keys(a) == keys(b));
        Ok(Fetched { content: contents.join(&b'\n'), is_authentic })
    }

    fn get(&self, url: &str) -> http_client::Result<Fetched> {
        if let Some(path) = url.strip_prefix("file:") {
            return Ok(Fetched { content: files::read(path.as_ref(), MAX_FILE_BYTES)?, is_authentic: true });
        }

        let deadline = Instant::now() + TIMEOUT;
        let mut url = url.to_owned();
        let mut is_authentic = !self.tls.insecure;
        for _ in 0..MAX_REDIRECTS {
            is_authentic &= url.starts_with("https://");
            let response = Client::new(&Options { proxy: self.proxy(&url), ..self.options.clone() })?
                .get(&url, deadline)?;
            match response.header("location") {
                Some(location) if (300..400).contains(&response.status()) => url = resolve(&url, location),
                _ => {
                    return Ok(Fetched {
                        content: response.error_for_status()?.bytes(MAX_FILE_BYTES)?,
                        is_authentic,
                    });
                }
            }
        }

        Err(http_client::Error::Request("too many redirects".to_owned()))
    }

    fn proxy(&self, url: &str) -> Proxy {
        if !self.uses_documents_proxy {
            return self.options.proxy.clone();
        }
        let url = url::Url::parse(url).ok();
        let host = url.as_ref().and_then(url::Url::host_str).unwrap_or_default();
        self.platform
            .proxy_for(host)
            .and_then(|proxy| proxy.parse().ok())
            .map_or(Proxy::Direct, Proxy::Forced)
    }

    pub(crate) fn pull_chart(
        &self,
        name: &str,
        repo: Option<&str>,
        version: &str,
        timeout: Duration,
    ) -> Result<Fetched> {
        let context = format!("downloading the chart {name} with helm");
        let directory = tempfile::tempdir().context(&context)?;
        let mut helm = Command::new("helm");
        helm.args(["pull", "--version", version, "--destination"]).arg(directory.path());
        helm.args(repo.iter().flat_map(|repo| ["--repo", repo]));

        // helm reads only strict PEM.
        let mut ca_file = tempfile::NamedTempFile::new().context(&context)?;
        if let Trust::Ca(pem) = &self.options.trust {
            ca_file.write_all(pem).context(&context)?;
            helm.arg("--ca-file").arg(ca_file.path());
        }

        let location = repo.unwrap_or(name);
        match self.proxy(location) {
            Proxy::Forced(proxy) => drop(
                helm.envs(["HTTPS_PROXY", "HTTP_PROXY"].map(|name| (name, proxy.url_with_credentials()))),
            ),
            Proxy::Direct => drop(helm.env("NO_PROXY", "*")),
            Proxy::Environment(_) => {}
        }

        let output =
            process::run(helm.args(["--", name]), &RunOptions::with_timeout(timeout)).context(&context)?;
        let archive = directory.path().read_dir().context(&context)?.flatten().next();
        let Some(archive) = archive.filter(|_| output.exit.success()) else {
            return Err(Error::unavailable(context, String::from_utf8_lossy(&output.stderr).trim())
                .hint(OFFLINE_HINT));
        };
        let content = files::read(&archive.path(), MAX_FILE_BYTES).context(context)?;
        Ok(Fetched { content, is_authentic: !location.starts_with("http://") })
    }
}

/// Returns whether the file does not exist. Object stores answer 403 for that.
fn is_missing(error: &http_client::Error) -> bool {
    matches!(error, http_client::Error::Status { status: 403 | 404, .. } | http_client::Error::File(_))
}

/// Resolves the target of a redirect (RFC 3986, section 5.2). The HTTP client removes dot segments.
fn resolve(base: &str, location: &str) -> String {
    if location.starts_with("https://") || location.starts_with("http://") {
        return location.to_owned();
    }
    // The parts of `https://host/a/b` are `https:`, an empty one, the host, `a` and `b`. A location such as `//other/c`
    // keeps only the scheme, `/c` also the host, and `c` all but the last segment of the path.
    let parts: Vec<&str> = base.split('?').next().unwrap_or(base).split('/').collect();
    let (kept, rest) = match location.strip_prefix('/') {
        Some(rest) => (if rest.starts_with('/') { 1 } else { 3 }, rest),
        None => ((parts.len() - 1).max(3), location),
    };
    format!("{}/{rest}", parts[..kept.min(parts.len())].join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolves_the_examples_of_rfc_3986() {
        for (location, expected) in [
            ("g", "http://a/b/c/g"),
            ("/g", "http://a/g"),
            ("//g", "http://g"),
            ("g?y", "http://a/b/c/g?y"),
            ("https://x/", "https://x/"),
        ] {
            assert_eq!(resolve("http://a/b/c/d;p?q", location), expected);
        }
    }
}
