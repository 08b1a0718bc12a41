//! Finds the programs of the running host.

use std::ffi::OsStr;
use std::path::PathBuf;

/// The directories in which programs are looked for, in order.
#[derive(Clone, Debug)]
pub struct SearchPath(pub Vec<PathBuf>);

impl SearchPath {
    /// Takes the value of `PATH`, and adds the system's directories, which sudo's `secure_path` may lack.
    pub fn with_system_directories(path: Option<&OsStr>) -> Self {
        let system = ["/usr/bin", "/usr/sbin", "/sbin"].map(PathBuf::from);
        Self(path.iter().flat_map(std::env::split_paths).chain(system).collect())
    }

    /// Returns the path of a program; `None` if it is not installed.
    pub fn find(&self, name: &str) -> Option<PathBuf> {
        self.0.iter().map(|directory| directory.join(name)).find(|path| path.is_file())
    }
}
