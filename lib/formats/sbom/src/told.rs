//! What a document tells of a package, whoever wrote it, and what is made of it.

use image_records::{Confidence, Package, PackageLayer, UnreadableFile};
use records::PackageType;
use serde::{Deserialize, Serialize};

use crate::{Bom, Purl, release};

/// A name and a value, as documents carry what they have no field for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Property {
    /// The name, with the one who gave it before a colon.
    pub(crate) name: String,
    /// The value.
    #[serde(default)]
    pub(crate) value: String,
}

impl Property {
    fn new(name: impl Into<String>, value: impl Into<String>) -> Self {
        Self { name: name.into(), value: value.into() }
    }
}

const LAYER: &str = "bareplane:layer";
const UNREAD: &str = "bareplane:unread";
const HARMLESS: &str = "bareplane:harmless";

/// What there is beside URL, name, version and place.
pub(crate) fn properties(package: &Package) -> Vec<Property> {
    let layer = package.layer.as_ref().map(|layer| Property::new(LAYER, layer.index.to_string()));
    let low = (package.confidence == Confidence::Low).then(|| Property::new("bareplane:confidence", "low"));
    let owner = package.owner.as_ref().map(|owner| Property::new("bareplane:owner", owner));
    let replace = package.replace.as_ref().map(|replace| Property::new("bareplane:replace", replace));
    [layer, low, owner, replace].into_iter().flatten().collect()
}

/// What there is of the whole: the layers packages are in, and what could not be read.
pub(crate) fn shared(bom: &Bom) -> Vec<Property> {
    let mut layers: Vec<_> = bom.packages.iter().filter_map(|package| package.layer.as_ref()).collect();
    layers.sort_unstable();
    layers.dedup();
    let layers = layers.into_iter().map(|layer| {
        let step = layer.created_by.as_ref().map(|step| format!(" {step}")).unwrap_or_default();
        Property::new(format!("{LAYER}:{}", layer.index), format!("{}{step}", layer.diff_id))
    });
    let files = |name, files: &[UnreadableFile]| -> Vec<Property> {
        files
            .iter()
            .map(|file| Property::new(name, serde_json::to_string(file).unwrap_or_default()))
            .collect()
    };
    layers.chain(files(UNREAD, &bom.list.unread)).chain(files(HARMLESS, &bom.list.harmless)).collect()
}

/// The layers of a whole, the files that could not be read, and those of them that do no harm; Trivy
/// names the layers alone.
pub(crate) fn unshared(
    properties: &[Property],
) -> (Vec<PackageLayer>, Vec<UnreadableFile>, Vec<UnreadableFile>) {
    let (mut layers, mut unread, mut harmless) = (Vec::new(), Vec::new(), Vec::new());
    for Property { name, value } in properties {
        if name == UNREAD {
            unread.extend(serde_json::from_str::<UnreadableFile>(value));
        } else if name == HARMLESS {
            harmless.extend(serde_json::from_str::<UnreadableFile>(value));
        } else if let Some(index) = name.strip_prefix("bareplane:layer:").and_then(|index| index.parse().ok())
        {
            let (diff_id, step) =
                value.split_once(' ').map_or((value.as_str(), None), |(id, step)| (id, Some(step)));
            layers.push(PackageLayer { index, diff_id: diff_id.into(), created_by: step.map(Into::into) });
        } else if name == "aquasecurity:trivy:DiffID" {
            let index = u32::try_from(layers.len()).unwrap_or(u32::MAX);
            layers.push(PackageLayer { index, diff_id: value.clone(), created_by: None });
        }
    }
    (layers, unread, harmless)
}

/// What a document tells of a package.
pub(crate) struct Told<'a> {
    /// Its URL.
    pub(crate) purl: &'a str,
    /// Its name, if the document has one beside the URL.
    pub(crate) name: String,
    /// Where it is; empty if it does not say.
    pub(crate) location: String,
    /// What it was built from, name and version, if it says so in a way of its own.
    pub(crate) source: Option<(String, String)>,
    /// What else it says.
    pub(crate) properties: &'a [Property],
    /// The distribution of the whole.
    pub(crate) distro: Option<&'a str>,
    /// The layers of the whole.
    pub(crate) layers: &'a [PackageLayer],
}

