//! The default location of the vulnerability database, which vulndb-build writes and img-scan reads.

use std::env;
use std::path::{Path, PathBuf};

use cli::{Error, Result};

/// Returns the path given on the command line, else `$BAREPLANE_VULNDB`, else `bareplane/vulns.db` in the
/// user's cache directory.
///
/// # Errors
/// Fails if neither a path nor a home directory is known.
pub fn database_path(given: Option<&Path>) -> Result<PathBuf> {
    let variable = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let cache_dir = || variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")));
    let path = given.map(Path::to_owned).or_else(|| variable("BAREPLANE_VULNDB"));
    path.or_else(|| Some(cache_dir()?.join("bareplane/vulns.db"))).ok_or_else(|| {
        Error::invalid("locating the database", "HOME is not set").hint("name its file in BAREPLANE_VULNDB")
    })
}
