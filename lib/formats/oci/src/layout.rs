//! An OCI layout: a folder of blobs, and an index of what they are.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use files::{AtomicFile, Attributes, Lock};
use serde_json::Value;

use crate::named::{REF_NAME, names};
use crate::{
    DOCUMENT_BYTES, Descriptor, Error, Hasher, Index, Result, Sink, Store, Verified, to_edit, to_json,
};

/// What `oci-layout` holds.
pub(crate) const VERSION: &[u8] = br#"{"imageLayoutVersion":"1.0.0"}"#;

/// A folder with `oci-layout`, `index.json` and `blobs/ALGORITHM/HEX`.
///
/// [OCI image specification, image-layout.md](https://github.com/opencontainers/image-spec/blob/main/image-layout.md).
#[derive(Clone, Debug)]
pub struct Layout {
    folder: PathBuf,
}

impl Layout {
    /// An existing layout.
    ///
    /// # Errors
    /// Fails if the folder is none.
    pub fn open(folder: &Path) -> Result<Self> {
        let layout = Self { folder: folder.to_owned() };
        if !layout.index_file().is_file() {
            return Err(Error::Unreadable(format!(
                "{}: not an OCI layout: it has no index.json",
                folder.display()
            )));
        }
        Ok(layout)
    }

    /// A layout that is made if there is none.
    ///
    /// # Errors
    /// Fails if the folder cannot be made, or holds something else.
    pub fn create(folder: &Path) -> Result<Self> {
        let layout = Self { folder: folder.to_owned() };
        if layout.index_file().is_file() {
            return Ok(layout);
        }
        fs::create_dir_all(folder).map_err(Error::io(folder))?;
        for entry in fs::read_dir(folder).map_err(Error::io(folder))? {
            let name = entry.map_err(Error::io(folder))?.file_name();
            let name = name.to_string_lossy();
            if !["blobs", "oci-layout", "index.json"].contains(&&*name) && !name.starts_with('.') {
                return Err(Error::Unreadable(format!(
                    "{}: neither an OCI layout nor empty",
                    folder.display()
                )));
            }
        }
        fs::create_dir_all(folder.join("blobs/sha256")).map_err(Error::io(folder))?;
        let _lock = layout.lock()?;
        if !layout.index_file().is_file() {
            layout.write_index(&to_json(&Index::new(Vec::new()))?)?;
        }
        Ok(layout)
    }

    /// What is in it.
    ///
    /// # Errors
    /// Fails if `index.json` cannot be read.
    pub fn index(&self) -> Result<Index> {
        Index::parse(&files::read(&self.index_file(), DOCUMENT_BYTES)?)
    }

    /// Changes `index.json`, alone among all who do so through here. Tells
    /// whether anything changed; if not, nothing is written.
    ///
    /// # Errors
    /// Fails if it cannot be read or written, or `edit` fails.
    pub fn edit_index(&self, edit: impl FnOnce(&mut Value) -> Result<()>) -> Result<bool> {
        let _lock = self.lock()?;
        let before = to_edit(&files::read(&self.index_file(), DOCUMENT_BYTES)?)?;
        let mut after = before.clone();
        edit(&mut after)?;
        if after == before {
            return Ok(false);
        }
        self.write_index(&to_json(&after)?)?;
        Ok(true)
    }

