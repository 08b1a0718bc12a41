//! Reads and writes an OCI image layout: a directory of blobs with an index.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use files::{AtomicFile, Attributes, Lock};
use process::Retry;
use serde_json::Value;

use crate::image_names::{REF_NAME_ANNOTATION, annotated_names};
use crate::{
    BlobStore, Descriptor, Error, Hasher, ImageSink, Index, MAX_DOCUMENT_BYTES, Result, VerifyingReader,
    parse_json, to_json,
};

pub(crate) const OCI_LAYOUT_JSON: &[u8] = br#"{"imageLayoutVersion":"1.0.0"}"#;

/// An OCI image layout: a directory with `oci-layout`, `index.json` and `blobs/ALGORITHM/HEX`.
///
/// [OCI image specification, image-layout.md](https://github.com/opencontainers/image-spec/blob/main/image-layout.md).
#[derive(Clone, Debug)]
pub struct Layout {
    directory: PathBuf,
}

impl Layout {
    /// Opens an existing layout.
    ///
    /// # Errors
    /// Fails if the directory has no `index.json`.
    pub fn open(directory: &Path) -> Result<Self> {
        let layout = Self { directory: directory.to_owned() };
        if !layout.index_file().is_file() {
            return Err(Error::Unreadable(format!(
                "{}: not an OCI layout: it has no index.json",
                directory.display()
            )));
        }
        Ok(layout)
    }

    /// Opens a layout, creating it if necessary.
    ///
    /// # Errors
    /// Fails if the directory cannot be created, or contains unrelated files.
    pub fn create(directory: &Path) -> Result<Self> {
        let layout = Self { directory: directory.to_owned() };
        if layout.index_file().is_file() {
            return Ok(layout);
        }

        fs::create_dir_all(directory).map_err(Error::io(directory))?;
        for entry in fs::read_dir(directory).map_err(Error::io(directory))? {
            let name = entry.map_err(Error::io(directory))?.file_name();
            let name = name.to_string_lossy();
            if !["blobs", "oci-layout", "index.json"].contains(&&*name) && !name.starts_with('.') {
                return Err(Error::Unreadable(format!(
                    "{}: neither an OCI layout nor empty",
                    directory.display()
                )));
            }
        }

        fs::create_dir_all(directory.join("blobs/sha256")).map_err(Error::io(directory))?;
        let _lock = layout.lock()?;
        if !layout.index_file().is_file() {
            layout.write_index(&to_json(&Index::new(Vec::new()))?)?;
        }
        Ok(layout)
    }

    /// Reads the layout's index.
    ///
    /// # Errors
    /// Fails if `index.json` cannot be read.
    pub fn index(&self) -> Result<Index> {
        Index::parse(&files::read(&self.index_file(), MAX_DOCUMENT_BYTES)?)
    }

    /// Edits `index.json` under the layout's lock. Returns whether it changed; if not, nothing is written.
    ///
    /// # Errors
    /// Fails if the index cannot be read or written, or if `edit` fails.
    pub fn edit_index(&self, edit: impl FnOnce(&mut Value) -> Result<()>) -> Result<bool> {
        let _lock = self.lock()?;
        let original_index = parse_json(&files::read(&self.index_file(), MAX_DOCUMENT_BYTES)?)?;
        let mut edited_index = original_index.clone();
        edit(&mut edited_index)?;
        if edited_index == original_index {
            return Ok(false);
        }
        self.write_index(&to_json(&edited_index)?)?;
        Ok(true)
    }

    /// Stores a blob like [`ImageSink::put`], but resumes an interrupted download. `open_at` returns the
    /// content from the given byte offset on.
    ///
    /// # Errors
    /// Same as [`ImageSink::put`]. The partial file is kept for the next run, unless it does not match the
    /// descriptor. If data from an earlier run may have caused the mismatch, the download restarts from zero.
    pub fn put_resumable(
        &self,
        blob: &Descriptor,
        mut open_at: impl FnMut(u64) -> Result<Box<dyn Read + Send>>,
    ) -> Result<()> {
        let blob_path = self.prepare_blob_file(blob)?;
        let sibling_path =
            |extension| blob_path.with_file_name(format!(".{}.{extension}", blob.digest.hex()));
        let partial_path = sibling_path("part");
        let lock_path = sibling_path("lock");
        let _lock = Lock::acquire(&lock_path)?;

        if !self.has_blob(blob)? {
            loop {
                let is_resumed = fs::metadata(&partial_path).is_ok_and(|metadata| metadata.len() > 0);
                match complete_partial_blob(&partial_path, blob, &mut open_at) {
                    Err(error @ (Error::DigestMismatch { .. } | Error::TooLarge { .. })) => {
                        files::remove(&partial_path)?;
                        if !is_resumed {
                            return Err(error);
                        }
                    }
                    Err(error) => return Err(error),
                    Ok(()) => break,
                }
            }

            fs::rename(&partial_path, &blob_path).map_err(Error::io(&blob_path))?;
            files::sync_directory(&blob_path)?;
        }

        // Removing the lock file is safe: a process that already opened it will find the complete blob.
        Ok(files::remove(&lock_path)?)
    }

