//! Reads the files of an image that the checks need, and resolves paths as a container does.

use std::collections::BTreeMap;
use std::io::Read;

use oci::{EntryKind, FileLocation, Image, LayerOutline, Limits, Overlay};

/// The files whose content is kept: archives, classes, settings, and a Java runtime's description.
const KEPT_SUFFIXES: [&str; 7] = [".jar", ".war", ".class", ".properties", ".yml", ".yaml", "/release"];
const MAX_FILE_BYTES: u64 = 1 << 30;

pub(crate) const READ: u32 = 0o4;
pub(crate) const EXECUTE: u32 = 0o1;

pub(crate) struct File {
    mode: u32,
    owner: u32,
    /// `None` if the file is of no kind that is kept.
    pub(crate) content: Option<Vec<u8>>,
}

impl File {
    /// Whether a user has a permission. The user's groups are unknown, so the file's group may be one of them.
    pub(crate) fn permits(&self, user_id: Option<u32>, permission: u32) -> bool {
        let may_own = user_id.is_none_or(|id| id == 0 || id == self.owner);
        (self.mode | self.mode >> 3 | if may_own { self.mode >> 6 } else { 0 }) & permission != 0
    }
}

pub(crate) struct FileSystem {
    layers: Vec<(LayerOutline, BTreeMap<Vec<u8>, File>)>,
}

impl FileSystem {
    pub(crate) fn read(image: &Image) -> oci::Result<Self> {
        let layers = oci::par_map_layers(&image.layers, |layer| {
            let mut files = BTreeMap::new();
            let outline = layer.walk(&Limits::default(), |entry, reader| {
                let EntryKind::File { size, mode } = entry.kind else { return Ok(()) };
                let mut content = None;
                if size <= MAX_FILE_BYTES
                    && KEPT_SUFFIXES.iter().any(|suffix| entry.path.ends_with(suffix.as_bytes()))
                {
                    reader.read_to_end(content.insert(Vec::new()))?;
                }
                files.insert(entry.path.to_owned(), File { mode, owner: entry.owner.0, content });
                Ok(())
            })?;
            Ok((outline, files))
        })?;
        Ok(Self { layers })
    }

    fn locate(&self, path: &str) -> Option<FileLocation> {
        Overlay::new(self.layers.iter().map(|(outline, _)| outline)).find(path.as_bytes())
    }

    pub(crate) fn find(&self, path: &str) -> Option<&File> {
        let location = self.locate(path)?;
        self.layers.get(location.layer)?.1.get(&location.path)
    }

    pub(crate) fn content(&self, path: &str) -> Option<&[u8]> {
        self.find(path)?.content.as_deref()
    }

    /// Returns the path of a file with all links resolved.
    pub(crate) fn real_path(&self, path: &str) -> Option<String> {
        Some(format!("/{}", String::from_utf8_lossy(&self.locate(path)?.path)))
    }

    /// Returns the paths of the jars directly in a directory.
    pub(crate) fn jars_in(&self, directory: &str) -> Vec<String> {
        let paths =
            self.layers.iter().flat_map(|(_, files)| files.keys()).map(|path| String::from_utf8_lossy(path));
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
