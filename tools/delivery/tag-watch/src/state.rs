//! The file of `--state`, which holds the results of earlier runs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The newest format version of the state file.
pub(crate) const STATE_VERSION: u32 = 1;

/// The saved state of all images. The first series of an image has the entry of the bare name, where releases
/// without series look for it. Each further one has an entry `NAME:SERIES`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct WatchState {
    #[serde(default)]
    pub(crate) images: BTreeMap<String, ImageState>,
}

impl WatchState {
    /// Returns the entry of one series of an image. `is_member` tells whether a tag could be selected in it.
    ///
    /// A new series starts from the tag in the image's first entry if that is a member, so that a wider
    /// constraint does not report the same tag again.
    pub(crate) fn entry(
        &mut self,
        name: &str,
        series: &str,
        is_member: impl Fn(&str) -> bool,
    ) -> &mut ImageState {
        let own_key = format!("{name}:{series}");
        let is_stored = self.images.contains_key(&own_key);
        let first = self.images.get(name).cloned().unwrap_or_default();
        let has_member = first.selected.as_deref().is_none_or(is_member);
        let owns_first = first.series.as_ref().map_or(has_member, |owner| owner == series);
        let key = if owns_first && !is_stored { name.to_owned() } else { own_key };
        let entry = self.images.entry(key).or_insert(if has_member { first } else { ImageState::default() });
        entry.series = Some(series.to_owned());
        entry
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ImageState {
    /// The watched tag of `--strategy digest`, or else the rules and the series of the given tag. Releases
    /// without series omit it.
    #[serde(default)]
    series: Option<String>,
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
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ImageInfo {
    #[serde(rename = "fits")]
    pub(crate) supports_platform: bool,
    /// The creation time in RFC 3339; null if the image has none.
    pub(crate) created: Option<String>,
    /// The time at which a run with `--min-age` first saw the image, in RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) first_seen_at: Option<String>,
    /// Present if `created` is not the time of the build.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reproducible: Option<BuildBounds>,
}

/// The times between which a reproducible image was built, in RFC 3339.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BuildBounds {
    pub(crate) base_created: Option<String>,
    pub(crate) signed_at: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stores a tag for the series of one major version, and returns the tag that was stored before.
    fn select(state: &mut WatchState, major: &str, tag: &str) -> Option<String> {
        state.entry("api", major, |tag| tag.starts_with(major)).selected.replace(tag.to_owned())
    }

    #[test]
    fn each_series_remembers_its_own_tag() {
        let mut state = WatchState::default();
        assert_eq!([select(&mut state, "1", "1.9"), select(&mut state, "2", "2.0")], [None, None]);
        assert_eq!(select(&mut state, "1", "1.10").as_deref(), Some("1.9"));
        assert_eq!(select(&mut state, "2", "2.1").as_deref(), Some("2.0"));
    }

    #[test]
    fn an_entry_without_a_series_goes_to_the_series_of_its_tag() {
        let mut state = serde_json::from_str(r#"{"images": {"api": {"selected": "2.0"}}}"#).unwrap();
        assert_eq!(select(&mut state, "1", "1.9"), None);
        assert_eq!(select(&mut state, "2", "2.1").as_deref(), Some("2.0"));
        assert_eq!(state.images["api"].selected.as_deref(), Some("2.1"));
    }
}