    fn index_file(&self) -> PathBuf {
        self.directory.join("index.json")
    }

    fn blob_file(&self, blob: &Descriptor) -> PathBuf {
        self.directory.join(blob.digest.blob_path())
    }

    /// Returns the path of a blob and creates its parent directory.
    fn prepare_blob_file(&self, blob: &Descriptor) -> Result<PathBuf> {
        let path = self.blob_file(blob);
        let directory = path.parent().unwrap_or(&self.directory);
        fs::create_dir_all(directory).map_err(Error::io(directory))?;
        Ok(path)
    }

    fn write_index(&self, bytes: &[u8]) -> Result<()> {
        Ok(files::replace(&self.index_file(), bytes, &Attributes::mode(0o644))?)
    }

    /// Locks the layout through the `oci-layout` file, which always exists and never changes.
    fn lock(&self) -> Result<Lock> {
        let path = self.directory.join("oci-layout");
        let lock = lock_with_retries(&path)?;
        // An empty file was just created by locking it. Write in place, so that the lock stays valid.
        if fs::metadata(&path).map_err(Error::io(&path))?.len() == 0 {
            fs::write(&path, OCI_LAYOUT_JSON).map_err(Error::io(&path))?;
            fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).map_err(Error::io(&path))?;
        }
        Ok(lock)
    }
}

/// Acquires a lock that other processes hold only briefly, retrying for up to 10 seconds.
pub(crate) fn lock_with_retries(path: &Path) -> Result<Lock> {
    let retry =
        Retry::new(Duration::from_millis(20), Duration::from_millis(50)).timeout(Duration::from_secs(10));
    Ok(retry.run_if(|error| matches!(error, files::Error::Locked { .. }), || Lock::acquire(path))?)
}

/// Hashes the partial file, appends the missing bytes and verifies the result.
fn complete_partial_blob(
    partial_path: &Path,
    blob: &Descriptor,
    open_at: impl FnOnce(u64) -> Result<Box<dyn Read + Send>>,
) -> Result<()> {
    let io_error = Error::io;
    let mut file = OpenOptions::new()
        .create(true)
        .truncate(false)
        .read(true)
        .write(true)
        .open(partial_path)
        .map_err(io_error(partial_path))?;

    let mut hasher = Hasher::new(blob.digest.algorithm());
    let mut length = io::copy(&mut BufReader::with_capacity(1 << 18, &file), &mut hasher)
        .map_err(io_error(partial_path))?;
    if length > blob.size {
        length = 0;
        hasher = Hasher::new(blob.digest.algorithm());
        file.set_len(0).map_err(io_error(partial_path))?;
    }

    file.seek(SeekFrom::Start(length)).map_err(io_error(partial_path))?;
    if length < blob.size {
        // One byte more than is missing shows whether the content is too long.
        let mut remaining_content = open_at(length)?.take(blob.size - length + 1);
        let mut buffer = vec![0; 1 << 18];
        loop {
            let bytes_read = match remaining_content.read(&mut buffer) {
                Ok(0) => break,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                bytes_read => bytes_read?,
            };
            file.write_all(&buffer[..bytes_read]).map_err(io_error(partial_path))?;
            hasher.update(&buffer[..bytes_read]);
            length += bytes_read as u64;
        }
    }

    file.sync_all().map_err(io_error(partial_path))?;
    match length.cmp(&blob.size) {
        std::cmp::Ordering::Less => return Err(Error::Truncated(blob.digest.to_string())),
        std::cmp::Ordering::Greater => {
            return Err(Error::TooLarge {
                subject: blob.digest.to_string(),
                limit: "its descriptor says".into(),
            });
        }
        std::cmp::Ordering::Equal => {}
    }

    let actual_digest = hasher.finalize();
    if actual_digest == blob.digest {
        Ok(())
    } else {
        Err(Error::DigestMismatch { expected: blob.digest.clone(), found: actual_digest })
    }
}

