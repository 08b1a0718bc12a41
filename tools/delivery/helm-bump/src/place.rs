//! The keys that give one image its version, and the texts that set a new one.

use std::collections::HashSet;

use cli::Error;
use oci::Reference;

use crate::document::Documents;
use crate::edit::Editor;
use crate::file::EditedFile;
use crate::key::{self, Role};
use crate::path::Path;
use crate::scope;
use crate::values::{Origin, Section, Values};

/// The length of a SHA-256 digest in hexadecimal digits.
pub(crate) const DIGEST_DIGITS: usize = 64;

/// The key that holds an image's tag or whole reference, with the digests beside it.
#[derive(Clone)]
pub(crate) struct Place<'v> {
    values: &'v Values<'v>,
    pub(crate) section: &'v Section<'v>,
    /// The key, which the section may lack.
    pub(crate) key: String,
    /// Whether the key holds the whole reference, and not only the tag.
    is_combined: bool,
    /// Whether the edited file sets the image's name, in another key.
    has_name_in_file: bool,
    /// The keys whose digest the chart uses, if they are not empty.
    digest_keys: Vec<&'v str>,
    /// The keys with a digest that a setting turns off.
    unused_digest_keys: Vec<&'v str>,
    /// The texts that the template puts before and after the tag.
    pub(crate) affixes: (String, String),
}

/// The way to write a digest where none is yet. Charts differ even under the same key.
#[derive(Clone, Copy)]
pub(crate) enum DigestStyle {
    /// In an existing key `digest`, or else after the tag.
    Usual,
    /// In a key of its own, as `sha256:…`.
    WithAlgorithm,
    /// In a key of its own, without `sha256:`.
    DigitsOnly,
    /// After the tag, which works because templates join name and tag with a colon.
    AfterTag,
}

impl<'v> Place<'v> {
    /// Creates the place of a string with the whole reference.
    pub(crate) fn combined(values: &'v Values<'v>, section: &'v Section<'v>, key: &str) -> Self {
        let mut place = Self { is_combined: true, ..Self::split(values, section, None, key) };
        let has_digest_keys = matches!(key::role(key), Some(Role::Image | Role::Repository | Role::Name));
        place.digest_keys.retain(|key| has_digest_keys && section.text(key).len() >= DIGEST_DIGITS);
        place
    }

    /// Creates the place of a tag that has its own key.
    pub(crate) fn split(
        values: &'v Values<'v>,
        section: &'v Section<'v>,
        name_key: Option<&str>,
        key: &str,
    ) -> Self {
        let family = key::classify(key).filter(|_| key != "newTag").map_or_default(|(_, family)| family);
        let is_digest_key = |key: &&str| {
            let text = section.text(key);
            // A short `sha` is a commit.
            let is_digest = key.to_ascii_lowercase().ends_with("digest")
                || text.is_empty()
                || text.len() >= DIGEST_DIGITS;
            *key == "digestChroot"
                || is_digest && key::classify(key).is_some_and(|own| own.0 == Role::Digest && own.1 == family)
        };

        // Cilium has `useDigest`, and ingress-nginx a second digest for `chroot: true`.
        let is_used = |key: &&str| match (section.text("useDigest"), section.text("chroot")) {
            ("false", _) => false,
            (_, "true") => *key == "digestChroot",
            (_, "false") => *key != "digestChroot",
            _ => true,
        };
        let (digest_keys, unused_digest_keys) =
            section.scalars.keys().map(String::as_str).filter(is_digest_key).partition(is_used);

        Self {
            values,
            section,
            key: key.to_owned(),
            is_combined: false,
            has_name_in_file: name_key.is_some_and(|key| section.is_set_in_file(key)),
            digest_keys,
            unused_digest_keys,
            affixes: Default::default(),
        }
    }

    /// Takes the key that holds a digest of the rendered chart as the only one in use.
    pub(crate) fn observe_digest(&mut self, digest: &str) {
        let mut scalars = self.section.scalars.iter();
        if let Some((key, _)) =
            scalars.find(|(_, scalar)| scalar.text.len() >= DIGEST_DIGITS && digest.ends_with(scalar.text))
        {
            self.digest_keys = vec![key];
        }
    }

