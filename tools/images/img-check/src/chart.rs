//! Renders a chart, and reads how it starts its container.

use std::io::ErrorKind;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use app_files::java::Variables;
use cli::{Context, Error};
use process::RunOptions;
use yaml::edit::{Node, Stream};

const RENDER_TIMEOUT: Duration = Duration::from_mins(2);

/// The settings of a pod's container that replace or limit those of the image.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Container {
    pub(crate) command: Vec<String>,
    pub(crate) args: Vec<String>,
    pub(crate) working_directory: Option<String>,
    pub(crate) variables: Variables,
    /// Whether Secrets, `ConfigMap`s or volumes may hold further settings.
    pub(crate) has_hidden_settings: bool,
    pub(crate) user: Option<String>,
    pub(crate) must_not_be_root: bool,
    /// The ports that it declares or probes.
    pub(crate) ports: Vec<u16>,
}

/// Returns the chart's container.
pub(crate) fn render(directory: &Path) -> cli::Result<Container> {
    let context = format!("rendering {}", directory.display());
    if !directory.join("Chart.yaml").is_file() {
        return Err(Error::invalid(context, "it has no Chart.yaml"));
    }

    let mut helm = Command::new("helm");
    helm.args(["template", "release"]).arg(std::path::absolute(directory).context(&context)?);
    let options =
        RunOptions { max_output_bytes: yaml::edit::MAX_BYTES, ..RunOptions::with_timeout(RENDER_TIMEOUT) };
    let output = match process::run(&mut helm, &options) {
        Err(error) if error.source.kind() == ErrorKind::NotFound => {
            return Err(Error::invalid(context, "helm is not installed"));
        }
        output => output.context(&context)?,
    };

    if !output.exit.success() {
        let messages = String::from_utf8_lossy(&output.stderr);
        return Err(Error::invalid(
            context,
            messages.lines().find(|line| line.starts_with("Error")).unwrap_or("helm has failed"),
        ));
    }

    let container = find_container(&String::from_utf8_lossy(&output.stdout)).context(&context)?;
    container.ok_or_else(|| Error::invalid(context, "the chart has no workload"))
}

fn find_container(manifests: &str) -> Result<Option<Container>, yaml::edit::Error> {
    // Helm prints the manifests of dependencies, such as a database, among the chart's own.
    let is_own = |manifest: &&str| {
        !manifest.lines().any(|line| line.starts_with("# Source: ") && line.contains("/charts/"))
    };
    let own_manifests = manifests.split("\n---").filter(is_own).collect::<Vec<_>>().join("\n---");
    let stream = Stream::parse(&own_manifests)?;
    let pods =
        stream.documents.iter().filter_map(|document| document.root.get_path(&["spec", "template", "spec"]));
    let containers = pods
        .flat_map(|pod| items(pod, "containers").iter().map(move |container| read_container(pod, container)));
    Ok(containers.min_by_key(|container| container.ports.is_empty()))
}

fn items<'n>(node: &'n Node, key: &str) -> &'n [Node] {
    node.get(key).map_or(&[], Node::items)
}

fn read_container(pod: &Node, container: &Node) -> Container {
    let texts = |key| items(container, key).iter().filter_map(Node::text).map(str::to_owned).collect();
    let security =
        |key| [container, pod].into_iter().find_map(|node| node.get_path(&["securityContext", key])?.text());
    let declared_ports = items(container, "ports").iter().filter_map(|port| port.get("containerPort"));
    let probes =
        ["startupProbe", "readinessProbe", "livenessProbe"].into_iter().filter_map(|key| container.get(key));
    let probed_ports = probes.flat_map(Node::entries).filter_map(|(_, action)| action.get("port"));
    let variable =
        |entry: &Node| Some((entry.get("name")?.text()?.to_owned(), entry.get("value")?.text()?.to_owned()));

    Container {
        command: texts("command"),
        args: texts("args"),
        working_directory: container.get("workingDir").and_then(Node::text).map(str::to_owned),
        variables: items(container, "env").iter().filter_map(variable).collect(),
        has_hidden_settings: !items(container, "envFrom").is_empty()
            || items(container, "env").iter().any(|entry| entry.get("valueFrom").is_some())
            || items(pod, "volumes").iter().any(|volume| volume.get("emptyDir").is_none()),
        user: security("runAsUser").map(str::to_owned),
        must_not_be_root: security("runAsNonRoot") == Some("true"),
        ports: declared_ports.chain(probed_ports).filter_map(|port| port.text()?.parse().ok()).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn takes_the_first_own_container_with_a_port() {
        let manifests = "---\n# Source: a/charts/db/templates/a.yaml\nspec: {template: {spec: {containers: [{ports: [{containerPort: 5432}]}]}}}\n\
            ---\n# Source: a/templates/a.yaml\nspec: {template: {spec: {securityContext: {runAsNonRoot: true, runAsUser: 1}, containers: [{name: logs}, \
            {securityContext: {runAsUser: 2}, readinessProbe: {tcpSocket: {port: 81}}}]}}}\n";
        let expected = Container {
            user: Some("2".to_owned()),
            must_not_be_root: true,
            ports: vec![81],
            ..Container::default()
        };
        assert_eq!(find_container(manifests).unwrap(), Some(expected));
    }
}
