//! What is to be built, in the words of each builder.

use std::ffi::OsString;
use std::fmt;
use std::fs::read_to_string;
use std::io;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use cli::{Context, Error};

use crate::Args;

/// Who builds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Driver {
    /// buildah, without a daemon; steps run in a chroot
    #[default]
    Buildah,
    /// Docker, through `docker build`
    Docker,
    /// BuildKit, through `buildctl`
    Buildkit,
}

/// `NAME=VALUE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pair {
    pub(crate) name: String,
    pub(crate) value: String,
}

impl FromStr for Pair {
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

impl fmt::Display for Pair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.value)
    }
}

impl Pair {
    /// Whether the name says that the value should not be known.
    pub(crate) fn looks_secret(&self) -> bool {
        let name = self.name.to_ascii_uppercase();
        ["PASSWORD", "PASSWD", "SECRET", "TOKEN", "PRIVATE_KEY", "API_KEY"]
            .iter()
            .any(|word| name.contains(word))
    }
}

/// `id=NAME,src=FILE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Secret {
    id: String,
    file: PathBuf,
}

impl FromStr for Secret {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || "not id=NAME,src=FILE; the file contains the secret".to_owned();
        let (id, file) = text.split_once(',').ok_or_else(wrong)?;
        match (id.strip_prefix("id="), file.strip_prefix("src=")) {
            (Some(id), Some(file)) if !id.is_empty() && !file.is_empty() && !file.contains(',') => {
                Ok(Self { id: id.to_owned(), file: file.into() })
            }
            _ => Err(wrong()),
        }
    }
}

impl fmt::Display for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "id={},src={}", self.id, self.file.display())
    }
}

impl Secret {
    /// A builder would find out after minutes, or take an empty one.
    pub(crate) fn check(&self) -> cli::Result<()> {
        let doing = format!("reading --secret {}", self.id);
        let found = std::fs::metadata(&self.file)
            .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", self.file.display())));
        if found.context(&doing)?.is_file() { Ok(()) } else { Err(Error::invalid(doing, "not a file")) }
    }
}

/// What is to be built, and how.
pub(crate) struct Recipe<'a> {
    pub(crate) args: &'a Args,
    /// The file with the steps.
    pub(crate) file: PathBuf,
    /// The time of everything in the image.
    pub(crate) epoch: Option<u64>,
}

/// A command line.
macro_rules! words {
    ($($word:expr),* $(,)?) => { vec![$(::std::ffi::OsString::from($word)),*] };
}
pub(crate) use words;

impl<'a> Recipe<'a> {
    /// Finds the file with the steps.
    pub(crate) fn new(args: &'a Args, epoch: Option<u64>) -> cli::Result<Self> {
        let names = ["Containerfile", "Dockerfile"].map(|name| args.context.join(name));
        let file = match &args.file {
            Some(file) => file.clone(),
            None => names.into_iter().find(|name| name.exists()).ok_or_else(|| {
                let why = "no Containerfile or Dockerfile found";
                Error::invalid(format!("reading {}", args.context.display()), why).hint("--file FILE")
            })?,
        };
        // Builders look for a relative path in different places.
        let file = file.canonicalize().context(format!("reading {}", file.display()))?;
        Ok(Self { args, file, epoch })
    }

    /// What the last build wrote, if it lies in what this one is built from and no
    /// list of what to ignore names it.
    pub(crate) fn last_output(&self) -> Option<String> {
        let context = self.args.context.canonicalize().ok()?;
        let output = self.args.output.path()?.canonicalize().ok()?;
        let output = output.strip_prefix(&context).ok()?.to_str().filter(|path| !path.is_empty())?;
        let beside = |ending| PathBuf::from(format!("{}.{ending}", self.file.display()));
        let lists = [".containerignore", ".dockerignore"].map(|name| context.join(name));
        let mut lists = lists.into_iter().chain(["containerignore", "dockerignore"].map(beside));
        let is_ignored = lists
            .any(|list| read_to_string(list).is_ok_and(|text| text.lines().any(|line| names(line, output))));
        (!is_ignored).then(|| output.to_owned())
    }

    /// Steps run in a chroot, as a container allows no other way.
    pub(crate) fn buildah(&self, id_file: &Path, is_named: bool) -> Vec<OsString> {
        let mut line = words!["buildah", "build", "--isolation", "chroot", "--layers", "--iidfile", id_file];
        if let Some(epoch) = self.epoch {
            line.extend(words!["--timestamp", epoch.to_string()]);
        }
        self.common(line, is_named)
    }

    pub(crate) fn docker(&self, id_file: &Path, is_named: bool) -> Vec<OsString> {
        let mut line = words!["docker", "build", "--iidfile", id_file];
        if let Some(epoch) = self.epoch {
            line.extend(words!["--build-arg", format!("SOURCE_DATE_EPOCH={epoch}")]);
        }
        self.common(line, is_named)
    }

