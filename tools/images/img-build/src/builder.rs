//! Runs the builder's commands, and stops them on a signal or timeout.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Context, Error};
use nix::unistd::{Uid, User};
use oci::{Digest, ImageLocation, ImageSource, Manifest, Reference};
use process::{OutputSink, ProcessExit, ProcessSet, ProcessSpec, RunOptions, StopSignal};

use crate::base::BaseImage;
use crate::output::{Build, READ_CONTEXT, single_image};
use crate::recipe::{Driver, Recipe, command_line};
use crate::registries::PullSettings;

/// Time that a builder gets to clean up after SIGTERM. Also the timeout of queries to the builder.
const GRACE_PERIOD: Duration = Duration::from_secs(8);
const RUNNER_HINT: &str = "run the job as root, with Docker's options `--security-opt seccomp=unconfined --security-opt \
    apparmor=unconfined` (in ci.yaml `user` and `container_options`; for GitLab, the runner's `security_opt`); or use \
    no RUN, which needs no builder";

/// Runs the commands of a build in sequence.
pub(crate) struct Builder<'a> {
    recipe: &'a Recipe<'a>,
    driver: Driver,
    stop: &'a StopSignal,
    deadline: Instant,
    work_dir: &'a Path,
    pull_settings: PullSettings,
    build_count: u32,
}

impl<'a> Builder<'a> {
    pub(crate) fn new(
        recipe: &'a Recipe<'a>,
        stop: &'a StopSignal,
        deadline: Instant,
        work_dir: &'a Path,
    ) -> cli::Result<Self> {
        let driver = recipe.args.driver.unwrap_or_default();
        let mut pull_settings = PullSettings::new(recipe.args, work_dir)?;
        if driver == Driver::Buildah {
            pull_settings.add_logins(recipe, work_dir)?;
        }
        Ok(Self { recipe, driver, stop, deadline, work_dir, pull_settings, build_count: 0 })
    }

    /// Builds the image and opens the result. A second call, for `--verify-reproducible`, sets no tags and does not
    /// look up the base.
    pub(crate) fn build(&mut self) -> cli::Result<Build> {
        self.build_count += 1;
        let is_first = self.build_count == 1;
        let export_path = self.work_dir.join(self.build_count.to_string());
        let id_file = export_path.with_extension("id");
        let read_image_id = || {
            let id = files::read(&id_file, 1000).context("reading what was built")?;
            Ok::<_, Error>(String::from_utf8_lossy(&id).trim().to_owned())
        };
        let location = match self.driver {
            Driver::Buildah | Driver::Builtin => {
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
        let source = single_image(location.open_source().context(READ_CONTEXT)?)?;
        Ok(Build { base: if is_first { self.base_image(&source)? } else { None }, source })
    }

    /// Runs a command, sending its output to this process's standard error.
    fn run(&self, argv: Vec<OsString>) -> cli::Result<()> {
        cli::Progress::stop();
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
        let start_result = children.start((), process_spec, self.stop);
        let is_missing =
            start_result.as_ref().is_err_and(|error| error.source.kind() == io::ErrorKind::NotFound);
        start_result.unavailable("building").map_err(|error| {
            if is_missing { error.hint(format!("install {name}, or choose another --driver")) } else { error }
        })?;

        let Some(((), outcome)) = children.wait(self.stop, Some(self.deadline)).into_iter().next() else {
            children.terminate_all(GRACE_PERIOD);
            let reason =
                if self.stop.is_requested() { self.stop.reason() } else { "deadline: --timeout reached" };
            return Err(Error::unavailable(format!("waiting for {name}"), reason));
        };
        match outcome.exit {
            Some(ProcessExit::Code(0)) => Ok(()),
            Some(ProcessExit::Code(status)) => Err(self.explain_failure(&name, status)),
            _ => Err(Error::unavailable("building", format!("{name} was killed"))),
        }
    }

    /// Returns the base image, or `None` if there is none or it cannot be determined.
    fn base_image(&self, built_image: &ImageSource) -> cli::Result<Option<BaseImage>> {
        let base_name = self.recipe.dockerfile().ok().and_then(|file| {
            file.base_image(file.find_stage(self.recipe.args.target.as_deref())?).map(str::to_owned)
        });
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
        let (program, query_args): (&str, &[&str]) = match self.driver {
            Driver::Buildah | Driver::Builtin => {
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

    /// Tells a build that failed from a builder that cannot work here.
    fn explain_failure(&self, name: &str, status: i32) -> Error {
        let succeeds = |words: &[&str]| {
            let query = process::run(Command::new(name).args(words), &RunOptions::with_timeout(GRACE_PERIOD));
            query.is_ok_and(|output| output.exit.success())
        };
        let is_denied = |namespaces: &[&str]| {
            let options = RunOptions::with_timeout(GRACE_PERIOD);
            let probe = process::run(Command::new("unshare").args(namespaces).arg("true"), &options);
            probe.is_ok_and(|output| output.exit == ProcessExit::Code(1))
        };

        let uid = Uid::current();
        let forbidden = |reason| {
            Error::invalid("building", format!("buildah cannot run here: {reason}")).hint(RUNNER_HINT)
        };
        let no_service = || Error::unavailable("building", format!("the service of {name} does not answer"));
        match self.driver {
            Driver::Docker if !succeeds(&["version"]) => no_service(),
            Driver::Buildkit if !succeeds(&["debug", "workers"]) => no_service(),
            Driver::Buildah if !uid.is_root() && matches!(User::from_uid(uid), Ok(None)) => {
                forbidden(format!("the user {uid} has no account"))
            }
            Driver::Buildah if is_denied(&["--mount"]) && is_denied(&["--map-root-user", "--mount"]) => {
                forbidden("it may not create namespaces or mounts".to_owned())
            }
            _ => Error::invalid("building", format!("{name} answered {status}: the log above says why")),
        }
    }
}
