//! Build options, and their translation into each builder's command line.

use std::ffi::OsString;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::str::FromStr;
use std::time::Duration;

use app_files::dockerfile::{Dockerfile, Ignore, Variables};
use cli::{Context, Error, Input};
use oci::Platform;
use process::RunOptions;

use crate::Args;

const MAX_BUILD_FILE_BYTES: u64 = 16 << 20;

/// The builder to run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Driver {
    /// buildah, without a daemon; steps run in a chroot
    #[default]
    Buildah,
    /// Docker, through `docker build`
    Docker,
    /// BuildKit, through `buildctl`
    Buildkit,
    /// None: refuse what img-build cannot build itself
    Builtin,
}

/// A `NAME=VALUE` argument.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyValue {
    pub(crate) name: String,
    pub(crate) value: String,
}

impl FromStr for KeyValue {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('=') {
            Some((name, value)) if !name.is_empty() => {
                Ok(Self { name: name.to_owned(), value: value.to_owned() })
            }
            _ => Err(format!("`{text}` is not NAME=VALUE")),
        }
    }
}

impl fmt::Display for KeyValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.value)
    }
}

impl KeyValue {
    pub(crate) fn looks_secret(&self) -> bool {
        let name = self.name.to_ascii_uppercase();
        ["PASSWORD", "PASSWD", "SECRET", "TOKEN", "PRIVATE_KEY", "API_KEY"]
            .iter()
            .any(|word| name.contains(word))
    }
}

/// A build secret, given as `id=NAME,src=FILE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Secret {
    id: String,
    file: PathBuf,
}

impl FromStr for Secret {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let syntax_error = || "not id=NAME,src=FILE; the file contains the secret".to_owned();
        let (id, file) = text.split_once(',').ok_or_else(syntax_error)?;
        match (id.strip_prefix("id="), file.strip_prefix("src=")) {
            (Some(id), Some(file)) if !id.is_empty() && !file.is_empty() && !file.contains(',') => {
                Ok(Self { id: id.to_owned(), file: file.into() })
            }
            _ => Err(syntax_error()),
        }
    }
}

impl fmt::Display for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "id={},src={}", self.id, self.file.display())
    }
}

impl Secret {
    /// Checks that the secret file exists. A builder would fail only minutes later, or use an empty secret.
    pub(crate) fn check(&self) -> cli::Result<()> {
        let context = format!("reading --secret {}", self.id);
        let metadata = std::fs::metadata(&self.file)
            .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", self.file.display())));
        if metadata.context(&context)?.is_file() {
            Ok(())
        } else {
            Err(Error::invalid(context, "not a file"))
        }
    }
}

pub(crate) struct Recipe<'a> {
    pub(crate) args: &'a Args,
    /// Absolute path of the Containerfile or Dockerfile.
    pub(crate) build_file: PathBuf,
    /// Timestamp for all times in the image, in seconds since 1970.
    pub(crate) epoch: Option<u64>,
}

/// Builds a command line as a `Vec<OsString>`.
macro_rules! command_line {
    ($($word:expr),* $(,)?) => { vec![$(::std::ffi::OsString::from($word)),*] };
}
pub(crate) use command_line;

impl<'a> Recipe<'a> {
    /// Locates the build file.
    pub(crate) fn new(args: &'a Args, epoch: Option<u64>) -> cli::Result<Self> {
        let candidates = ["Containerfile", "Dockerfile"].map(|name| args.context.join(name));
        let file = match &args.file {
            Some(file) => file.clone(),
            None => candidates.into_iter().find(|path| path.exists()).ok_or_else(|| {
                let reason = "no Containerfile or Dockerfile found";
                Error::invalid(format!("reading {}", args.context.display()), reason).hint("--file FILE")
            })?,
        };

        // Use an absolute path, because builders resolve relative ones differently.
        let file = file.canonicalize().context(format!("reading {}", file.display()))?;
        Ok(Self { args, build_file: file, epoch })
    }

    pub(crate) fn build_args(&self) -> Variables {
        self.args.build_arg.iter().map(|pair| (pair.name.clone(), pair.value.clone())).collect()
    }

    pub(crate) fn dockerfile(&self) -> Result<Dockerfile, crate::builtin::Failure> {
        let bytes = files::read(&self.build_file, MAX_BUILD_FILE_BYTES).context("reading the build file")?;
        let host = Platform::host();
        let build_args = self.build_args();
        let values = [("PLATFORM", host.to_string()), ("OS", host.os), ("ARCH", host.architecture)];
        let pairs = ["BUILD", "TARGET"].iter().flat_map(|side| {
            values.iter().map(move |(name, value)| (format!("{side}{name}"), value.clone()))
        });
        Ok(Dockerfile::parse(&String::from_utf8_lossy(&bytes), pairs.collect(), &build_args)?)
    }

