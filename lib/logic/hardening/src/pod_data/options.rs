//! Extracts paths from TOML, JSON, YAML, units and command lines.
//!
//! One scanner serves all of them: a key or option name, punctuation, then an absolute path. It also
//! works on templates and on documents that are embedded in others.

use std::collections::BTreeMap;

use crate::Files;
use crate::init::UNIT_DIRECTORIES;

const RUNTIME_PROGRAMS: [&str; 7] = ["containerd", "crio", "docker", "k0s", "k3s", "kubelet", "rke2"];
const RUNTIME_CONFIG_PATTERNS: [&str; 14] = [
    "/etc/containerd/config.toml",
    "/etc/containerd/conf.d/*.toml",
    "/etc/containers/storage.conf",
    "/etc/crio/crio.conf",
    "/etc/crio/crio.conf.d/*",
    "/etc/docker/daemon.json",
    "/etc/k0s/containerd.toml",
    "/etc/k0s/containerd.d/*.toml",
    "/etc/rancher/*/config.yaml",
    "/etc/rancher/*/config.yaml.d/*.yaml",
    "/usr/share/containers/storage.conf",
    "/var/lib/kubelet/config.yaml",
    "/var/lib/kubelet/kubeadm-flags.env",
    "/var/snap/microk8s/current/args/*",
];
/// Options whose values are further configuration files.
const CONFIG_FILE_OPTIONS: [&str; 7] =
    ["EnvironmentFile", "config", "c", "config-file", "config-dir", "imports", "K3S_CONFIG_FILE"];
/// A unit names an environment file, which names a configuration, which imports others.
const MAX_REFERENCE_DEPTH: usize = 3;

/// Returns the text of all files that configure runtimes and kubelets, with variables expanded.
pub(super) fn read_runtime_config<F: Files + ?Sized>(system: &F) -> String {
    let is_runtime = |name: &str| RUNTIME_PROGRAMS.iter().any(|program| name.starts_with(program));
    let mut patterns: Vec<_> = RUNTIME_CONFIG_PATTERNS.map(str::to_owned).into();
    for directory in UNIT_DIRECTORIES.iter().chain(&["/etc/default", "/etc/sysconfig", "/etc/conf.d"]) {
        for name in system.list_directory(directory).iter().filter(|name| is_runtime(name)) {
            patterns.extend([format!("{directory}/{name}"), format!("{directory}/{name}/*.conf")]);
        }
    }
    for pid in system.list_directory("/proc").iter().filter(|name| name.parse::<u32>().is_ok()) {
        if system.read_text(&format!("/proc/{pid}/comm")).ok().flatten().is_some_and(|name| is_runtime(&name))
        {
            patterns.push(format!("/proc/{pid}/cmdline"));
        }
    }

    let mut config_text = read_matching(system, &patterns);
    for _ in 0..MAX_REFERENCE_DEPTH {
        let expanded_text = expand_variables(&config_text);
        let mut referenced_patterns = Vec::new();
        for path in CONFIG_FILE_OPTIONS.iter().flat_map(|key| paths_for_key(&expanded_text, key)) {
            if !patterns.contains(&path) {
                referenced_patterns.extend([format!("{path}/*"), path.clone()]);
                patterns.push(path);
            }
        }
        config_text += &read_matching(system, &referenced_patterns);
    }

    expand_variables(&config_text).replace("K3S_DATA_DIR", "data-dir").replace("RKE2_DATA_DIR", "data-dir")
}

/// Concatenates the files that match the patterns, without comment lines.
pub(super) fn read_matching<F: Files + ?Sized>(system: &F, patterns: &[String]) -> String {
    let mut combined_text = String::new();
    for path in patterns.iter().flat_map(|pattern| system.glob(pattern)) {
        let file_text = system.read_text(&path).ok().flatten().unwrap_or_default();
        for line in file_text.lines().filter(|line| !line.trim_start().starts_with(['#', ';'])) {
            combined_text += &line.replace('\0', " ");
            combined_text.push('\n');
        }
    }
    combined_text
}

/// Replaces `${NAME}` and `$NAME` where an assignment gives `NAME` a path.
fn expand_variables(text: &str) -> String {
    let is_in_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let mut variable_values = BTreeMap::new();
    let mut chunks = text.split('$');
    let mut expanded_text = chunks.next().unwrap_or_default().to_owned();
    for chunk in chunks {
        let reference_text = chunk.trim_prefix('{');
        let (name, rest) =
            reference_text.split_at(reference_text.find(|c| !is_in_name(c)).unwrap_or(reference_text.len()));
        if let Some(value) = variable_values.entry(name).or_insert_with(|| paths_for_key(text, name).pop()) {
            expanded_text += value;
            expanded_text += rest.trim_prefix('}');
        } else {
            expanded_text.push('$');
            expanded_text += chunk;
        }
    }

    expanded_text
}

/// Returns the absolute paths that follow a key: a single path, or every path of a bracketed list.
pub(super) fn paths_for_key(text: &str, key: &str) -> Vec<String> {
    let is_in_key = |c: char| c.is_alphanumeric() || "_/.".contains(c);
    let mut paths = Vec::new();
    if !key.is_empty() {
        for (offset, _) in text.match_indices(key) {
            let before = &text[..offset];
            let mut rest = &text[offset + key.len()..];
            let ends_longer_name = before.trim_end_matches('-').ends_with(is_in_key);
            let has_separator = rest.starts_with(is_punctuation) && !rest.starts_with('-');
            if ends_longer_name || !has_separator {
                continue;
            }

            let mut is_list = false;
            loop {
                let value_text = rest.trim_start_matches(|c| is_punctuation(c) || (is_list && c == ','));
                let separator_text = &rest[..rest.len() - value_text.len()];
                if !value_text.starts_with('/') {
                    break;
                }

                is_list |= separator_text.contains('[');
                let is_quoted = separator_text.ends_with(['"', '\'']);
                let is_end = |c: char| {
                    "\"'\\\n".contains(c) || (!is_quoted && (c.is_whitespace() || ",]}".contains(c)))
                };
                let (path, after) = value_text.split_at(value_text.find(is_end).unwrap_or(value_text.len()));
                paths.push(path.to_owned());
                rest = after;
                if !is_list {
                    break;
                }
            }
        }
    }

    paths
}

fn is_punctuation(c: char) -> bool {
    c.is_whitespace() || "\"'=:[\\-".contains(c)
}

/// Returns the paths of `hostPath` and `local` volumes in manifests.
pub(super) fn volume_paths(text: &str) -> Vec<String> {
    // `path` is one of at most two fields, so it comes within the next few words.
    const MAX_TOKENS_BEFORE_PATH: usize = 8;
    let starts = ["hostPath", "local:", "local\":"].into_iter().flat_map(|key| text.match_indices(key));
    let first_path = |(offset, _): (usize, &str)| {
        let tokens: Vec<_> = text[offset..].split_whitespace().take(MAX_TOKENS_BEFORE_PATH).collect();
        paths_for_key(&tokens.join(" "), "path").into_iter().next()
    };
    starts.filter_map(first_path).collect()
}
