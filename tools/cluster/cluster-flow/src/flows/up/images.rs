//! Looks up images in the site's own registries and mirrors, before any host changes. A missing image is only a warning,
//! since the nodes may have it from elsewhere.

use std::collections::BTreeSet;
use std::net::IpAddr;

use platform::{Login, Platform};
use serde_json::Value;

use super::servers::error_code;
use crate::local::words;
use crate::options::option;
use crate::run::{Outcome, Run};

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
    let registry = registry_of(image);
    let mirror = first_mirror(run.platform(), registry)
        .filter(|_| !own_registries(run.platform()).any(|own| own == registry));
    let (scheme, location) =
        mirror.as_deref().and_then(|url| url.split_once("://")).unwrap_or(("", registry));
    let server = location.split('/').next().unwrap_or_default();
    let (login_key, login) = login_of(run.platform(), server);
    let credentials = login.user.as_ref().zip(login.secret());

    // Like containerd, expect no TLS on loopback.
    let is_loopback = |(host, _): (&str, u16)| {
        host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
    };
    let is_plain = scheme == "http"
        || (mirror.is_none()
            && login.ca_file.is_none()
            && platform::host_and_port(server).is_some_and(is_loopback));
    let has_tag = image.rsplit('/').next().is_some_and(|name| name.contains(':'));
    let command = [
        words(&["tag-watch", "--strategy=digest", "--timeout=10s", "--tries=1"]),
        option(
            "registry-mirror",
            mirror
                .as_ref()
                .map(|_| format!("{registry}={}", location.trim_end_matches('/').replacen("/v2", "", 1))),
        ),
        option("login", credentials.map(|(user, secret)| format!("{user}@{server}={secret}"))),
        option("ca-file", login.ca_file.clone()),
        option("plain-http", is_plain.then_some(server)),
        vec!["--".to_owned(), if has_tag { image.to_owned() } else { format!("{image}:latest") }],
    ];

    let code = error_code(run, &[], &command.concat())?;
    match code.as_deref() {
        None => {}
        Some("not_found" | "no_match") => {
            run.warn(
                server,
                "image",
                format!("it has no image {image}"),
                format!("build and push it, or correct {origin}"),
            );
        }
        Some("auth") if credentials.is_some() => {
            let finding =
                run.finding(server, "server-login", "it refuses the login", format!("correct {login_key}"));
            run.add_danger(login_key, finding);
        }
        Some(reason) => run.report.message(format!("{origin} is not checked: {reason}")),
    }

    Ok(matches!(code.as_deref(), None | Some("not_found" | "no_match")))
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
