//! Maps files to the distribution packages that installed them.

use std::collections::HashMap;

/// The owning package of each file, according to a layer's package databases.
#[derive(Debug, Default)]
pub(crate) struct FileOwners {
    package_names: Vec<String>,
    owner_by_path_hash: HashMap<u64, u32>,
}

impl FileOwners {
    /// Starts the file list of a package. Later calls to [`FileOwners::add`] belong to it.
    pub(crate) fn start_package(&mut self, name: &str) {
        self.package_names.push(name.to_owned());
    }

    pub(crate) fn add(&mut self, dir: &[u8], name: &[u8]) {
        let owner = u32::try_from(self.package_names.len()).unwrap_or(u32::MAX).saturating_sub(1);
        self.owner_by_path_hash.insert(path_hash(&[dir, b"/", name]), owner);
    }

    /// Returns the name of the package that installed a file.
    pub(crate) fn owner_of(&self, path: &[u8]) -> Option<&str> {
        let owner = *self.owner_by_path_hash.get(&path_hash(&[path]))?;
        self.package_names.get(owner as usize).map(String::as_str)
    }
}

/// Hashes a path with FNV-1a, ignoring a leading `/`, `./` or `usr/`.
///
/// `/lib/x`, `usr/lib/x` and `./lib/x` are the same file if `/lib` links to `/usr/lib`, and other systems do
/// not have both.
fn path_hash(parts: &[&[u8]]) -> u64 {
    let bytes = parts.iter().flat_map(|part| part.iter().copied());
    let mut path = bytes.skip_while(|byte| matches!(byte, b'/' | b'.')).peekable();
    let mut hash = Fnv1a::default();
    for &prefix_byte in b"usr/" {
        if path.next_if_eq(&prefix_byte).is_none() {
            break;
        }
        hash.update(prefix_byte);
        if prefix_byte == b'/' {
            hash = Fnv1a::default();
        }
    }

    for byte in path {
        hash.update(byte);
    }
    hash.0
}

struct Fnv1a(u64);

impl Default for Fnv1a {
    fn default() -> Self {
        Self(0xcbf2_9ce4_8422_2325)
    }
}

impl Fnv1a {
    fn update(&mut self, byte: u8) {
        self.0 = (self.0 ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_owner_for_any_spelling_of_a_path() {
        let mut owners = FileOwners::default();
        owners.start_package("python3-six");
        owners.add(b"/usr/lib/python3", b"six.py");
        owners.start_package("libc6");
        owners.add(b"/lib/x86_64-linux-gnu", b"libc.so.6");
        owners.add(b"", b"usrc");
        assert_eq!(owners.owner_of(b"usr/lib/python3/six.py"), Some("python3-six"));
        assert_eq!(owners.owner_of(b"lib/python3/six.py"), Some("python3-six"));
        assert_eq!(owners.owner_of(b"usr/lib/x86_64-linux-gnu/libc.so.6"), Some("libc6"));
        assert_eq!(owners.owner_of(b"usrc"), Some("libc6"));
        assert_eq!(owners.owner_of(b"usr/lib/python3/seven.py"), None);
    }
}
