//! Resolves paths in the merged file system of an image's layers.

use crate::outline::{FILE_TYPE, HIDES_LOWER, LINK_TYPE, LayerOutline, TYPE_MASK, path_hash};

/// The maximum number of links followed for one path, as in the Linux kernel.
const MAX_LINKS_FOLLOWED: usize = 40;

/// The merged view of an image's layers, with whiteouts applied.
///
/// The rules are those of the
/// [OCI image specification, layer.md](https://github.com/opencontainers/image-spec/blob/main/layer.md).
#[derive(Clone, Debug)]
pub struct Overlay<'a> {
    layers: Vec<&'a LayerOutline>,
}

/// The layer and path that hold the content of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileLocation {
    /// The layer index; 0 is the bottom layer.
    pub layer: usize,
    /// The path of the entry with the content in that layer.
    pub path: Vec<u8>,
}

impl<'a> Overlay<'a> {
    /// Creates an overlay from the outlines of the layers, lowest first.
    pub fn new(layers: impl IntoIterator<Item = &'a LayerOutline>) -> Self {
        Self { layers: layers.into_iter().collect() }
    }

    /// Returns whether the entry at `path` in `layer` is visible in the merged file system: no higher layer
    /// replaces or removes it or one of its parent directories.
    pub fn is_visible(&self, layer: usize, path: &[u8]) -> bool {
        let (hash, ancestors) = path_and_ancestor_hashes(path);
        self.layers
            .iter()
            .skip(layer + 1)
            .all(|higher| higher.flags(hash) == 0 && !hides_any(higher, &ancestors))
    }

    /// Finds the file at `path`, following links as from inside the image. Returns `None` if there is no such
    /// file.
    pub fn find(&self, path: &[u8]) -> Option<FileLocation> {
        let mut links_followed = 0;
        self.resolve(self.layers.len(), path, &mut links_followed)
    }

    /// Finds the file that a hard link in `layer` refers to: the file at `target` when that layer was
    /// created. Returns `None` if there was none.
    pub fn resolve_hard_link(&self, layer: usize, target: &[u8]) -> Option<FileLocation> {
        let mut links_followed = 0;
        // A layer that moves a file may link to a path that it also deletes.
        let location = self.resolve((layer + 1).min(self.layers.len()), target, &mut links_followed);
        location.or_else(|| self.resolve(layer.min(self.layers.len()), target, &mut links_followed))
    }

    /// Returns the topmost of the lowest `layer_count` layers with a visible entry at `path`, and the entry's
    /// type.
    fn topmost_entry(&self, layer_count: usize, path: &[u8]) -> Option<(usize, u64)> {
        let (hash, ancestors) = path_and_ancestor_hashes(path);
        for (layer, outline) in self.layers[..layer_count].iter().enumerate().rev() {
            let flags = outline.flags(hash);
            if flags & TYPE_MASK != 0 {
                return Some((layer, flags & TYPE_MASK));
            }
            if flags & HIDES_LOWER != 0 || hides_any(outline, &ancestors) {
                return None;
            }
        }

        None
    }

    /// Resolves `path` to a file, using only the lowest `layer_count` layers.
    fn resolve(&self, layer_count: usize, path: &[u8], links_followed: &mut usize) -> Option<FileLocation> {
        let mut resolved_path = Vec::new();
        let mut pending_components: Vec<Vec<u8>> = reversed_components(path);
        while let Some(component) = pending_components.pop() {
            if component == b".." {
                resolved_path.truncate(resolved_path.iter().rposition(|&byte| byte == b'/').unwrap_or(0));
                continue;
            }

            let parent_len = resolved_path.len();
            if parent_len > 0 {
                resolved_path.push(b'/');
            }

            resolved_path.extend_from_slice(&component);
            let Some((layer, LINK_TYPE)) = self.topmost_entry(layer_count, &resolved_path) else { continue };
            let (target, is_hard) = self.layers[layer].link(path_hash(&resolved_path))?;
            *links_followed += 1;
            if *links_followed > MAX_LINKS_FOLLOWED {
                return None;
            }
            if is_hard {
                return if pending_components.is_empty() {
                    self.follow_hard_link(layer, target, links_followed)
                } else {
                    None
                };
            }

            resolved_path.truncate(if target.starts_with(b"/") { 0 } else { parent_len });
            pending_components.extend(reversed_components(target));
        }

        // A layer built from bare paths may store a file under a symlinked directory, such as `lib/x` over
        // `lib -> usr/lib`. Try the unresolved path too.
        let file_at = |path: &[u8]| match self.topmost_entry(layer_count, path)? {
            (layer, FILE_TYPE) => Some(FileLocation { layer, path: path.to_owned() }),
            _ => None,
        };
        file_at(&resolved_path).or_else(|| file_at(path))
    }