    /// Reads the first ignore file that exists, in buildah's order.
    pub(crate) fn ignore(&self) -> cli::Result<Ignore> {
        let names = ["containerignore", "dockerignore"];
        let specific = names.map(|name| self.build_file.with_added_extension(name));
        let general = names.map(|name| self.args.context.join(format!(".{name}")));
        let file = specific.into_iter().chain(general).find(|path| path.exists());
        let text = file.map(|path| Input::File(path).read_text(MAX_BUILD_FILE_BYTES)).transpose()?;
        Ok(Ignore::parse(&text.unwrap_or_default()))
    }

    /// Returns the time for an image that must not depend on the clock. tag-watch orders images by it.
    pub(crate) fn epoch_or_commit_time(&self) -> u64 {
        let commit_time = || {
            let mut git = Command::new("git");
            git.arg("-C").arg(&self.args.context).args(["log", "-1", "--no-show-signature", "--format=%ct"]);
            let output = process::run(&mut git, &RunOptions::with_timeout(Duration::from_mins(1))).ok()?;
            String::from_utf8_lossy(&output.stdout).trim().parse::<u32>().ok().map(u64::from)
        };
        self.epoch.or_else(commit_time).unwrap_or_else(|| {
            cli::info("the image is dated 1970: there is no Git commit, and no --source-date-epoch");
            0
        })
    }

    /// Returns the relative path of the previous build's output, if it is inside the build context and not
    /// ignored.
    pub(crate) fn output_in_context(&self) -> Option<String> {
        let context = self.args.context.canonicalize().ok()?;
        let output = self.args.output.path()?.canonicalize().ok()?;
        let output = output.strip_prefix(&context).ok()?.to_str().filter(|path| !path.is_empty())?;
        if self.ignore().ok()?.excludes(output) { None } else { Some(output.to_owned()) }
    }

    /// Returns the buildah command line. Steps run in a chroot, the only isolation that works inside a
    /// container.
    pub(crate) fn buildah_command(&self, id_file: &Path, should_tag: bool) -> Vec<OsString> {
        let mut argv =
            command_line!["buildah", "build", "--isolation", "chroot", "--layers", "--iidfile", id_file];
        if let Some(epoch) = self.epoch {
            argv.extend(command_line!["--timestamp", epoch.to_string()]);
        }
        self.with_common_options(argv, should_tag)
    }

    pub(crate) fn docker_command(&self, id_file: &Path, should_tag: bool) -> Vec<OsString> {
        let mut argv = command_line!["docker", "build", "--iidfile", id_file];
        if let Some(epoch) = self.epoch {
            argv.extend(command_line!["--build-arg", format!("SOURCE_DATE_EPOCH={epoch}")]);
        }
        self.with_common_options(argv, should_tag)
    }

    /// Appends the options that buildah and Docker share.
    fn with_common_options(&self, mut argv: Vec<OsString>, should_tag: bool) -> Vec<OsString> {
        let Args { context, tag, label, build_arg, secret, target, more, .. } = self.args;
        argv.extend(command_line!["--file", &self.build_file]);
        argv.extend(tag.iter().filter(|_| should_tag).flat_map(|tag| command_line!["--tag", tag]));
        argv.extend(label.iter().flat_map(|pair| command_line!["--label", pair.to_string()]));
        argv.extend(build_arg.iter().flat_map(|pair| command_line!["--build-arg", pair.to_string()]));
        argv.extend(secret.iter().flat_map(|secret| command_line!["--secret", secret.to_string()]));
        argv.extend(target.iter().flat_map(|stage| command_line!["--target", stage]));
        if self.args.is_cache_disabled() {
            argv.push("--no-cache".into());
        }

        argv.extend(more.iter().map(OsString::from));
        argv.push(context.into());
        argv
    }