    /// Puts a blob there as [`Sink::put`] does, but goes on where a run before
    /// was cut off: `content` is asked for what comes after so many bytes.
    ///
    /// # Errors
    /// As [`Sink::put`]; what is there by then is kept for the next run,
    /// unless it is not what the descriptor says. If that may be the fault of what
    /// a run before has left, it begins anew.
    pub fn resume(
        &self,
        blob: &Descriptor,
        mut content: impl FnMut(u64) -> Result<Box<dyn Read + Send>>,
    ) -> Result<()> {
        let target = self.place(blob)?;
        let beside = |ending| target.with_file_name(format!(".{}.{ending}", blob.digest.hex()));
        let (part, lock) = (beside("part"), beside("lock"));
        let _held = Lock::acquire(&lock)?;
        if !self.has(blob)? {
            loop {
                let goes_on = fs::metadata(&part).is_ok_and(|left| left.len() > 0);
                match go_on(&part, blob, &mut content) {
                    Err(error @ (Error::DigestMismatch { .. } | Error::TooLarge { .. })) => {
                        files::remove(&part)?;
                        if !goes_on {
                            return Err(error);
                        }
                    }
                    Err(error) => return Err(error),
                    Ok(()) => break,
                }
            }
            fs::rename(&part, &target).map_err(Error::io(&target))?;
            files::sync_directory(&target)?;
        }
        // Who opened it before finds the blob whole when it gets the lock.
        Ok(files::remove(&lock)?)
    }

    fn index_file(&self) -> PathBuf {
        self.folder.join("index.json")
    }

    fn path_of(&self, blob: &Descriptor) -> PathBuf {
        self.folder.join(blob.digest.place())
    }

    /// Where a blob goes; its folder is there.
    fn place(&self, blob: &Descriptor) -> Result<PathBuf> {
        let path = self.path_of(blob);
        let folder = path.parent().unwrap_or(&self.folder);
        fs::create_dir_all(folder).map_err(Error::io(folder))?;
        Ok(path)
    }

    fn write_index(&self, bytes: &[u8]) -> Result<()> {
        Ok(files::replace(&self.index_file(), bytes, &Attributes::mode(0o644))?)
    }

    /// The lock of `oci-layout`, which is always there and never changes.
    fn lock(&self) -> Result<Lock> {
        let path = self.folder.join("oci-layout");
        let lock = hold(&path)?;
        // Made by the lock itself: the same file has to get its content.
        if fs::metadata(&path).map_err(Error::io(&path))?.len() == 0 {
            fs::write(&path, VERSION).map_err(Error::io(&path))?;
            fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).map_err(Error::io(&path))?;
        }
        Ok(lock)
    }
}

/// Takes a lock that others hold for moments.
pub(crate) fn hold(path: &Path) -> Result<Lock> {
    let mut tries = 0;
    loop {
        match Lock::acquire(path) {
            Err(files::Error::Locked { .. }) if tries < 200 => thread::sleep(Duration::from_millis(50)),
            taken => return Ok(taken?),
        }
        tries += 1;
    }
}

/// Reads what is there of a blob, and adds what is missing.
fn go_on(
    part: &Path,
    blob: &Descriptor,
    content: impl FnOnce(u64) -> Result<Box<dyn Read + Send>>,
) -> Result<()> {
    let at = Error::io;
    let mut file = OpenOptions::new()
        .create(true)
        .truncate(false)
        .read(true)
        .write(true)
        .open(part)
        .map_err(at(part))?;
    let mut hasher = Hasher::new(blob.digest.algorithm());
    let mut length =
        io::copy(&mut BufReader::with_capacity(1 << 18, &file), &mut hasher).map_err(at(part))?;
    if length > blob.size {
        (length, hasher) = (0, Hasher::new(blob.digest.algorithm()));
        file.set_len(0).map_err(at(part))?;
    }
    file.seek(SeekFrom::Start(length)).map_err(at(part))?;
    if length < blob.size {
        let mut content = content(length)?.take(blob.size - length + 1);
        let mut buffer = vec![0; 1 << 18];
        loop {
            let read = match content.read(&mut buffer) {
                Ok(0) => break,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                read => read?,
            };
            file.write_all(&buffer[..read]).map_err(at(part))?;
            hasher.update(&buffer[..read]);
            length += read as u64;
        }
    }
    file.sync_all().map_err(at(part))?;
    match length.cmp(&blob.size) {
        std::cmp::Ordering::Less => return Err(Error::Truncated(blob.digest.to_string())),
        std::cmp::Ordering::Greater => {
            return Err(Error::TooLarge {
                what: blob.digest.to_string(),
                limit: "its descriptor says".into(),
            });
        }
        std::cmp::Ordering::Equal => {}
    }
    let found = hasher.digest();
    if found == blob.digest {
        Ok(())
    } else {
        Err(Error::DigestMismatch { expected: blob.digest.clone(), found })
    }
}

