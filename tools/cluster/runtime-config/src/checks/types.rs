//! Checks the types of the known settings. containerd ignores an unknown key, but not a wrong type.

use toml_edit::Value;

use super::Checker;
use crate::config::{GRPC_PLUGIN, IMAGES_PLUGIN, Node, RUNTIME_PLUGIN};
use crate::release::Release;

#[derive(Clone, Copy)]
enum Type {
    Boolean,
    Integer,
    String,
    Duration,
    Strings,
    Table,
}

/// Types, each with its keys. Keys are separated by spaces; `*` stands for every entry of a table.
type Schema = &'static [(Type, &'static str)];

const DAEMON: Schema = &[
    (
        Type::Integer,
        "version oom_score grpc.uid grpc.gid grpc.max_recv_message_size grpc.max_send_message_size ttrpc.uid ttrpc.gid debug.uid debug.gid",
    ),
    (
        Type::String,
        "root state temp grpc.address grpc.tcp_address ttrpc.address debug.address debug.level debug.format metrics.address cgroup.path",
    ),
    (Type::Boolean, "metrics.grpc_histogram"),
    (Type::Strings, "imports disabled_plugins required_plugins"),
    (Type::Duration, "timeouts.*"),
    (Type::Table, "plugins proxy_plugins.* grpc debug metrics cgroup"),
];
const SERVER: Schema = &[
    (Type::Boolean, "disable_tcp_service enable_tls_streaming"),
    (Type::String, "stream_server_address stream_server_port"),
    (Type::Duration, "stream_idle_timeout"),
];
const RUNTIME: Schema = &[
    (
        Type::Boolean,
        "enable_selinux disable_apparmor restrict_oom_score_adj disable_proc_mount tolerate_missing_hugetlb_controller \
        disable_hugetlb_controller device_ownership_from_security_context ignore_image_defined_volumes netns_mounts_under_state_dir \
        enable_unprivileged_ports enable_unprivileged_icmp containerd.runtimes.*.privileged_without_host_devices",
    ),
    (Type::Integer, "selinux_category_range max_container_log_line_size cni.max_conf_num"),
    (
        Type::String,
        "unset_seccomp_profile cni.bin_dir cni.conf_dir cni.conf_template containerd.default_runtime_name \
        containerd.runtimes.*.runtime_type containerd.runtimes.*.runtime_path containerd.runtimes.*.base_runtime_spec",
    ),
    (Type::Strings, "containerd.runtimes.*.pod_annotations containerd.runtimes.*.container_annotations"),
    (Type::Table, "containerd.runtimes.* containerd.runtimes.*.options"),
];
const IMAGES: Schema = &[
    (Type::Boolean, "disable_snapshot_annotations discard_unpacked_layers"),
    (Type::Integer, "max_concurrent_downloads stats_collect_period"),
    (Type::String, "snapshotter pinned_images.* registry.config_path"),
    (Type::Strings, "registry.mirrors.*.endpoint registry.headers.*"),
    (Type::Table, "registry.mirrors.*"),
];
const RUNTIME_SINCE_1_7: Schema = &[
    (Type::Boolean, "enable_cdi"),
    (Type::Strings, "cdi_spec_dirs"),
    (Type::Duration, "drain_exec_sync_io_timeout"),
];
const IMAGES_SINCE_1_7: Schema = &[(Type::Duration, "image_pull_progress_timeout")];

pub(super) fn check(checker: &mut Checker) {
    let config = checker.config;
    let runtime = config.cri(RUNTIME_PLUGIN);
    let images = config.cri(IMAGES_PLUGIN);
    let mut sections: Vec<(&Node, Schema)> =
        config.documents.iter().map(|document| (document, DAEMON)).collect();
    sections.extend([(config.cri(GRPC_PLUGIN), SERVER), (runtime, RUNTIME), (images, IMAGES)]);
    if checker.release >= Release::new(1, 7) {
        sections.extend([(runtime, RUNTIME_SINCE_1_7), (images, IMAGES_SINCE_1_7)]);
    }

    if checker.release.has_cni_bin_dirs() {
        sections.push((runtime, &[(Type::Strings, "cni.bin_dirs")]));
    }

    for (section, schema) in sections {
        for (expected, patterns) in schema {
            let nodes = patterns.split(' ').flat_map(|pattern| select(section, pattern));
            for node in nodes.filter(|node| !expected.accepts(node.value.as_ref())) {
                let key = node.path.last().map_or("", String::as_str);
                let reason =
                    format!("containerd or its CRI plugin does not start: {key} must be {}", expected.name());
                let finding = checker.fail("setting", &reason, Some(node));
                // A header may be a credential.
                finding.current.take_if(|_| node.path.iter().any(|key| key == "headers"));
            }
        }
    }
}

fn select<'a>(section: &'a Node, pattern: &str) -> Vec<&'a Node> {
    pattern.split('.').fold(vec![section], |tables, key| {
        let entries = tables.into_iter().flat_map(|table| &table.entries);
        entries.filter(|(name, _)| key == "*" || name == key).map(|(_, node)| node).collect()
    })
}

impl Type {
    /// Returns whether a value, or a table for `None`, has this type.
    fn accepts(self, value: Option<&Value>) -> bool {
        let Some(value) = value else { return matches!(self, Self::Table) };
        match self {
            Self::Boolean => value.is_bool(),
            Self::Integer => value.is_integer(),
            Self::String => value.is_str(),
            Self::Duration => value.as_str().is_some_and(|text| text.is_empty() || is_duration(text)),
            Self::Strings => value.as_array().is_some_and(|array| array.iter().all(Value::is_str)),
            Self::Table => false,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Boolean => "true or false, without quotes",
            Self::Integer => "an integer, without quotes",
            Self::String => "a string",
            Self::Duration => "a duration such as \"1m30s\"",
            Self::Strings => "a list of strings",
            Self::Table => "a table",
        }
    }
}

/// Returns whether Go's `time.ParseDuration` accepts a text.
fn is_duration(text: &str) -> bool {
    let text = text.trim_prefix(['+', '-']);
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    let mut numbers = text.split(|c| !is_numeric(c)).filter(|number| !number.is_empty());
    let mut units = text.split(is_numeric).filter(|unit| !unit.is_empty());
    text == "0"
        || (text.starts_with(is_numeric)
            && !text.ends_with(is_numeric)
            && numbers.all(|number| number.parse::<f64>().is_ok())
            && units.all(|unit| ["ns", "us", "µs", "μs", "ms", "s", "m", "h"].contains(&unit)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_needs_a_unit_of_go_after_each_number() {
        for text in ["0", "4h0m0s", "1.5h", "-300ms", ".5s"] {
            assert!(is_duration(text), "{text}");
        }
        for text in ["5", "1d", "5 m", "m", "1h30", "1.2.3s", "5min"] {
            assert!(!is_duration(text), "{text}");
        }
    }
}
