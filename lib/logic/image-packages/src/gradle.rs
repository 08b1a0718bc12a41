//! Parser for `gradle.lockfile`, and for the per-configuration lock files of Gradle before version 7.
//!
//! ```text
//! org.slf4j:slf4j-api:2.0.9=compileClasspath,runtimeClasspath
//! empty=annotationProcessor
//! ```

use delivery_records::{Package, PackageType};

use crate::{file_scan::FileScan, locked_package};

/// Returns the locked artifacts, except those that only test configurations use.
pub(crate) fn parse_lock(path: &str, text: &str) -> FileScan {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    FileScan::from_entries(path, lines.filter_map(|line| parse_line(path, line)))
}

fn parse_line(path: &str, line: &str) -> Option<Result<Package, String>> {
    let (artifact, configurations) = line.split_once('=').unwrap_or((line, ""));
    let mut configurations = configurations.split(',').filter(|name| !name.is_empty()).peekable();
    if artifact == "empty"
        || configurations.peek().is_some() && configurations.all(|name| name.to_lowercase().contains("test"))
    {
        return None;
    }

    Some(match artifact.rsplit_once(':') {
        Some((name, version)) if name.contains(':') => {
            Ok(locked_package(PackageType::Maven, name, version, path))
        }
        _ => Err(format!("not an artifact: `{}`", artifact.chars().take(80).collect::<String>())),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skips_test_only_dependencies() {
        let lock_text = "# This is a Gradle generated file\norg.slf4j:slf4j-api:2.0.9=compileClasspath,testCompileClasspath\n\
            junit:junit:4.13.2=testCompileClasspath,testRuntimeClasspath\nempty=annotationProcessor\n";
        let scan = parse_lock("gradle.lockfile", lock_text);
        assert_eq!((scan.packages.len(), scan.unread.len()), (1, 0));
        assert_eq!(scan.packages[0].purl, "pkg:maven/org.slf4j/slf4j-api@2.0.9");
        let legacy_lock_text = "org.slf4j:slf4j-api:2.0.9\nhello\n";
        let scan = parse_lock("gradle/dependency-locks/runtimeClasspath.lockfile", legacy_lock_text);
        assert_eq!((scan.packages.len(), scan.unread.len()), (1, 1));
    }
}
