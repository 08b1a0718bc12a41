//! Converts between package records and the format-independent package data of an SBOM: URL, location and
//! properties.

use delivery_records::{Confidence, Package, PackageLayer, PackageType, UnreadableFile};
use serde::{Deserialize, Serialize};

use crate::{Bom, Purl, Runtime, ownership, release};

/// A name-value pair. SBOM formats use these for data that has no field of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Property {
    /// The name, prefixed with the defining tool and a colon.
    pub(crate) name: String,
    #[serde(default)]
    pub(crate) value: String,
}

impl Property {
    fn new(name: impl Into<String>, value: impl Into<String>) -> Self {
        Self { name: name.into(), value: value.into() }
    }
}

const LAYER_PROPERTY: &str = "bareplane:layer";
const UNREAD_PROPERTY: &str = "bareplane:unread";
const HARMLESS_PROPERTY: &str = "bareplane:harmless";

/// Encodes the fields of a package other than URL, name, version and location as properties.
pub(crate) fn package_properties(package: &Package) -> Vec<Property> {
    let layer = package.layer.as_ref().map(|layer| Property::new(LAYER_PROPERTY, layer.index.to_string()));
    let confidence = if package.confidence == Confidence::Low {
        Some(Property::new("bareplane:confidence", "low"))
    } else {
        None
    };
    let owner = package.owner.as_ref().map(|owner| Property::new("bareplane:owner", owner));
    let replace = package.replace.as_ref().map(|replace| Property::new("bareplane:replace", replace));
    [layer, confidence, owner, replace].into_iter().flatten().collect()
}

/// Encodes image-level data as properties: the layers that contain packages, and the unreadable files.
pub(crate) fn image_properties(bom: &Bom) -> Vec<Property> {
    let mut layers: Vec<_> = bom.packages.iter().filter_map(|package| package.layer.as_ref()).collect();
    layers.sort_unstable();
    layers.dedup();

    let layers = layers.into_iter().map(|layer| {
        let command = layer.created_by.as_ref().map_or_default(|command| format!(" {command}"));
        Property::new(format!("{LAYER_PROPERTY}:{}", layer.index), format!("{}{command}", layer.diff_id))
    });
    let file_properties = |name, files: &[UnreadableFile]| -> Vec<Property> {
        files
            .iter()
            .map(|file| Property::new(name, serde_json::to_string(file).unwrap_or_default()))
            .collect()
    };
    layers
        .chain(file_properties(UNREAD_PROPERTY, &bom.list.unread))
        .chain(file_properties(HARMLESS_PROPERTY, &bom.list.harmless))
        .collect()
}

/// Decodes image-level properties into layers, unreadable files, and unreadable files that are harmless.
/// Trivy's documents have only the layers.
pub(crate) fn parse_image_properties(
    properties: &[Property],
) -> (Vec<PackageLayer>, Vec<UnreadableFile>, Vec<UnreadableFile>) {
    let mut layers = Vec::new();
    let mut unread_files = Vec::new();
    let mut harmless_files = Vec::new();
    for Property { name, value } in properties {
        if name == UNREAD_PROPERTY {
            unread_files.extend(serde_json::from_str::<UnreadableFile>(value));
        } else if name == HARMLESS_PROPERTY {
            harmless_files.extend(serde_json::from_str::<UnreadableFile>(value));
        } else if let Some(index) = name.strip_prefix("bareplane:layer:").and_then(|index| index.parse().ok())
        {
            let (diff_id, command) =
                value.split_once(' ').map_or((value.as_str(), None), |(id, command)| (id, Some(command)));
            layers.push(PackageLayer { index, diff_id: diff_id.into(), created_by: command.map(Into::into) });
        } else if name == "aquasecurity:trivy:DiffID" {
            let index = u32::try_from(layers.len()).unwrap_or(u32::MAX);
            layers.push(PackageLayer { index, diff_id: value.clone(), created_by: None });
        }
    }

    (layers, unread_files, harmless_files)
}

