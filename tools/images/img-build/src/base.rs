//! What an image is built on, as its recipe names it.
//!
//! The image says so itself afterwards, and base-check asks it. buildah names it too, but gives the
//! digest of its own half-built image as soon as it keeps layers (buildah#4657); the others say nothing.

use std::collections::BTreeMap;

use oci::{Descriptor, Digest, Manifest, Reference, Result, Revision, parse_json};

use crate::recipe::Pair;

const NAME: &str = "org.opencontainers.image.base.name";
const DIGEST: &str = "org.opencontainers.image.base.digest";

/// An image that others are built on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Base {
    pub(crate) name: Reference,
    /// The one that was taken; none if nobody knows.
    pub(crate) digest: Option<Digest>,
}

impl Base {
    /// The name a builder gave, or that of the recipe.
    pub(crate) fn of(manifest: &Manifest, named: Option<String>) -> Option<Self> {
        let name: Reference = manifest.annotations.get(NAME).cloned().or(named)?.parse().ok()?;
        let digest = name.digest.clone();
        // The name is that of the tag, which may mean another image tomorrow.
        let name = if name.tag.is_some() { Reference { digest: None, ..name } } else { name };
        Some(Self { name, digest })
    }

    /// The manifest that names it.
    pub(crate) fn written(&self, old: &Descriptor, manifest: &[u8]) -> Result<Revision> {
        let mut document = parse_json(manifest)?;
        let said = &mut document["annotations"];
        said[NAME] = self.name.to_string().into();
        match (&self.digest, said.as_object_mut()) {
            (Some(digest), _) => said[DIGEST] = digest.as_str().into(),
            (None, Some(said)) => drop(said.shift_remove(DIGEST)),
            (None, None) => {}
        }
        Revision::new(old, &document)
    }
}

/// The image that a stage of a recipe is built on, through all stages below it; none if it is built on
/// nothing, or the builder alone can tell.
pub(crate) fn named(recipe: &str, target: Option<&str>, given: &[Pair]) -> Option<String> {
    let mut values: BTreeMap<String, String> = BTreeMap::new();
    let mut stages: Vec<(String, String)> = Vec::new();
    for line in instructions(recipe) {
        let mut words = line.split_whitespace().filter(|word| !word.starts_with("--"));
        match words.next().unwrap_or_default().to_ascii_uppercase().as_str() {
            // What stands below FROM is known in its stage alone.
            "ARG" if stages.is_empty() => {
                for word in words {
                    let (name, default) = word.split_once('=').unwrap_or((word, ""));
                    let given = given.iter().find(|pair| pair.name == name).map(|pair| pair.value.clone());
                    let value = given.unwrap_or_else(|| filled(default.trim_matches(['"', '\'']), &values));
                    values.insert(name.to_owned(), value);
                }
            }
            "FROM" => {
                let from = filled(words.next().unwrap_or_default(), &values);
                stages.push((words.nth(1).unwrap_or_default().to_lowercase(), from));
            }
            _ => {}
        }
    }
    let is_meant = |name: &str| stages.iter().position(|stage| stage.0 == name.to_lowercase());
    let mut at = match target {
        Some(name) => is_meant(name).or_else(|| name.parse().ok())?,
        None => stages.len().checked_sub(1)?,
    };
    let mut from = &stages.get(at)?.1;
    while let Some(below) = stages[..at].iter().rposition(|stage| stage.0 == from.to_lowercase()) {
        (at, from) = (below, &stages[below].1);
    }
    (from != "scratch" && !from.contains('$')).then(|| from.clone())
}

/// A text with the values of its variables; those that nobody gave stay.
fn filled(text: &str, values: &BTreeMap<String, String>) -> String {
    let mut made = String::new();
    let mut rest = text;
    while let Some(at) = rest.find('$') {
        made.push_str(&rest[..at]);
        let variable = &rest[at + 1..];
        let braced = variable.strip_prefix('{').and_then(|inner| inner.split_once('}'));
        let (name, default, after) = if let Some((inner, after)) = braced {
            let (name, default) = inner.split_once(":-").unwrap_or((inner, ""));
            (name, default, after)
        } else {
            let end = variable.find(|sign: char| !sign.is_ascii_alphanumeric() && sign != '_');
            let (name, after) = variable.split_at(end.unwrap_or(variable.len()));
            (name, "", after)
        };
        let value = values.get(name).filter(|value| !value.is_empty()).map_or(default, String::as_str);
        made.push_str(if value.is_empty() { "$" } else { value });
        rest = after;
    }
    made + rest
}