    /// Returns the path of the key, in the file if it is there.
    pub(crate) fn path(&self) -> Path {
        self.path_of(&self.key)
    }

    fn path_of(&self, key: &str) -> Path {
        let node = self.section.scalars.get(key).and_then(|scalar| scalar.node.as_ref());
        node.map_or_else(|| self.section.path_of(key), |(path, _)| path.clone())
    }

    /// Returns a value that is equal for places with the same key, also through an alias.
    pub(crate) fn identity(&self) -> (usize, Option<usize>, Path) {
        (self.values.document, self.values.scope, self.path())
    }

    /// Whether the file sets the image's name, tag or digest, rather than leaving all to the chart's defaults.
    pub(crate) fn is_in_file(&self) -> bool {
        self.has_name_in_file
            || self.digest_keys.iter().chain([&self.key.as_str()]).any(|key| self.section.is_set_in_file(key))
    }

    /// Whether the file sets the tag or a digest to a text that is not empty.
    pub(crate) fn has_version_in_file(&self) -> bool {
        let is_set = |key: &&str| self.section.is_set_in_file(key) && !self.section.text(key).is_empty();
        self.digest_keys.iter().chain([&self.key.as_str()]).any(is_set)
    }

    /// Whether the key is known to be read: it exists, a comment shows it, or Kustomize defines it.
    pub(crate) fn has_known_key(&self, documents: &Documents, image: &Reference) -> bool {
        self.section.scalars.contains_key(&self.key)
            || self.key == "newTag"
            || self.section.has_commented_key(&documents.stream, &self.key)
            || image.tag.is_none() && !self.digest_keys.is_empty()
    }

    pub(crate) fn is_alias(&self) -> bool {
        self.section.scalars.get(&self.key).is_some_and(|scalar| scalar.origin == Origin::Alias)
    }

