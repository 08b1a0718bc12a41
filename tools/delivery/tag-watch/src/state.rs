//! The file of `--state`, which holds the results of earlier runs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The newest format version of the state file.
pub(crate) const STATE_VERSION: u32 = 1;

/// The saved state of all images, by name.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct WatchState {
    #[serde(default)]
    pub(crate) images: BTreeMap<String, ImageState>,
}

impl WatchState {
    /// Returns the entry of an image. `--strategy digest` passes the tag that it watches: the entry of the
    /// bare name belongs to the first such tag, and each further tag has its own.
    pub(crate) fn entry(&mut self, name: &str, watched: Option<&str>) -> &mut ImageState {
        let first_watched_tag = self.images.get(name).and_then(|state| state.selected.as_deref());
        let entry_key = match watched.map(|tag| (tag, format!("{name}:{tag}"))) {
            Some((tag, entry_key))
                if self.images.contains_key(&entry_key)
                    || first_watched_tag.is_some_and(|first_watched_tag| first_watched_tag != tag) =>
            {
                entry_key
            }
            _ => name.to_owned(),
        };
        self.images.entry(entry_key).or_default()
    }
}

/// The saved state of one image.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct ImageState {
    /// The tag that was reported last.
    #[serde(default)]
    pub(crate) selected: Option<String>,
    /// The digest of the selected tag.
    #[serde(default)]
    pub(crate) digest: Option<String>,
    /// Cached image metadata, keyed by digest and requested platform.
    #[serde(default)]
    #[serde(rename = "looks")]
    pub(crate) inspected: BTreeMap<String, ImageInfo>,
}

/// The metadata read from an image's config.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ImageInfo {
    /// Whether the image supports the requested platform.
    #[serde(rename = "fits")]
    pub(crate) supports_platform: bool,
    /// The creation time in RFC 3339; null if the image has none.
    pub(crate) created: Option<String>,
}
