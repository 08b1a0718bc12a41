//! Keeps an image that holds the signing key, or a password of this run, out of the registry.

use cli::{Context, Error};
use oci::{EntryKind, Image, ImageSource, Index, Limits};

use crate::search::{self, Finding, Secret};

/// Fails if the configuration or a file of any layer has a secret, even if a later layer deletes it.
pub(crate) fn refuse_leak(source: &ImageSource, secrets: &[Secret]) -> cli::Result<()> {
    let context = "searching the image for secrets";
    match find_in_image(source, secrets).context(context)? {
        Some(Finding::Secret { location, name }) => {
            Err(Error::invalid(context, format!("{location} holds {name}"))
                .hint("keep it out of the build context, or name it in .dockerignore"))
        }
        Some(Finding::TooLarge { location }) => Err(Error::invalid(
            context,
            format!("{location} unpacks to too much data, or is nested too deeply"),
        )
        .hint("remove it from the image, or push without --sign-key and sign with img-sign")),
        None => Ok(()),
    }
}

fn find_in_image(source: &ImageSource, secrets: &[Secret]) -> oci::Result<Option<Finding>> {
    if source.root.is_index() {
        for root in Index::parse(&source.read_document(&source.root)?)?.manifests {
            // BuildKit lists its attestations under this platform.
            if root.platform.as_ref().is_some_and(|platform| platform.to_string() == "unknown/unknown") {
                continue;
            }
            if let Some(finding) = find_in_image(&ImageSource { root, ..source.clone() }, secrets)? {
                return Ok(Some(finding));
            }
        }
        return Ok(None);
    }

    let image = match Image::open(source, None) {
        // An artifact has no file system.
        Err(oci::Error::Unsupported(_)) => return Ok(None),
        image => image?,
    };
    if let Some(manifest) = &image.manifest {
        let config = source.read_document(&manifest.config)?;
        let finding =
            search::find("its configuration", config.len() as u64, &mut config.as_slice(), secrets)?;
        if finding.is_some() {
            return Ok(finding);
        }
    }

    let findings = oci::par_map_layers(&image.layers, |layer| {
        let mut finding = None;
        layer.walk(&Limits::default(), |entry, content| {
            if let EntryKind::File { size, .. } = entry.kind
                && finding.is_none()
            {
                let location = format!("its file /{}", String::from_utf8_lossy(entry.path));
                finding = search::find(&location, size, content, secrets)?;
            }
            Ok(())
        })?;
        Ok(finding)
    })?;
    Ok(findings.into_iter().flatten().next())
}
