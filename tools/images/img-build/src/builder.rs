//! Runs the builder's commands, and stops them on a signal or timeout.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Context, Error};
use oci::{Digest, ImageLocation, ImageSource, Manifest, Reference};
use process::{OutputSink, ProcessExit, ProcessSet, ProcessSpec, RunOptions, StopSignal};
use tempfile::TempDir;

use crate::base::{self, BaseImage};
use crate::output::{READ_CONTEXT, single_image};
use crate::recipe::{Driver, Recipe, command_line};
use crate::registries::PullSettings;

const MAX_BUILD_FILE_BYTES: u64 = 16 << 20;
/// Time that a builder gets to clean up after SIGTERM. Also the timeout of queries to the builder.
const GRACE_PERIOD: Duration = Duration::from_secs(8);

/// Runs the commands of a build in sequence, with a temporary directory for their output.
pub(crate) struct Builder<'a> {
    recipe: &'a Recipe<'a>,
    stop: StopSignal,
    deadline: Instant,
    work_dir: TempDir,
    pull_settings: PullSettings,
    build_count: u32,
}

impl<'a> Builder<'a> {
    /// Creates the temporary directory next to the output, whose file system must have space for the image
    /// anyway.
    pub(crate) fn new(recipe: &'a Recipe<'a>, stop: StopSignal, deadline: Instant) -> cli::Result<Self> {
        let (ImageLocation::Layout { directory: output, .. } | ImageLocation::Archive { file: output, .. }) =
            &recipe.args.output
        else {
            let reason = format!("{}: not oci:DIR:NAME or oci-archive:FILE:NAME", recipe.args.output);
            return Err(
                Error::invalid("reading --output", reason).hint("then use img-push to copy it to a registry")
            );
        };
        let parent = match output.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => parent,
            _ => Path::new("."),
        };
        std::fs::create_dir_all(parent).context(format!("making {}", parent.display()))?;
        let parent = dir_outside_context(&recipe.args.context, parent);
        let context = format!("making a folder in {}", parent.display());
        let work_dir = tempfile::Builder::new().prefix(".img-build.").tempdir_in(parent).context(context)?;
        let pull_settings = PullSettings::new(&recipe.args.registries, recipe.args.driver, work_dir.path())?;
        Ok(Self { recipe, stop, deadline, work_dir, pull_settings, build_count: 0 })
    }

    /// Builds the image and opens the result.
    pub(crate) fn build(&mut self) -> cli::Result<ImageSource> {
        self.build_count += 1;
        let is_first = self.build_count == 1;
        let export_path = self.work_dir.path().join(self.build_count.to_string());
        let id_file = export_path.with_extension("id");
        let read_image_id = || {
            let id = files::read(&id_file, 1000).context("reading what was built")?;
            Ok::<_, Error>(String::from_utf8_lossy(&id).trim().to_owned())
        };
        let location = match self.recipe.args.driver {
            Driver::Buildah => {
                let mut argv = self.recipe.buildah_command(&id_file, is_first);
                // After `buildah build`, so that the user's further options override them.
                argv.splice(2..2, self.pull_settings.options.iter().cloned());
                self.run(argv)?;
                let layout = format!("oci:{}:built", export_path.display());
                self.run(command_line![
                    "buildah",
                    "push",
                    "--quiet",
                    "--format",
                    "oci",
                    read_image_id()?,
                    layout
                ])?;
                ImageLocation::Layout { directory: export_path, name: Some("built".to_owned()) }
            }
            Driver::Docker => {
                self.run(self.recipe.docker_command(&id_file, is_first))?;
                self.run(command_line!["docker", "save", "--output", &export_path, read_image_id()?])?;
                ImageLocation::DockerArchive { file: export_path, name: None }
            }
            Driver::Buildkit => {
                self.run(self.recipe.buildkit_command(&export_path))?;
                ImageLocation::Archive { file: export_path, name: None }
            }
        };
        single_image(location.open_source().context("reading what was built")?)
    }

    /// Runs a command, sending its output to this process's standard error.
    fn run(&self, argv: Vec<OsString>) -> cli::Result<()> {
        let mut argv = argv.into_iter();
        let program = argv.next().unwrap_or_default();
        let name = program.to_string_lossy();
        let stderr_sink = || {
            io::stderr()
                .as_fd()
                .try_clone_to_owned()
                .map(|stderr_sink| OutputSink::File(File::from(stderr_sink)))
        };
        let mut command = Command::new(&program);
        self.pull_settings.set_environment(command.args(argv));
        let process_spec = ProcessSpec {
            command,
            input: Arc::default(),
            // Effectively unlimited: `self.deadline` applies instead, and stops the builder gracefully.
            timeout: Duration::from_hours(24 * 365),
            stdout: stderr_sink().context("opening the log")?,
            stderr: stderr_sink().context("opening the log")?,
        };
        let mut children = ProcessSet::default();
        let start_result = children.start((), process_spec);
        let is_missing =
            start_result.as_ref().is_err_and(|error| error.source.kind() == io::ErrorKind::NotFound);
        start_result.unavailable("building").map_err(|error| {
            if is_missing { error.hint(format!("install {name}, or choose another --driver")) } else { error }
        })?;
        let Some(((), outcome)) = children.wait(&self.stop, Some(self.deadline)).into_iter().next() else {
            children.terminate_all(GRACE_PERIOD);
            let reason =
                if self.stop.is_requested() { self.stop.reason() } else { "deadline: --timeout reached" };
            return Err(Error::unavailable(format!("waiting for {name}"), reason));
        };
        match outcome.exit {
            Some(ProcessExit::Code(0)) => Ok(()),
            Some(ProcessExit::Code(_)) if !self.is_daemon_reachable() => {
                Err(Error::unavailable("building", format!("the service of {name} does not answer")))
            }
            Some(ProcessExit::Code(status)) => {
                Err(Error::invalid("building", format!("{name} answered {status}: the log above says why")))
            }
            _ => Err(Error::unavailable("building", format!("{name} was killed"))),
        }
    }

    /// Returns the base image, or `None` if there is none or it cannot be determined.
    pub(crate) fn base_image(&self, built_image: &ImageSource) -> cli::Result<Option<BaseImage>> {
        let build_file =
            files::read(&self.recipe.build_file, MAX_BUILD_FILE_BYTES).context("reading the recipe")?;
        let args = self.recipe.args;
        let base_name = base::find_base_name(
            &String::from_utf8_lossy(&build_file),
            args.target.as_deref(),
            &args.build_arg,
        );
        let manifest = built_image
            .read_document(&built_image.root)
            .and_then(|bytes| Manifest::parse(&bytes))
            .context(READ_CONTEXT)?;
        let Some(mut base) = BaseImage::from_manifest(&manifest, base_name) else { return Ok(None) };
        if base.digest.is_none() {
            base.digest = self.pulled_digest(&base.name)?;
        }
        Ok(Some(base))
    }

    /// Queries the builder for the digest that the base image had when it was pulled.
    fn pulled_digest(&self, name: &Reference) -> cli::Result<Option<Digest>> {
        let (program, query_args): (&str, &[&str]) = match self.recipe.args.driver {
            Driver::Buildah => {
                ("buildah", &["inspect", "--type", "image", "--format", "{{.FromImageDigest}}"])
            }
            Driver::Docker => {
                ("docker", &["image", "inspect", "--format", "{{range .RepoDigests}}{{println .}}{{end}}"])
            }
            Driver::Buildkit => return Ok(None),
        };
        let context = format!("asking {program} for the digest of {name}");
        // The query waits for the lock of the image store, which other builds can hold for minutes.
        let timeout = self.deadline.saturating_duration_since(Instant::now()).max(GRACE_PERIOD);
        let output = process::run(
            Command::new(program).args(query_args).arg(name.to_string()),
            &RunOptions::with_timeout(timeout),
        )
        .context(&context)?;
        match output.exit {
            ProcessExit::Code(0) => {}
            // Docker's BuildKit keeps base images in its cache, where `docker image` does not see them.
            ProcessExit::Code(_) => {
                let reason = String::from_utf8_lossy(&output.stderr)
                    .lines()
                    .next_back()
                    .unwrap_or_default()
                    .to_owned();
                let hint = "pin the base as NAME:TAG@DIGEST; base-check needs its digest";
                cli::warn_with_hint(format!("{context}: {reason}: none is recorded"), hint);
            }
            ProcessExit::TimedOut => return Err(Error::unavailable(context, "deadline: --timeout reached")),
            ProcessExit::Signal(signal) => {
                return Err(Error::unavailable(context, format!("ended by signal {signal}")));
            }
        }
        let stdout = String::from_utf8_lossy(&output.stdout);
        Ok(stdout.lines().find_map(|line| line.trim().rsplit('@').next()?.parse().ok()))
    }

    /// Returns whether the builder's daemon responds. Always true for buildah, which has no daemon.
    fn is_daemon_reachable(&self) -> bool {
        let (program, query_args): (&str, &[&str]) = match self.recipe.args.driver {
            Driver::Buildah => return true,
            Driver::Docker => ("docker", &["version"]),
            Driver::Buildkit => ("buildctl", &["debug", "workers"]),
        };
        let query_result =
            process::run(Command::new(program).args(query_args), &RunOptions::with_timeout(GRACE_PERIOD));
        query_result.is_ok_and(|output| output.exit.success())
    }
}

/// Returns `dir`, or `$TMPDIR` (default `/var/tmp`) if `dir` is inside the build context, where a step such
/// as `COPY .` would copy its contents into the image.
fn dir_outside_context(context: &Path, dir: &Path) -> PathBuf {
    let is_inside = dir.canonicalize().and_then(|dir| Ok(dir.starts_with(context.canonicalize()?)));
    if is_inside.unwrap_or(false) {
        let tmpdir = std::env::var_os("TMPDIR").filter(|dir| !dir.is_empty());
        tmpdir.unwrap_or_else(|| "/var/tmp".into()).into()
    } else {
        dir.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_dir_is_outside_the_build_context() {
        let context = tempfile::tempdir().unwrap();
        let output = context.path().join("out");
        std::fs::create_dir(&output).unwrap();
        assert!(!dir_outside_context(context.path(), &output).starts_with(context.path()));
        assert_eq!(dir_outside_context(&output, context.path()), context.path());
    }
}
