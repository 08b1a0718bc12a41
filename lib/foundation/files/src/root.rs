//! Resolves paths inside another root directory, for `--root DIR`.

use std::fs;
use std::path::{Component, Path, PathBuf};

use crate::{Error, PathContext, Result};

/// Resolves `path` inside the directory `root`, following symbolic links as a process in a `chroot` would.
///
/// Neither the file nor its directories need to exist.
///
/// # Errors
/// [`Error::OutsideRoot`] after forty links, which indicates a loop; otherwise an I/O error.
pub fn resolve_in_root(root: &Path, path: &Path) -> Result<PathBuf> {
    let mut resolved_path = PathBuf::new();
    let mut remaining_components: Vec<PathBuf> = reversed_components(path);
    let mut link_count = 0;
    while let Some(component) = remaining_components.pop() {
        if component.as_os_str() == ".." {
            resolved_path.pop();
            continue;
        }

        let candidate_path = root.join(&resolved_path).join(&component);
        match fs::symlink_metadata(&candidate_path) {
            Ok(metadata) if metadata.is_symlink() => {
                link_count += 1;
                if link_count > 40 {
                    return Err(Error::OutsideRoot { path: path.to_owned(), root: root.to_owned() });
                }
                let target = fs::read_link(&candidate_path).with_path(&candidate_path)?;
                if target.is_absolute() {
                    resolved_path = PathBuf::new();
                }
                remaining_components.extend(reversed_components(&target));
            }
            Ok(_) => resolved_path.push(component),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => resolved_path.push(component),
            Err(error) => return Err(error).with_path(&candidate_path),
        }
    }

    Ok(root.join(resolved_path))
}

/// Like [`resolve_in_root`], but does not follow a link in the last component.
///
/// # Errors
/// As [`resolve_in_root`]; also [`Error::OutsideRoot`] if the path has no file name.
pub fn resolve_in_root_no_follow(root: &Path, path: &Path) -> Result<PathBuf> {
    let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
        return Err(Error::OutsideRoot { path: path.to_owned(), root: root.to_owned() });
    };
    Ok(resolve_in_root(root, parent)?.join(name))
}

/// Returns the components of a path in reverse order, without `.` and `/`.
fn reversed_components(path: &Path) -> Vec<PathBuf> {
    let names = path.components().filter_map(|component| match component {
        Component::Normal(name) => Some(PathBuf::from(name)),
        Component::ParentDir => Some(PathBuf::from("..")),
        _ => None,
    });
    names.collect::<Vec<_>>().into_iter().rev().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn absolute_link_resolves_inside_the_root() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("usr/etc")).unwrap();
        symlink("/usr/etc", root.path().join("etc")).unwrap();
        assert_eq!(
            resolve_in_root(root.path(), Path::new("/etc/hosts")).unwrap(),
            root.path().join("usr/etc/hosts")
        );
    }

    #[test]
    fn parent_components_cannot_escape_the_root() {
        let root = tempfile::tempdir().unwrap();
        symlink("../../../..", root.path().join("up")).unwrap();
        assert_eq!(resolve_in_root(root.path(), Path::new("up/../../etc")).unwrap(), root.path().join("etc"));
    }

    #[test]
    fn no_follow_returns_the_path_of_the_link() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("usr/etc")).unwrap();
        symlink("/usr/etc", root.path().join("etc")).unwrap();
        symlink("/dev/null", root.path().join("usr/etc/x")).unwrap();
        assert_eq!(
            resolve_in_root_no_follow(root.path(), Path::new("/etc/x")).unwrap(),
            root.path().join("usr/etc/x")
        );
    }

    #[test]
    fn rejects_a_symlink_loop() {
        let root = tempfile::tempdir().unwrap();
        symlink("b", root.path().join("a")).unwrap();
        symlink("a", root.path().join("b")).unwrap();
        assert!(matches!(resolve_in_root(root.path(), Path::new("a")), Err(Error::OutsideRoot { .. })));
    }
}