impl Store for Layout {
    fn blob(&self, blob: &Descriptor, offset: u64) -> Result<Box<dyn Read + Send>> {
        let path = self.path_of(blob);
        let mut file = match File::open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(Error::Unreadable(format!("{}: not in {}", blob.digest, self.folder.display())));
            }
            file => file.map_err(Error::io(&path))?,
        };
        file.seek(SeekFrom::Start(offset)).map_err(Error::io(&path))?;
        Ok(Box::new(file))
    }

    fn lacks(&self, blob: &Descriptor) -> bool {
        matches!(self.path_of(blob).try_exists(), Ok(false))
    }
}

impl Sink for Layout {
    fn has(&self, blob: &Descriptor) -> Result<bool> {
        Ok(fs::metadata(self.path_of(blob)).is_ok_and(|found| found.is_file() && found.len() == blob.size))
    }

    fn put(&self, blob: &Descriptor, content: &mut dyn Read) -> Result<()> {
        if self.has(blob)? {
            return Ok(());
        }
        let mut draft = AtomicFile::create(&self.place(blob)?, &Attributes::mode(0o644))?;
        io::copy(&mut BufReader::with_capacity(1 << 18, Verified::new(content, blob)), &mut draft)?;
        Ok(draft.commit()?)
    }

    fn publish(&self, root: &Descriptor, name: Option<&str>) -> Result<()> {
        let entry = entry(root, name)?;
        self.edit_index(|index| {
            let manifests = manifests(index)?;
            let same = |there: &Value| {
                serde_json::from_value(there.clone())
                    .is_ok_and(|there: Descriptor| names(&there).first().map(String::as_str) == name)
            };
            match manifests.iter_mut().find(|there| same(there)) {
                Some(there) => *there = entry,
                None => manifests.push(entry),
            }
            Ok(())
        })
        .map(|_| ())
    }
}

/// What `index.json` names; Go writes null for nothing.
pub(crate) fn manifests(index: &mut Value) -> Result<&mut Vec<Value>> {
    let wrong = || Error::Unreadable("index.json: `manifests` is not a list".to_owned());
    let list = index.as_object_mut().ok_or_else(wrong)?.entry("manifests").or_insert(Value::Null);
    if list.is_null() {
        *list = Value::Array(Vec::new());
    }
    list.as_array_mut().ok_or_else(wrong)
}

