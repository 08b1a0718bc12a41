//! Parser for the manifest of a chiselled Ubuntu: JSON lines, compressed with zstd. It names no source packages.

use std::collections::HashSet;
use std::io::Read;

use delivery_records::{Package, PackageType};
use sbom::Purl;
use serde::Deserialize;

use crate::owners::FileOwners;

const MAX_MANIFEST_BYTES: u64 = 128 << 20;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Line {
    kind: String,
    name: String,
    version: String,
    arch: String,
    /// `PACKAGE_SLICE`, in a line of the kind `content`.
    slice: String,
    path: String,
}

pub(crate) fn parse_manifest(
    path: &str,
    content: &[u8],
    owners: &mut FileOwners,
) -> Result<Vec<Package>, String> {
    let mut text = Vec::new();
    let read = zstd::Decoder::new(content)
        .and_then(|decoder| decoder.take(MAX_MANIFEST_BYTES).read_to_end(&mut text));
    if read.map_err(|error| error.to_string())? as u64 == MAX_MANIFEST_BYTES {
        return Err(format!("unpacks to more than {} MiB", MAX_MANIFEST_BYTES >> 20));
    }

    let mut packages = Vec::new();
    for line in serde_json::Deserializer::from_slice(&text).into_iter() {
        let line: Line = line.map_err(|error| error.to_string())?;
        match line.kind.as_str() {
            "package" if line.name.is_empty() || line.version.is_empty() => {
                return Err("a package without name or version".to_owned());
            }
            "package" => {
                let purl =
                    Purl::new(PackageType::Deb, &line.name, &line.version).with_qualifier("arch", &line.arch);
                packages.push(Package {
                    purl: purl.to_string(),
                    ..Package::new(PackageType::Deb, &line.name, &line.version, path)
                });
            }
            "content" => {
                owners.start_package(line.slice.split('_').next().unwrap_or_default());
                owners.add(b"", line.path.trim_start_matches('/').as_bytes());
            }
            _ => {}
        }
    }

    Ok(packages)
}

/// Removes the manifest's packages that a dpkg status lists too, with their sources. Some images have both.
pub(crate) fn remove_duplicates(packages: &mut Vec<Package>) {
    let debs =
        packages.iter().filter(|package| package.kind == PackageType::Deb && package.source_name.is_some());
    let listed: HashSet<_> = debs.map(|package| (package.name.clone(), package.version.clone())).collect();
    packages.retain(|package| {
        package.kind != PackageType::Deb
            || package.source_name.is_some()
            || !listed.contains(&(package.name.clone(), package.version.clone()))
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_packages_and_the_owners_of_files() {
        let lines = br#"{"jsonwall":"1.0","schema":"1.0","count":4}
{"kind":"content","slice":"libssl3t64_libs","path":"/usr/lib/libssl.so.3"}
{"kind":"package","name":"libssl3t64","version":"3.0.13-0ubuntu3.4","sha256":"00","arch":"amd64"}
{"kind":"slice","name":"libssl3t64_libs"}
"#;
        let manifest = zstd::encode_all(&lines[..], 1).unwrap();
        let mut owners = FileOwners::default();
        let packages = parse_manifest("manifest.wall", &manifest, &mut owners).unwrap();
        assert_eq!(
            packages.iter().map(|it| &*it.purl).collect::<Vec<_>>(),
            ["pkg:deb/libssl3t64@3.0.13-0ubuntu3.4?arch=amd64"]
        );
        assert_eq!(owners.owner_of(b"usr/lib/libssl.so.3"), Some("libssl3t64"));
        assert!(parse_manifest("manifest.wall", &manifest[..manifest.len() - 1], &mut owners).is_err());
    }
}
