//! Builds the `change` record of a file.

use fault::FailureReason;
use records::{Action, Change};

use crate::git::Git;

/// Size limit for the diff in a `change` record; a longer diff is left out.
const MAX_DIFF_BYTES: usize = 1 << 20;

impl Git<'_> {
    /// Describes how a file changed between two commits.
    pub(crate) fn file_change(
        &self,
        repository: &str,
        [before, after]: [&str; 2],
        path: &str,
    ) -> Result<Change, FailureReason> {
        // The blob does not exist if the file was created or deleted.
        let digest = |commit: &str| {
            let blob = self.run_local(&["cat-file", "blob", &format!("{commit}:{path}")]).ok()?;
            Some(files::sha256_hex(&blob))
        };
        let before_sha256 = digest(before);
        let after_sha256 = digest(after);
        let diff = self.run_local(&[
            "diff",
            "--no-color",
            "--no-ext-diff",
            "--no-renames",
            before,
            after,
            "--",
            path,
        ])?;

        let diff = String::from_utf8(diff)
            .ok()
            .filter(|text| text.len() <= MAX_DIFF_BYTES && !text.contains("\nBinary files "));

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