/// An image as an index names it.
pub(crate) fn entry(root: &Descriptor, name: Option<&str>) -> Result<Value> {
    let mut root = root.clone();
    root.annotations.retain(|key, _| key != "io.containerd.image.name" && key != REF_NAME);
    root.annotations.extend(name.map(|name| (REF_NAME.to_owned(), name.to_owned())));
    serde_json::to_value(&root).map_err(|error| Error::Unreadable(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout() -> (tempfile::TempDir, Layout) {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::create(&dir.path().join("l")).unwrap();
        (dir, layout)
    }

    fn read(layout: &Layout, blob: &Descriptor) -> Vec<u8> {
        let mut bytes = Vec::new();
        layout.blob(blob, 0).unwrap().read_to_end(&mut bytes).unwrap();
        bytes
    }

    #[test]
    fn a_blob_is_there_whole_or_not_at_all() {
        let (_dir, layout) = layout();
        let blob = Descriptor::of("text/plain", b"hello");
        assert_eq!(layout.put(&blob, &mut &b"hell"[..]).unwrap_err().word(), "truncated");
        assert_eq!(layout.put(&blob, &mut &b"HELLO"[..]).unwrap_err().word(), "digest_mismatch");
        assert!(!layout.has(&blob).unwrap());
        layout.put(&blob, &mut &b"hello"[..]).unwrap();
        assert_eq!(read(&layout, &blob), b"hello");
        assert_eq!(fs::read_dir(layout.folder.join("blobs/sha256")).unwrap().count(), 1);
    }

    #[test]
    fn a_name_is_moved_to_the_new_image_and_another_one_stays() {
        let (_dir, layout) = layout();
        let image = |text: &str| Descriptor::of(crate::media_type::MANIFEST, text.as_bytes());
        layout.publish(&image("a"), Some("1")).unwrap();
        layout.publish(&image("a"), Some("2")).unwrap();
        layout.publish(&image("b"), Some("1")).unwrap();
        let written = fs::metadata(layout.index_file()).unwrap().modified().unwrap();
        layout.publish(&image("b"), Some("1")).unwrap();
        assert_eq!(fs::metadata(layout.index_file()).unwrap().modified().unwrap(), written);
        let there: Vec<_> = layout
            .index()
            .unwrap()
            .manifests
            .iter()
            .map(|one| (names(one).concat(), one.digest.clone()))
            .collect();
        assert_eq!(there, [("1".into(), image("b").digest), ("2".into(), image("a").digest)]);
    }

    #[test]
    fn a_layout_of_others_takes_an_image_or_says_why_not() {
        let (_dir, layout) = layout();
        let image = Descriptor::of(crate::media_type::MANIFEST, b"a");
        fs::write(layout.index_file(), r#"{"schemaVersion":2,"manifests":null}"#).unwrap();
        layout.publish(&image, Some("1")).unwrap();
        assert_eq!(layout.index().unwrap().manifests.len(), 1);
        fs::write(layout.index_file(), "[]").unwrap();
        assert_eq!(layout.publish(&image, Some("1")).unwrap_err().word(), "unreadable");
    }

    #[test]
    fn a_blob_goes_on_where_it_was_cut_off() {
        let (_dir, layout) = layout();
        let blob = Descriptor::of("text/plain", b"hello");
        let give = |bytes: &'static [u8]| -> Result<Box<dyn Read + Send>> { Ok(Box::new(bytes)) };
        assert_eq!(layout.resume(&blob, |_| give(b"hel")).unwrap_err().word(), "truncated");
        let mut asked = 0;
        layout
            .resume(&blob, |from| {
                asked = from;
                give(b"lo")
            })
            .unwrap();
        assert_eq!((asked, read(&layout, &blob).as_slice()), (3, &b"hello"[..]));
        layout.resume(&blob, |_| unreachable!("it is set")).unwrap();
        assert_eq!(fs::read_dir(layout.folder.join("blobs/sha256")).unwrap().count(), 1);

        let blob = Descriptor::of("text/plain", b"world");
        assert_eq!(layout.resume(&blob, |_| give(b"WORLD")).unwrap_err().word(), "digest_mismatch");
        layout.resume(&blob, |_| give(b"WO")).unwrap_err();
        let mut asked = Vec::new();
        layout
            .resume(&blob, |from| {
                asked.push(from);
                give(if from == 0 { &b"world"[..] } else { &b"rld"[..] })
            })
            .unwrap();
        assert_eq!((asked, read(&layout, &blob).as_slice()), (vec![2, 0], &b"world"[..]));
    }

    #[test]
    fn a_folder_of_something_else_does_not_become_a_layout() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("thesis.tex"), "").unwrap();
        assert!(Layout::create(dir.path()).is_err());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "nothing is added to it");
        assert!(Layout::open(dir.path()).is_err());
    }

    #[test]
    fn many_may_publish_at_once() {
        let (_dir, layout) = layout();
        thread::scope(|scope| {
            for name in 0..8 {
                let layout = &layout;
                let image = Descriptor::of(crate::media_type::MANIFEST, &[name]);
                scope.spawn(move || layout.publish(&image, Some(&name.to_string())).unwrap());
            }
        });
        assert_eq!(layout.index().unwrap().manifests.len(), 8);
    }
}
