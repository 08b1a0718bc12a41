//! The documents of an image, with other labels.

use std::collections::{BTreeMap, HashSet};

use cli::Out;
use oci::{
    Descriptor, Digest, Error, Image, ImageSource, Index, Manifest, Result, Revision, media_type, parse_json,
};
use records::{Action, Change};
use serde_json::{Map, Value};
use similar::TextDiff;

use crate::judge::Labels;
use crate::{Pair, Which};

/// Indexes in indexes: nobody has more floors than this.
const DEPTH: usize = 4;

/// What ought to be different.
pub(crate) struct Wish<'a> {
    pub(crate) labels: &'a [Pair],
    pub(crate) annotations: &'a [Pair],
    pub(crate) remove: &'a [String],
}

/// What an image becomes.
#[derive(Debug, Default)]
pub(crate) struct Edited {
    /// Its new documents, what is named before what names it; none if nothing changes.
    pub(crate) revisions: Vec<Revision>,
    /// The labels each platform has then.
    pub(crate) labels: Vec<(String, Labels)>,
    changes: Vec<Change>,
    images: Vec<image_records::Image>,
    /// The platforms that were not asked for.
    others: Vec<String>,
    /// Whether a changed index has attestations, which name the old digests.
    has_attestations: bool,
    /// What has been visited: an index may name one many times.
    seen: HashSet<Digest>,
}

impl Edited {
    pub(crate) fn tell(&self, out: &mut Out) -> cli::Result<()> {
        if self.has_attestations {
            let why = "the attestations in the index describe the old digests, not the relabelled images";
            cli::warn_with_hint(why, "set the labels in the build, or attest the images again");
        }
        self.changes.iter().try_for_each(|change| out.emit(change))?;
        self.images.iter().try_for_each(|image| out.emit(image))
    }
}

/// The labels of an image, by platform if it has several.
pub(crate) fn read(source: &ImageSource, which: &Which) -> Result<Vec<(String, Labels)>> {
    let nothing = Wish { labels: &[], annotations: &[], remove: &[] };
    Ok(edit(source, which, &nothing)?.labels)
}

/// Works out the new documents; writes nothing.
pub(crate) fn edit(source: &ImageSource, which: &Which, wish: &Wish<'_>) -> Result<Edited> {
    let mut edited = Edited::default();
    let found = visit(source, &source.root, which, wish, 0, &mut edited)?;
    if found {
        return Ok(edited);
    }
    Err(Error::Unreadable(match &which.platform {
        Some(platform) if !edited.others.is_empty() => {
            format!("no image for {platform}, only for {}", edited.others.join(", "))
        }
        _ => format!("{}: an index without an image", source.root.digest),
    }))
}

/// Edits an image, or all images of an index; tells whether there was one.
fn visit(
    source: &ImageSource,
    root: &Descriptor,
    which: &Which,
    wish: &Wish<'_>,
    depth: usize,
    edited: &mut Edited,
) -> Result<bool> {
    if !root.is_index() {
        return image(source, root, which, wish, edited);
    }
    if depth == DEPTH {
        return Err(Error::Unreadable(format!("{}: indexes nested too deeply", root.digest)));
    }
    let bytes = source.read_document(root)?;
    let mut index = parse_json(&bytes)?;
    let (mut found, mut is_new, mut has_attestations) = (false, false, false);
    let entries = index.get_mut("manifests").and_then(Value::as_array_mut).into_iter().flatten();
    for (entry, child) in entries.zip(Index::parse(&bytes)?.manifests) {
        // What BuildKit knows of an image stands beside it, for an unknown platform.
        let unknown = child.platform.as_ref().is_some_and(|platform| platform.os == "unknown");
        has_attestations |= unknown;
        // Docker saves the index of all platforms with the one that it has pulled.
        if !unknown && (child.is_index() || child.is_manifest()) && !source.store.is_known_missing(&child) {
            if edited.seen.insert(child.digest.clone()) {
                found |= visit(source, &child, which, wish, depth + 1, edited)?;
            }
            if let Some(revision) = edited.revisions.iter().find(|revision| revision.old == child.digest) {
                revision.apply(entry);
                is_new = true;
            }
        }
    }
    if is_new {
        edited.has_attestations |= has_attestations;
        let revision = Revision::new(root, &index)?;
        edited.changes.push(change(which, &revision, None));
        edited.revisions.push(revision);
    }
    Ok(found)
}

