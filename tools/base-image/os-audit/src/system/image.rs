//! Images, layer by layer.

use std::io::Read;

use base_image_records::AuditTargetKind;
use oci::{Entry, Image, Limits};

use super::{Kind, Node, System, limit_bytes};

/// Where files are that somebody may ask for.
const KEPT: [&str; 20] = [
    "etc/",
    "usr/etc/",
    "lib/systemd/",
    "lib/modprobe.d/",
    "lib/sysctl.d/",
    "run/",
    "usr/lib/os-release",
    "usr/lib/modprobe.d/",
    "usr/lib/sysctl.d/",
    "usr/lib/systemd/",
    "usr/local/lib/",
    "usr/sbin/sshd",
    "usr/share/distro-info/",
    "var/lib/dpkg/status",
    "lib/apk/db/",
    "usr/lib/apk/db/",
    "var/lib/rpm/",
    "usr/lib/sysimage/rpm/",
    "usr/share/rpm/",
    "var/lib/rpmmanifest/",
];
/// The same, by how their paths end.
const KEPT_NAMES: [&str; 3] = ["/.ssh/authorized_keys", "/modules.builtin", "/modules.dep"];

impl System {
    /// What a container of this image would see.
    pub(crate) fn image(image: &Image) -> oci::Result<Self> {
        let layers = oci::par_map_layers(&image.layers, |layer| {
            let mut entries = Vec::new();
            layer.walk(&Limits::default(), |entry, content| {
                let path = String::from_utf8_lossy(entry.path).into_owned();
                entries.push((path.clone(), change(entry, &path, content)?));
                Ok(())
            })?;
            Ok(entries)
        })?;
        let mut system = Self::new(AuditTargetKind::Image, None);
        for entries in layers {
            system.put(entries);
        }
        Ok(system)
    }

    /// Puts a layer on what is there: what it takes away goes first.
    fn put(&mut self, entries: Vec<(String, Change)>) {
        for (path, change) in &entries {
            match change {
                Change::Gone => {
                    self.nodes.remove(path);
                    self.empty(path);
                }
                Change::Emptied(_) => self.empty(path),
                _ => {}
            }
        }
        for (path, change) in entries {
            let node = match change {
                Change::Gone => continue,
                Change::There(node) | Change::Emptied(node) => node,
                Change::Same(target) => match self.nodes.get(&target) {
                    Some(node) => node.clone(),
                    None => continue,
                },
            };
            if !matches!(node.kind, Kind::Directory) {
                self.empty(&path);
            }
            if !path.is_empty() {
                self.nodes.insert(path, node);
            }
        }
    }

    /// Takes away what is in a directory.
    fn empty(&mut self, folder: &str) {
        let first = if folder.is_empty() { String::new() } else { format!("{folder}/") };
        let inside = self.nodes.range(first.clone()..).map(|(path, _)| path);
        let inside: Vec<_> = inside.take_while(|path| path.starts_with(&first)).cloned().collect();
        for path in inside {
            self.nodes.remove(&path);
        }
    }
}

/// What a layer does at a path.
enum Change {
    There(Node),
    /// Another name of a file.
    Same(String),
    Gone,
    /// A directory; what lower layers have inside is gone.
    Emptied(Node),
}

fn change(entry: &Entry<'_>, path: &str, content: &mut impl Read) -> oci::Result<Change> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let node = |kind| Node { kind, mode: entry.mode, owner: entry.owner };
    Ok(match entry.kind {
        oci::EntryKind::File { size, .. } => {
            let is_kept = size <= limit_bytes(path)
                && (KEPT.iter().any(|kept| path.starts_with(kept))
                    || KEPT_NAMES.iter().any(|name| path.ends_with(name)));
            let mut kept = Vec::new();
            if is_kept {
                content.take(size).read_to_end(&mut kept)?;
            }
            Change::There(node(Kind::File(is_kept.then(|| kept.into()))))
        }
        oci::EntryKind::Directory => Change::There(node(Kind::Directory)),
        oci::EntryKind::Symlink { target } => Change::There(node(Kind::Link(text(target)))),
        oci::EntryKind::HardLink { target } => Change::Same(text(target)),
        oci::EntryKind::Special => Change::There(node(Kind::Special)),
        oci::EntryKind::Whiteout => Change::Gone,
        oci::EntryKind::Opaque => Change::Emptied(node(Kind::Directory)),
    })
}
