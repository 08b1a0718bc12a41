//! Computes the entries that `COPY` adds, as `BuildKit` copies them.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use cli::Error;
use values::wildcard::{self, Syntax};

use super::Result;
use super::mode::Mode;
use super::stage::Stage;
use super::tree::{self, Files, Kind, Node, Owner};

/// A file or directory that an argument of `COPY` names.
pub(super) struct Source {
    /// The name that it has before links are followed.
    name: OsString,
    path: PathBuf,
    pub(super) node: Node,
}

/// The arguments of one `COPY`.
pub(super) struct Copy<'a> {
    pub(super) files: &'a dyn Files,
    pub(super) sources: Vec<Source>,
    pub(super) destination: &'a str,
    pub(super) owner: Option<Owner>,
    pub(super) mode: Option<&'a Mode>,
}

/// Finds the sources. A wildcard may match nothing as long as something is copied: else an image would lack its
/// application without a failure.
pub(super) fn find_sources(
    files: &dyn Files,
    patterns: &[String],
    context: &str,
) -> cli::Result<Vec<Source>> {
    let not_found = |pattern: &str| {
        Error::invalid(context, format!("{pattern}: no such file"))
            .hint("paths are relative to the build context, and .dockerignore may exclude them")
    };
    let mut sources = Vec::new();
    for pattern in patterns {
        let count = sources.len();
        for path in expand_wildcards(files, &tree::join("/", pattern))? {
            let name = path.file_name().unwrap_or_default().to_owned();
            let path = files.resolve(&path)?;
            sources.extend(files.get(&path)?.map(|node| Source { name, path, node }));
        }
        if sources.len() == count && !wildcard::is_pattern(pattern) {
            return Err(not_found(pattern));
        }
    }

    if sources.is_empty() { Err(not_found(&patterns.join(" "))) } else { Ok(sources) }
}

/// Warns that several files are copied onto one, where the last one stays.
pub(super) fn warn_of_overwrite(sources: &[Source], destination: &str) {
    if let [_, .., last] = sources {
        let names: Vec<_> = sources.iter().map(|source| source.name.to_string_lossy()).collect();
        let count = names.len();
        let names = names.join(", ");
        cli::warn_with_hint(
            format!("{count} files match for {destination}: using {} of {names}", last.path.display()),
            "name one file, or end the destination with a slash",
        );
    }
}

fn expand_wildcards(files: &dyn Files, pattern: &Path) -> cli::Result<Vec<PathBuf>> {
    let mut paths = vec![PathBuf::new()];
    for component in pattern {
        let Some(component) = component.to_str().filter(|component| wildcard::is_pattern(component)) else {
            for path in &mut paths {
                path.push(component);
            }
            continue;
        };

        for parent in std::mem::take(&mut paths) {
            let directory = files.resolve(&parent)?;
            if files.get(&directory)?.is_some_and(|node| node.is_directory()) {
                let names = files.list(&directory)?.into_iter();
                let names = names.filter(|name| Syntax::Glob.matches(component, &name.to_string_lossy()));
                paths.extend(names.map(|name| parent.join(name)));
            }
        }
    }

    Ok(paths)
}

impl Copy<'_> {
    pub(super) fn apply(&self, stage: &mut Stage) -> Result<()> {
        let working_dir = Path::new(&stage.config.settings.working_dir);
        let destination = tree::join(&stage.config.settings.working_dir, self.destination);
        let must_be_directory = working_dir.starts_with(&destination)
            || self.sources.iter().any(|source| source.node.is_directory())
            || matches!(self.destination.rsplit('/').next(), Some("" | "." | ".."));
        if must_be_directory || stage.is_directory(&destination)? {
            let directory = stage.create_directory(&destination, self.owner.unwrap_or_default())?;
            return self.sources.iter().try_for_each(|source| match source.node.kind {
                Kind::Directory => self.copy_content(stage, &source.path, &directory),
                _ => self.add(stage, &directory.join(&source.name), source.node.clone()),
            });
        }

        let (parent, name) =
            destination.parent().zip(destination.file_name()).unwrap_or((&destination, "".as_ref()));
        let directory = stage.create_directory(parent, self.owner.unwrap_or_default())?;
        let last = &self.sources[self.sources.len() - 1];
        warn_of_overwrite(&self.sources, &destination.to_string_lossy());
        self.add(stage, &directory.join(name), last.node.clone())
    }

    fn copy_content(&self, stage: &mut Stage, from: &Path, to: &Path) -> Result<()> {
        for name in self.files.list(from)? {
            let from = from.join(&name);
            let to = to.join(&name);
            let Some(node) = self.files.get(&from)? else { continue };
            let is_directory = node.is_directory();
            self.add(stage, &to, node)?;
            if is_directory {
                self.copy_content(stage, &from, &to)?;
            }
        }

        Ok(())
    }

    fn add(&self, stage: &mut Stage, path: &Path, node: Node) -> Result<()> {
        let mode = self
            .mode
            .filter(|_| !matches!(node.kind, Kind::Symlink(_)))
            .map_or(node.mode, |mode| mode.apply(&node));
        stage.add(path, Node { mode, owner: self.owner.unwrap_or(node.owner), ..node })
    }
}
