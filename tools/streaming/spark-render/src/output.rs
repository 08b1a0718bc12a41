//! Prints the files of a job, or writes them to a directory.

use std::path::Path;

use cli::{Answer, Context, Error, Out};
use files::Attributes;
use pipeline::Pipeline;
use records::{FileRecord, host_files};

use crate::job::Job;
use crate::libraries::{self, Library};
use crate::pods::PodBuilder;
use crate::render::{self, SubmitOptions};
use crate::{Args, FileKind, kubernetes};

/// The files of `--out` and `--json`.
const ALL_FILES: [FileKind; 3] = [FileKind::Job, FileKind::Submit, FileKind::Kubernetes];

struct RenderedFile {
    name: String,
    mode: u32,
    content: String,
}

impl RenderedFile {
    /// `packages` are the job's libraries, even if Spark does not download them.
    fn new(kind: FileKind, pods: &PodBuilder, packages: &[String]) -> Self {
        let job = pods.job;
        let (extension, mode, content) = match kind {
            FileKind::Job => ("py", 0o755, job.python()),
            FileKind::Submit => ("sh", 0o755, render::submit_script(&job.name, pods.options, &pods.workload)),
            FileKind::Kubernetes => ("yaml", 0o644, kubernetes::manifest(pods)),
            FileKind::Pom => ("xml", 0o644, libraries::pom(&job.name, packages)),
        };
        Self { name: format!("{}.{extension}", job.name), mode, content }
    }

    fn write_to(&self, directory: &Path) -> cli::Result<()> {
        let path = directory.join(&self.name);
        let context = format!("writing {}", path.display());
        std::fs::create_dir_all(directory).context(&context)?;
        files::replace(&path, self.content.as_bytes(), &Attributes::mode(self.mode)).context(context)?;
        Ok(())
    }

    fn into_record(self) -> FileRecord {
        FileRecord {
            node: None,
            path: format!("/etc/bareplane/spark/{}", self.name),
            mode: format!("{:04o}", self.mode),
            sha256: files::sha256_hex(self.content.as_bytes()),
            content: self.content,
        }
    }
}

/// Renders the files that the options select.
pub(crate) fn write(args: &Args, document: &Pipeline, mut job: Job, out: &mut Out) -> cli::Result {
    pipeline_options::warn_of_relative_paths(&args.pipeline, document.clone(), &job.python());
    refuse_earlier_files(args, &job)?;

    let checkpoint = checkpoint_url(args, document, &job);
    if checkpoint.starts_with("s3a:") {
        add_s3_library(args, document, &mut job);
    }

    let packages = package_coordinates(args, document, &job)?;
    let default_image = document.spark.image();
    let workload = document.workloads.get(&args.step).cloned().unwrap_or_default();
    let options = SubmitOptions {
        packages: if document.spark.offline { &[] } else { &packages },
        checkpoint: &checkpoint,
        image: args.image.as_deref().unwrap_or(&default_image),
        executors: args.executors.or(workload.executors).unwrap_or(2),
        should_run_once: args.once,
    };

    let pods = PodBuilder {
        name: kubernetes::object_name(&job.name),
        job: &job,
        options: &options,
        settings: &document.pods,
        workload,
    };
    if args.file == FileKind::Kubernetes {
        name_requirements(&pods);
    }

    if let Some(directory) = &args.out {
        for kind in ALL_FILES {
            let file = RenderedFile::new(kind, &pods, &packages);
            file.write_to(directory)?;
        }
    } else if args.json {
        for kind in ALL_FILES {
            let file = RenderedFile::new(kind, &pods, &packages);
            out.emit(&file.into_record())?;
        }
    } else {
        let file = RenderedFile::new(args.file, &pods, &packages);
        out.write(file.content.as_bytes())?;
    }

    Ok(Answer::Yes)
}

/// Fails if the directory of `--earlier` has a submit script of this job. A step that has run from that script has its
/// checkpoint elsewhere, and must not start without it.
fn refuse_earlier_files(args: &Args, job: &Job) -> cli::Result<()> {
    let Some(directory) = &args.earlier else { return Ok(()) };

    let script = directory.join(format!("{}.sh", job.name));
    if script.exists() {
        let context = format!("reading {}", script.display());
        return Err(Error::invalid(context, "a step no longer runs from such files")
            .hint("put the place of its checkpoint into `spark.checkpoints`, and remove them"));
    }
    Ok(())
}

fn checkpoint_url(args: &Args, document: &Pipeline, job: &Job) -> String {
    if let Some(url) = &args.checkpoint {
        return url.clone();
    }

    let from_document = document.spark.checkpoint_of(&args.step);
    from_document.unwrap_or_else(|| format!("file:{}/{}", host_files::STATE_DIR, job.name))
}

/// Adds the library for a checkpoint in S3, and reports its download if nothing else has needed it.
fn add_s3_library(args: &Args, document: &Pipeline, job: &mut Job) {
    let is_new = job.libraries.insert(Library::S3);

    let writes_submit_script = args.file == FileKind::Submit || args.out.is_some() || args.json;
    if is_new && writes_submit_script && !document.spark.offline {
        cli::info(
            "for the checkpoint, Spark will download hadoop-aws; if it has all jars, set `spark.offline: true`",
        );
    }
}

/// Returns the Maven coordinates of the job's libraries.
fn package_coordinates(args: &Args, document: &Pipeline, job: &Job) -> cli::Result<Vec<String>> {
    let version = document.spark.version();
    let packages: Result<_, _> = job.libraries.iter().map(|library| library.coordinates(version)).collect();
    packages.map_err(|reason| Error::invalid(format!("reading {}", args.pipeline), reason))
}

/// Names what the manifest needs in the cluster.
fn name_requirements(pods @ PodBuilder { name, job, .. }: &PodBuilder) {
    for (key, path) in &job.files {
        cli::info(format!("the Secret {name} needs the key {key}, from {path}"));
    }
    if pods.checkpoint_dir().is_some() {
        cli::info(
            "the checkpoint needs a storage class with ReadWriteMany; without one, use --checkpoint s3a://BUCKET/PATH",
        );
    }
}