    pub(crate) fn buildkit_command(&self, archive: &Path) -> Vec<OsString> {
        let Args { context, label, build_arg, secret, target, more, .. } = self.args;
        let local_option =
            |name: &str, dir: &Path| command_line!["--local", format!("{name}={}", dir.display())];
        let option = |text: String| command_line!["--opt", text];
        let mut argv =
            command_line!["buildctl", "build", "--progress", "plain", "--frontend", "dockerfile.v0"];
        argv.extend(local_option("context", context));
        argv.extend(local_option("dockerfile", self.build_file.parent().unwrap_or(Path::new("/"))));

        let name = self.build_file.file_name().unwrap_or_default().to_string_lossy();
        argv.extend(option(format!("filename={name}")));
        argv.extend(label.iter().flat_map(|pair| option(format!("label:{pair}"))));
        argv.extend(build_arg.iter().flat_map(|pair| option(format!("build-arg:{pair}"))));
        argv.extend(
            self.epoch.iter().flat_map(|epoch| option(format!("build-arg:SOURCE_DATE_EPOCH={epoch}"))),
        );
        argv.extend(target.iter().flat_map(|stage| option(format!("target={stage}"))));

        argv.extend(secret.iter().flat_map(|secret| command_line!["--secret", secret.to_string()]));
        if self.args.is_cache_disabled() {
            argv.push("--no-cache".into());
        }

        // Rewrite file timestamps too, not only those in the manifest and config.
        let rewrite_option = if self.epoch.is_some() { ",rewrite-timestamp=true" } else { "" };
        argv.extend(command_line![
            "--output",
            format!("type=oci,dest={}{rewrite_option}", archive.display())
        ]);
        argv.extend(more.iter().map(OsString::from));
        argv
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    fn command_lines(extra_args: &[&str]) -> [String; 3] {
        let args = Args::parse_from([&["img-build", "-o", "oci:out:1", "ctx"], extra_args].concat());
        let recipe = Recipe { args: &args, build_file: "/src/Dockerfile".into(), epoch: Some(7) };
        let id = Path::new("/t/id");
        let file = Path::new("/t/1");
        [recipe.buildah_command(id, true), recipe.docker_command(id, false), recipe.buildkit_command(file)]
            .map(|line| line.iter().map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn passes_the_same_options_to_each_builder() {
        let [buildah, docker, buildkit] =
            command_lines(&["--label", "a=b=c", "--tag", "x:1", "--target", "run", "--no-cache"]);
        assert_eq!(
            buildah,
            "buildah build --isolation chroot --layers --iidfile /t/id --timestamp 7 --file /src/Dockerfile \
             --tag x:1 --label a=b=c --target run --no-cache ctx"
        );
        assert_eq!(
            docker,
            "docker build --iidfile /t/id --build-arg SOURCE_DATE_EPOCH=7 --file /src/Dockerfile \
             --label a=b=c --target run --no-cache ctx"
        );

        assert_eq!(
            buildkit,
            "buildctl build --progress plain --frontend dockerfile.v0 --local context=ctx --local dockerfile=/src \
             --opt filename=Dockerfile --opt label:a=b=c --opt build-arg:SOURCE_DATE_EPOCH=7 --opt target=run \
             --no-cache --output type=oci,dest=/t/1,rewrite-timestamp=true"
        );
    }

    #[test]
    fn detects_previous_output_in_the_context_unless_ignored() {
        let dir = tempfile::tempdir().unwrap();
        let context = dir.path();
        let detect = || {
            let output = format!("oci:{}:1", context.join("build/app").display());
            let args = Args::parse_from(["img-build", "-o", &output, context.to_str().unwrap()]);
            Recipe { args: &args, build_file: context.join("Dockerfile"), epoch: None }.output_in_context()
        };
        assert_eq!(detect(), None);

        std::fs::create_dir_all(context.join("build/app")).unwrap();
        assert_eq!(detect().as_deref(), Some("build/app"));
        std::fs::write(context.join(".dockerignore"), "# build\n*.log\n!build\n").unwrap();
        assert!(detect().is_some());
        std::fs::write(context.join("Dockerfile.dockerignore"), "*.log\n/build/\n").unwrap();
        assert_eq!(detect(), None);
    }

    #[test]
    fn passes_arguments_after_double_dash_to_the_builder() {
        assert!(command_lines(&["--", "--network", "host"])[0].ends_with("--network host ctx"));
    }

    #[test]
    fn secret_must_name_a_file_and_errors_do_not_echo_it() {
        let secret: Secret = "id=npm,src=/run/npm".parse().unwrap();
        assert_eq!(secret.to_string(), "id=npm,src=/run/npm");
        for invalid in [
            "hunter2",
            "id=npm",
            "id=npm,src=",
            "id=,src=a",
            "id=npm,hunter2",
            "src=a,id=npm",
            "id=a,src=b,c",
        ] {
            let message = invalid.parse::<Secret>().unwrap_err();
            assert!(!message.contains("hunter2"), "{message}");
        }

        assert!("NPM_TOKEN=a".parse::<KeyValue>().unwrap().looks_secret());
        assert!(!"VERSION=1".parse::<KeyValue>().unwrap().looks_secret());
    }
}
