//! Extracts paths from TOML, JSON, YAML, units and command lines.
//!
//! One scanner serves all of them: a key or option name, punctuation, then an absolute path. It also
//! works on templates and on documents that are embedded in others.

use std::collections::BTreeMap;

use crate::Files;

const PROGRAMS: [&str; 7] = ["containerd", "crio", "docker", "k0s", "k3s", "kubelet", "rke2"];
const UNIT_DIRECTORIES: [&str; 5] = [
    "/etc/systemd/system",
    "/run/systemd/system",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
];
const CONFIGURATIONS: [&str; 14] = [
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
const REFERENCES: [&str; 7] =
    ["EnvironmentFile", "config", "c", "config-file", "config-dir", "imports", "K3S_CONFIG_FILE"];
/// A unit names an environment file, which names a configuration, which imports others.
const MAX_REFERENCE_DEPTH: usize = 3;

/// Returns the text of all files that configure runtimes and kubelets, with variables expanded.
pub(super) fn read_runtime_config<F: Files + ?Sized>(system: &F) -> String {
    let is_runtime = |name: &str| PROGRAMS.iter().any(|program| name.starts_with(program));
    let mut patterns: Vec<_> = CONFIGURATIONS.map(str::to_owned).into();
    for directory in UNIT_DIRECTORIES.iter().chain(&["/etc/default", "/etc/sysconfig", "/etc/conf.d"]) {
        for name in system.list_directory(directory).iter().filter(|name| is_runtime(name)) {
            patterns.extend([format!("{directory}/{name}"), format!("{directory}/{name}/*.conf")]);
        }
    }
    for pid in system.list_directory("/proc").iter().filter(|name| name.parse::<u32>().is_ok()) {
        if system.text(&format!("/proc/{pid}/comm")).ok().flatten().is_some_and(|name| is_runtime(&name)) {
            patterns.push(format!("/proc/{pid}/cmdline"));
        }
    }
    let mut text = read_matching(system, &patterns);
    for _ in 0..MAX_REFERENCE_DEPTH {
        let expanded = expand_variables(&text);
        let mut added = Vec::new();
        for path in REFERENCES.iter().flat_map(|key| paths_for_key(&expanded, key)) {
            if !patterns.contains(&path) {
                added.extend([format!("{path}/*"), path.clone()]);
                patterns.push(path);
            }
        }
        text += &read_matching(system, &added);
    }
    expand_variables(&text).replace("K3S_DATA_DIR", "data-dir").replace("RKE2_DATA_DIR", "data-dir")
}

/// Concatenates the files that match the patterns, without comment lines.
pub(super) fn read_matching<F: Files + ?Sized>(system: &F, patterns: &[String]) -> String {
    let mut combined = String::new();
    for path in patterns.iter().flat_map(|pattern| system.glob(pattern)) {
        let text = system.text(&path).ok().flatten().unwrap_or_default();
        for line in text.lines().filter(|line| !line.trim_start().starts_with(['#', ';'])) {
            combined += &line.replace('\0', " ");
            combined.push('\n');
        }
    }
    combined
}

/// Replaces `${NAME}` and `$NAME` where an assignment gives `NAME` a path.
fn expand_variables(text: &str) -> String {
    let is_in_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let mut values = BTreeMap::new();
    let mut chunks = text.split('$');
    let mut expanded = chunks.next().unwrap_or_default().to_owned();
    for chunk in chunks {
        let inner = chunk.strip_prefix('{').unwrap_or(chunk);
        let (name, rest) = inner.split_at(inner.find(|c| !is_in_name(c)).unwrap_or(inner.len()));
        if let Some(value) = values.entry(name).or_insert_with(|| paths_for_key(text, name).pop()) {
            expanded += value;
            expanded += rest.strip_prefix('}').unwrap_or(rest);
        } else {
            expanded.push('$');
            expanded += chunk;
        }
    }
    expanded
}

/// Returns the absolute paths that follow a key: a single path, or every path of a bracketed list.
pub(super) fn paths_for_key(text: &str, key: &str) -> Vec<String> {
    let is_in_key = |c: char| c.is_alphanumeric() || "_/.".contains(c);
    let mut found = Vec::new();
    for (offset, _) in text.match_indices(key).filter(|_| !key.is_empty()) {
        let (before, mut rest) = (&text[..offset], &text[offset + key.len()..]);
        if before.trim_end_matches('-').ends_with(is_in_key)
            || !rest.starts_with(is_punctuation)
            || rest.starts_with('-')
        {
            continue;
        }
        let mut is_list = false;
        loop {
            let value = rest.trim_start_matches(|c| is_punctuation(c) || (is_list && c == ','));
            let skipped = &rest[..rest.len() - value.len()];
            if !value.starts_with('/') {
                break;
            }
            is_list |= skipped.contains('[');
            let is_quoted = skipped.ends_with(['"', '\'']);
            let is_end =
                |c: char| "\"'\\\n".contains(c) || (!is_quoted && (c.is_whitespace() || ",]}".contains(c)));
            let (path, after) = value.split_at(value.find(is_end).unwrap_or(value.len()));
            found.push(path.to_owned());
            rest = after;
            if !is_list {
                break;
            }
        }
    }
    found
}

fn is_punctuation(c: char) -> bool {
    c.is_whitespace() || "\"'=:[\\-".contains(c)
}

/// Returns the paths of `hostPath` and `local` volumes in manifests.
pub(super) fn volume_paths(text: &str) -> Vec<String> {
    // `path` is one of at most two fields, so it comes within the next few words.
    const MAX_WORDS: usize = 8;
    let starts = ["hostPath", "local:", "local\":"].into_iter().flat_map(|key| text.match_indices(key));
    let first_path = |(offset, _): (usize, &str)| {
        let words: Vec<_> = text[offset..].split_whitespace().take(MAX_WORDS).collect();
        paths_for_key(&words.join(" "), "path").into_iter().next()
    };
    starts.filter_map(first_path).collect()
}
