//! What was built: compared, delivered, described.

use std::time::Instant;

use cli::{Context, Error};
use image_records::BuiltImage;
use oci::{ArchiveWriter, Descriptor, Image, ImageLocation, ImageSink, ImageSource, Index, Layout, Manifest};

use crate::base::Base;

pub(crate) const READING: &str = "reading what was built";

/// The image of a build. Since version 29 Docker's engine puts it into an index,
/// beside what it knows of its making, which is never the same twice.
pub(crate) fn alone(source: ImageSource) -> cli::Result<ImageSource> {
    if !source.root.is_index() {
        return Ok(source);
    }
    let index = source.read_document(&source.root).and_then(|bytes| Index::parse(&bytes)).context(READING)?;
    let is_image = |one: &Descriptor| one.platform.as_ref().is_none_or(|platform| platform.os != "unknown");
    let mut images: Vec<_> = index.manifests.into_iter().filter(is_image).collect();
    match images.pop() {
        Some(root) if images.is_empty() => Ok(ImageSource { root, ..source }),
        _ => Err(Error::invalid(READING, "not a single image, but an index")
            .hint("build for one platform at a time")),
    }
}

/// In what two builds of one recipe differ; nothing if they are the same image.
pub(crate) fn differences(first: &ImageSource, second: &ImageSource) -> cli::Result<Vec<String>> {
    if first.root.digest == second.root.digest {
        return Ok(Vec::new());
    }
    let open = |source| Image::open(source, None).context("comparing the two builds");
    let (first, second) = (open(first)?, open(second)?);
    let mut told: Vec<_> = first
        .layers
        .iter()
        .zip(&second.layers)
        .filter(|(a, b)| a.diff_id != b.diff_id)
        .map(|(layer, _)| {
            let step = layer.created_by.as_deref().unwrap_or("a step without a name");
            format!("not reproducible: layer {} differs: {step}", layer.index)
        })
        .collect();
    if first.layers.len() != second.layers.len() {
        told.push("not reproducible: one build has more layers than the other".to_owned());
    }
    if told.is_empty() {
        told.push(
            "not reproducible: the layers are equal, but their compression or the config differs".to_owned(),
        );
    }
    Ok(told)
}

/// Puts the image where it goes, checked against its digests and with the name of its base, and
/// describes it.
pub(crate) fn deliver(
    source: &ImageSource,
    base: Option<&Base>,
    output: &ImageLocation,
    started: Instant,
    reproducible: Option<bool>,
) -> cli::Result<BuiltImage> {
    let doing = format!("writing {output}");
    let (mut root, mut bytes) = (source.root.clone(), source.read_document(&source.root).context(READING)?);
    if let Some(base) = base {
        let named = base.written(&root, &bytes).context(READING)?;
        (root.digest, root.size, bytes) = (named.new.digest, named.new.size, named.bytes);
    }
    let manifest = Manifest::parse(&bytes).context(READING)?;
    let put = |sink: &dyn ImageSink, name: &Option<String>| -> oci::Result<()> {
        for blob in std::iter::once(&manifest.config).chain(&manifest.layers) {
            if !sink.has_blob(blob)? {
                sink.put(blob, &mut source.store.open_blob(blob, 0)?)?;
            }
        }
        sink.put_manifest(&root, &bytes)?;
        sink.publish(&root, name.as_deref())
    };
    let name = match output {
        ImageLocation::Layout { directory, name } => {
            Layout::create(directory).and_then(|layout| put(&layout, name)).context(&doing)?;
            name
        }
        ImageLocation::Archive { file, name } => {
            let written = ArchiveWriter::create(file).and_then(|archive| {
                put(&archive, name)?;
                archive.finish()
            });
            written.context(&doing)?;
            name
        }
        _ => return Err(Error::invalid(doing, "not oci:FOLDER:NAME or oci-archive:FILE:NAME")),
    };
    // Read again from where everybody will.
    let image = output.open_image(None).context(format!("reading {output}"))?;
    let tags: Vec<_> = name.iter().cloned().collect();
    let image = image.to_record(&output.to_string(), &tags);
    Ok(BuiltImage {
        image: image.ok_or_else(|| Error::invalid(format!("reading {output}"), "no image"))?,
        duration_ms: u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX),
        reproducible,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use oci::{media_type, to_json};

    #[test]
    fn an_image_is_found_beside_what_is_known_of_its_making() {
        let folder = tempfile::tempdir().unwrap();
        let layout = Layout::create(folder.path()).unwrap();
        let one = |text: &str, platform: &str| {
            let platform = Some(platform.parse().unwrap());
            Descriptor { platform, ..Descriptor::from_content(media_type::MANIFEST, text.as_bytes()) }
        };
        let source = |manifests: Vec<Descriptor>| {
            let index = to_json(&Index::new(manifests)).unwrap();
            let root = Descriptor::from_content(media_type::INDEX, &index);
            layout.put_manifest(&root, &index).unwrap();
            layout.publish(&root, None).unwrap();
            ImageLocation::Path(folder.path().into()).open_source().unwrap()
        };
        let image = one("image", "linux/amd64");
        let found = alone(source(vec![image.clone(), one("provenance", "unknown/unknown")])).unwrap();
        assert_eq!(found.root, image);
        assert!(alone(source(vec![image, one("another", "linux/arm64")])).is_err());
    }
}
