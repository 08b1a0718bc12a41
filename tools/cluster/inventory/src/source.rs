//! Locates the platform document when Ansible runs the program.

use std::env;
use std::path::{Path, PathBuf};

use cli::{Error, Input};

/// Finds the document: in `BAREPLANE_PLATFORM`, next to the script, or in the working directory. Ansible
/// cannot pass a path as an argument.
pub(crate) fn find_document() -> cli::Result<Input> {
    if let Some(path) = platform_options::path_from_environment() {
        return Ok(Input::File(path));
    }

    let script_path = env::args_os().next().map_or_default(PathBuf::from);
    // Look next to the symbolic link, not next to its target.
    let sibling_path = script_path.parent().unwrap_or(Path::new("")).join("platform.yaml");
    if script_path.components().count() > 1 && sibling_path.exists() {
        return Ok(Input::File(sibling_path));
    }

    let in_working_dir = PathBuf::from("platform.yaml");
    if in_working_dir.exists() {
        return Ok(Input::File(in_working_dir));
    }

    let reason =
        "no platform document: set BAREPLANE_PLATFORM, or put platform.yaml here or beside this script";
    Err(Error::invalid("looking for the platform document", reason))
}
