//! What is known of images from earlier runs: `--state`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The newest form of the file.
pub(crate) const VERSION: u32 = 1;

/// By image.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Known {
    #[serde(default)]
    pub(crate) images: BTreeMap<String, Kept>,
}

impl Known {
    /// Returns the entry of an image. `--strategy digest` passes the tag that it watches: the entry of the
    /// bare name belongs to the first such tag, and each further tag has its own.
    pub(crate) fn entry(&mut self, name: &str, watched: Option<&str>) -> &mut Kept {
        let first = self.images.get(name).and_then(|kept| kept.selected.as_deref());
        let key = match watched.map(|tag| (tag, format!("{name}:{tag}"))) {
            Some((tag, key)) if self.images.contains_key(&key) || first.is_some_and(|first| first != tag) => {
                key
            }
            _ => name.to_owned(),
        };
        self.images.entry(key).or_default()
    }
}

/// What is kept of one image.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Kept {
    /// The tag that was told last.
    #[serde(default)]
    pub(crate) selected: Option<String>,
    /// The digest it stood for.
    #[serde(default)]
    pub(crate) digest: Option<String>,
    /// What was looked into: by digest, and the platform that was asked for.
    #[serde(default)]
    pub(crate) looks: BTreeMap<String, Look>,
}

/// What an image says of itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Look {
    /// Whether there is one for the platform.
    pub(crate) fits: bool,
    /// When it was made, RFC 3339; null if it does not say.
    pub(crate) created: Option<String>,
}