    fn follow_hard_link(
        &self,
        layer: usize,
        target: &[u8],
        links_followed: &mut usize,
    ) -> Option<FileLocation> {
        self.resolve(layer + 1, target, links_followed)
            .or_else(|| self.resolve(layer, target, links_followed))
    }
}

/// Returns the hash of a path and the hashes of its ancestors, including the root.
fn path_and_ancestor_hashes(path: &[u8]) -> (u64, Vec<u64>) {
    let slashes = path.iter().enumerate().filter(|(_, byte)| **byte == b'/');
    let ancestors =
        slashes.map(|(end, _)| path_hash(&path[..end])).chain((!path.is_empty()).then(|| path_hash(b"")));
    (path_hash(path), ancestors.collect())
}

fn hides_any(outline: &LayerOutline, directories: &[u64]) -> bool {
    directories.iter().any(|directory| outline.flags(*directory) & HIDES_LOWER != 0)
}

fn reversed_components(path: &[u8]) -> Vec<Vec<u8>> {
    let components = path.split(|&byte| byte == b'/').filter(|name| !matches!(*name, b"" | b"."));
    components.rev().map(<[u8]>::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::{Entry, EntryKind, Limits};
    use crate::outline::OutlineBuilder;

    fn outline(entries: &[(&str, EntryKind<'_>)]) -> LayerOutline {
        let mut builder = OutlineBuilder::new(&Limits::default());
        for (path, kind) in entries {
            builder
                .add(&Entry {
                    path: path.as_bytes(),
                    kind: *kind,
                    mode: 0o644,
                    owner: (0, 0),
                    capabilities: &[],
                })
                .unwrap();
        }

        builder.finish()
    }

    const FILE_ENTRY: EntryKind<'_> = EntryKind::File { size: 1, mode: 0o644 };

    fn symlink(target: &str) -> EntryKind<'_> {
        EntryKind::Symlink { target: target.as_bytes() }
    }

    fn hard_link(target: &str) -> EntryKind<'_> {
        EntryKind::HardLink { target: target.as_bytes() }
    }

    fn locate(overlay: &Overlay<'_>, path: &str) -> Option<(usize, String)> {
        overlay.find(path.as_bytes()).map(|found| (found.layer, String::from_utf8(found.path).unwrap()))
    }

    #[test]
    fn whiteouts_opaque_directories_and_replacements_hide_lower_entries() {
        let base_layer = outline(&[
            ("a/b/c", FILE_ENTRY),
            ("d", FILE_ENTRY),
            ("e/f", FILE_ENTRY),
            ("g", FILE_ENTRY),
            ("h/i", FILE_ENTRY),
        ]);

        let top_layer = outline(&[
            ("a/b", EntryKind::Whiteout),
            ("d", EntryKind::Directory),
            ("e", EntryKind::Opaque),
            ("e/f2", FILE_ENTRY),
            ("h", EntryKind::Directory),
        ]);
        let overlay = Overlay::new([&base_layer, &top_layer]);
        let visibility = ["a/b/c", "d", "e/f", "g", "h/i"].map(|path| overlay.is_visible(0, path.as_bytes()));
        assert_eq!(visibility, [false, false, false, true, true]);
        assert_eq!(locate(&overlay, "e/f2"), Some((1, "e/f2".into())));
        assert_eq!(locate(&overlay, "e/f"), None);
        assert_eq!(locate(&overlay, "h/i"), Some((0, "h/i".into())));
    }

    #[test]
    fn replacing_a_directory_with_a_file_hides_its_content() {
        let base_layer = outline(&[("a/b", FILE_ENTRY)]);
        let top_layer = outline(&[("a", FILE_ENTRY)]);
        assert!(!Overlay::new([&base_layer, &top_layer]).is_visible(0, b"a/b"));
        // If a higher layer recreates the directory, only the new content is visible.
        let third_layer = outline(&[("a", EntryKind::Directory), ("a/c", FILE_ENTRY)]);
        let overlay = Overlay::new([&base_layer, &top_layer, &third_layer]);
        assert_eq!((locate(&overlay, "a/b"), locate(&overlay, "a")), (None, None));
        assert_eq!(locate(&overlay, "a/c"), Some((2, "a/c".into())));
    }

    #[test]
    fn the_whole_root_can_be_opaque() {
        let base_layer = outline(&[("a", FILE_ENTRY)]);
        let top_layer = outline(&[("", EntryKind::Opaque), ("b", FILE_ENTRY)]);
        let overlay = Overlay::new([&base_layer, &top_layer]);
        assert!(!overlay.is_visible(0, b"a") && overlay.is_visible(1, b"b"));
        assert_eq!(locate(&overlay, "a"), None);
    }

    #[test]
    fn a_whiteout_does_not_affect_its_own_layer() {
        let base_layer = outline(&[("a/b", FILE_ENTRY)]);
        let top_layer =
            outline(&[("a", EntryKind::Whiteout), ("a", EntryKind::Directory), ("a/c", FILE_ENTRY)]);
        let overlay = Overlay::new([&base_layer, &top_layer]);
        assert_eq!((locate(&overlay, "a/b"), locate(&overlay, "a/c")), (None, Some((1, "a/c".into()))));
    }

    #[test]
    fn links_are_followed_inside_the_image() {
        let base_layer = outline(&[
            ("usr/lib/os-release", FILE_ENTRY),
            ("etc/os-release", symlink("../usr/lib/os-release")),
            ("lib", symlink("usr/lib")),
            ("up", symlink("../../../../usr/lib/os-release")),
            ("loop", symlink("loop")),
        ]);

        let top_layer =
            outline(&[("usr/lib/os-release", FILE_ENTRY), ("lib/x", FILE_ENTRY), ("abs", symlink("/lib"))]);
        let overlay = Overlay::new([&base_layer, &top_layer]);
        for path in ["etc/os-release", "lib/os-release", "abs/os-release", "up", "/etc/../lib/./os-release"] {
            assert_eq!(locate(&overlay, path), Some((1, "usr/lib/os-release".into())), "{path}");
        }

        assert_eq!(locate(&overlay, "lib/x"), Some((1, "lib/x".into())));
        assert_eq!(
            (locate(&overlay, "loop"), locate(&overlay, "loop/x"), locate(&overlay, "lib")),
            (None, None, None)
        );
    }

    #[test]
    fn a_hard_link_refers_to_the_file_as_of_its_own_layer() {
        let base_layer = outline(&[("a", FILE_ENTRY)]);
        let middle_layer = outline(&[("b", hard_link("a")), ("a", EntryKind::Whiteout)]);
        let top_layer = outline(&[("a", FILE_ENTRY), ("c", hard_link("b"))]);
        let overlay = Overlay::new([&base_layer, &middle_layer, &top_layer]);
        assert_eq!(locate(&overlay, "b"), Some((0, "a".into())));
        assert_eq!(locate(&overlay, "c"), Some((0, "a".into())));
        assert_eq!(overlay.resolve_hard_link(1, b"a"), Some(FileLocation { layer: 0, path: b"a".to_vec() }));
        assert_eq!(overlay.resolve_hard_link(1, b"none"), None);
    }

    #[test]
    fn an_outline_round_trips_through_bytes() {
        let original_outline = outline(&[
            ("a", FILE_ENTRY),
            ("b", hard_link("a")),
            ("c", symlink("/x")),
            ("d", EntryKind::Opaque),
            ("a", symlink("c")),
        ]);
        let bytes = original_outline.to_bytes();
        assert_eq!(LayerOutline::from_bytes(&bytes).unwrap(), original_outline);

        for length in 0..bytes.len() {
            assert!(LayerOutline::from_bytes(&bytes[..length]).is_err());
        }
        assert!(LayerOutline::from_bytes(&[&bytes[..], b"x"].concat()).is_err());
    }
}