impl BlobStore for Layout {
    fn open_blob(&self, blob: &Descriptor, offset: u64) -> Result<Box<dyn Read + Send>> {
        let path = self.blob_file(blob);
        let mut file = match File::open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(Error::Unreadable(format!(
                    "{}: not in {}",
                    blob.digest,
                    self.directory.display()
                )));
            }
            file => file.map_err(Error::io(&path))?,
        };
        file.seek(SeekFrom::Start(offset)).map_err(Error::io(&path))?;
        Ok(Box::new(file))
    }

    fn is_known_missing(&self, blob: &Descriptor) -> bool {
        matches!(self.blob_file(blob).try_exists(), Ok(false))
    }
}

impl ImageSink for Layout {
    fn has_blob(&self, blob: &Descriptor) -> Result<bool> {
        Ok(fs::metadata(self.blob_file(blob))
            .is_ok_and(|metadata| metadata.is_file() && metadata.len() == blob.size))
    }

    fn put(&self, blob: &Descriptor, content: &mut dyn Read) -> Result<()> {
        if self.has_blob(blob)? {
            return Ok(());
        }
        let mut blob_file = AtomicFile::create(&self.prepare_blob_file(blob)?, &Attributes::mode(0o644))?;
        io::copy(
            &mut BufReader::with_capacity(1 << 18, VerifyingReader::new(content, blob)),
            &mut blob_file,
        )?;
        Ok(blob_file.commit()?)
    }

    fn publish(&self, root: &Descriptor, name: Option<&str>) -> Result<()> {
        let entry = index_entry(root, name)?;
        self.edit_index(|index| {
            let manifests = manifests_mut(index)?;
            let has_same_name = |existing: &Value| {
                serde_json::from_value(existing.clone()).is_ok_and(|existing: Descriptor| {
                    annotated_names(&existing).first().map(String::as_str) == name
                })
            };
            match manifests.iter_mut().find(|existing| has_same_name(existing)) {
                Some(existing) => *existing = entry,
                None => manifests.push(entry),
            }
            Ok(())
        })
        .map(|_| ())
    }
}

/// Returns the `manifests` list of an index. A missing or null list, as Go writes it, becomes an empty one.
pub(crate) fn manifests_mut(index: &mut Value) -> Result<&mut Vec<Value>> {
    let invalid_index_error = || Error::Unreadable("index.json: `manifests` is not a list".to_owned());
    let manifests =
        index.as_object_mut().ok_or_else(invalid_index_error)?.entry("manifests").or_insert(Value::Null);
    if manifests.is_null() {
        *manifests = Value::Array(Vec::new());
    }
    manifests.as_array_mut().ok_or_else(invalid_index_error)
}

