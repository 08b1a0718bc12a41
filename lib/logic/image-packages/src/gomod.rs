//! Parsers for `go.mod`, and for `go.sum`, which has the checksums of downloaded modules.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use delivery_records::{Package, PackageType};
use version::Scheme;

use crate::{golang, locked_package};

/// Returns the modules that `go.mod` requires, with replacements applied. From Go 1.17 on, the list is
/// complete; for older projects, `go.sum` has the rest.
pub(crate) fn parse_go_mod(path: &str, text: &str) -> Result<Vec<Package>, String> {
    let mut packages = Vec::new();
    let mut replacements = Vec::new();
    let mut module = None;
    let mut block = None;
    for line in text.lines() {
        let line = line.split("//").next().unwrap_or_default().trim();
        let mut tokens = line.split_whitespace().map(|word| word.trim_matches('"')).peekable();
        let directive = match block {
            Some(_) if line == ")" => {
                block = None;
                continue;
            }
            Some(directive) => directive,
            None => tokens.next().unwrap_or_default(),
        };

        if tokens.peek() == Some(&"(") {
            block = Some(directive);
            continue;
        }

        match (directive, tokens.collect::<Vec<_>>().as_slice()) {
            ("module", [name]) => module = Some((*name).to_owned()),
            ("require", [name, version]) => {
                packages.push(locked_package(PackageType::Golang, name, version, path));
            }
            ("replace", rule) => {
                let mut sides = rule.split(|directive| *directive == "=>").map(<[&str]>::to_vec);
                replacements.extend(sides.next().zip(sides.next()));
            }
            _ => {}
        }
    }

    match module.as_deref() {
        None => return Err("not a go.mod: it has no module".to_owned()),
        // The modules of the Go distribution itself.
        Some("std" | "cmd") => return Ok(Vec::new()),
        Some(_) => {}
    }

    for (replaced_module, replacement_module) in &replacements {
        let (Some(old_name), Some(new_name)) = (replaced_module.first(), replacement_module.first()) else {
            continue;
        };
        let is_replaced = |package: &&mut Package| {
            package.name == *old_name
                && replaced_module.get(1).is_none_or(|version| package.version == *version)
        };
        for package in packages.iter_mut().filter(is_replaced) {
            let confidence = package.confidence;
            *package = golang::apply_replacement(package, new_name, replacement_module.get(1).copied());
            package.confidence = confidence;
        }
    }

    Ok(packages)
}

/// Returns the newest version of each module in `go.sum`. Skips versions of which Go downloaded only
/// `go.mod`.
pub(crate) fn parse_go_sum(path: &str, text: &str) -> Result<Vec<Package>, String> {
    let mut newest_versions: BTreeMap<&str, &str> = BTreeMap::new();
    for line in text.lines().filter(|line| !line.trim().is_empty()) {
        let mut columns = line.split_whitespace();
        let (Some(name), Some(version), Some(checksum)) = (columns.next(), columns.next(), columns.next())
        else {
            return Err(format!("not a go.sum: `{}`", line.chars().take(80).collect::<String>()));
        };
        if !checksum.starts_with("h1:") || version.ends_with("/go.mod") {
            continue;
        }
        let newest_version = newest_versions.entry(name).or_insert(version);
        if Scheme::Golang.compare(newest_version, version).is_ok_and(Ordering::is_lt) {
            *newest_version = version;
        }
    }

    Ok(newest_versions
        .into_iter()
        .map(|(name, version)| locked_package(PackageType::Golang, name, version, path))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(packages: Result<Vec<Package>, String>) -> Vec<String> {
        packages.unwrap().iter().map(|package| format!("{}@{}", package.name, package.version)).collect()
    }

    #[test]
    fn lists_required_modules_with_replacements_applied() {
        let go_mod_text = "module example.com/app\n\ngo 1.21\n\nrequire github.com/a/b v1.2.3 // indirect\n\
            require (\n\tgithub.com/c/d v0.1.0\n\texample.com/e v1.0.0\n)\n\
            exclude github.com/a/b v1.0.0\n\
            replace (\n\tgithub.com/c/d => github.com/fork/d v0.1.1\n\texample.com/e v1.0.0 => ../e\n)\n";
        assert_eq!(
            names(parse_go_mod("go.mod", go_mod_text)),
            ["github.com/a/b@v1.2.3", "github.com/fork/d@v0.1.1", "example.com/e@(devel)"]
        );
        assert_eq!(names(parse_go_mod("go.mod", "module std\nrequire golang.org/x/net v0.1.0\n")), [""; 0]);
        assert!(parse_go_mod("go.mod", "hello\n").is_err());
    }

    #[test]
    fn takes_the_newest_version_from_go_sum() {
        let go_sum_text = "github.com/a/b v1.9.0 h1:x=\ngithub.com/a/b v1.10.0 h1:x=\n\
            github.com/a/b v1.11.0/go.mod h1:x=\n";
        assert_eq!(names(parse_go_sum("go.sum", go_sum_text)), ["github.com/a/b@v1.10.0"]);
        assert!(parse_go_sum("go.sum", "hello\n").is_err());
    }
}
