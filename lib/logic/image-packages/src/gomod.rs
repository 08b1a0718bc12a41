//! What a project of Go wants: `go.mod`, and `go.sum`, which has the checksums of what was fetched.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use image_records::Package;
use records::PackageType;
use version::Scheme;

use crate::{golang, wanted};

/// The modules `go.mod` requires, with those that stand in for them. From Go 1.17 on
/// that is all there are; of older ones `go.sum` tells the rest.
pub(crate) fn required(path: &str, text: &str) -> Result<Vec<Package>, String> {
    let (mut packages, mut replaced) = (Vec::new(), Vec::new());
    let (mut module, mut block) = (None, None);
    for line in text.lines() {
        let line = line.split("//").next().unwrap_or_default().trim();
        let mut words = line.split_whitespace().map(|word| word.trim_matches('"')).peekable();
        let word = match block {
            Some(_) if line == ")" => {
                block = None;
                continue;
            }
            Some(word) => word,
            None => words.next().unwrap_or_default(),
        };
        if words.peek() == Some(&"(") {
            block = Some(word);
            continue;
        }
        match (word, words.collect::<Vec<_>>().as_slice()) {
            ("module", [name]) => module = Some((*name).to_owned()),
            ("require", [name, version]) => packages.push(wanted(PackageType::Golang, name, version, path)),
            ("replace", rule) => {
                let mut sides = rule.split(|word| *word == "=>").map(<[&str]>::to_vec);
                replaced.extend(sides.next().zip(sides.next()));
            }
            _ => {}
        }
    }
    match module.as_deref() {
        None => return Err("not a go.mod: it has no module".to_owned()),
        // Go's own library, which comes with Go.
        Some("std" | "cmd") => return Ok(Vec::new()),
        Some(_) => {}
    }
    for (old, new) in &replaced {
        let (Some(old_name), Some(new_name)) = (old.first(), new.first()) else { continue };
        let fits = |package: &&mut Package| {
            package.name == *old_name && old.get(1).is_none_or(|version| package.version == *version)
        };
        for package in packages.iter_mut().filter(fits) {
            let confidence = package.confidence;
            *package = golang::replacement(package, new_name, new.get(1).copied());
            package.confidence = confidence;
        }
    }
    Ok(packages)
}

/// The newest of each module that `go.sum` knows; of others Go has read no more than `go.mod`.
pub(crate) fn fetched(path: &str, text: &str) -> Result<Vec<Package>, String> {
    let mut newest: BTreeMap<&str, &str> = BTreeMap::new();
    for line in text.lines().filter(|line| !line.trim().is_empty()) {
        let mut words = line.split_whitespace();
        let (Some(name), Some(version), Some(sum)) = (words.next(), words.next(), words.next()) else {
            return Err(format!("not a go.sum: `{}`", line.chars().take(80).collect::<String>()));
        };
        if !sum.starts_with("h1:") || version.ends_with("/go.mod") {
            continue;
        }
        let known = newest.entry(name).or_insert(version);
        if Scheme::Golang.compare(known, version).is_ok_and(Ordering::is_lt) {
            *known = version;
        }
    }
    Ok(newest.into_iter().map(|(name, version)| wanted(PackageType::Golang, name, version, path)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(packages: Result<Vec<Package>, String>) -> Vec<String> {
        packages.unwrap().iter().map(|package| format!("{}@{}", package.name, package.version)).collect()
    }

    #[test]
    fn what_is_required_is_wanted_or_what_stands_in_for_it() {
        let text = "module example.com/app\n\ngo 1.21\n\nrequire github.com/a/b v1.2.3 // indirect\n\
            require (\n\tgithub.com/c/d v0.1.0\n\texample.com/e v1.0.0\n)\n\
            exclude github.com/a/b v1.0.0\n\
            replace (\n\tgithub.com/c/d => github.com/fork/d v0.1.1\n\texample.com/e v1.0.0 => ../e\n)\n";
        assert_eq!(
            names(required("go.mod", text)),
            ["github.com/a/b@v1.2.3", "github.com/fork/d@v0.1.1", "example.com/e@(devel)"]
        );
        assert_eq!(names(required("go.mod", "module std\nrequire golang.org/x/net v0.1.0\n")), [""; 0]);
        assert!(required("go.mod", "hello\n").is_err());
    }

    #[test]
    fn of_all_checksums_the_newest_module_counts() {
        let text = "github.com/a/b v1.9.0 h1:x=\ngithub.com/a/b v1.10.0 h1:x=\n\
            github.com/a/b v1.11.0/go.mod h1:x=\n";
        assert_eq!(names(fetched("go.sum", text)), ["github.com/a/b@v1.10.0"]);
        assert!(fetched("go.sum", "hello\n").is_err());
    }
}
