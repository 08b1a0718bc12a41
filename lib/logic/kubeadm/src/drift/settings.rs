//! Flattens documents, flags and volumes into settings, and compares their values.

use serde_json::Value;

use super::Settings;

/// A scalar without quotes, anything else as JSON.
pub(super) fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

pub(super) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The leaves of a configuration document by their paths. A list of scalars is one leaf.
pub(super) fn flatten(document: &Value) -> Settings {
    let mut settings = Settings::new();
    flatten_into(document, "", &mut settings);
    settings.retain(|path, _| path != "apiVersion" && path != "kind");
    settings
}

fn flatten_into(value: &Value, path: &str, settings: &mut Settings) {
    let child = |name: &str| if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") };
    match value {
        Value::Null => {}
        Value::Object(fields) => {
            fields.iter().for_each(|(name, field)| flatten_into(field, &child(name), settings));
        }
        Value::Array(list) if list.iter().any(Value::is_object) => {
            for (index, item) in list.iter().enumerate() {
                flatten_into(item, &child(&index.to_string()), settings);
            }
        }
        Value::Array(list) => {
            settings.insert(path.to_owned(), list.iter().map(text).collect::<Vec<_>>().join(","));
        }
        scalar => {
            settings.insert(path.to_owned(), text(scalar));
        }
    }
}

/// Collects flags; the values of a repeated one are sorted, as kubeadm sorts them.
fn collect_flags(mut flags: Vec<(String, String)>) -> Settings {
    flags.sort();
    let mut settings = Settings::new();
    for (name, value) in flags {
        let entry = settings.entry(format!("--{name}"));
        entry.and_modify(|values| *values = format!("{values},{value}")).or_insert(value);
    }
    settings
}

/// `extraArgs`: a list since v1beta4, a map before.
pub(super) fn extra_args(arguments: &Value) -> Settings {
    collect_flags(match arguments {
        Value::Object(map) => map.iter().map(|(name, value)| (name.clone(), text(value))).collect(),
        list => {
            let value = |flag: &Value| flag.get("value").map(text).unwrap_or_default();
            items(list).iter().map(|flag| (text(&flag["name"]), value(flag))).collect()
        }
    })
}

/// The flags of a command line: `--name=value`, `--name value` or `--name`.
pub(super) fn command_line<'a>(words: impl IntoIterator<Item = &'a str>) -> Settings {
    let mut words = words.into_iter().peekable();
    let mut flags = Vec::new();
    while let Some(word) = words.next() {
        if !word.starts_with('-') {
            continue;
        }
        let flag = word.trim_start_matches('-');
        let (name, value) = flag
            .split_once('=')
            .unwrap_or_else(|| (flag, words.next_if(|next| !next.starts_with('-')).unwrap_or("true")));
        flags.push((name.to_owned(), value.to_owned()));
    }
    collect_flags(flags)
}

/// The flags in the last assignment to `variable` in one of systemd's environment files.
pub fn environment_flags(file: &str, variable: &str) -> Settings {
    let file = file.replace("\\\n", " ");
    let mut assignments =
        file.lines().filter_map(|line| line.trim().strip_prefix(variable)?.strip_prefix('='));
    let value = assignments.next_back().unwrap_or_default().replace(['"', '\''], "");
    command_line(value.split_whitespace())
}

/// A host path as a pod mounts it. `mount` has the fields `name`, `mountPath` and `readOnly`.
pub(super) fn volume(mount: &Value, host_path: &Value, path_type: &Value) -> (String, String) {
    let mut value = format!("{}:{}", text(host_path), text(&mount["mountPath"]));
    if mount["readOnly"] == true {
        value.push_str(":ro");
    }
    if let Some(path_type) = path_type.as_str().filter(|path_type| !path_type.is_empty()) {
        value.push_str(&format!(" ({path_type})"));
    }
    (format!("volume {}", text(&mount["name"])), value)
}

/// An environment variable. Its value may be a secret, so only a digest is kept and shown.
pub(super) fn variable(variable: &Value) -> (String, String) {
    let value = variable.get("valueFrom").or(variable.get("value")).map(text).unwrap_or_default();
    let digest = files::sha256_hex(value.as_bytes());
    (format!("env {}", text(&variable["name"])), format!("sha256:{}", &digest[..12]))
}

