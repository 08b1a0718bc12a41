//! Compares built images, writes them to the output and describes them.

use std::io::{Cursor, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cli::{Context, Error};
use oci::{ArchiveWriter, BlobStore, Descriptor, Image, ImageLocation, ImageSource, Index, Layout};
use registry::{CopyTarget, Permission, Registries};
use tempfile::TempDir;

use crate::Args;
use crate::base::BaseImage;

const PARALLEL_BLOBS: usize = 3;
pub(crate) const READ_CONTEXT: &str = "reading what was built";

/// The result of a build, before its base is recorded in it.
pub(crate) struct Build {
    pub(crate) source: ImageSource,
    pub(crate) base: Option<BaseImage>,
}

#[derive(Debug)]
struct ManifestInMemory {
    blobs: Arc<dyn BlobStore>,
    manifest: Vec<u8>,
}

impl BlobStore for ManifestInMemory {
    fn open_blob(&self, blob: &Descriptor, offset: u64) -> oci::Result<Box<dyn Read + Send>> {
        self.blobs.open_blob(blob, offset)
    }

    fn open_manifest(&self, _: &Descriptor) -> oci::Result<Box<dyn Read + Send>> {
        Ok(Box::new(Cursor::new(self.manifest.clone())))
    }
}

/// Returns the image that a manifest makes of a store's blobs.
pub(crate) fn with_manifest(blobs: Arc<dyn BlobStore>, media_type: &str, manifest: Vec<u8>) -> ImageSource {
    let root = Descriptor::from_content(media_type, &manifest);
    let store = Arc::new(ManifestInMemory { blobs, manifest });
    ImageSource { store, root, names: Vec::new(), is_synthesized: false }
}

/// Creates the temporary directory: next to the output, whose file system must have space for the image anyway,
/// but never in the build context, where `COPY .` would copy it.
pub(crate) fn create_work_dir(args: &Args) -> cli::Result<TempDir> {
    registry::check_reference(&args.output).context("reading --output")?;
    let parent = match &args.output {
        ImageLocation::Layout { directory: path, .. } | ImageLocation::Archive { file: path, .. } => {
            let parent =
                path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
            std::fs::create_dir_all(parent).context(format!("making {}", parent.display()))?;
            dir_outside_context(&args.context, parent)
        }
        output if registry::parse_reference(output).is_some() => temporary_dir(),
        output => {
            let reason = format!("{output}: not oci:DIR:NAME, oci-archive:FILE:NAME or REGISTRY/NAME:TAG");
            return Err(Error::invalid("reading --output", reason));
        }
    };
    let work_dir = tempfile::Builder::new().prefix(".img-build.").tempdir_in(&parent);
    work_dir.context(format!("making a folder in {}", parent.display()))
}

fn temporary_dir() -> PathBuf {
    std::env::var_os("TMPDIR").filter(|dir| !dir.is_empty()).unwrap_or_else(|| "/var/tmp".into()).into()
}

fn dir_outside_context(context: &Path, dir: &Path) -> PathBuf {
    let is_inside = dir.canonicalize().and_then(|dir| Ok(dir.starts_with(context.canonicalize()?)));
    if is_inside.unwrap_or(false) { temporary_dir() } else { dir.to_owned() }
}

/// Returns the only image of a build result. Since version 29, Docker Engine wraps the image in an index with
/// a provenance attestation, which differs in every build.
pub(crate) fn single_image(source: ImageSource) -> cli::Result<ImageSource> {
    if !source.root.is_index() {
        return Ok(source);
    }

    let index =
        source.read_document(&source.root).and_then(|bytes| Index::parse(&bytes)).context(READ_CONTEXT)?;
    let is_image = |descriptor: &Descriptor| {
        descriptor.platform.as_ref().is_none_or(|platform| platform.os != "unknown")
    };
    let mut images: Vec<_> = index.manifests.into_iter().filter(is_image).collect();
    match images.pop() {
        Some(root) if images.is_empty() => Ok(ImageSource { root, ..source }),
        _ => Err(Error::invalid(READ_CONTEXT, "not a single image, but an index")
            .hint("build for one platform at a time")),
    }
}

/// Describes the differences between two builds. The list is empty if their digests are equal.
pub(crate) fn differences(first: &ImageSource, second: &ImageSource) -> cli::Result<Vec<String>> {
    if first.root.digest == second.root.digest {
        return Ok(Vec::new());
    }

    let open_image = |source| Image::open(source, None).context("comparing the two builds");
    let first = open_image(first)?;
    let second = open_image(second)?;
    let mut messages: Vec<_> = first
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
        messages.push("not reproducible: one build has more layers than the other".to_owned());
    }
    if messages.is_empty() {
        messages.push(
            "not reproducible: the layers are equal, but their compression or the config differs".to_owned(),
        );
    }
    Ok(messages)
}

