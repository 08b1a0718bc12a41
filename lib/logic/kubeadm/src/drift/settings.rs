//! Flattens documents, flags and volumes into settings, and compares their values.

use serde_json::Value;

use super::Settings;

/// Formats a string without quotes, and any other value as JSON.
pub(super) fn value_text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

pub(super) fn array_items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Returns the leaves of a configuration document by path. A list of scalars is one leaf.
pub(super) fn flatten(document: &Value) -> Settings {
    let mut settings = Settings::new();
    flatten_into(document, "", &mut settings);
    settings.retain(|path, _| path != "apiVersion" && path != "kind");
    settings
}

fn flatten_into(value: &Value, path: &str, settings: &mut Settings) {
    let child_path = |name: &str| if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") };
    match value {
        Value::Null => {}
        Value::Object(fields) => {
            for (name, field) in fields {
                flatten_into(field, &child_path(name), settings);
            }
        }
        Value::Array(list) if list.iter().any(Value::is_object) => {
            for (index, item) in list.iter().enumerate() {
                flatten_into(item, &child_path(&index.to_string()), settings);
            }
        }
        Value::Array(list) => {
            settings.insert(path.to_owned(), list.iter().map(value_text).collect::<Vec<_>>().join(","));
        }
        scalar => {
            settings.insert(path.to_owned(), value_text(scalar));
        }
    }
}

/// Collects flags into settings. The values of a repeated flag are sorted, as kubeadm sorts them.
fn collect_flags(mut flags: Vec<(String, String)>) -> Settings {
    flags.sort();
    let mut settings = Settings::new();
    for (name, value) in flags {
        let entry = settings.entry(format!("--{name}"));
        entry.and_modify(|values| *values = format!("{values},{value}")).or_insert(value);
    }
    settings
}

/// Parses `extraArgs`: a list since v1beta4, a map before.
pub(super) fn parse_extra_args(arguments: &Value) -> Settings {
    collect_flags(match arguments {
        Value::Object(map) => map.iter().map(|(name, value)| (name.clone(), value_text(value))).collect(),
        list => {
            let flag_value = |flag: &Value| flag.get("value").map_or_default(value_text);
            array_items(list).iter().map(|flag| (value_text(&flag["name"]), flag_value(flag))).collect()
        }
    })
}

/// Parses the flags of a command line: `--name=value`, `--name value` or `--name`.
pub(super) fn parse_flags<'a>(args: impl IntoIterator<Item = &'a str>) -> Settings {
    let mut args = args.into_iter().peekable();
    let mut flags = Vec::new();
    while let Some(arg) = args.next() {
        if !arg.starts_with('-') {
            continue;
        }
        let flag = arg.trim_start_matches('-');
        let (name, value) = flag
            .split_once('=')
            .unwrap_or_else(|| (flag, args.next_if(|next| !next.starts_with('-')).unwrap_or("true")));
        flags.push((name.to_owned(), value.to_owned()));
    }

    collect_flags(flags)
}

/// Parses the flags in the last assignment to `variable` in a systemd environment file.
pub fn environment_flags(file: &str, variable: &str) -> Settings {
    let file = file.replace("\\\n", " ");
    let mut assignments =
        file.lines().filter_map(|line| line.trim().strip_prefix(variable)?.strip_prefix('='));
    let assigned_flags = assignments.next_back().unwrap_or_default().replace(['"', '\''], "");
    parse_flags(assigned_flags.split_whitespace())
}

/// Returns the setting for a mounted host path. `mount` has the fields `name`, `mountPath` and `readOnly`.
pub(super) fn volume_setting(mount: &Value, host_path: &Value, path_type: &Value) -> (String, String) {
    let mut mount_text = format!("{}:{}", value_text(host_path), value_text(&mount["mountPath"]));
    if mount["readOnly"] == true {
        mount_text.push_str(":ro");
    }
    if let Some(path_type) = path_type.as_str().filter(|path_type| !path_type.is_empty()) {
        mount_text.push_str(&format!(" ({path_type})"));
    }
    (format!("volume {}", value_text(&mount["name"])), mount_text)
}

/// Returns the setting for an environment variable. Its value may be a secret, so only a digest is stored and
/// shown.
pub(super) fn env_setting(variable: &Value) -> (String, String) {
    let variable_value = variable.get("valueFrom").or(variable.get("value")).map_or_default(value_text);
    let digest = files::sha256_hex(variable_value.as_bytes());
    (format!("env {}", value_text(&variable["name"])), format!("sha256:{}", &digest[..12]))
}

/// Returns the flags, volumes and variables that a `ClusterConfiguration` adds to one component.
pub(super) fn component_settings(component: &Value) -> Settings {
    let mut settings = parse_extra_args(&component["extraArgs"]);
    let volumes = array_items(&component["extraVolumes"]).iter();
    settings.extend(volumes.map(|mount| volume_setting(mount, &mount["hostPath"], &mount["pathType"])));
    settings.extend(array_items(&component["extraEnvs"]).iter().map(env_setting));
    settings
}