/// A package as an SBOM declares it, in any format.
pub(crate) struct DeclaredPackage<'a> {
    /// The package URL (purl) as the SBOM spells it, not yet validated.
    pub(crate) purl: &'a str,
    /// The name that the document gives in addition to the URL, if any.
    pub(crate) name: String,
    /// The file location. Empty if the document gives none.
    pub(crate) location: String,
    /// The name and version of the source package, if the format has a field for them.
    pub(crate) source: Option<(String, String)>,
    /// Tool-specific properties.
    pub(crate) properties: &'a [Property],
    /// The distribution release of the image.
    pub(crate) distro: Option<&'a str>,
    pub(crate) layers: &'a [PackageLayer],
}

impl DeclaredPackage<'_> {
    /// Converts the declaration to a package record.
    ///
    /// # Errors
    /// Returns the reason if the URL is invalid, has no version, or has an unsupported type.
    pub(crate) fn to_package(&self) -> Result<Package, String> {
        let purl: Purl = self.purl.parse().map_err(|error: crate::InvalidPurl| error.to_string())?;
        let is_known =
            |kind: &PackageType| *kind != PackageType::Generic || Runtime::from_name(&purl.name).is_some();
        let kind = purl
            .package_type()
            .filter(is_known)
            .ok_or_else(|| format!("packages of type {} are not supported", purl.kind))?;
        let version = purl.version.clone().ok_or("no version")?;
        let epoch = purl.qualifier("epoch").filter(|epoch| *epoch != "0" && !version.contains(':'));
        let version = epoch.map_or(version.clone(), |epoch| format!("{epoch}:{version}"));

        // URL normalization loses capitals and underscores, so prefer the declared name if it matches.
        let normalized_purl = Purl::new(kind, &self.name, "");
        let is_same_name = normalized_purl.name == purl.name
            && (kind.is_distro() || normalized_purl.namespace == purl.namespace);
        let name = if is_same_name { self.name.clone() } else { purl.full_name() };
        let mut package = Package::new(kind, &name, &version, &self.location);
        self.purl.clone_into(&mut package.purl);

        if kind.is_distro() {
            let source = self
                .source
                .clone()
                .or_else(|| parse_upstream(&purl, &version))
                .or_else(|| self.trivy_source());
            (package.source_name, package.source_version) = source.unzip();
            package.distro = self.release(&purl);
        }

        package.layer = self.layer();
        package.owner = self.property("bareplane:owner").map(str::to_owned);
        package.replace = self.property("bareplane:replace").map(str::to_owned);
        if self.property("bareplane:confidence") == Some("low") {
            package.confidence = Confidence::Low;
        }
        Ok(package)
    }

    /// Returns whether this is a GitHub Action. Workflows use these, but images do not contain them.
    pub(crate) fn is_github_action(&self) -> bool {
        let is_action = |kind: &str| kind.starts_with("github-action");
        self.purl.starts_with("pkg:githubactions/")
            || self.property("syft:package:type").is_some_and(is_action)
    }

    /// Returns the distribution release from the URL's qualifiers, in any tool's spelling, or else the
    /// release of the image.
    fn release(&self, purl: &Purl) -> Option<String> {
        let image_release = self.distro.map(str::to_owned);
        // Docker Scout uses separate qualifiers for name and version.
        if let (Some(name), Some(version)) = (purl.qualifier("os_name"), purl.qualifier("os_version")) {
            return Some(release::parse_release(name, &format!("{name}-{version}")));
        }
        match purl.qualifier("distro") {
            Some(distro) if self.distro == Some(distro) => image_release,
            Some(distro) => Some(release::parse_release(&purl.namespace, distro)),
            // Some distributions, such as Wolfi, have no releases.
            None => image_release
                .or_else(|| Some(release::release_id(&purl.namespace, "")).filter(|name| !name.is_empty())),
        }
    }

    fn property(&self, name: &str) -> Option<&str> {
        self.properties.iter().find(|property| property.name == name).map(|property| property.value.as_str())
    }

    fn layer(&self) -> Option<PackageLayer> {
        let index = self.property(LAYER_PROPERTY).and_then(|index| index.parse::<u32>().ok());
        let diff_id = self.property("aquasecurity:trivy:LayerDiffID");
        let matching_layer = self
            .layers
            .iter()
            .find(|layer| Some(layer.index) == index || Some(layer.diff_id.as_str()) == diff_id);
        matching_layer.cloned()
    }

    /// Reassembles the source package's name and version from Trivy's separate properties.
    fn trivy_source(&self) -> Option<(String, String)> {
        let trivy_property = |name: &str| {
            self.property(&format!("aquasecurity:trivy:{name}")).filter(|value| !value.is_empty())
        };
        let epoch = trivy_property("SrcEpoch").filter(|epoch| *epoch != "0").map(|epoch| format!("{epoch}:"));
        let release = trivy_property("SrcRelease").map(|release| format!("-{release}"));
        let version = trivy_property("SrcVersion")?;
        Some((
            trivy_property("SrcName")?.to_owned(),
            format!("{}{version}{}", epoch.unwrap_or_default(), release.unwrap_or_default()),
        ))
    }
}

