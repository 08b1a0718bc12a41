//! What Bitnami puts into its images, below `opt/bitnami`: an SPDX document beside each
//! component, and in older images one list of all, `.bitnami_components.json`.

use std::collections::BTreeMap;

use image_records::Package;
use records::PackageType;
use sbom::Purl;
use serde::Deserialize;

use crate::package;

#[derive(Deserialize)]
struct Document {
    packages: Vec<Described>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Described {
    #[serde(default)]
    external_refs: Vec<Reference>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Reference {
    reference_locator: String,
}

/// The components of a document. What else it names is found where it is.
pub(crate) fn described(path: &str, text: &[u8]) -> Result<Vec<Package>, String> {
    let document: Document = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    let references = document.packages.iter().flat_map(|package| &package.external_refs);
    let purls = references.filter_map(|reference| reference.reference_locator.parse::<Purl>().ok());
    let own = purls.filter(|purl| purl.kind == PackageType::Bitnami.as_str());
    Ok(own.filter_map(|purl| Some(component(&purl.name, purl.version.as_deref()?, path))).collect())
}

#[derive(Deserialize)]
struct Listed {
    version: String,
}

/// The components of a list.
pub(crate) fn listed(path: &str, text: &[u8]) -> Result<Vec<Package>, String> {
    let list: BTreeMap<String, Listed> = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    Ok(list.iter().map(|(name, listed)| component(name, &listed.version, path)).collect())
}

/// `7.0.5-0` is Bitnami's first build of 7.0.5, not something before it.
fn component(name: &str, version: &str, path: &str) -> Package {
    let is_build = |build: &str| build.bytes().all(|byte| byte.is_ascii_digit());
    let version =
        version.rsplit_once('-').filter(|(_, build)| is_build(build)).map_or(version, |(own, _)| own);
    package(PackageType::Bitnami, name, version, path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_name_components_without_the_number_of_their_build() {
        let document = br#"{"spdxVersion":"SPDX-2.3","packages":[
            {"name":"etcd","externalRefs":[{"referenceType":"purl","referenceLocator":"pkg:bitnami/etcd@3.5.9-2?arch=amd64"}]},
            {"name":"x","externalRefs":[{"referenceType":"purl","referenceLocator":"pkg:golang/example.com/x@v1.0.0"}]},
            {"name":"y"}]}"#;
        let list = br#"{"etcd":{"arch":"amd64","distro":"debian-11","type":"NAMI","version":"3.5.9-2"}}"#;
        for packages in [described("x", document), listed("x", list)] {
            let purls: Vec<_> = packages.unwrap().into_iter().map(|package| package.purl).collect();
            assert_eq!(purls, ["pkg:bitnami/etcd@3.5.9"]);
        }
    }
}
