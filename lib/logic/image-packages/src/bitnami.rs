//! Parsers for Bitnami's metadata below `opt/bitnami`: one SPDX document per component, or a single
//! `.bitnami_components.json` in older images.

use std::collections::BTreeMap;

use delivery_records::{Package, PackageType};
use sbom::Purl;
use serde::Deserialize;

use crate::new_package;

#[derive(Deserialize)]
struct SpdxDocument {
    packages: Vec<SpdxPackage>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SpdxPackage {
    #[serde(default)]
    external_refs: Vec<ExternalRef>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ExternalRef {
    reference_locator: String,
}

/// Returns the Bitnami components in an SPDX document. Its other packages are found through their own files.
pub(crate) fn parse_spdx(path: &str, text: &[u8]) -> Result<Vec<Package>, String> {
    let document: SpdxDocument = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    let references = document.packages.iter().flat_map(|package| &package.external_refs);
    let purls = references.filter_map(|reference| reference.reference_locator.parse::<Purl>().ok());
    let components = purls.filter(|purl| purl.kind == PackageType::Bitnami.as_str());
    Ok(components.filter_map(|purl| Some(component(&purl.name, purl.version.as_deref()?, path))).collect())
}

#[derive(Deserialize)]
struct ComponentEntry {
    version: String,
}

/// Returns the components in `.bitnami_components.json`.
pub(crate) fn parse_component_list(path: &str, text: &[u8]) -> Result<Vec<Package>, String> {
    let components_by_name: BTreeMap<String, ComponentEntry> =
        serde_json::from_slice(text).map_err(|error| error.to_string())?;
    Ok(components_by_name.iter().map(|(name, entry)| component(name, &entry.version, path)).collect())
}

/// Creates a package without Bitnami's build number: `7.0.5-0` is the first build of 7.0.5, not a
/// pre-release.
fn component(name: &str, version: &str, path: &str) -> Package {
    let is_build = |build: &str| build.bytes().all(|byte| byte.is_ascii_digit());
    let version = version
        .rsplit_once('-')
        .filter(|(_, build)| is_build(build))
        .map_or(version, |(upstream, _)| upstream);
    new_package(PackageType::Bitnami, name, version, path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strips_the_build_number_in_both_formats() {
        let document = br#"{"spdxVersion":"SPDX-2.3","packages":[
            {"name":"etcd","externalRefs":[{"referenceType":"purl","referenceLocator":"pkg:bitnami/etcd@3.5.9-2?arch=amd64"}]},
            {"name":"x","externalRefs":[{"referenceType":"purl","referenceLocator":"pkg:golang/example.com/x@v1.0.0"}]},
            {"name":"y"}]}"#;
        let component_list_json =
            br#"{"etcd":{"arch":"amd64","distro":"debian-11","type":"NAMI","version":"3.5.9-2"}}"#;
        for packages in [parse_spdx("x", document), parse_component_list("x", component_list_json)] {
            let purls: Vec<_> = packages.unwrap().into_iter().map(|package| package.purl).collect();
            assert_eq!(purls, ["pkg:bitnami/etcd@3.5.9"]);
        }
    }
}
