//! The steps of cluster-kubeconfig on a control plane.

use std::io::Write;
use std::os::fd::AsRawFd;

use clap::Args as Group;
use cli::{Context, Error};
use records::Action;

use crate::access;
use crate::step::{ADMIN_CONF, Result, Step, Stop};

#[derive(Group)]
pub(crate) struct Binding {
    /// The cluster's name
    cluster: String,
    /// The user's name
    user: String,
    /// The `ClusterRole`; '' binds none
    role: String,
    /// The namespace of the binding; '' for all
    namespace: String,
}

#[derive(Group)]
pub(crate) struct Request {
    /// How long the certificate is valid, such as 90m
    validity: String,
    /// The user's name
    user: String,
    /// The user's groups
    #[arg(value_name = "GROUP")]
    groups: Vec<String>,
}

pub(crate) fn cluster_name(step: &Step) -> cli::Result<String> {
    step.read(&[
        "kubectl",
        "config",
        "view",
        "--kubeconfig",
        ADMIN_CONF,
        "-o",
        "jsonpath={.clusters[0].name}",
    ])
}

pub(crate) fn api(step: &Step, args: &[&str]) -> cli::Result<String> {
    step.read(&[&["kubectl", "--request-timeout", "20s"], args].concat())
}

pub(crate) fn bind(step: &mut Step, Binding { cluster, user, role, namespace }: &Binding) -> Result {
    let invalid = |reason: String| Err(Error::invalid(format!("binding {user}"), reason).into());
    let actual = cluster_name(step)?;
    if actual != *cluster {
        return invalid(format!("this host belongs to the cluster {actual}, not {cluster}"));
    }
    if role.is_empty() {
        return access::warn_of_other_roles(step, user, "");
    }

    for (kind, name) in [("clusterrole", role), ("namespace", namespace)] {
        if !name.is_empty()
            && api(step, &["get", kind, "--ignore-not-found", "-o", "name", "--", name])?.is_empty()
        {
            return invalid(format!("no such {kind}: {name}"));
        }
    }

    let name = format!("bareplane:{user}:{role}");
    let (binding, path) = if namespace.is_empty() {
        (vec!["clusterrolebinding", &name], format!("clusterrolebinding/{name}"))
    } else {
        (vec!["rolebinding", &name, "--namespace", namespace], format!("rolebinding/{namespace}/{name}"))
    };
    access::warn_of_other_roles(step, user, &path)?;

    let format = ["--ignore-not-found", "-o", "jsonpath={.roleRef.name} {.subjects[*].name}"];
    let bound = api(step, &[&["get"], &binding[..], &format].concat())?;
    if bound == format!("{role} {user}") {
        return Ok(());
    }
    if !bound.trim().is_empty() {
        return invalid(format!("the {} {name} exists, but binds: {bound}", binding[0]));
    }

    step.target.clone_from(cluster);
    let create = [&["create"], &binding[..], &["--clusterrole", role, "--user", user]].concat();
    step.change(&path, Action::Create, |step| Ok(api(step, &create).map(drop)?))
}

pub(crate) fn issue(step: &mut Step, Request { validity, user, groups }: &Request) -> Result {
    // Without the cluster's configuration, kubeadm would name this host as the server, not the virtual address.
    let field = "jsonpath={.data.ClusterConfiguration}";
    let config =
        api(step, &["--namespace", "kube-system", "get", "configmap", "kubeadm-config", "-o", field])?;
    let mut words =
        vec!["kubeadm", "kubeconfig", "user", "--config", "/dev/stdin", "--validity-period", validity];
    words.extend(["--client-name", user].into_iter().chain(groups.iter().flat_map(|group| ["--org", group])));

    let kubeconfig = step.feed(&words, &config)?;
    // The file has no name, so the key is gone when this process ends, however it ends.
    let mut file = tempfile::tempfile_in("/run").unavailable("writing to /run")?;
    file.write_all(kubeconfig.as_bytes()).unavailable("writing to /run")?;

    let path = format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd());
    let rejection = match api(
        step,
        &["--kubeconfig", &path, "auth", "whoami", "-o", "jsonpath={.status.userInfo.username}"],
    ) {
        Ok(seen) if seen == *user => {
            let validity = validity
                .parse::<cli::Duration>()
                .map_err(|reason| cli::Error::invalid("reading the validity", reason))?;
            access::record(step, user, groups, *validity)?;
            return Ok(step.out.write(kubeconfig.as_bytes())?);
        }
        Ok(seen) => format!("the API server knows this certificate as {seen}"),
        // kubectl's exit status is the same for every failure.
        Err(error)
            if ["Unauthorized", "must be logged in"].iter().any(|it| error.to_string().contains(it)) =>
        {
            error.to_string()
        }
        Err(error) => return Err(error.into()),
    };
    cli::warn(rejection);
    Err(Stop::Status(1))
}