/// Encodes the source package's name and version as Trivy's properties.
pub(crate) fn trivy_source_properties(package: &Package) -> Vec<Property> {
    let (Some(name), Some(version)) = (&package.source_name, &package.source_version) else {
        return Vec::new();
    };
    let (epoch, version_and_release) = version.split_once(':').unwrap_or(("", version));
    let parts = if package.kind == PackageType::Apk { None } else { version_and_release.rsplit_once('-') };
    let (version, release) = parts.unwrap_or((version_and_release, ""));
    [("SrcName", name.as_str()), ("SrcVersion", version), ("SrcRelease", release), ("SrcEpoch", epoch)]
        .into_iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| Property::new(format!("aquasecurity:trivy:{name}"), value))
        .collect()
}

/// Parses the source package from the `upstream` qualifier: `NAME`, `NAME@VERSION` or
/// `NAME-VERSION-RELEASE.src.rpm`.
fn parse_upstream(purl: &Purl, version: &str) -> Option<(String, String)> {
    let upstream = purl.qualifier("upstream")?;
    if let Some(source) = upstream.strip_suffix(".src.rpm") {
        let (name_and_version, release) = source.rsplit_once('-')?;
        let (name, version) = name_and_version.rsplit_once('-')?;
        return Some((name.to_owned(), format!("{version}-{release}")));
    }
    let (name, version) = upstream.split_once('@').unwrap_or((upstream, version));
    Some((name.to_owned(), version.to_owned()))
}

/// Adds what other tools leave implicit: source packages, and the owners of language packages.
pub(crate) fn fill_implicit_fields(packages: &mut Vec<Package>, tools: &str) {
    fill_implicit_sources(packages, tools);
    if !tools.contains("bareplane") {
        ownership::infer_owners(packages);
        Runtime::remove_packaged(packages);
    }
}

/// Makes each distribution package that has no source its own source, because most tools omit a source of the
/// same name.
///
/// Applies only if the generating tool is known to record sources, or the document records at least one.
/// Otherwise a missing source is unknown.
fn fill_implicit_sources(packages: &mut [Package], tools: &str) {
    let tools = tools.to_lowercase();
    let records_sources = ["syft", "trivy", "bareplane"].iter().any(|tool| tools.contains(tool))
        || packages.iter().any(|package| package.source_name.is_some());
    for package in packages.iter_mut().filter(|package| records_sources && package.kind.is_distro()) {
        if package.source_name.is_none() {
            package.source_name = Some(package.name.clone());
            package.source_version = Some(package.version.clone());
        }
    }
}