/// The instructions of a recipe, each in one line, without the texts that steps bring along.
fn instructions(recipe: &str) -> Vec<String> {
    let (mut all, mut open, mut until) = (Vec::new(), String::new(), None::<String>);
    for line in recipe.lines() {
        if let Some(end) = &until {
            if line.trim() == end {
                until = None;
            }
            continue;
        }
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if let Some(begun) = line.strip_suffix('\\') {
            open.push_str(begun);
            open.push(' ');
            continue;
        }
        open.push_str(line);
        until = open.split_whitespace().find_map(|word| {
            let end = word.trim_start_matches(|sign: char| sign.is_ascii_digit()).strip_prefix("<<")?;
            let end = end.trim_start_matches('-').trim_matches(['"', '\'']);
            (!end.is_empty() && !end.starts_with('<')).then(|| end.to_owned())
        });
        all.push(std::mem::take(&mut open));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair(text: &str) -> Pair {
        text.parse().unwrap()
    }

    #[test]
    fn a_base_is_found_through_stages_and_values() {
        let recipe = "# syntax=docker/dockerfile:1\nARG V=12\nARG FROM_HERE=\"debian:${V}\"\nFROM --platform=linux/amd64 $FROM_HERE AS Base\n\
            RUN psql <<END\nSELECT a\nFROM users\nEND\nfrom base as tools\nRUN a \\\n  FROM b\nFROM golang:1 AS go\nFROM tools\nARG V=9\n";
        assert_eq!(named(recipe, None, &[]).as_deref(), Some("debian:12"));
        assert_eq!(named(recipe, None, &[pair("V=13")]).as_deref(), Some("debian:13"));
        assert_eq!(named(recipe, Some("GO"), &[]).as_deref(), Some("golang:1"));
        assert_eq!(named(recipe, Some("2"), &[]).as_deref(), Some("golang:1"));
    }

    #[test]
    fn nothing_is_no_base_and_nobody_guesses() {
        assert_eq!(named("FROM scratch\n", None, &[]), None);
        assert_eq!(named("FROM base-$TARGETARCH\n", None, &[]), None);
        assert_eq!(named("ARG V\nFROM debian:${V}\n", None, &[]), None);
        assert_eq!(named("ARG V\nFROM debian:${V:-12}\n", None, &[]).as_deref(), Some("debian:12"));
        assert_eq!(named("RUN x\n", None, &[]), None);
    }

    #[test]
    fn the_manifest_names_the_base_and_no_digest_that_nobody_knows() {
        let manifest = |annotations: &str| {
            let digest = Digest::sha256(b"");
            format!(
                r#"{{"schemaVersion":2,"config":{{"mediaType":"x","digest":"{digest}","size":0}},"layers":[]{annotations}}}"#
            )
        };
        let wrong = format!(
            r#","annotations":{{"a":"b","{NAME}":"r.lan/base:1","{DIGEST}":"{}"}}"#,
            Digest::sha256(b"half")
        );
        let read = |text: &str| Manifest::parse(text.as_bytes()).unwrap();
        let old = Descriptor::from_content("x", b"");
        let annotations = |base: &Base, text: &str| {
            let revision = base.written(&old, text.as_bytes()).unwrap();
            read(str::from_utf8(&revision.bytes).unwrap()).annotations
        };
        let base = Base::of(&read(&manifest(&wrong)), Some("debian:12".into())).unwrap();
        let said = annotations(&base, &manifest(&wrong));
        assert_eq!((said.len(), said[NAME].as_str()), (2, "r.lan/base:1"));
        let digest = Digest::sha256(b"base");
        let base = Base::of(&read(&manifest("")), Some(format!("debian:12@{digest}"))).unwrap();
        let said = annotations(&base, &manifest(""));
        assert_eq!(
            (said[NAME].as_str(), said[DIGEST].as_str()),
            ("docker.io/library/debian:12", digest.as_str())
        );
    }
}
