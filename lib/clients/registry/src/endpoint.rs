//! The servers that are asked for a registry's content: its mirrors, then the registry itself.

use std::path::PathBuf;
use std::str::FromStr;

use oci::Reference;
use url::Url;

use crate::login::RegistryConfig;
use crate::{Result, hosts_dir};

/// A server with a registry API, and the settings that apply to it alone.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Endpoint {
    /// The host with an optional port, under which the server's credentials are looked up.
    pub(crate) authority: String,
    pub(crate) is_plain_http: bool,
    /// The root of the API, usually `/v2/`.
    pub(crate) api_path: String,
    /// The path that precedes every repository name, with a trailing slash; often empty.
    pub(crate) namespace: String,
    /// Whether the server is trusted to resolve tags, and to list them.
    pub(crate) can_resolve: bool,
    /// Whether the server is asked for content by its digest.
    pub(crate) can_pull: bool,
    pub(crate) tls: EndpointTls,
    /// Extra request headers, which may hold credentials.
    pub(crate) headers: Vec<(String, String)>,
}

/// The TLS settings of one server, which add to those of all registries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct EndpointTls {
    pub(crate) ca_files: Vec<PathBuf>,
    pub(crate) client_files: Option<(PathBuf, PathBuf)>,
    pub(crate) skip_verify: bool,
}

impl std::fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Endpoint").field("authority", &self.authority).finish_non_exhaustive()
    }
}

impl Endpoint {
    pub(crate) fn new(authority: &str) -> Self {
        Self {
            authority: authority.to_owned(),
            is_plain_http: false,
            api_path: "/v2/".to_owned(),
            namespace: String::new(),
            can_resolve: true,
            can_pull: true,
            tls: EndpointTls::default(),
            headers: Vec::new(),
        }
    }

    /// Parses `[http[s]://]HOST[:PORT][/PATH]`, and returns the path without its outer slashes. Errors omit the
    /// text, which may hold a password.
    pub(crate) fn parse(text: &str) -> std::result::Result<(Self, String), &'static str> {
        let (scheme, rest) = text.split_once("://").unwrap_or(("https", text));
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        if rest.contains('@') {
            return Err("an address takes no login; use --login");
        }
        if !matches!(scheme, "http" | "https")
            || values::Address::split(authority).is_err()
            || rest.contains(['?', '#'])
            || Url::parse(&format!("{scheme}://{rest}")).is_err()
        {
            return Err("expected an address such as mirror.lan:5000 or https://mirror.lan/path");
        }

        Ok((
            Self { is_plain_http: scheme == "http", ..Self::new(authority) },
            path.trim_matches('/').to_owned(),
        ))
    }

    /// Splits `path` after its component `v2` into the root of the API and a namespace. Returns `false` if
    /// it has no such component.
    pub(crate) fn set_api_path(&mut self, path: &str) -> bool {
        let path = format!("/{path}/");
        let Some((root, namespace)) = path.split_once("/v2/") else { return false };
        self.api_path = format!("{root}/v2/");
        namespace.clone_into(&mut self.namespace);
        true
    }

    /// Whether this is the registry of that name itself, and not a mirror of it.
    pub(crate) fn is_origin_of(&self, registry: &str) -> bool {
        let default_port = if self.is_plain_http { ":80" } else { ":443" };
        let normalize = |name: &str| match name.trim_suffix(default_port) {
            "registry-1.docker.io" | "index.docker.io" => "docker.io".to_owned(),
            name => name.to_ascii_lowercase(),
        };
        self.namespace.is_empty() && normalize(&self.authority) == normalize(registry)
    }
}

/// A mirror of a registry, of a namespace in one, or of all registries: `[REGISTRY[/NAMESPACE]|*=]ADDRESS`.
///
/// Without a registry it mirrors Docker Hub, as in Docker. The path of the address replaces the namespace, as
/// a `location` does in containers-registries.conf(5).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mirror {
    prefix: String,
    endpoint: Endpoint,
}

impl FromStr for Mirror {
    type Err = &'static str;

    fn from_str(text: &str) -> std::result::Result<Self, Self::Err> {
        let (prefix, address) = text.split_once('=').unwrap_or(("docker.io", text));
        let (mut endpoint, path) = Endpoint::parse(address)?;
        if !endpoint.set_api_path(&path) && !path.is_empty() {
            endpoint.namespace = format!("{path}/");
        }

        let prefix = prefix.trim_end_matches('/');
        let prefix = prefix
            .strip_prefix("index.docker.io")
            .map_or(prefix.to_owned(), |rest| format!("docker.io{rest}"));

        // A reference that starts with the prefix must keep it, or the mirror would never match.
        let example = format!("{prefix}/a/b");
        let is_valid =
            example.parse::<Reference>().is_ok_and(|image| image.to_string().starts_with(&example));
        if prefix != "*" && !is_valid {
            return Err("expected a registry before the `=`, such as quay.io, docker.io/library or *");
        }
        Ok(Self { prefix, endpoint })
    }
}

impl Mirror {
    /// Returns the mirrored registry with its optional namespace, or `*`.
    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    /// Returns the mirror's `HOST[:PORT][/PATH]`; `None` if its API is not at `/v2/`.
    pub fn location(&self) -> Option<String> {
        let Endpoint { authority, namespace, api_path, .. } = &self.endpoint;
        if api_path != "/v2/" {
            return None;
        }
        Some(format!("{authority}/{namespace}").trim_end_matches('/').to_owned())
    }

