//! Looks up images in the site's own registries and mirrors, before any host changes. A missing image is only a warning,
//! since the nodes may have it from elsewhere.

use std::collections::BTreeSet;
use std::net::IpAddr;

use platform::{Login, Platform};
use serde_json::Value;

use super::servers::{self, Failure};
use crate::options::{option, words};
use crate::outcome::Outcome;
use crate::run::Run;

/// Returns the images of Kubernetes whose tags follow from the document.
pub(super) fn of_kubernetes(platform: &Platform) -> BTreeSet<String> {
    let cluster = &platform.cluster;
    let repository = cluster.image_repository.as_deref().unwrap_or("registry.k8s.io");
    let names = ["apiserver", "controller-manager", "scheduler"]
        .into_iter()
        .chain(cluster.kube_proxy.then_some("proxy"));
    let images =
        names.map(|name| format!("{repository}/kube-{name}:v{}", cluster.kubernetes.replace('+', "_")));
    images.chain(cluster.runtime.as_ref().and_then(|runtime| runtime.pause.clone())).collect()
}

/// Returns the images of a manifest's containers.
pub(super) fn of_manifest(text: &str) -> BTreeSet<String> {
    fn collect(value: &Value, images: &mut BTreeSet<String>) {
        let containers =
            ["containers", "initContainers"].into_iter().filter_map(|key| value[key].as_array()).flatten();
        images.extend(containers.filter_map(|container| container["image"].as_str()).map(str::to_owned));

        // cert-manager starts this image itself, for each challenge.
        let solver = value.as_str().and_then(|argument| argument.strip_prefix("--acme-http01-solver-image="));
        images.extend(solver.map(str::to_owned));

        let members = value.as_object().into_iter().flat_map(serde_json::Map::values);
        for child in members.chain(value.as_array().into_iter().flatten()) {
            collect(child, images);
        }
    }

    let mut images = BTreeSet::new();
    // With its definitions, a whole manifest can exceed the parser's limit.
    for part in text.split("\n---").filter(|part| part.contains("ontainers")) {
        for document in yaml::parse_all(part).iter().flatten() {
            collect(&document.value.to_json(), &mut images);
        }
    }
    images
}

/// Whether the document names any registry or mirror.
pub(super) fn has_own_registries(platform: &Platform) -> bool {
    !platform.cluster.registry_mirrors.is_empty() || own_registries(platform).next().is_some()
}

fn own_registries(platform: &Platform) -> impl Iterator<Item = &str> {
    let cluster = &platform.cluster;
    let names =
        cluster.registries.keys().chain(&platform.endpoints.registries).chain(&cluster.image_repository);
    names.filter_map(|name| name.split('/').next())
}

/// Looks up those images that the nodes pull from a server of the document. `origin` is the key that leads to them.
pub(super) fn look_up_own(run: &mut Run, origin: &str, images: &BTreeSet<String>) -> Outcome {
    for image in images {
        let registry = registry_of(image);
        let is_own = own_registries(run.platform()).any(|own| own == registry)
            || first_mirror(run.platform(), registry).is_some();
        if is_own && !look_up(run, origin, image)? {
            break;
        }
    }
    Ok(())
}

/// Warns if an image is missing, and refuses a wrong login. Returns whether further images can be looked up.
pub(super) fn look_up(run: &mut Run, origin: &str, image: &str) -> Outcome<bool> {
    let lookup = Lookup::new(run.platform(), image);
    let Some(failure) = servers::probe(run, &[], &lookup.command)? else { return Ok(true) };

    match failure {
        Failure::NotFound => {
            let fix = format!("build and push it, or correct {origin}");
            run.warn(&lookup.server, "image", format!("it has no image {image}"), fix);
            return Ok(true);
        }
        Failure::Auth if lookup.has_credentials => {
            let fix = format!("correct {}", lookup.login_key);
            let finding = run.finding(&lookup.server, "server-login", "it refuses the login", fix);
            run.add_danger(lookup.login_key, finding);
        }
        Failure::Auth => run.report.message(format!("{origin} is not checked: auth")),
        Failure::Other(reason) => run.report.message(format!("{origin} is not checked: {reason}")),
    }
    Ok(false)
}

/// A call of tag-watch that asks for an image where the nodes will pull it.
struct Lookup {
    command: Vec<String>,
    server: String,
    /// The document's key that has the login to the server.
    login_key: &'static str,
    has_credentials: bool,
}

impl Lookup {
    fn new(platform: &Platform, image: &str) -> Self {
        let registry = registry_of(image);
        let is_own = own_registries(platform).any(|own| own == registry);
        let mirror = if is_own { None } else { first_mirror(platform, registry) };
        let (scheme, location) =
            mirror.as_deref().and_then(|url| url.split_once("://")).unwrap_or(("", registry));
        let server = location.split('/').next().unwrap_or_default();
        let (login_key, login) = login_of(platform, server);
        let credentials = login.user.as_ref().zip(login.secret());

        let mut command = words(&["tag-watch", "--strategy=digest", "--timeout=10s", "--tries=1"]);
        if mirror.is_some() {
            let location = location.trim_end_matches('/').replacen("/v2", "", 1);
            command.push(format!("--registry-mirror={registry}={location}"));
        }
        if let Some((user, secret)) = credentials {
            command.push(format!("--login={user}@{server}={secret}"));
        }
        command.extend(option("ca-file", login.ca_file.as_ref()));
        // Like containerd, expect no TLS on loopback.
        if scheme == "http" || (mirror.is_none() && login.ca_file.is_none() && is_loopback(server)) {
            command.push(format!("--plain-http={server}"));
        }

        let has_tag = image.rsplit('/').next().is_some_and(|name| name.contains(':'));
        command.push("--".to_owned());
        command.push(if has_tag { image.to_owned() } else { format!("{image}:latest") });
        Self { command, server: server.to_owned(), login_key, has_credentials: credentials.is_some() }
    }
}

fn is_loopback(server: &str) -> bool {
    let Some((host, _)) = platform::host_and_port(server) else { return false };
    host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

pub(super) fn registry_of(image: &str) -> &str {
    let first = image.split_once('/').map(|(first, _)| first);
    first.filter(|first| first.contains(['.', ':']) || *first == "localhost").unwrap_or("docker.io")
}

fn first_mirror(platform: &Platform, registry: &str) -> Option<String> {
    let mirrors = &platform.cluster.registry_mirrors;
    mirrors.get(registry).or(mirrors.get("*"))?.first().cloned()
}

/// Returns the nodes' login to a server, or else the operator's, with its key.
fn login_of(platform: &Platform, server: &str) -> (&'static str, Login) {
    if let Some(login) = platform.cluster.registries.get(server) {
        return ("cluster.registries", login.clone());
    }
    let registries = &platform.endpoints.registries;
    let login =
        if registries.iter().any(|known| known == server) { platform.logins.get("registry") } else { None };
    let login = login.cloned().unwrap_or_default();
    // Among several registries, the owner of the password is unknown.
    ("logins.registry", Login { user: if registries.len() == 1 { login.user } else { None }, ..login })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_images_of_containers_at_any_depth() {
        let manifest = "data: {image: not-a-container, containers: 3}\n---\n\
            items: [{spec: {initContainers: [{image: busybox}], containers: [{image: 'r.lan:5000/a:1'}]}}]\n";
        let images = of_manifest(manifest);
        assert_eq!(
            images.iter().map(|image| registry_of(image)).collect::<Vec<_>>(),
            ["docker.io", "r.lan:5000"]
        );
    }
}
