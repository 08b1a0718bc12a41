//! The programs of a build, and their end.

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

use crate::base::{self, Base};
use crate::outcome::{READING, alone};
use crate::recipe::{Driver, Recipe, words};

/// No recipe is longer.
const RECIPE_BYTES: u64 = 16 << 20;
/// How long a builder has to clean up when it is told to end.
const GRACE: Duration = Duration::from_secs(8);

/// Runs the programs of a build, one after the other, in a folder of their own.
pub(crate) struct Builder<'a> {
    recipe: &'a Recipe<'a>,
    stop: StopSignal,
    deadline: Instant,
    folder: TempDir,
    built: u32,
}

impl<'a> Builder<'a> {
    /// Makes the folder beside the output, where there has to be room for the image.
    pub(crate) fn new(recipe: &'a Recipe<'a>, stop: StopSignal, deadline: Instant) -> cli::Result<Self> {
        let (ImageLocation::Layout { directory: output, .. } | ImageLocation::Archive { file: output, .. }) =
            &recipe.args.output
        else {
            let why = format!("{}: not oci:FOLDER:NAME or oci-archive:FILE:NAME", recipe.args.output);
            return Err(
                Error::invalid("reading --output", why).hint("then use img-push to copy it to a registry")
            );
        };
        let parent = match output.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => parent,
            _ => Path::new("."),
        };
        std::fs::create_dir_all(parent).context(format!("making {}", parent.display()))?;
        let parent = outside(&recipe.args.context, parent);
        let doing = format!("making a folder in {}", parent.display());
        let folder = tempfile::Builder::new().prefix(".img-build.").tempdir_in(parent).context(doing)?;
        Ok(Self { recipe, stop, deadline, folder, built: 0 })
    }

    /// Builds the image, and finds what was built.
    pub(crate) fn build(&mut self) -> cli::Result<ImageSource> {
        self.built += 1;
        let is_first = self.built == 1;
        let base = self.folder.path().join(self.built.to_string());
        let id_file = base.with_extension("id");
        let id = || {
            let id = files::read(&id_file, 1000).context("reading what was built")?;
            Ok::<_, Error>(String::from_utf8_lossy(&id).trim().to_owned())
        };
        let place = match self.recipe.args.driver {
            Driver::Buildah => {
                self.run(self.recipe.buildah(&id_file, is_first))?;
                let layout = format!("oci:{}:built", base.display());
                self.run(words!["buildah", "push", "--quiet", "--format", "oci", id()?, layout])?;
                ImageLocation::Layout { directory: base, name: Some("built".to_owned()) }
            }
            Driver::Docker => {
                self.run(self.recipe.docker(&id_file, is_first))?;
                self.run(words!["docker", "save", "--output", &base, id()?])?;
                ImageLocation::DockerArchive { file: base, name: None }
            }
            Driver::Buildkit => {
                self.run(self.recipe.buildkit(&base))?;
                ImageLocation::Archive { file: base, name: None }
            }
        };
        alone(place.open_source().context("reading what was built")?)
    }

    /// Runs a program; its log is ours.
    fn run(&self, words: Vec<OsString>) -> cli::Result<()> {
        let mut words = words.into_iter();
        let program = words.next().unwrap_or_default();
        let name = program.to_string_lossy();
        let log = || io::stderr().as_fd().try_clone_to_owned().map(|log| OutputSink::File(File::from(log)));
        let mut command = Command::new(&program);
        command.args(words);
        let job = ProcessSpec {
            command,
            input: Arc::default(),
            // Ours is the deadline, and it is kinder.
            timeout: Duration::from_hours(24 * 365),
            stdout: log().context("opening the log")?,
            stderr: log().context("opening the log")?,
        };
        let mut many = ProcessSet::default();
        let started = many.start((), job);
        let is_missing = started.as_ref().is_err_and(|error| error.source.kind() == io::ErrorKind::NotFound);
        started.unavailable("building").map_err(|error| {
            if is_missing { error.hint(format!("install {name}, or choose another --driver")) } else { error }
        })?;
        let Some(((), outcome)) = many.wait(&self.stop, Some(self.deadline)).into_iter().next() else {
            many.terminate_all(GRACE);
            let why =
                if self.stop.is_requested() { self.stop.reason() } else { "deadline: --timeout reached" };
            return Err(Error::unavailable(format!("waiting for {name}"), why));
        };
        match outcome.exit {
            Some(ProcessExit::Code(0)) => Ok(()),
            Some(ProcessExit::Code(_)) if !self.is_served() => {
                Err(Error::unavailable("building", format!("the service of {name} does not answer")))
            }
            Some(ProcessExit::Code(status)) => {
                Err(Error::invalid("building", format!("{name} answered {status}: the log above says why")))
            }
            _ => Err(Error::unavailable("building", format!("{name} was killed"))),
        }
    }

    /// What the image is built on; none if that is nothing, or nobody can tell.
    pub(crate) fn base(&self, built: &ImageSource) -> cli::Result<Option<Base>> {
        let recipe = files::read(&self.recipe.file, RECIPE_BYTES).context("reading the recipe")?;
        let args = self.recipe.args;
        let named = base::named(&String::from_utf8_lossy(&recipe), args.target.as_deref(), &args.build_arg);
        let manifest =
            built.read_document(&built.root).and_then(|bytes| Manifest::parse(&bytes)).context(READING)?;
        let base = Base::of(&manifest, named);
        Ok(base.map(|base| Base { digest: base.digest.or_else(|| self.digest(&base.name)), ..base }))
    }

    /// The digest that a base had when it was fetched, as far as the builder keeps it.
    fn digest(&self, name: &Reference) -> Option<Digest> {
        let (program, question): (&str, &[&str]) = match self.recipe.args.driver {
            Driver::Buildah => {
                ("buildah", &["inspect", "--type", "image", "--format", "{{.FromImageDigest}}"])
            }
            Driver::Docker => {
                ("docker", &["image", "inspect", "--format", "{{range .RepoDigests}}{{println .}}{{end}}"])
            }
            Driver::Buildkit => return None,
        };
        let asked = process::run(
            Command::new(program).args(question).arg(name.to_string()),
            &RunOptions::with_timeout(GRACE),
        );
        let said = asked.ok().filter(|answer| answer.exit.success())?.stdout;
        let said = String::from_utf8_lossy(&said);
        said.lines().find_map(|line| line.trim().rsplit('@').next()?.parse().ok())
    }

    /// Whether the service answers that does the work; buildah has none.
    fn is_served(&self) -> bool {
        let (program, question): (&str, &[&str]) = match self.recipe.args.driver {
            Driver::Buildah => return true,
            Driver::Docker => ("docker", &["version"]),
            Driver::Buildkit => ("buildctl", &["debug", "workers"]),
        };
        let asked = process::run(Command::new(program).args(question), &RunOptions::with_timeout(GRACE));
        asked.is_ok_and(|answer| answer.exit.success())
    }
}

/// A folder, or the one for large temporary files if it is part of what is built
/// from: a step such as `COPY .` would take what is in it for a part of the image.
fn outside(context: &Path, folder: &Path) -> PathBuf {
    let is_inside = folder.canonicalize().and_then(|folder| Ok(folder.starts_with(context.canonicalize()?)));
    if is_inside.unwrap_or(false) {
        let named = std::env::var_os("TMPDIR").filter(|folder| !folder.is_empty());
        named.unwrap_or_else(|| "/var/tmp".into()).into()
    } else {
        folder.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_folder_of_a_build_is_no_part_of_what_is_built_from() {
        let context = tempfile::tempdir().unwrap();
        let output = context.path().join("out");
        std::fs::create_dir(&output).unwrap();
        assert!(!outside(context.path(), &output).starts_with(context.path()));
        assert_eq!(outside(&output, context.path()), context.path());
    }
}
