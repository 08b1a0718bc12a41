//! Reads the command, image, mounts and probe of a static pod's manifest.

use std::net::SocketAddr;
use std::path::Path;

use serde_json::Value;

use super::StaticPod;

/// The manifest of a static pod.
#[derive(Clone, Debug)]
pub struct Manifest {
    container: Value,
    volumes: Value,
}

impl Manifest {
    /// Wraps the parsed YAML of a pod's manifest.
    pub fn new(pod: StaticPod, mut document: Value) -> Self {
        let container =
            items(&document["spec"]["containers"]).iter().find(|container| container["name"] == pod.name());
        let container = container.cloned().unwrap_or_default();
        Self { container, volumes: document.pointer_mut("/spec/volumes").map_or_default(Value::take) }
    }

    /// Returns the container's image.
    pub fn image(&self) -> Option<&str> {
        self.container["image"].as_str()
    }

    /// Returns the value of a flag, such as `--data-dir`.
    pub fn flag(&self, name: &str) -> Option<&str> {
        flag_value(self.args(), name)
    }

    /// Returns the program and its arguments.
    pub fn args(&self) -> impl Iterator<Item = &str> {
        items(&self.container["command"])
            .iter()
            .chain(items(&self.container["args"]))
            .filter_map(Value::as_str)
    }

    /// Returns the node's path for a path in the container; `None` if no `hostPath` volume provides it.
    pub fn host_path(&self, container_path: &str) -> Option<String> {
        let mounts = items(&self.container["volumeMounts"]).iter().filter_map(|mount| {
            Some((mount, Path::new(container_path).strip_prefix(mount["mountPath"].as_str()?).ok()?))
        });
        let (mount, remainder) = mounts.min_by_key(|(_, remainder)| remainder.components().count())?;
        let volume = items(&self.volumes).iter().find(|volume| volume["name"] == mount["name"])?;
        let sub_path = Path::new(mount["subPath"].as_str().unwrap_or_default());
        let parts = [Path::new(volume["hostPath"]["path"].as_str()?), sub_path, remainder];
        let path: std::path::PathBuf = parts.iter().flat_map(|part| part.components()).collect();
        Some(path.display().to_string())
    }

    /// Returns the node's path of the file that a flag names.
    pub fn flag_file(&self, name: &str) -> Option<String> {
        self.host_path(self.flag(name)?)
    }

    /// Returns the address at which an API server answers without the balancers.
    pub fn api_address(&self) -> Option<SocketAddr> {
        let port = self.flag("--secure-port").map_or(Some(6443), |port| port.parse().ok())?;
        Some(SocketAddr::new(self.flag("--advertise-address")?.parse().ok()?, port))
    }

    /// Returns whether a process has the manifest's arguments. Those with a `$(VARIABLE)` match any.
    pub(super) fn has_command(&self, process_args: &[String]) -> bool {
        let args: Vec<_> = self.args().collect();
        // Without `command`, the image's entry point precedes the arguments.
        let skipped = usize::from(items(&self.container["command"]).is_empty());
        let process_args = process_args.get(skipped..).unwrap_or_default();
        args.len() == process_args.len()
            && args.iter().zip(process_args).all(|(arg, actual)| arg == actual || arg.contains('$'))
    }

    /// Returns the URL of the strictest HTTP probe.
    pub(super) fn probe_url(&self) -> Option<String> {
        let probes = ["readinessProbe", "startupProbe", "livenessProbe"];
        let probe = probes.iter().map(|name| &self.container[name]["httpGet"]).find(|get| get.is_object())?;
        let port = probe["port"].as_u64().or_else(|| {
            let named = items(&self.container["ports"]).iter().find(|port| port["name"] == probe["port"]);
            named?["containerPort"].as_u64()
        })?;
        let scheme = probe["scheme"].as_str().unwrap_or("HTTP").to_lowercase();
        let host = probe["host"].as_str().unwrap_or("127.0.0.1");
        let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
        Some(format!("{scheme}://{host}:{port}{}", probe["path"].as_str().unwrap_or("/")))
    }
}

/// Returns the last value of a flag, written as `--name=VALUE` or `--name VALUE`.
pub(super) fn flag_value<'a>(mut args: impl Iterator<Item = &'a str>, name: &str) -> Option<&'a str> {
    let mut value = None;
    while let Some(arg) = args.next() {
        match arg.strip_prefix(name) {
            Some("") => value = args.next(),
            Some(rest) => value = rest.strip_prefix('=').or(value),
            None => {}
        }
    }
    value
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}
