//! Builds an image without a builder, if its build file only copies files and sets metadata.
//!
//! The instructions are first evaluated in memory, so nothing is written for a file that needs a builder.

// `Planner` turns each needed stage into a `Stage`: its `config`, its `tree` of files and its new layers. `copy`
// computes a layer from the `context` or another stage, `layer` writes it, and `store` holds the blobs.
mod archive;
mod config;
mod context;
mod copy;
mod layer;
mod mode;
mod planner;
mod stage;
mod store;
mod tree;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, SystemTime};

use app_files::dockerfile::Dockerfile;
use cli::{Context, Error};
use oci::{Descriptor, ImageSource, Manifest, media_type};

use crate::base::BaseImage;
use crate::output::{Build, with_manifest};
use crate::recipe::Recipe;
use planner::Planner;
use stage::Stage;
use store::Store;

/// The reason why there is no image.
pub(crate) enum Failure {
    /// Only a builder can do this.
    Unsupported(String),
    /// An image that the build needs could not be pulled.
    Pull(Error),
    /// A step depends on the files of a base that was not to be read.
    NeedsBase,
    Other(Error),
}

type Result<T> = std::result::Result<T, Failure>;

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Other(error)
    }
}

impl From<app_files::dockerfile::Error> for Failure {
    fn from(error: app_files::dockerfile::Error) -> Self {
        Self::Unsupported(error.to_string())
    }
}

/// Builds the image, with its new blobs in `work_dir`.
pub(crate) fn build(recipe: &Recipe, work_dir: &Path) -> Result<Build> {
    let file = recipe.dockerfile()?;
    let store = Store::new(work_dir, recipe.args)?;
    let plan = |reads_bases| plan(recipe, &file, &store, reads_bases);

    // A registry may have the base's layers already, so for it the first attempt does not download them.
    let is_local_output = registry::parse_reference(&recipe.args.output).is_none();
    let stage = match plan(is_local_output) {
        Err(Failure::NeedsBase) => plan(true),
        result => result,
    }?;
    if !stage.assumed_absent.is_empty()
        && let Some(base) = &stage.base
    {
        let paths = stage.assumed_absent.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
        cli::info(format!("{} is not read: assuming that it has no {paths}", base.name));
    }

    write(stage, &store, recipe.epoch_or_commit_time())
}

/// Names the wildcards that copy several files of the context onto one file, which builders do in silence.
pub(crate) fn warn_of_overwrites(recipe: &Recipe) {
    let (Ok(file), Ok(root), Ok(ignore)) =
        (recipe.dockerfile(), recipe.args.context.canonicalize(), recipe.ignore())
    else {
        return;
    };
    let context = context::BuildContext { root, ignore };
    let build_args = recipe.build_args();
    let mut variables = file.globals.clone();

    for instruction in file.stages.iter().flat_map(|stage| &stage.instructions) {
        match instruction.keyword.as_str() {
            "ARG" => {
                for (name, default) in instruction.arguments(&variables).unwrap_or_default() {
                    variables.extend(build_args.get(&name).cloned().or(default).map(|value| (name, value)));
                }
            }
            "ENV" => variables.extend(instruction.assignments(&variables).unwrap_or_default()),
            "COPY" | "ADD" if instruction.flags.iter().all(|(flag, _)| flag != "from") => {
                let words = instruction.words(&variables).unwrap_or_default();
                let [_, destination] = &words[..] else { continue };
                // Only the builder knows whether the destination is a directory. It is taken for a file if it has
                // the same extension as the source.
                let extension =
                    if destination.ends_with('/') { None } else { Path::new(destination).extension() };
                if extension.is_some() && extension == Path::new(&words[0]).extension() {
                    copy::warn_of_overwrite(
                        &copy::find_sources(&context, &words[..1], "").unwrap_or_default(),
                        destination,
                    );
                }
            }
            _ => {}
        }
    }
}

fn plan(recipe: &Recipe, file: &Dockerfile, store: &Store, reads_bases: bool) -> Result<Stage> {
    let target = recipe.args.target.as_deref();
    let index = file.find_stage(target).ok_or_else(|| {
        Error::invalid("reading --target", format!("no stage {}", target.unwrap_or_default()))
    })?;
    let mut stage = Planner::new(recipe, file, store, reads_bases)?.plan(index)?;
    for label in &recipe.args.label {
        stage.config.settings.labels.get_or_insert_default().insert(label.name.clone(), label.value.clone());
    }
    Ok(stage)
}

/// Writes the layers, the config and the manifest.
fn write(stage: Stage, store: &Store, epoch: u64) -> Result<Build> {
    let Stage { mut config, base, steps, .. } = stage;
    let created = cli::rfc3339(SystemTime::UNIX_EPOCH + Duration::from_secs(epoch)).to_string();
    let created = created.replace(".000Z", "Z");
    let base_layers = base.iter().flat_map(|base| &base.image.layers).filter_map(|layer| layer.blob.clone());
    let mut layers: Vec<_> = base_layers.map(with_oci_type).collect();
    for step in steps {
        let written =
            if step.entries.is_empty() { None } else { Some(layer::write(&step.entries, epoch, store)?) };
        config.add_history(&created, &step.instruction, written.as_ref().map(|(_, diff_id)| diff_id));
        layers.extend(written.map(|(blob, _)| blob));
    }

    config.created = Some(created);
    let manifest = Manifest {
        schema_version: 2,
        media_type: Some(media_type::MANIFEST.to_owned()),
        artifact_type: None,
        config: store.put(media_type::CONFIG, &oci::to_json(&config).context("writing the config")?)?,
        layers,
        subject: None,
        annotations: BTreeMap::new(),
    };
    let manifest = oci::to_json(&manifest).context("writing the manifest")?;
    let source: ImageSource = with_manifest(store.blobs(base.as_deref()), media_type::MANIFEST, manifest);
    Ok(Build { source, base: base.map(|base| BaseImage::new(base.name.clone(), Some(base.digest.clone()))) })
}

/// Runtimes refuse Docker's media types in an OCI manifest. The blob is the same.
fn with_oci_type(blob: Descriptor) -> Descriptor {
    let suffix = match blob.media_type.strip_prefix("application/vnd.docker.image.rootfs.diff.tar") {
        Some(suffix) => suffix.replace('.', "+"),
        None => return blob,
    };
    Descriptor { media_type: format!("{}{suffix}", media_type::LAYER), ..blob }
}