/// Writes the image to the output, with the annotations of its base and with verified digests, and describes it.
pub(crate) fn write_image(build: &Build, args: &Args) -> cli::Result<delivery_records::Image> {
    let Build { source: ImageSource { store, root, .. }, base } = build;
    let mut manifest = build.source.read_document(root).context(READ_CONTEXT)?;
    if let Some(base) = base {
        manifest = base.annotate(root, &manifest).context(READ_CONTEXT)?.bytes;
    }

    let source = with_manifest(Arc::clone(store), &root.media_type, manifest);
    let output = &args.output;
    let context = format!("writing {output}");
    let copy = |target: CopyTarget, name: &Option<String>| {
        registry::copy(&source, target, name.as_deref(), PARALLEL_BLOBS, &Arc::default())
            .map_err(|error| registry_options::registry_error(&context, error.code(), error))
    };
    let name = match (output, registry::parse_reference(output)) {
        (_, Some(reference)) => {
            let registries = Registries::new(args.registries.access()?).context("reading arguments")?;
            let repository = registries.repository(&reference, Permission::Push).context(&context)?;
            let mount_sources =
                base.iter().flat_map(|base| registries.mount_sources(&base.name, &reference.registry));
            let report =
                copy(CopyTarget::Registry(&repository.with_mount_sources(mount_sources)), &reference.tag)?;
            cli::verbose(format!("{} blobs uploaded, {} mounted", report.uploaded, report.mounted));
            reference.tag
        }
        (ImageLocation::Archive { file, name }, _) => {
            let archive = ArchiveWriter::create(file).context(&context)?;
            copy(CopyTarget::Other(&archive), name)?;
            archive.finish().context(&context)?;
            name.clone()
        }
        (ImageLocation::Layout { directory, name }, _) => {
            copy(CopyTarget::Other(&Layout::create(directory).context(&context)?), name)?;
            name.clone()
        }
        _ => return Err(Error::invalid(context, "not a layout, an archive or a registry")),
    };
    let image = Image::open(&source, None).context(READ_CONTEXT)?;
    image.to_record(&output.to_string(), name.as_slice()).ok_or_else(|| Error::invalid(context, "no image"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use oci::{ImageSink, media_type, to_json};

    #[test]
    fn work_dir_is_outside_the_build_context() {
        let context = tempfile::tempdir().unwrap();
        let output = context.path().join("out");
        std::fs::create_dir(&output).unwrap();
        assert!(!dir_outside_context(context.path(), &output).starts_with(context.path()));
        assert_eq!(dir_outside_context(&output, context.path()), context.path());
    }

    #[test]
    fn finds_the_image_next_to_its_provenance_attestation() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::create(dir.path()).unwrap();
        let descriptor = |text: &str, platform: &str| {
            let platform = Some(platform.parse().unwrap());
            Descriptor { platform, ..Descriptor::from_content(media_type::MANIFEST, text.as_bytes()) }
        };
        let source = |manifests: Vec<Descriptor>| {
            let index = to_json(&Index::new(manifests)).unwrap();
            let root = Descriptor::from_content(media_type::INDEX, &index);
            layout.put_manifest(&root, &index).unwrap();
            layout.publish(&root, None).unwrap();
            ImageLocation::Path(dir.path().into()).open_source().unwrap()
        };

        let image = descriptor("image", "linux/amd64");
        let selected_image =
            single_image(source(vec![image.clone(), descriptor("provenance", "unknown/unknown")])).unwrap();
        assert_eq!(selected_image.root, image);
        assert!(single_image(source(vec![image, descriptor("another", "linux/arm64")])).is_err());
    }
}
