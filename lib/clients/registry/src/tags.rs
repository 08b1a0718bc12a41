//! Lists the tags of a repository ([distribution specification, "Listing
//! Tags"](https://github.com/opencontainers/distribution-spec/blob/main/spec.md#listing-tags)).

use serde::Deserialize;

use crate::Result;
use crate::remote::{ApiCall, Remote};

/// The requested number of tags per page; no registry allows more.
const PAGE_SIZE: &str = "1000";
/// The size limit of a page. Some registries ignore the page size and return all tags at once.
const MAX_PAGE_BYTES: u64 = 64 << 20;

#[derive(Deserialize)]
struct TagPage {
    /// The tags; null if there are none.
    #[serde(default)]
    tags: Option<Vec<String>>,
}

impl Remote {
    /// Returns all tags, sorted and without duplicates; `None` if the repository does not exist.
    ///
    /// # Errors
    /// Fails if the registry does not respond.
    pub(crate) fn tags(&self) -> Result<Option<Vec<String>>> {
        let mut tags = Vec::new();
        let mut default_call = ApiCall::new("GET", self.url("tags/list")?);
        default_call.max_response_bytes = MAX_PAGE_BYTES;

        let mut sized_call = default_call.clone();
        sized_call.url.query_pairs_mut().append_pair("n", PAGE_SIZE);
        let mut collect_tags = |page: TagPage| tags.extend(page.tags.into_iter().flatten());
        let exists = match self.for_each_page(sized_call, &mut collect_tags) {
            // Some registries reject a page size above their own limit.
            Err(error) if error.status() == Some(400) => self.for_each_page(default_call, collect_tags)?,
            result => result?,
        };

        tags.sort_unstable();
        tags.dedup();
        Ok(if exists { Some(tags) } else { None })
    }
}
