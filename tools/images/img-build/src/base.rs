//! Finds the base image in the build file and records it in the manifest's annotations.
//!
//! base-check reads these annotations. buildah writes them too, but with layer caching it records the digest
//! of its own intermediate image (buildah#4657). The other builders do not write them.

use std::collections::BTreeMap;

use oci::{Descriptor, Digest, Manifest, Reference, Result, Revision, parse_json};

use crate::recipe::KeyValue;

const BASE_NAME_ANNOTATION: &str = "org.opencontainers.image.base.name";
const BASE_DIGEST_ANNOTATION: &str = "org.opencontainers.image.base.digest";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BaseImage {
    pub(crate) name: Reference,
    /// Digest of the base image that the build used, if known.
    pub(crate) digest: Option<Digest>,
}

impl BaseImage {
    /// Takes the name from the builder's annotation, or else from the build file.
    pub(crate) fn from_manifest(manifest: &Manifest, name_in_build_file: Option<String>) -> Option<Self> {
        let name: Reference =
            manifest.annotations.get(BASE_NAME_ANNOTATION).cloned().or(name_in_build_file)?.parse().ok()?;
        let digest = name.digest.clone();
        // Record the tag without the digest: the tag may later point to a newer image.
        let name = if name.tag.is_some() { Reference { digest: None, ..name } } else { name };
        Some(Self { name, digest })
    }

    /// Returns a revision of `manifest` with the base image annotations set.
    pub(crate) fn annotate(&self, old_descriptor: &Descriptor, manifest: &[u8]) -> Result<Revision> {
        let mut document = parse_json(manifest)?;
        let annotations = &mut document["annotations"];
        annotations[BASE_NAME_ANNOTATION] = self.name.to_string().into();
        match (&self.digest, annotations.as_object_mut()) {
            (Some(digest), _) => annotations[BASE_DIGEST_ANNOTATION] = digest.as_str().into(),
            (None, Some(map)) => drop(map.shift_remove(BASE_DIGEST_ANNOTATION)),
            (None, None) => {}
        }
        Revision::new(old_descriptor, &document)
    }
}

/// Returns the external image that the target stage is built on, following references to earlier stages.
/// Returns `None` for `scratch`, and for a name with a variable that only the builder can resolve.
pub(crate) fn find_base_name(
    build_file: &str,
    target: Option<&str>,
    build_args: &[KeyValue],
) -> Option<String> {
    let mut variables: BTreeMap<String, String> = BTreeMap::new();
    let mut stages: Vec<(String, String)> = Vec::new();
    for line in parse_instructions(build_file) {
        let mut tokens = line.split_whitespace().filter(|word| !word.starts_with("--"));
        match tokens.next().unwrap_or_default().to_ascii_uppercase().as_str() {
            // An `ARG` after the first `FROM` is scoped to its stage.
            "ARG" if stages.is_empty() => {
                for word in tokens {
                    let (name, default) = word.split_once('=').unwrap_or((word, ""));
                    let build_arg =
                        build_args.iter().find(|pair| pair.name == name).map(|pair| pair.value.clone());
                    let arg_value = build_arg
                        .unwrap_or_else(|| expand_variables(default.trim_matches(['"', '\'']), &variables));
                    variables.insert(name.to_owned(), arg_value);
                }
            }
            "FROM" => {
                let base_name = expand_variables(tokens.next().unwrap_or_default(), &variables);
                stages.push((tokens.nth(1).unwrap_or_default().to_lowercase(), base_name));
            }
            _ => {}
        }
    }
    let find_stage = |name: &str| stages.iter().position(|stage| stage.0 == name.to_lowercase());
    let mut index = match target {
        Some(name) => find_stage(name).or_else(|| name.parse().ok())?,
        None => stages.len().checked_sub(1)?,
    };
    let mut base_name = &stages.get(index)?.1;
    while let Some(parent) = stages[..index].iter().rposition(|stage| stage.0 == base_name.to_lowercase()) {
        (index, base_name) = (parent, &stages[parent].1);
    }
    (base_name != "scratch" && !base_name.contains('$')).then(|| base_name.clone())
}

/// Expands `$NAME`, `${NAME}` and `${NAME:-default}`. An unset variable leaves a `$` in the result.
fn expand_variables(text: &str, variables: &BTreeMap<String, String>) -> String {
    let mut expanded_text = String::new();
    let mut unscanned_text = text;
    while let Some(dollar) = unscanned_text.find('$') {
        expanded_text.push_str(&unscanned_text[..dollar]);
        let variable = &unscanned_text[dollar + 1..];
        let braced_variable = variable.strip_prefix('{').and_then(|inner| inner.split_once('}'));
        let (name, default, after) = if let Some((inner, after)) = braced_variable {
            let (name, default) = inner.split_once(":-").unwrap_or((inner, ""));
            (name, default, after)
        } else {
            let end = variable.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
            let (name, after) = variable.split_at(end.unwrap_or(variable.len()));
            (name, "", after)
        };
        let value = variables.get(name).filter(|value| !value.is_empty()).map_or(default, String::as_str);
        expanded_text.push_str(if value.is_empty() { "$" } else { value });
        unscanned_text = after;
    }
    expanded_text + unscanned_text
}