    /// Returns the keys whose digest overrides the tag.
    fn pins(&self) -> impl Iterator<Item = &'v str> {
        self.digest_keys.iter().copied().filter(|key| !self.section.text(key).is_empty())
    }

    /// Returns the tag and the digest that the keys have.
    pub(crate) fn version(&self) -> (Option<String>, Option<String>) {
        let text = self.section.text(&self.key);
        let reference = if self.is_combined { text.to_owned() } else { format!("name:{text}") };
        let (_, tag, digest) = Reference::split(&reference);
        let digest = self.pins().next().map(|key| self.section.text(key)).or(digest);
        let with_algorithm =
            |digest: &str| if digest.contains(':') { digest.to_owned() } else { format!("sha256:{digest}") };
        (tag.filter(|tag| !tag.is_empty()).map(str::to_owned), digest.map(with_algorithm))
    }

    /// Returns the path of the first digest that overrides the tag.
    pub(crate) fn pin_path(&self) -> Option<Path> {
        self.pins().next().map(|key| self.path_of(key))
    }

    /// Fails if a digest would keep the old image running.
    pub(crate) fn check_pins(&self, file: &str, image: &Reference) -> cli::Result<()> {
        // A new digest replaces the first pin, so only a further one would stay.
        let replaced_count = usize::from(image.digest.is_some());
        let Some(key) = self.pins().nth(replaced_count) else { return Ok(()) };
        let path = self.path_of(key);
        let (location, create_option) = match &self.section.scalars[key].node {
            Some((_, node)) => (format!("line {}: ", node.line), ""),
            None => ("the default of ".to_owned(), "--create "),
        };
        let reason = format!("{location}{path} pins the old image, so a new tag has no effect");
        let clear = format!("clear it with {create_option}--set-literal {path}=");
        let hint = if image.digest.is_some() {
            clear
        } else {
            format!("give the new digest with --image {image}@sha256:…, or {clear}")
        };
        Err(Error::invalid(format!("editing {file}"), reason).hint(hint))
    }

    /// Warns about digests of the old version that a setting could turn on.
    pub(crate) fn warn_about_unused_digests(&self, file: &str) {
        for key in self
            .unused_digest_keys
            .iter()
            .filter(|key| !self.digest_keys.contains(key) && !self.section.text(key).is_empty())
        {
            let path = self.path_of(key);
            let message = format!("{file}: {path} is not in use, and still has a digest of the old version");
            cli::warn_with_hint(message, format!("update it with --set {path}=sha256:…"));
        }
    }

    /// Returns the key for the new digest and its text, or `None` if the digest goes after the tag.
    fn digest_assignment(&self, digest: &str, style: DigestStyle) -> Option<(&'v str, String)> {
        let first_key = self.digest_keys.first().copied();
        let (key, has_algorithm) = match (self.pins().next(), style) {
            (Some(key), _) => {
                (key, self.section.text(key).contains(':') || self.section.text(key).len() < DIGEST_DIGITS)
            }
            _ if self.is_combined => return None,
            (_, DigestStyle::Usual) => {
                (first_key.filter(|key| key.to_ascii_lowercase().contains("digest"))?, true)
            }
            (_, DigestStyle::WithAlgorithm) => (first_key.unwrap_or("digest"), true),
            (_, DigestStyle::DigitsOnly) => (first_key?, false),
            (_, DigestStyle::AfterTag) => return None,
        };
        Some((key, if has_algorithm { digest } else { digest.rsplit(':').next()? }.to_owned()))
    }

    /// Returns the keys to set, with their new texts.
    fn assignments(&self, image: &Reference, style: DigestStyle) -> Vec<(&str, String)> {
        let digest = image.digest.as_ref().map(oci::Digest::as_str);
        let digest_assignment = digest.and_then(|digest| self.digest_assignment(digest, style));
        let digest_suffix =
            if digest_assignment.is_none() { digest.map(|digest| format!("@{digest}")) } else { None };
        let tag = image.tag.as_deref().map(|tag| {
            let (prefix, suffix) = &self.affixes;
            tag.strip_circumfix(prefix, suffix).unwrap_or(tag)
        });
        let text = if self.is_combined {
            // The name keeps its spelling.
            let (name, ..) = Reference::split(self.section.text(&self.key));
            let tag = tag.map_or_default(|tag| format!(":{tag}"));
            Some(format!("{name}{tag}{}", digest_suffix.unwrap_or_default()))
        } else if let Some(digest) = digest_suffix {
            Some(format!("{}{digest}", tag.unwrap_or("latest")))
        } else {
            tag.map(str::to_owned)
        };
        text.map(|text| (self.key.as_str(), text)).into_iter().chain(digest_assignment).collect()
    }
}

/// Returns the file with the image's version at all places. `documents` is the parsed file.
pub(crate) fn write(
    file: &EditedFile,
    documents: &Documents,
    places: &[Place],
    image: &Reference,
    style: DigestStyle,
) -> cli::Result<EditedFile> {
    let mut editor = Editor::new(&file.name, &documents.stream);
    let mut written_offsets = HashSet::new();
    let mut missing_keys = Vec::new();
    for place in places {
        for (key, text) in place.assignments(image, style) {
            match place.section.scalars.get(key).and_then(|scalar| scalar.node.as_ref()) {
                // Places can share a node through an alias. It is written once.
                Some((path, node)) if written_offsets.insert(node.range.start) => {
                    editor.set_string(path, node, &text)?;
                }
                None if place.section.text(key) != text => {
                    missing_keys.push((place.values, place.section.path_of(key), text));
                }
                _ => {}
            }
        }
    }

    let mut edited = file.with_edits(editor)?;
    // One by one, since two keys may need the same new parent.
    for (values, path, text) in missing_keys {
        edited.edit(|editor, documents| match (documents.roots().nth(values.document), values.scope) {
            (Some(root), Some(index)) => {
                editor.create_in_scope(root, &scope::all_scopes(root)[index], &path, &text)
            }
            (root, _) => editor.create(root, &path, &text),
        })?;
    }

    edited.is_matched = true;
    Ok(edited)
}