    /// Whether the mirror's address starts with `http://`.
    pub fn is_plain_http(&self) -> bool {
        self.endpoint.is_plain_http
    }

    /// Returns the part of the repository's path that follows the prefix; `None` if the prefix does not match.
    fn strip_prefix(&self, image: &Reference) -> Option<String> {
        if self.prefix == "*" {
            return Some(image.repository.clone());
        }
        let name = format!("{}/{}/", image.registry, image.repository);
        Some(name.strip_prefix(&format!("{}/", self.prefix))?.trim_end_matches('/').to_owned())
    }
}

/// Returns the endpoint of a registry itself, the only one that is pushed to.
pub(crate) fn origin(config: &RegistryConfig, registry: &str) -> Result<Endpoint> {
    let endpoints = hosts_dir::read(config, registry)?;
    let listed = endpoints.into_iter().find(|endpoint| endpoint.is_origin_of(registry));
    Ok(Endpoint { authority: registry.to_owned(), ..listed.unwrap_or_else(|| Endpoint::new(registry)) })
}

/// Returns the endpoints for reading an image, in order, each with the name that the repository has there. The
/// last is the registry, or the `server` that replaces it.
pub(crate) fn for_pull(config: &RegistryConfig, image: &Reference) -> Result<Vec<(Endpoint, String)>> {
    let mut endpoints = Vec::new();
    for (mirror, rest) in matching_mirrors(&config.mirrors, image) {
        let own_settings = origin(config, &mirror.endpoint.authority)?;
        let is_plain_http = mirror.endpoint.is_plain_http || own_settings.is_plain_http;
        endpoints.push((Endpoint { tls: own_settings.tls, is_plain_http, ..mirror.endpoint.clone() }, rest));
    }

    let listed = hosts_dir::read(config, &image.registry)?;
    endpoints.extend(listed.into_iter().map(|endpoint| (endpoint, image.repository.clone())));
    let with_name = |(endpoint, rest): (Endpoint, String)| {
        let name = format!("{}{rest}", endpoint.namespace).trim_end_matches('/').to_owned();
        (endpoint, name)
    };
    Ok(endpoints.into_iter().map(with_name).filter(|(_, name)| !name.is_empty()).collect())
}

/// Returns the mirrors with the longest prefix that matches, each with the rest of the repository's path.
fn matching_mirrors<'a>(mirrors: &'a [Mirror], image: &Reference) -> Vec<(&'a Mirror, String)> {
    let mut matches: Vec<_> =
        mirrors.iter().filter_map(|mirror| Some((mirror, mirror.strip_prefix(image)?))).collect();
    let longest = matches.iter().map(|(mirror, _)| mirror.prefix.len()).max();
    matches.retain(|(mirror, _)| Some(mirror.prefix.len()) == longest);
    matches
}

#[cfg(test)]
mod tests {
    use super::*;

    fn locations(mirrors: &[&str], image: &str) -> Vec<String> {
        let mirrors = mirrors.iter().map(|mirror| mirror.parse().unwrap()).collect();
        let config = RegistryConfig { mirrors, ..RegistryConfig::for_tests() };
        let endpoints = for_pull(&config, &image.parse().unwrap()).unwrap();
        endpoints
            .iter()
            .map(|(endpoint, name)| format!("{}{}{name}", endpoint.authority, endpoint.api_path))
            .collect()
    }

    #[test]
    fn mirrors_come_in_order_before_the_registry() {
        assert_eq!(
            locations(&["https://a.lan/", "docker.io=b.lan:5000/hub", "quay.io=c.lan"], "debian"),
            ["a.lan/v2/library/debian", "b.lan:5000/v2/hub/library/debian", "docker.io/v2/library/debian"]
        );
        assert_eq!(
            locations(&["r.lan=https://a.lan/api/docker/v2/x"], "r.lan/app")[0],
            "a.lan/api/docker/v2/x/app"
        );
    }

    #[test]
    fn the_longest_prefix_wins_and_matches_whole_components() {
        let mirrors = ["*=all.lan", "r.lan=r-mirror.lan", "r.lan/team=t.lan/copy"];
        assert_eq!(locations(&mirrors, "r.lan/team/app"), ["t.lan/v2/copy/app", "r.lan/v2/team/app"]);
        assert_eq!(locations(&mirrors, "r.lan/team")[0], "t.lan/v2/copy");
        assert_eq!(locations(&mirrors, "r.lan/teams/app")[0], "r-mirror.lan/v2/teams/app");
        assert_eq!(locations(&mirrors, "r.lan:5000/team/app")[0], "all.lan/v2/team/app");
    }

    #[test]
    fn rejects_an_invalid_mirror_without_echoing_a_password() {
        for text in [
            "",
            "quay.io=",
            "=a.lan",
            "library=a.lan",
            "r.lan/a:1=a.lan",
            "ftp://a.lan",
            "https://u:hunter2@a.lan",
        ] {
            assert!(!text.parse::<Mirror>().unwrap_err().contains("hunter2"), "{text}");
        }
    }
}