/// Splits a build file into instructions: joins continuation lines, and drops comments and heredoc bodies.
fn parse_instructions(build_file: &str) -> Vec<String> {
    let (mut instructions, mut instruction, mut heredoc_delimiter) =
        (Vec::new(), String::new(), None::<String>);
    for line in build_file.lines() {
        if let Some(delimiter) = &heredoc_delimiter {
            if line.trim() == delimiter {
                heredoc_delimiter = None;
            }
            continue;
        }
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if let Some(continued_line) = line.strip_suffix('\\') {
            instruction.push_str(continued_line);
            instruction.push(' ');
            continue;
        }
        instruction.push_str(line);
        heredoc_delimiter = instruction.split_whitespace().find_map(|word| {
            let delimiter = word.trim_start_matches(|c: char| c.is_ascii_digit()).strip_prefix("<<")?;
            let delimiter = delimiter.trim_start_matches('-').trim_matches(['"', '\'']);
            (!delimiter.is_empty() && !delimiter.starts_with('<')).then(|| delimiter.to_owned())
        });
        instructions.push(std::mem::take(&mut instruction));
    }
    instructions
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair(text: &str) -> KeyValue {
        text.parse().unwrap()
    }

    #[test]
    fn finds_the_base_through_stages_and_build_args() {
        let build_file = "# syntax=docker/dockerfile:1\nARG V=12\nARG FROM_HERE=\"debian:${V}\"\nFROM --platform=linux/amd64 $FROM_HERE AS Base\n\
            RUN psql <<END\nSELECT a\nFROM users\nEND\nfrom base as tools\nRUN a \\\n  FROM b\nFROM golang:1 AS go\nFROM tools\nARG V=9\n";
        assert_eq!(find_base_name(build_file, None, &[]).as_deref(), Some("debian:12"));
        assert_eq!(find_base_name(build_file, None, &[pair("V=13")]).as_deref(), Some("debian:13"));
        assert_eq!(find_base_name(build_file, Some("GO"), &[]).as_deref(), Some("golang:1"));
        assert_eq!(find_base_name(build_file, Some("2"), &[]).as_deref(), Some("golang:1"));
    }

    #[test]
    fn finds_no_base_for_scratch_or_unresolved_variables() {
        assert_eq!(find_base_name("FROM scratch\n", None, &[]), None);
        assert_eq!(find_base_name("FROM base-$TARGETARCH\n", None, &[]), None);
        assert_eq!(find_base_name("ARG V\nFROM debian:${V}\n", None, &[]), None);
        assert_eq!(find_base_name("ARG V\nFROM debian:${V:-12}\n", None, &[]).as_deref(), Some("debian:12"));
        assert_eq!(find_base_name("RUN x\n", None, &[]), None);
    }

    #[test]
    fn annotates_the_base_name_and_only_a_known_digest() {
        let manifest = |annotations: &str| {
            let digest = Digest::sha256(b"");
            format!(
                r#"{{"schemaVersion":2,"config":{{"mediaType":"x","digest":"{digest}","size":0}},"layers":[]{annotations}}}"#
            )
        };
        let buildah_annotations = format!(
            r#","annotations":{{"a":"b","{BASE_NAME_ANNOTATION}":"r.lan/base:1","{BASE_DIGEST_ANNOTATION}":"{}"}}"#,
            Digest::sha256(b"half")
        );
        let parse = |text: &str| Manifest::parse(text.as_bytes()).unwrap();
        let old_descriptor = Descriptor::from_content("x", b"");
        let annotations = |base: &BaseImage, text: &str| {
            let revision = base.annotate(&old_descriptor, text.as_bytes()).unwrap();
            parse(str::from_utf8(&revision.bytes).unwrap()).annotations
        };
        let base =
            BaseImage::from_manifest(&parse(&manifest(&buildah_annotations)), Some("debian:12".into()))
                .unwrap();
        let new_annotations = annotations(&base, &manifest(&buildah_annotations));
        assert_eq!(
            (new_annotations.len(), new_annotations[BASE_NAME_ANNOTATION].as_str()),
            (2, "r.lan/base:1")
        );
        let digest = Digest::sha256(b"base");
        let base =
            BaseImage::from_manifest(&parse(&manifest("")), Some(format!("debian:12@{digest}"))).unwrap();
        let new_annotations = annotations(&base, &manifest(""));
        assert_eq!(
            (
                new_annotations[BASE_NAME_ANNOTATION].as_str(),
                new_annotations[BASE_DIGEST_ANNOTATION].as_str()
            ),
            ("docker.io/library/debian:12", digest.as_str())
        );
    }
}