impl Told<'_> {
    /// The package.
    ///
    /// # Errors
    /// Says why it is none of ours.
    pub(crate) fn package(&self) -> Result<Package, String> {
        let purl: Purl = self.purl.parse().map_err(|error: crate::NotAPurl| error.to_string())?;
        let kind =
            purl.package_type().ok_or_else(|| format!("packages of type {} are not supported", purl.kind))?;
        let version = purl.version.clone().ok_or("no version")?;
        let epoch = purl.qualifier("epoch").filter(|epoch| *epoch != "0" && !version.contains(':'));
        let version = epoch.map_or(version.clone(), |epoch| format!("{epoch}:{version}"));
        // A URL may have lost capitals and underscores.
        let alike = Purl::new(kind, &self.name, "");
        let same = alike.name == purl.name && (kind.is_distro() || alike.namespace == purl.namespace);
        let name = if same { self.name.clone() } else { purl.full_name() };
        let mut package = Package::new(kind, &name, &version, &self.location);
        self.purl.clone_into(&mut package.purl);
        if kind.is_distro() {
            let source =
                self.source.clone().or_else(|| upstream(&purl, &version)).or_else(|| self.trivy_source());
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

    /// Whether it is nothing that an image holds: what a workflow of GitHub's uses.
    pub(crate) fn is_beside(&self) -> bool {
        let is_action = |kind: &str| kind.starts_with("github-action");
        self.purl.starts_with("pkg:githubactions/")
            || self.property("syft:package:type").is_some_and(is_action)
    }

    /// The release it belongs to, by what its URL says in any tool's words, or else that of the whole.
    fn release(&self, purl: &Purl) -> Option<String> {
        let whole = self.distro.map(str::to_owned);
        // Docker Scout has a name and a version.
        if let (Some(name), Some(version)) = (purl.qualifier("os_name"), purl.qualifier("os_version")) {
            return Some(release::said(name, &format!("{name}-{version}")));
        }
        match purl.qualifier("distro") {
            Some(distro) if self.distro == Some(distro) => whole,
            Some(distro) => Some(release::said(&purl.namespace, distro)),
            // Some have no releases, such as Wolfi.
            None => {
                whole.or_else(|| Some(release::release(&purl.namespace, "")).filter(|name| !name.is_empty()))
            }
        }
    }

    fn property(&self, name: &str) -> Option<&str> {
        self.properties.iter().find(|property| property.name == name).map(|property| property.value.as_str())
    }

    fn layer(&self) -> Option<PackageLayer> {
        let index = self.property(LAYER).and_then(|index| index.parse::<u32>().ok());
        let diff_id = self.property("aquasecurity:trivy:LayerDiffID");
        let found = self
            .layers
            .iter()
            .find(|layer| Some(layer.index) == index || Some(layer.diff_id.as_str()) == diff_id);
        found.cloned()
    }

    /// Trivy keeps the parts of a source's version apart.
    fn trivy_source(&self) -> Option<(String, String)> {
        let part =
            |name: &str| self.property(&format!("aquasecurity:trivy:{name}")).filter(|part| !part.is_empty());
        let epoch = part("SrcEpoch").filter(|epoch| *epoch != "0").map(|epoch| format!("{epoch}:"));
        let release = part("SrcRelease").map(|release| format!("-{release}"));
        let version = part("SrcVersion")?;
        Some((
            part("SrcName")?.to_owned(),
            format!("{}{version}{}", epoch.unwrap_or_default(), release.unwrap_or_default()),
        ))
    }
}

/// The source package's name and version as a version of Trivy's properties has them.
pub(crate) fn trivy_source(package: &Package) -> Vec<Property> {
    let (Some(name), Some(version)) = (&package.source_name, &package.source_version) else {
        return Vec::new();
    };
    let (epoch, rest) = version.split_once(':').unwrap_or(("", version));
    let parts = if package.kind == PackageType::Apk { None } else { rest.rsplit_once('-') };
    let (version, release) = parts.unwrap_or((rest, ""));
    [("SrcName", name.as_str()), ("SrcVersion", version), ("SrcRelease", release), ("SrcEpoch", epoch)]
        .into_iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| Property::new(format!("aquasecurity:trivy:{name}"), value))
        .collect()
}

/// The source package by the qualifier `upstream`: `NAME`, `NAME@VERSION`, `NAME-VERSION-RELEASE.src.rpm`.
fn upstream(purl: &Purl, version: &str) -> Option<(String, String)> {
    let upstream = purl.qualifier("upstream")?;
    if let Some(source) = upstream.strip_suffix(".src.rpm") {
        let (rest, release) = source.rsplit_once('-')?;
        let (name, version) = rest.rsplit_once('-')?;
        return Some((name.to_owned(), format!("{version}-{release}")));
    }
    let (name, version) = upstream.split_once('@').unwrap_or((upstream, version));
    Some((name.to_owned(), version.to_owned()))
}

/// Sources that have the name of their package, where the document names the others: most tools
/// leave it out then. One that never names any says nothing by it.
pub(crate) fn same_sources(packages: &mut [Package], tools: &str) {
    let tools = tools.to_lowercase();
    let names_them = ["syft", "trivy", "bareplane"].iter().any(|tool| tools.contains(tool))
        || packages.iter().any(|package| package.source_name.is_some());
    for package in packages.iter_mut().filter(|package| names_them && package.kind.is_distro()) {
        if package.source_name.is_none() {
            package.source_name = Some(package.name.clone());
            package.source_version = Some(package.version.clone());
        }
    }
}