fn image(
    source: &ImageSource,
    root: &Descriptor,
    which: &Which,
    wish: &Wish<'_>,
    edited: &mut Edited,
) -> Result<bool> {
    let one = ImageSource { root: root.clone(), ..source.clone() };
    let image = Image::open(&one, None)?;
    let platform = image.config.as_ref().map(|config| config.platform.clone()).unwrap_or_default();
    if which.platform.as_ref().is_some_and(|wanted| !platform.satisfies(wanted)) {
        edited.others.push(platform.to_string());
        return Ok(false);
    }
    let bytes = source.read_document(root)?;
    let stored = Manifest::parse(&bytes)?.config;
    let (mut manifest, mut config) = (parse_json(&bytes)?, parse_json(&source.read_document(&stored)?)?);
    let before = labels(&manifest, &config);

    change_map(&mut config, &["config", "Labels"], wish.labels, wish.remove)?;
    let mut revisions = Vec::new();
    let new_config = Revision::new(&stored, &config)?;
    if labels(&manifest, &config) != before {
        new_config.apply(&mut manifest["config"]);
        revisions.push(new_config);
    }
    if !wish.annotations.is_empty() && root.media_type == media_type::DOCKER_MANIFEST {
        let why = "Docker's manifests have no annotations; convert the image with `skopeo copy --format oci`";
        return Err(Error::Unsupported(format!("{}: {why}", root.digest)));
    }
    change_map(&mut manifest, &["annotations"], wish.annotations, wish.remove)?;
    let after = labels(&manifest, &config);

    let target =
        if source.root.is_index() { format!("{} {platform}", which.place) } else { which.place.to_string() };
    if after != before {
        let manifest = Revision::new(root, &manifest)?;
        let mut record = image.to_record(&target, &source.names);
        if let Some(record) = &mut record {
            let config = revisions.first().map_or(&stored, |revision| &revision.new);
            record.digest = record.digest.take().map(|_| manifest.new.digest.to_string());
            record.config_digest = config.digest.to_string();
            record.size_bytes =
                (record.size_bytes - stored.size - root.size).saturating_add(config.size + manifest.new.size);
        }
        edited.images.extend(record);
        // An archive of Docker's knows its images by their configs.
        let said = if source.is_synthesized { revisions.first().unwrap_or(&manifest) } else { &manifest };
        edited.changes.push(change(which, said, Some((&before, &after))));
        revisions.push(manifest);
        edited.revisions.extend(revisions);
    }
    edited.labels.push((target, after));
    Ok(true)
}

/// Sets and removes keys of a map, which is made if need be. One that was in
/// order stays so: what is set back gives the old digest back.
fn change_map(document: &mut Value, path: &[&str], set: &[Pair], remove: &[String]) -> Result<()> {
    let mut place = document;
    for name in path {
        let missing = place.get(name).is_none_or(Value::is_null);
        if missing && set.is_empty() {
            return Ok(());
        }
        let fields = place
            .as_object_mut()
            .ok_or_else(|| Error::Unreadable(format!("`{name}`: its parent is not a map")))?;
        if missing {
            fields.insert((*name).to_owned(), Value::Object(Map::new()));
        }
        place = &mut fields[*name];
    }
    let wrong = || Error::Unreadable(format!("`{}` is not a map", path.join(".")));
    let map = place.as_object_mut().ok_or_else(wrong)?;
    let sorted = map.keys().is_sorted();
    remove.iter().for_each(|key| drop(map.shift_remove(key)));
    map.extend(set.iter().map(|Pair(key, value)| (key.clone(), Value::from(value.as_str()))));
    if sorted {
        map.sort_keys();
    }
    Ok(())
}

fn labels(manifest: &Value, config: &Value) -> Labels {
    let map = |value: &Value| -> BTreeMap<String, String> {
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        value.as_object().into_iter().flatten().map(|(key, value)| (key.clone(), text(value))).collect()
    };
    Labels { labels: map(&config["config"]["Labels"]), annotations: map(&manifest["annotations"]) }
}