    /// What buildah and Docker say alike.
    fn common(&self, mut line: Vec<OsString>, is_named: bool) -> Vec<OsString> {
        let Args { context, tag, label, build_arg, secret, target, more, .. } = self.args;
        line.extend(words!["--file", &self.file]);
        line.extend(tag.iter().filter(|_| is_named).flat_map(|tag| words!["--tag", tag]));
        line.extend(label.iter().flat_map(|pair| words!["--label", pair.to_string()]));
        line.extend(build_arg.iter().flat_map(|pair| words!["--build-arg", pair.to_string()]));
        line.extend(secret.iter().flat_map(|secret| words!["--secret", secret.to_string()]));
        line.extend(target.iter().flat_map(|stage| words!["--target", stage]));
        if self.args.is_fresh() {
            line.push("--no-cache".into());
        }
        line.extend(more.iter().map(OsString::from));
        line.push(context.into());
        line
    }

    pub(crate) fn buildkit(&self, file: &Path) -> Vec<OsString> {
        let Args { context, label, build_arg, secret, target, more, .. } = self.args;
        let local = |name: &str, folder: &Path| words!["--local", format!("{name}={}", folder.display())];
        let option = |text: String| words!["--opt", text];
        let mut line = words!["buildctl", "build", "--progress", "plain", "--frontend", "dockerfile.v0"];
        line.extend(local("context", context));
        line.extend(local("dockerfile", self.file.parent().unwrap_or(Path::new("/"))));
        let name = self.file.file_name().unwrap_or_default().to_string_lossy();
        line.extend(option(format!("filename={name}")));
        line.extend(label.iter().flat_map(|pair| option(format!("label:{pair}"))));
        line.extend(build_arg.iter().flat_map(|pair| option(format!("build-arg:{pair}"))));
        line.extend(
            self.epoch.iter().flat_map(|epoch| option(format!("build-arg:SOURCE_DATE_EPOCH={epoch}"))),
        );
        line.extend(target.iter().flat_map(|stage| option(format!("target={stage}"))));
        line.extend(secret.iter().flat_map(|secret| words!["--secret", secret.to_string()]));
        if self.args.is_fresh() {
            line.push("--no-cache".into());
        }
        // The times of files as well, not those of the documents alone.
        let rewrite = if self.epoch.is_some() { ",rewrite-timestamp=true" } else { "" };
        line.extend(words!["--output", format!("type=oci,dest={}{rewrite}", file.display())]);
        line.extend(more.iter().map(OsString::from));
        line
    }
}

/// Whether a line of `.dockerignore` names a path, as near as a warning needs it.
fn names(line: &str, path: &str) -> bool {
    let line = line.trim().trim_start_matches("./");
    !line.is_empty()
        && !line.starts_with(['#', '!'])
        && line.split('*').all(|part| path.contains(part.trim_matches('/')))
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    fn lines(words: &[&str]) -> [String; 3] {
        let args = Args::parse_from([&["img-build", "-o", "oci:out:1", "ctx"], words].concat());
        let recipe = Recipe { args: &args, file: "/src/Dockerfile".into(), epoch: Some(7) };
        let (id, file) = (Path::new("/t/id"), Path::new("/t/1"));
        [recipe.buildah(id, true), recipe.docker(id, false), recipe.buildkit(file)]
            .map(|line| line.iter().map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn each_builder_is_told_the_same() {
        let [buildah, docker, buildkit] =
            lines(&["--label", "a=b=c", "--tag", "x:1", "--target", "run", "--no-cache"]);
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
    fn what_the_last_build_wrote_is_found_unless_it_is_ignored() {
        let folder = tempfile::tempdir().unwrap();
        let context = folder.path();
        let found = || {
            let output = format!("oci:{}:1", context.join("build/app").display());
            let args = Args::parse_from(["img-build", "-o", &output, context.to_str().unwrap()]);
            Recipe { args: &args, file: context.join("Dockerfile"), epoch: None }.last_output()
        };
        assert_eq!(found(), None);
        std::fs::create_dir_all(context.join("build/app")).unwrap();
        assert_eq!(found().as_deref(), Some("build/app"));
        std::fs::write(context.join(".dockerignore"), "# build\n*.log\n!build\n").unwrap();
        assert!(found().is_some());
        std::fs::write(context.join("Dockerfile.dockerignore"), "*.log\n/build/\n").unwrap();
        assert_eq!(found(), None);
    }

    #[test]
    fn what_follows_two_dashes_is_the_builders() {
        assert!(lines(&["--", "--network", "host"])[0].ends_with("--network host ctx"));
    }

    #[test]
    fn a_secret_is_a_file_and_never_itself() {
        let secret: Secret = "id=npm,src=/run/npm".parse().unwrap();
        assert_eq!(secret.to_string(), "id=npm,src=/run/npm");
        for wrong in [
            "hunter2",
            "id=npm",
            "id=npm,src=",
            "id=,src=a",
            "id=npm,hunter2",
            "src=a,id=npm",
            "id=a,src=b,c",
        ] {
            let why = wrong.parse::<Secret>().unwrap_err();
            assert!(!why.contains("hunter2"), "{why}");
        }
        assert!("NPM_TOKEN=a".parse::<Pair>().unwrap().looks_secret());
        assert!(!"VERSION=1".parse::<Pair>().unwrap().looks_secret());
    }
}