/// Builds the `index.json` entry for an image, with its name as an annotation.
pub(crate) fn index_entry(root: &Descriptor, name: Option<&str>) -> Result<Value> {
    let mut root = root.clone();
    root.annotations.retain(|key, _| key != "io.containerd.image.name" && key != REF_NAME_ANNOTATION);
    root.annotations.extend(name.map(|name| (REF_NAME_ANNOTATION.to_owned(), name.to_owned())));
    serde_json::to_value(&root).map_err(|error| Error::Unreadable(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn temp_layout() -> (tempfile::TempDir, Layout) {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::create(&dir.path().join("l")).unwrap();
        (dir, layout)
    }

    fn read_blob(layout: &Layout, blob: &Descriptor) -> Vec<u8> {
        let mut bytes = Vec::new();
        layout.open_blob(blob, 0).unwrap().read_to_end(&mut bytes).unwrap();
        bytes
    }

    #[test]
    fn put_is_atomic_and_verified() {
        let (_dir, layout) = temp_layout();
        let blob = Descriptor::from_content("text/plain", b"hello");
        assert_eq!(layout.put(&blob, &mut &b"hell"[..]).unwrap_err().code(), "truncated");
        assert_eq!(layout.put(&blob, &mut &b"HELLO"[..]).unwrap_err().code(), "digest_mismatch");
        assert!(!layout.has_blob(&blob).unwrap());
        layout.put(&blob, &mut &b"hello"[..]).unwrap();
        assert_eq!(read_blob(&layout, &blob), b"hello");
        assert_eq!(fs::read_dir(layout.directory.join("blobs/sha256")).unwrap().count(), 1);
    }

    #[test]
    fn publishing_moves_one_name_and_keeps_the_others() {
        let (_dir, layout) = temp_layout();
        let image = |text: &str| Descriptor::from_content(crate::media_type::MANIFEST, text.as_bytes());
        layout.publish(&image("a"), Some("1")).unwrap();
        layout.publish(&image("a"), Some("2")).unwrap();
        layout.publish(&image("b"), Some("1")).unwrap();

        let modified_at = fs::metadata(layout.index_file()).unwrap().modified().unwrap();
        layout.publish(&image("b"), Some("1")).unwrap();
        assert_eq!(fs::metadata(layout.index_file()).unwrap().modified().unwrap(), modified_at);

        let entries: Vec<_> = layout
            .index()
            .unwrap()
            .manifests
            .iter()
            .map(|entry| (annotated_names(entry).concat(), entry.digest.clone()))
            .collect();
        assert_eq!(entries, [("1".into(), image("b").digest), ("2".into(), image("a").digest)]);
    }

    #[test]
    fn publish_accepts_null_manifests_and_rejects_a_malformed_index() {
        let (_dir, layout) = temp_layout();
        let image = Descriptor::from_content(crate::media_type::MANIFEST, b"a");
        fs::write(layout.index_file(), r#"{"schemaVersion":2,"manifests":null}"#).unwrap();
        layout.publish(&image, Some("1")).unwrap();
        assert_eq!(layout.index().unwrap().manifests.len(), 1);
        fs::write(layout.index_file(), "[]").unwrap();
        assert_eq!(layout.publish(&image, Some("1")).unwrap_err().code(), "unreadable");
    }

    #[test]
    fn resumes_an_interrupted_blob() {
        let (_dir, layout) = temp_layout();
        let blob = Descriptor::from_content("text/plain", b"hello");
        let reader = |bytes: &'static [u8]| -> Result<Box<dyn Read + Send>> { Ok(Box::new(bytes)) };
        assert_eq!(layout.put_resumable(&blob, |_| reader(b"hel")).unwrap_err().code(), "truncated");

        let mut requested_offset = 0;
        layout
            .put_resumable(&blob, |offset| {
                requested_offset = offset;
                reader(b"lo")
            })
            .unwrap();
        assert_eq!((requested_offset, read_blob(&layout, &blob).as_slice()), (3, &b"hello"[..]));

        layout.put_resumable(&blob, |_| unreachable!("it is set")).unwrap();
        assert_eq!(fs::read_dir(layout.directory.join("blobs/sha256")).unwrap().count(), 1);

        let blob = Descriptor::from_content("text/plain", b"world");
        assert_eq!(layout.put_resumable(&blob, |_| reader(b"WORLD")).unwrap_err().code(), "digest_mismatch");
        layout.put_resumable(&blob, |_| reader(b"WO")).unwrap_err();

        let mut requested_offsets = Vec::new();
        layout
            .put_resumable(&blob, |offset| {
                requested_offsets.push(offset);
                reader(if offset == 0 { &b"world"[..] } else { &b"rld"[..] })
            })
            .unwrap();
        assert_eq!((requested_offsets, read_blob(&layout, &blob).as_slice()), (vec![2, 0], &b"world"[..]));
    }

    #[test]
    fn rejects_a_directory_with_unrelated_files() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("thesis.tex"), "").unwrap();
        assert!(Layout::create(dir.path()).is_err());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "nothing is added to it");
        assert!(Layout::open(dir.path()).is_err());
    }

    #[test]
    fn concurrent_publishes_all_succeed() {
        let (_dir, layout) = temp_layout();
        std::thread::scope(|scope| {
            for name in 0..8 {
                let layout = &layout;
                let image = Descriptor::from_content(crate::media_type::MANIFEST, &[name]);
                scope.spawn(move || layout.publish(&image, Some(&name.to_string())).unwrap());
            }
        });
        assert_eq!(layout.index().unwrap().manifests.len(), 8);
    }
}
