//! Prints the document that was applied last.

use std::fs::File;
use std::path::Path;

use backup_archive::Archive;
use cli::{Answer, Context, Out};
use cluster_records::AppliedDocument;

const MAX_BYTES: u64 = 16 << 20;

/// Reads it from a backup, or else from this control plane.
pub(crate) fn print(backup: Option<&Path>, out: &mut Out) -> cli::Result {
    let source = backup.unwrap_or(Path::new(AppliedDocument::PATH));
    let context = format!("reading {}", source.display());
    let json = if backup.is_some() {
        let file = File::open(source).context(&context)?;
        let archive =
            backup_archive::is_archive(&file).then(|| Archive::read(&file)).transpose().context(&context)?;
        archive.and_then(|archive| Some(archive.file(AppliedDocument::PATH)?.content.clone()))
    } else {
        source
            .try_exists()
            .context(&context)?
            .then(|| files::read(source, MAX_BYTES))
            .transpose()
            .context(&context)?
    };
    let Some(json) = json else {
        let place = backup.map_or("this host".into(), |path| path.display().to_string());
        cli::warn_with_hint(
            format!("{place} has no applied document"),
            "each apply of cluster-up leaves it on the control planes",
        );
        return Ok(Answer::No);
    };
    let max_version = AppliedDocument::VERSION.into();
    if let Some(version) = files::unsupported_version(&json, max_version) {
        return Err(files::Error::UnsupportedVersion { path: source.to_owned(), version, max_version })
            .context(context);
    }
    out.emit(&serde_json::from_slice::<AppliedDocument>(&json).invalid(context)?)?;
    Ok(Answer::Yes)
}