/// The flags, volumes and variables that a `ClusterConfiguration` adds to one component.
pub(super) fn component(component: &Value) -> Settings {
    let mut settings = extra_args(&component["extraArgs"]);
    let volumes = items(&component["extraVolumes"]).iter();
    settings.extend(volumes.map(|mount| volume(mount, &mount["hostPath"], &mount["pathType"])));
    settings.extend(items(&component["extraEnvs"]).iter().map(variable));
    settings
}

/// Splits a `ClusterConfiguration` into the settings that a node's files show too, and the others.
/// The version and the certificates' names are left out: they differ between nodes.
pub(super) fn cluster_configuration(cluster: &Value) -> (Settings, Settings) {
    const ON_NODES: [&str; 9] = [
        "apiServer",
        "clusterName",
        "controlPlaneEndpoint",
        "controllerManager",
        "encryptionAlgorithm",
        "etcd",
        "imageRepository",
        "networking",
        "scheduler",
    ];
    const LEFT_OUT: [&str; 4] = ["kubernetesVersion", "SANs", ".extra", "timeoutForControlPlane"];
    let (mut on_nodes, others): (Settings, Settings) = flatten(cluster)
        .into_iter()
        .filter(|(path, _)| !LEFT_OUT.iter().any(|part| path.contains(part)))
        .partition(|(path, _)| ON_NODES.contains(&path.split('.').next().unwrap_or_default()));
    for path in ["apiServer", "controllerManager", "scheduler", "etcd/local"] {
        let settings = cluster.pointer(&format!("/{path}")).map(component).unwrap_or_default();
        let prefix = path.replace('/', ".");
        on_nodes.extend(settings.into_iter().map(|(name, value)| (format!("{prefix} {name}"), value)));
    }
    (on_nodes, others)
}

pub(super) fn taint(taint: &Value) -> (String, String) {
    let value = taint["value"].as_str().filter(|value| !value.is_empty()).unwrap_or(PRESENT);
    (format!("taint {}:{}", text(&taint["key"]), text(&taint["effect"])), value.to_owned())
}

/// The value of a setting that only exists or not, such as a name in a certificate.
pub(super) const PRESENT: &str = "present";

/// A name or address in a certificate, in canonical form.
pub(super) fn certificate_name(certificate: &str, name: &str) -> (String, String) {
    let name = name.parse::<std::net::IpAddr>().map_or_else(|_| name.to_lowercase(), |ip| ip.to_string());
    (format!("{certificate} name {name}"), PRESENT.to_owned())
}

/// Whether two values are equal. kubeadm rewrites durations (`5m` as `5m0s`, or in nanoseconds) and
/// numbers.
pub(super) fn is_same(a: &str, b: &str) -> bool {
    let canonical = |value: &str| match value.parse::<f64>() {
        Ok(number) => Some(number.to_string()),
        Err(_) => humantime::parse_duration(value).ok().map(|time| time.as_nanos().to_string()),
    };
    a == b || canonical(a).is_some_and(|a| Some(a) == canonical(b))
}

/// Whether Go writes this value for a field that is not set.
pub(super) fn is_zero(value: &str) -> bool {
    value.is_empty() || is_same(value, "0")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn every_spelling_of_a_flag_gives_the_same_setting() {
        let wanted =
            extra_args(&json!([{"name": "v", "value": "2"}, {"name": "profiling", "value": "true"}]));
        assert_eq!(extra_args(&json!({"v": "2", "profiling": "true"})), wanted);
        assert_eq!(command_line(["kubelet", "--profiling", "-v", "2"]), wanted);
        let file = "# ARGS=--v=9\nARGS=--v=1\nARGS=\"--v=2 \\\n --profiling=true\"\nARGS_TOO=--v=3\n";
        assert_eq!(environment_flags(file, "ARGS"), wanted);
        assert_eq!(command_line(["--key=b", "--key=a"])["--key"], "a,b");
    }

    #[test]
    fn durations_and_numbers_are_compared_by_value() {
        for (a, b) in [("5m", "5m0s"), ("90s", "1m30s"), ("5s", "5000000000"), ("0.90", "0.9"), ("0s", "0")] {
            assert!(is_same(a, b), "{a} {b}");
        }
        for (a, b) in [("5m", "5s"), ("1.34.3", "1.34.4"), ("", "0"), ("ipvs", "iptables")] {
            assert!(!is_same(a, b), "{a} {b}");
        }
    }
}
