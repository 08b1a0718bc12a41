//! What is to be set: by hand, and from what an image says of itself.

use std::collections::BTreeMap;
use std::str::FromStr;

use cli::{Context, Error, Result};
use oci::ImageLocation;
use registry::Registries;

use crate::grammar;

/// A key and its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pair(pub(crate) String, pub(crate) String);

impl FromStr for Pair {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        match text.split_once('=') {
            Some((key, value)) if !key.is_empty() => Ok(Self(key.to_owned(), value.to_owned())),
            _ => Err(format!("`{text}` is not KEY=VALUE")),
        }
    }
}

/// What is to be set.
#[derive(clap::Args)]
pub(crate) struct Wish {
    /// Set a label; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    labels: Vec<Pair>,
    /// Set an annotation; may be repeated
    #[arg(long = "annotation", value_name = "KEY=VALUE")]
    annotations: Vec<Pair>,
    /// Accept empty values, which are otherwise taken for unset variables
    #[arg(long)]
    allow_empty: bool,
    /// Copy version, revision and source from the labels of this image
    #[arg(long, value_name = "IMAGE")]
    image_from: Option<ImageLocation>,
    #[command(flatten)]
    registries: registry_options::RegistryArgs,
}

/// Labels and annotations, each key once.
#[derive(Debug, Default)]
pub(crate) struct Wanted {
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) annotations: BTreeMap<String, String>,
}

const VERSION: &str = "org.opencontainers.image.version";
const REVISION: &str = "org.opencontainers.image.revision";
const SOURCE: &str = "org.opencontainers.image.source";

impl Wish {
    /// What is wanted in the end; what is given by hand wins over what the image says.
    pub(crate) fn wanted(&self) -> Result<Wanted> {
        let wrong: Vec<_> = self
            .labels
            .iter()
            .filter_map(|Pair(key, value)| grammar::wrong_key(key).or_else(|| grammar::wrong_value(value)))
            .chain(self.annotations.iter().filter_map(|Pair(key, _)| grammar::wrong_key(key)))
            .collect();
        if !wrong.is_empty() {
            return Err(Error::invalid_all("reading arguments", wrong));
        }
        let mut pairs = self.labels.iter().chain(&self.annotations);
        if let Some(Pair(key, _)) = pairs.find(|Pair(_, value)| value.is_empty() && !self.allow_empty) {
            let error = Error::invalid("reading arguments", format!("the value of {key} is empty"));
            return Err(error.hint("is a variable unset? To set an empty value, add --allow-empty"));
        }
        let mut wanted =
            self.image_from.as_ref().map(|image| self.image(image)).transpose()?.unwrap_or_default();
        wanted.labels.extend(self.labels.iter().map(|Pair(key, value)| (key.clone(), value.clone())));
        wanted
            .annotations
            .extend(self.annotations.iter().map(|Pair(key, value)| (key.clone(), value.clone())));
        if wanted.labels.is_empty() && wanted.annotations.is_empty() {
            let why = "nothing to change: use --set, --annotation or --image-from";
            return Err(Error::invalid("reading arguments", why));
        }
        Ok(wanted)
    }

    fn image(&self, place: &ImageLocation) -> Result<Wanted> {
        let doing = format!("reading {place}");
        let image = if registry::parse_reference(place).is_none() {
            place.open_image(None).context(&doing)?
        } else {
            let registries = Registries::new(self.registries.access()?).context("reading arguments")?;
            let found = registries.image(place, None);
            found.map_err(|error| registry_options::registry_error(&doing, error.code(), error))?
        };
        let labels = image.config.iter().flat_map(|config| &config.config.labels);
        let annotations = image.manifest.iter().flat_map(|manifest| &manifest.annotations);
        // What its config says stays with it wherever it is copied.
        let said: BTreeMap<_, _> = annotations.chain(labels).filter(|(_, text)| !text.is_empty()).collect();
        let wanted = wanted_of(|key| said.get(&key.to_owned()).map(|text| text.as_str()));
        match wanted.problems.as_slice() {
            [] => {}
            problems if wanted.is_empty() => return Err(Error::invalid_all(doing, problems)),
            problems => problems.iter().for_each(|why| cli::warn(format!("{doing}: {why}"))),
        }
        Ok(wanted.wanted)
    }
}

/// What an image gives, and what it does not.
struct Told {
    wanted: Wanted,
    problems: Vec<String>,
}

impl Told {
    fn is_empty(&self) -> bool {
        self.wanted.labels.is_empty() && self.wanted.annotations.is_empty()
    }
}

/// Version and revision become labels; the source is an address, which no label takes.
fn wanted_of<'t>(said: impl Fn(&str) -> Option<&'t str>) -> Told {
    let mut told = Told { wanted: Wanted::default(), problems: Vec::new() };
    for (key, label) in [(VERSION, "app.kubernetes.io/version"), (REVISION, REVISION)] {
        match said(key).map(grammar::version) {
            None => told.problems.push(format!("the image has no label {key}")),
            Some(text) => match grammar::wrong_value(&text) {
                Some(why) => told.problems.push(format!("{key}: {why}")),
                None => drop(told.wanted.labels.insert(label.to_owned(), text)),
            },
        }
    }
    match said(SOURCE) {
        None => told.problems.push(format!("the image has no label {SOURCE}")),
        Some(text) => drop(told.wanted.annotations.insert(SOURCE.to_owned(), text.to_owned())),
    }
    told
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_gives_its_version_and_revision_as_labels_and_its_source_as_an_annotation() {
        let told = wanted_of(|key| match key {
            VERSION => Some("1.4.2+5"),
            SOURCE => Some("https://git.example/shop"),
            _ => None,
        });
        let all = |map: &BTreeMap<String, String>| {
            map.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(all(&told.wanted.labels), "app.kubernetes.io/version=1.4.2_5");
        assert_eq!(all(&told.wanted.annotations), format!("{SOURCE}=https://git.example/shop"));
        assert_eq!(told.problems, [format!("the image has no label {REVISION}")]);
    }
}