fn change(which: &Which, revision: &Revision, labels: Option<(&Labels, &Labels)>) -> Change {
    let lines = |labels: &Labels| -> String {
        let of = |what, map: &BTreeMap<String, String>| {
            map.iter().map(|(key, value)| format!("{what} {key}={value}\n")).collect::<String>()
        };
        of("label", &labels.labels) + &of("annotation", &labels.annotations)
    };
    let diff = |(before, after): (&Labels, &Labels)| {
        TextDiff::from_lines(lines(before), lines(after)).unified_diff().context_radius(0).to_string()
    };
    Change {
        target: which.place.to_string(),
        path: None,
        action: Action::Update,
        before_sha256: Some(revision.old.hex().to_owned()),
        after_sha256: Some(revision.new.digest.hex().to_owned()),
        diff: labels.map(diff),
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Cursor, Read};
    use std::sync::Arc;

    use oci::BlobStore;
    use serde_json::json;

    use super::*;

    fn set(pairs: &[(&str, &str)]) -> Vec<Pair> {
        pairs.iter().map(|(key, value)| Pair((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[derive(Debug, Default)]
    struct Memory(BTreeMap<Digest, Vec<u8>>);

    impl Memory {
        fn put(&mut self, media_type: &str, document: &Value) -> Descriptor {
            let bytes = document.to_string().into_bytes();
            let put = Descriptor::from_content(media_type, &bytes);
            self.0.insert(put.digest.clone(), bytes);
            put
        }
    }

    impl BlobStore for Memory {
        fn open_blob(&self, blob: &Descriptor, _offset: u64) -> Result<Box<dyn Read + Send>> {
            Ok(Box::new(Cursor::new(self.0[&blob.digest].clone())))
        }
    }

    #[test]
    fn what_is_named_twice_is_visited_once_and_indexes_have_an_end() {
        let mut memory = Memory::default();
        let config = json!({"os": "linux", "architecture": "amd64", "rootfs": {"diff_ids": []}});
        let config = memory.put(media_type::CONFIG, &config);
        let manifest = json!({"schemaVersion": 2, "config": config, "layers": []});
        let mut roots = vec![memory.put(media_type::MANIFEST, &manifest)];
        for _ in 0..=DEPTH {
            let below = roots.last().unwrap();
            let index = json!({"schemaVersion": 2, "manifests": [below, below]});
            roots.push(memory.put(media_type::INDEX, &index));
        }
        let store: Arc<dyn BlobStore> = Arc::new(memory);
        let edited = |root: &Descriptor| {
            let (store, root) = (Arc::clone(&store), root.clone());
            let source = ImageSource { store, root, names: Vec::new(), is_synthesized: false };
            let which = Which { place: "app".parse().unwrap(), platform: None };
            let labels = set(&[("a", "1")]);
            edit(&source, &which, &Wish { labels: &labels, annotations: &[], remove: &[] })
        };
        let found = edited(&roots[DEPTH]).unwrap();
        assert_eq!((found.labels.len(), found.images.len()), (1, 1));
        // Each new document names the new one below it, both times.
        for below in found.revisions.windows(2) {
            let text = String::from_utf8_lossy(&below[1].bytes).into_owned();
            assert!(text.contains(below[0].new.digest.as_str()) && !text.contains(below[0].old.as_str()));
        }
        assert!(edited(&roots[DEPTH + 1]).is_err());
    }

    #[test]
    fn a_label_set_back_gives_the_old_document_back() {
        let old = json!({"config": {"Labels": {"a": "1", "b": "2", "c": "3"}}});
        let mut new = old.clone();
        change_map(&mut new, &["config", "Labels"], &set(&[("d", "4")]), &["b".into()]).unwrap();
        assert_eq!(new.to_string(), r#"{"config":{"Labels":{"a":"1","c":"3","d":"4"}}}"#);
        change_map(&mut new, &["config", "Labels"], &set(&[("b", "2")]), &["d".into()]).unwrap();
        assert_eq!(new.to_string(), old.to_string());
    }

    #[test]
    fn a_map_is_made_only_for_something_to_be_in_it() {
        let mut config = json!({"config": null});
        change_map(&mut config, &["config", "Labels"], &[], &["a".into()]).unwrap();
        assert_eq!(config, json!({"config": null}));
        change_map(&mut config, &["config", "Labels"], &set(&[("a", "1")]), &[]).unwrap();
        assert_eq!(config, json!({"config": {"Labels": {"a": "1"}}}));
        assert!(
            change_map(&mut json!({"annotations": 7}), &["annotations"], &set(&[("a", "1")]), &[]).is_err()
        );
    }
}
