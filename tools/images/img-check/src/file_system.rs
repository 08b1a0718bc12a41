//! Reads the files of an image that the checks need, and resolves paths as a container does.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::os::unix::fs::FileExt;

use oci::{EntryKind, FileLocation, Image, LayerOutline, Limits, Overlay};

/// The files whose content is kept: archives, classes, settings, and a Java runtime's description.
const KEPT_SUFFIXES: [&str; 7] = [".jar", ".war", ".class", ".properties", ".yml", ".yaml", "/release"];
const MAX_FILE_BYTES: u64 = 1 << 30;

pub(crate) const READ: u32 = 0o4;
pub(crate) const EXECUTE: u32 = 0o1;

pub(crate) struct File {
    mode: u32,
    owner: u32,
    /// The start and the length of its content in the layer's spool; `None` if it is of no kind that is kept.
    extent: Option<(u64, u64)>,
    /// The content, once a check has needed it.
    content: OnceCell<Option<Vec<u8>>>,
}

impl File {
    /// Whether a user has a permission. The user's groups are unknown, so the file's group may be one of them.
    pub(crate) fn permits(&self, user_id: Option<u32>, permission: u32) -> bool {
        let may_own = user_id.is_none_or(|id| id == 0 || id == self.owner);
        let owner_bits = if may_own { self.mode >> 6 } else { 0 };
        let group_bits = self.mode >> 3;
        let other_bits = self.mode;
        (owner_bits | group_bits | other_bits) & permission != 0
    }
}

struct Layer {
    outline: LayerOutline,
    files: BTreeMap<Vec<u8>, File>,
    /// A temporary file with the kept contents, most of which no check reads.
    spool: std::fs::File,
}

pub(crate) struct FileSystem {
    layers: Vec<Layer>,
}

impl FileSystem {
    pub(crate) fn read(image: &Image) -> oci::Result<Self> {
        let layers = oci::par_map_layers(&image.layers, |layer| {
            let mut files = BTreeMap::new();
            let mut spool = tempfile::tempfile()?;
            let mut spool_length = 0;
            let outline = layer.walk(&Limits::default(), |entry, reader| {
                let EntryKind::File { size, mode } = entry.kind else { return Ok(()) };
                let mut extent = None;
                if size <= MAX_FILE_BYTES
                    && KEPT_SUFFIXES.iter().any(|suffix| entry.path.ends_with(suffix.as_bytes()))
                {
                    let length = std::io::copy(reader, &mut spool)?;
                    extent = Some((spool_length, length));
                    spool_length += length;
                }
                let file = File { mode, owner: entry.owner.0, extent, content: OnceCell::new() };
                files.insert(entry.path.to_owned(), file);
                Ok(())
            })?;
            Ok(Layer { outline, files, spool })
        })?;
        Ok(Self { layers })
    }

    fn locate(&self, path: &str) -> Option<FileLocation> {
        Overlay::new(self.layers.iter().map(|layer| &layer.outline)).find(path.as_bytes())
    }

    pub(crate) fn find(&self, path: &str) -> Option<&File> {
        let location = self.locate(path)?;
        self.layers.get(location.layer)?.files.get(&location.path)
    }

    pub(crate) fn content(&self, path: &str) -> Option<&[u8]> {
        let location = self.locate(path)?;
        let layer = self.layers.get(location.layer)?;
        let file = layer.files.get(&location.path)?;
        let read = || {
            let (start, length) = file.extent?;
            let mut content = vec![0; usize::try_from(length).ok()?];
            layer.spool.read_exact_at(&mut content, start).ok()?;
            Some(content)
        };
        file.content.get_or_init(read).as_deref()
    }

    /// Returns the path of a file with all links resolved.
    pub(crate) fn real_path(&self, path: &str) -> Option<String> {
        Some(format!("/{}", String::from_utf8_lossy(&self.locate(path)?.path)))
    }

    /// Returns the paths of the jars directly in a directory.
    pub(crate) fn jars_in(&self, directory: &str) -> Vec<String> {
        // A link may lead to the directory, so the name of every jar in the image is tried in it.
        let paths =
            self.layers.iter().flat_map(|layer| layer.files.keys()).map(|path| String::from_utf8_lossy(path));
        let names = paths
            .filter(|path| path.to_lowercase().ends_with(".jar"))
            .filter_map(|path| Some(path.rsplit('/').next()?.to_owned()));
        let mut jars: Vec<_> = names
            .map(|name| format!("{directory}/{name}"))
            .filter(|path| self.find(path).is_some())
            .collect();
        jars.sort();
        jars.dedup();
        jars
    }
}
