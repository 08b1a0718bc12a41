//! Resolves the labels and annotations to set, from the options and from an image's labels.

use std::collections::BTreeMap;
use std::str::FromStr;

use cli::{Context, Error, Result};
use oci::ImageLocation;
use registry::Registries;

use crate::grammar;

/// A `KEY=VALUE` argument.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyValue(pub(crate) String, pub(crate) String);

impl FromStr for KeyValue {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        match text.split_once('=') {
            Some((key, value)) if !key.is_empty() => Ok(Self(key.to_owned(), value.to_owned())),
            _ => Err(format!("`{text}` is not KEY=VALUE")),
        }
    }
}

/// Options that specify the labels and annotations to set.
#[derive(clap::Args)]
pub(crate) struct LabelArgs {
    /// Set a label; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    labels: Vec<KeyValue>,
    /// Set an annotation; may be repeated
    #[arg(long = "annotation", value_name = "KEY=VALUE")]
    annotations: Vec<KeyValue>,
    /// Do not warn about empty values, which often come from unset variables
    #[arg(long)]
    allow_empty: bool,
    /// Copy version, revision and source from the labels of this image
    #[arg(long, value_name = "IMAGE")]
    image_from: Option<ImageLocation>,
    #[command(flatten)]
    registries: registry_options::RegistryArgs,
}

/// The labels and annotations to set.
#[derive(Debug, Default)]
pub(crate) struct DesiredMetadata {
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) annotations: BTreeMap<String, String>,
}

const OCI_VERSION_KEY: &str = "org.opencontainers.image.version";
const OCI_REVISION_KEY: &str = "org.opencontainers.image.revision";
const OCI_SOURCE_KEY: &str = "org.opencontainers.image.source";

impl LabelArgs {
    /// Validates the options and merges them with the image's metadata. Explicit values take precedence.
    pub(crate) fn resolve(&self) -> Result<DesiredMetadata> {
        let problems: Vec<_> = self
            .labels
            .iter()
            .filter_map(|KeyValue(key, value)| {
                grammar::key_problem(key).or_else(|| grammar::value_problem(value))
            })
            .chain(self.annotations.iter().filter_map(|KeyValue(key, _)| grammar::key_problem(key)))
            .collect();

        if !problems.is_empty() {
            return Err(Error::invalid_all("reading arguments", problems));
        }

        let pairs = self.labels.iter().chain(&self.annotations);
        for KeyValue(key, _) in pairs.filter(|KeyValue(_, value)| value.is_empty() && !self.allow_empty) {
            let message = format!("the value of {key} is empty: is a variable unset?");
            cli::warn_with_hint(message, "if you mean it, add --allow-empty");
        }

        let mut desired_metadata = self
            .image_from
            .as_ref()
            .map(|image| self.read_image_metadata(image))
            .transpose()?
            .unwrap_or_default();
        desired_metadata
            .labels
            .extend(self.labels.iter().map(|KeyValue(key, value)| (key.clone(), value.clone())));

        desired_metadata
            .annotations
            .extend(self.annotations.iter().map(|KeyValue(key, value)| (key.clone(), value.clone())));
        if desired_metadata.labels.is_empty() && desired_metadata.annotations.is_empty() {
            let reason = "nothing to change: use --set, --annotation or --image-from";
            return Err(Error::invalid("reading arguments", reason));
        }
        Ok(desired_metadata)
    }

    fn read_image_metadata(&self, location: &ImageLocation) -> Result<DesiredMetadata> {
        let context = format!("reading {location}");
        let image = if registry::parse_reference(location).is_none() {
            location.open_image(None).context(&context)?
        } else {
            let registries = Registries::new(self.registries.access()?).context("reading arguments")?;
            let image_result = registries.image(location, None);
            image_result.map_err(|error| registry_options::registry_error(&context, error.code(), error))?
        };

        let labels = image.config.iter().flat_map(|config| &config.config.labels);
        let annotations = image.manifest.iter().flat_map(|manifest| &manifest.annotations);

        // Labels override annotations, because the config survives every copy of the image.
        let metadata: BTreeMap<_, _> =
            annotations.chain(labels).filter(|(_, text)| !text.is_empty()).collect();
        let image_metadata = derive_metadata(|key| metadata.get(&key.to_owned()).map(|text| text.as_str()));
        match image_metadata.problems.as_slice() {
            [] => {}
            problems if image_metadata.is_empty() => return Err(Error::invalid_all(context, problems)),
            problems => problems.iter().for_each(|problem| cli::warn(format!("{context}: {problem}"))),
        }
        Ok(image_metadata.desired)
    }
}

/// The metadata derived from an image, and the problems with missing or invalid keys.
struct ImageMetadata {
    desired: DesiredMetadata,
    problems: Vec<String>,
}

impl ImageMetadata {
    fn is_empty(&self) -> bool {
        self.desired.labels.is_empty() && self.desired.annotations.is_empty()
    }
}

/// Maps version and revision to labels, and the source to an annotation, since a URL is not a valid label
/// value.
fn derive_metadata<'t>(lookup: impl Fn(&str) -> Option<&'t str>) -> ImageMetadata {
    let mut image_metadata = ImageMetadata { desired: DesiredMetadata::default(), problems: Vec::new() };
    for (key, label) in [(OCI_VERSION_KEY, "app.kubernetes.io/version"), (OCI_REVISION_KEY, OCI_REVISION_KEY)]
    {
        match lookup(key).map(grammar::version_to_label) {
            None => image_metadata.problems.push(format!("the image has no label {key}")),
            Some(text) => match grammar::value_problem(&text) {
                Some(problem) => image_metadata.problems.push(format!("{key}: {problem}")),
                None => drop(image_metadata.desired.labels.insert(label.to_owned(), text)),
            },
        }
    }

    match lookup(OCI_SOURCE_KEY) {
        None => image_metadata.problems.push(format!("the image has no label {OCI_SOURCE_KEY}")),
        Some(text) => {
            drop(image_metadata.desired.annotations.insert(OCI_SOURCE_KEY.to_owned(), text.to_owned()));
        }
    }
    image_metadata
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn maps_version_and_revision_to_labels_and_source_to_an_annotation() {
        let image_metadata = derive_metadata(|key| match key {
            OCI_VERSION_KEY => Some("1.4.2+5"),
            OCI_SOURCE_KEY => Some("https://git.example/shop"),
            _ => None,
        });

        let format_map = |map: &BTreeMap<String, String>| {
            map.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(format_map(&image_metadata.desired.labels), "app.kubernetes.io/version=1.4.2_5");
        assert_eq!(
            format_map(&image_metadata.desired.annotations),
            format!("{OCI_SOURCE_KEY}=https://git.example/shop")
        );
        assert_eq!(image_metadata.problems, [format!("the image has no label {OCI_REVISION_KEY}")]);
    }
}
