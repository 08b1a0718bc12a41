//! Locates files in the user's cache directory.

use std::env;
use std::path::{Path, PathBuf};

use crate::{Error, Result};

/// Returns the path given on the command line, else that in `variable`, else `bareplane/NAME` in the user's cache
/// directory.
///
/// # Errors
/// Fails if neither a path nor a home directory is known.
pub fn cache_path(given: Option<&Path>, variable: &str, name: &str) -> Result<PathBuf> {
    let path_in = |variable| env::var_os(variable).filter(|value| !value.is_empty()).map(PathBuf::from);
    let cache = || path_in("XDG_CACHE_HOME").or_else(|| Some(path_in("HOME")?.join(".cache")));
    let path = given.map(Path::to_owned).or_else(|| path_in(variable));
    path.or_else(|| Some(cache()?.join("bareplane").join(name))).ok_or_else(|| {
        Error::invalid(format!("locating {name}"), "HOME is not set")
            .hint(format!("name the file in {variable}"))
    })
}