/// Splits a `ClusterConfiguration` into the settings that a node's files reflect, and those that exist only
/// in the API. The version and the certificates' names are omitted, because they differ between nodes.
pub(super) fn split_cluster_configuration(cluster: &Value) -> (Settings, Settings) {
    const KEYS_ON_NODES: [&str; 9] = [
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

    const IGNORED_PATHS: [&str; 4] = ["kubernetesVersion", "SANs", ".extra", "timeoutForControlPlane"];

    let (mut node_settings, api_only_settings): (Settings, Settings) = flatten(cluster)
        .into_iter()
        .filter(|(path, _)| !IGNORED_PATHS.iter().any(|part| path.contains(part)))
        .partition(|(path, _)| KEYS_ON_NODES.contains(&path.split('.').next().unwrap_or_default()));
    for path in ["apiServer", "controllerManager", "scheduler", "etcd/local"] {
        let settings = cluster.pointer(&format!("/{path}")).map_or_default(component_settings);
        let prefix = path.replace('/', ".");
        node_settings.extend(settings.into_iter().map(|(name, value)| (format!("{prefix} {name}"), value)));
    }
    (node_settings, api_only_settings)
}

/// The prefix of the kubelets' configuration among the uploaded settings.
pub(super) const UPLOADED_KUBELET_PREFIX: &str = "kubelet-config ";
/// The prefix of the names for new API server certificates among the uploaded settings.
pub(super) const UPLOADED_NAMES: &str = "apiServer";
/// The prefix of the add-ons' images among the uploaded settings.
pub(super) const ADDON_PREFIX: &str = "addon ";

/// Renames the settings of a `KubeletConfiguration` for the uploaded settings.
pub(super) fn uploaded_kubelet_settings(config: &Settings) -> Settings {
    config.iter().map(|(name, value)| (format!("{UPLOADED_KUBELET_PREFIX}{name}"), value.clone())).collect()
}

/// Returns the setting for the content of a file.
pub(super) fn file_setting(path: &str, content: &str) -> (String, String) {
    (format!("file {path}"), format!("sha256:{}", &files::sha256_hex(content.as_bytes())[..12]))
}

pub(super) fn taint_setting(taint: &Value) -> (String, String) {
    let taint_value =
        taint["value"].as_str().filter(|taint_value| !taint_value.is_empty()).unwrap_or(PRESENT);
    (format!("taint {}:{}", value_text(&taint["key"]), value_text(&taint["effect"])), taint_value.to_owned())
}

/// The value of a setting that is either present or absent, such as a name in a certificate.
pub(super) const PRESENT: &str = "present";

/// Returns the setting for a subject alternative name of a certificate, in canonical form.
pub(super) fn san_setting(certificate: &str, name: &str) -> (String, String) {
    let name = name.parse::<std::net::IpAddr>().map_or_else(|_| name.to_lowercase(), |ip| ip.to_string());
    (format!("{certificate} name {name}"), PRESENT.to_owned())
}

/// Whether two values are equal. kubeadm rewrites durations (`5m` as `5m0s`, or in nanoseconds) and
/// numbers.
pub(super) fn is_equivalent(a: &str, b: &str) -> bool {
    let canonical = |value: &str| match value.parse::<f64>() {
        Ok(number) => Some(number.to_string()),
        Err(_) => values::parse_duration(value).map(|time| time.as_nanos().to_string()),
    };
    a == b || canonical(a).is_some_and(|a| Some(a) == canonical(b))
}

/// Returns whether `value` is Go's zero value, which is written for an unset field.
pub(super) fn is_zero(value: &str) -> bool {
    value.is_empty() || is_equivalent(value, "0")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn parses_every_flag_syntax_to_the_same_setting() {
        let expected =
            parse_extra_args(&json!([{"name": "v", "value": "2"}, {"name": "profiling", "value": "true"}]));
        assert_eq!(parse_extra_args(&json!({"v": "2", "profiling": "true"})), expected);
        assert_eq!(parse_flags(["kubelet", "--profiling", "-v", "2"]), expected);
        let file = "# ARGS=--v=9\nARGS=--v=1\nARGS=\"--v=2 \\\n --profiling=true\"\nARGS_TOO=--v=3\n";
        assert_eq!(environment_flags(file, "ARGS"), expected);
        assert_eq!(parse_flags(["--key=b", "--key=a"])["--key"], "a,b");
    }

    #[test]
    fn durations_and_numbers_are_compared_by_value() {
        for (a, b) in [("5m", "5m0s"), ("90s", "1m30s"), ("5s", "5000000000"), ("0.90", "0.9"), ("0s", "0")] {
            assert!(is_equivalent(a, b), "{a} {b}");
        }
        for (a, b) in [("5m", "5s"), ("1.34.3", "1.34.4"), ("", "0"), ("ipvs", "iptables")] {
            assert!(!is_equivalent(a, b), "{a} {b}");
        }
    }
}
