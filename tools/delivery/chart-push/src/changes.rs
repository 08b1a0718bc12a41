//! What is other than before, as records.

use fault::FailureReason;
use records::{Action, Change};

use crate::git::Git;

/// A longer diff is left out.
const DIFF_BYTES: usize = 1 << 20;

impl Git<'_> {
    /// The change of a file between two commits.
    pub(crate) fn change(
        &self,
        repository: &str,
        [before, after]: [&str; 2],
        path: &str,
    ) -> Result<Change, FailureReason> {
        // There is no such blob where the file is new, or gone.
        let digest = |of: &str| {
            let content = self.ask(&["cat-file", "blob", &format!("{of}:{path}")]).ok()?;
            Some(files::sha256_hex(&content))
        };
        let (before_sha256, after_sha256) = (digest(before), digest(after));
        let diff =
            self.ask(&["diff", "--no-color", "--no-ext-diff", "--no-renames", before, after, "--", path])?;
        let diff = String::from_utf8(diff)
            .ok()
            .filter(|text| text.len() <= DIFF_BYTES && !text.contains("\nBinary files "));
        Ok(Change {
            target: repository.to_owned(),
            path: Some(path.to_owned()),
            action: match (&before_sha256, &after_sha256) {
                (None, _) => Action::Create,
                (_, None) => Action::Delete,
                _ => Action::Update,
            },
            before_sha256,
            after_sha256,
            diff,
        })
    }
}
