//! Indexes a container image by applying its layers in order.

use std::io::Read;

use cluster_records::AuditTargetKind;
use oci::{Entry, Image, Limits};

use super::{Node, NodeKind, System, max_file_bytes};

/// Path prefixes of the files that rules may read. Their contents are stored in memory.
const STORED_PREFIXES: [&str; 29] = [
    "boot/config-",
    "etc/",
    "usr/etc/",
    "lib/systemd/",
    "lib/modprobe.d/",
    "lib/sysctl.d/",
    "run/",
    "usr/lib/os-release",
    "usr/lib/modprobe.d/",
    "usr/lib/group",
    "usr/lib/pam.d/",
    "usr/lib/passwd",
    "usr/lib/sysctl.d/",
    "usr/lib/systemd/",
    "usr/local/lib/",
    "usr/sbin/sshd",
    "usr/bin/sshd",
    "usr/local/sbin/sshd",
    "usr/share/authselect/",
    "usr/share/crypto-policies/",
    "usr/share/distro-info/",
    "usr/share/systemd/",
    "var/lib/dpkg/status",
    "lib/apk/db/",
    "usr/lib/apk/db/",
    "var/lib/rpm/",
    "usr/lib/sysimage/rpm/",
    "usr/share/rpm/",
    "var/lib/rpmmanifest/",
];
/// Path suffixes of further files whose contents are stored.
const STORED_SUFFIXES: [&str; 5] =
    [".list", "/.ssh/authorized_keys", "/config", "/modules.builtin", "/modules.dep"];

impl System {
    /// Indexes the file system that a container of this image would see.
    pub(crate) fn from_image(image: &Image) -> oci::Result<Self> {
        let layers = oci::par_map_layers(&image.layers, |layer| {
            let mut entries = Vec::new();
            layer.walk(&Limits::default(), |entry, content| {
                let path = String::from_utf8_lossy(entry.path).into_owned();
                entries.push((path.clone(), read_change(entry, &path, content)?));
                Ok(())
            })?;
            Ok(entries)
        })?;

        let mut system = Self::new(AuditTargetKind::Image, None);
        for entries in layers {
            system.apply_layer(entries);
        }
        Ok(system)
    }

    /// Applies a layer to the index. Whiteouts come first, since they affect only lower layers.
    fn apply_layer(&mut self, entries: Vec<(String, LayerChange)>) {
        for (path, change) in &entries {
            match change {
                LayerChange::Whiteout => {
                    self.nodes.remove(path);
                    self.clear_directory(path);
                }
                LayerChange::OpaqueDirectory(_) => self.clear_directory(path),
                _ => {}
            }
        }

        for (path, change) in entries {
            let node = match change {
                LayerChange::Whiteout => continue,
                LayerChange::Add(node) | LayerChange::OpaqueDirectory(node) => node,
                LayerChange::HardLink(target) => match self.nodes.get(&target) {
                    Some(node) => node.clone(),
                    None => continue,
                },
            };

            if !matches!(node.kind, NodeKind::Directory) {
                self.clear_directory(&path);
            }

            // A layer need not have entries for the directories above its files.
            for (end, _) in path.rmatch_indices('/') {
                if self.nodes.contains_key(&path[..end]) {
                    break;
                }
                let directory = Node { kind: NodeKind::Directory, mode: 0o755, owner: (0, 0) };
                self.nodes.insert(path[..end].to_owned(), directory);
            }
            if !path.is_empty() {
                self.nodes.insert(path, node);
            }
        }
    }

    /// Removes all entries below a directory.
    fn clear_directory(&mut self, directory: &str) {
        let prefix = if directory.is_empty() { String::new() } else { format!("{directory}/") };
        let descendants = self.nodes.range(prefix.clone()..).map(|(path, _)| path);
        let descendants: Vec<_> = descendants.take_while(|path| path.starts_with(&prefix)).cloned().collect();
        for path in descendants {
            self.nodes.remove(&path);
        }
    }
}

/// The effect of one layer entry on its path.
enum LayerChange {
    Add(Node),
    HardLink(String),
    Whiteout,
    /// A directory that hides the contents it has in lower layers.
    OpaqueDirectory(Node),
}

fn read_change(entry: &Entry<'_>, path: &str, content: &mut impl Read) -> oci::Result<LayerChange> {
    let decode_lossy = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let node = |kind| Node { kind, mode: entry.mode, owner: entry.owner };
    Ok(match entry.kind {
        oci::EntryKind::File { size, .. } => {
            let should_store = size <= max_file_bytes(path)
                && (STORED_PREFIXES.iter().any(|prefix| path.starts_with(prefix))
                    || STORED_SUFFIXES.iter().any(|suffix| path.ends_with(suffix)));
            let mut bytes = Vec::new();
            if should_store {
                content.take(size).read_to_end(&mut bytes)?;
            }
            LayerChange::Add(node(NodeKind::File(should_store.then(|| bytes.into()))))
        }
        oci::EntryKind::Directory => LayerChange::Add(node(NodeKind::Directory)),
        oci::EntryKind::Symlink { target } => LayerChange::Add(node(NodeKind::Link(decode_lossy(target)))),
        oci::EntryKind::HardLink { target } => LayerChange::HardLink(decode_lossy(target)),
        oci::EntryKind::Special => LayerChange::Add(node(NodeKind::Special)),
        oci::EntryKind::Whiteout => LayerChange::Whiteout,
        oci::EntryKind::Opaque => LayerChange::OpaqueDirectory(node(NodeKind::Directory)),
    })
}

#[cfg(test)]
mod tests {
    use hardening::Files;

    use super::*;

    #[test]
    fn lists_a_directory_that_has_no_entry_in_its_layer() {
        let mut system = System::new(AuditTargetKind::Image, None);
        let file = Node { kind: NodeKind::File(None), mode: 0o440, owner: (0, 0) };
        system.apply_layer(vec![("etc/sudoers.d/ops".to_owned(), LayerChange::Add(file))]);
        assert_eq!(system.glob("/etc/sudoers.d/*"), ["/etc/sudoers.d/ops"]);
    }
}
