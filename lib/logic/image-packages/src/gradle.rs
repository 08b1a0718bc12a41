//! What a project of Gradle wants: `gradle.lockfile`, and the files of one configuration
//! each that Gradle wrote before version 7.
//!
//! ```text
//! org.slf4j:slf4j-api:2.0.9=compileClasspath,runtimeClasspath
//! empty=annotationProcessor
//! ```

use image_records::Package;
use records::PackageType;

use crate::{told::Told, wanted};

/// The artifacts it wants, but for those of tests alone.
pub(crate) fn lock(path: &str, text: &str) -> Told {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    Told::listed(path, lines.filter_map(|line| artifact(path, line)))
}

fn artifact(path: &str, line: &str) -> Option<Result<Package, String>> {
    let (artifact, users) = line.split_once('=').unwrap_or((line, ""));
    let mut users = users.split(',').filter(|user| !user.is_empty()).peekable();
    if artifact == "empty" || users.peek().is_some() && users.all(|user| user.to_lowercase().contains("test"))
    {
        return None;
    }
    Some(match artifact.rsplit_once(':') {
        Some((name, version)) if name.contains(':') => Ok(wanted(PackageType::Maven, name, version, path)),
        _ => Err(format!("not an artifact: `{}`", artifact.chars().take(80).collect::<String>())),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_tests_alone_use_is_not_wanted() {
        let text = "# This is a Gradle generated file\norg.slf4j:slf4j-api:2.0.9=compileClasspath,testCompileClasspath\n\
            junit:junit:4.13.2=testCompileClasspath,testRuntimeClasspath\nempty=annotationProcessor\n";
        let told = lock("gradle.lockfile", text);
        assert_eq!((told.packages.len(), told.unread.len()), (1, 0));
        assert_eq!(told.packages[0].purl, "pkg:maven/org.slf4j/slf4j-api@2.0.9");
        let old = "org.slf4j:slf4j-api:2.0.9\nhello\n";
        let told = lock("gradle/dependency-locks/runtimeClasspath.lockfile", old);
        assert_eq!((told.packages.len(), told.unread.len()), (1, 1));
    }
}
