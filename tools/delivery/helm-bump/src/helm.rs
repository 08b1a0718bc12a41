//! Renders a chart with `helm template`, as it would be after the edits.
//!
//! The chart is staged in a temporary directory: the edited files are written, and all others are links.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::rc::Rc;
use std::time::Duration;
use std::{fmt, fs, io};

use cli::{Context, Error, Input};
use process::{ProcessExit, RunOptions};
use yaml::edit::Stream;

use crate::file::{EditedFile, split_bom};
use crate::rendering::{Rendering, VALUES_PREFIX};

const RENDER_TIMEOUT: Duration = Duration::from_mins(2);

const MAX_OUTPUT_BYTES: usize = 256 << 20;

/// The number of renderings that are kept. The result of one image's edit is the start of the next one's.
const CACHE_SIZE: usize = 4;

/// The value of `--render`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum RenderMode {
    /// If the chart and helm are there.
    Auto,
    /// Refuse an edit that cannot be verified.
    Always,
    /// Do not run helm.
    Never,
}

/// The reason why a chart was not rendered.
#[derive(Debug)]
pub(crate) enum RenderError {
    /// There is no chart or no helm, or the user turned rendering off.
    NotAttempted(&'static str),
    /// Helm rejected the chart or its values.
    Failed(String),
    /// Helm could not be run to its end.
    Unavailable(Error),
}

impl fmt::Display for RenderError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotAttempted(reason) => f.write_str(reason),
            Self::Failed(message) => write!(f, "helm template fails: {message}"),
            Self::Unavailable(error) => error.fmt(f),
        }
    }
}

/// The texts that replace or add files, by path.
pub(crate) type Overrides = BTreeMap<PathBuf, Rc<str>>;

/// The options for rendering, and the latest results by the hash of their input.
pub(crate) struct Helm {
    pub(crate) mode: RenderMode,
    chart_directory: Option<PathBuf>,
    extra_values: Vec<Rc<str>>,
    /// The texts that replace files in every rendering.
    replaced_files: Overrides,
    cache: RefCell<VecDeque<(String, Rc<Rendering>)>>,
}

/// The chart of one values file.
pub(crate) struct Chart<'h> {
    helm: &'h Helm,
    directory: PathBuf,
    overrides: Overrides,
    /// The chart's `values.yaml`, if the file is another one that overrides it.
    pub(crate) defaults: Option<Rc<str>>,
}

impl Helm {
    pub(crate) fn new(mode: RenderMode, chart: Option<&Path>, extra_values: &[PathBuf]) -> cli::Result<Self> {
        let resolve = |directory: &Path| {
            let resolved =
                directory.canonicalize().ok().filter(|directory| directory.join("Chart.yaml").is_file());
            resolved.ok_or_else(|| {
                Error::invalid("reading --chart", format!("{} has no Chart.yaml", directory.display()))
            })
        };

        let read =
            |path: &PathBuf| Input::File(path.clone()).read_text(yaml::edit::MAX_BYTES as u64).map(Rc::from);
        Ok(Self {
            mode,
            chart_directory: chart.map(resolve).transpose()?,
            extra_values: extra_values.iter().map(read).collect::<cli::Result<_>>()?,
            replaced_files: Overrides::new(),
            cache: RefCell::default(),
        })
    }

    /// Returns a renderer for one chart, with further values below those of the rendered file.
    pub(crate) fn with_layers(&self, chart: &Path, layers: impl IntoIterator<Item = Rc<str>>) -> Self {
        Self {
            mode: self.mode,
            chart_directory: Some(chart.to_owned()),
            extra_values: self.extra_values.iter().cloned().chain(layers).collect(),
            replaced_files: Overrides::new(),
            cache: RefCell::default(),
        }
    }

    /// Makes every rendering use this text in place of a file.
    pub(crate) fn with_file(mut self, path: PathBuf, text: Rc<str>) -> Self {
        self.replaced_files.insert(path, text);
        self
    }

    /// Returns the chart whose values the file holds. `edited_files` are the files of this run as edited so far.
    pub(crate) fn find_chart(&self, file: &EditedFile, edited_files: &Overrides) -> Option<Chart<'_>> {
        let directory = self.chart_directory.clone().or_else(|| find_enclosing_chart(file.path.as_ref()?))?;
        let mut overrides = edited_files.clone();
        overrides.extend(self.replaced_files.clone());
        overrides.retain(|path, _| path.starts_with(&directory));

        let defaults_path = directory.join("values.yaml");
        if file.path.as_ref() == Some(&defaults_path) {
            return Some(Chart { helm: self, directory, overrides, defaults: None });
        }

        let read_defaults = || fs::read_to_string(&defaults_path).unwrap_or_default().into();
        let defaults = overrides.get(&defaults_path).cloned().unwrap_or_else(read_defaults);
        let name = file.path.as_ref().and_then(|path| path.file_name()).unwrap_or_default().to_string_lossy();
        let is_declared = self.chart_directory.is_some() || name.contains("values");
        if !is_values_file(file.body(), &defaults, is_declared) {
            return None;
        }
        Some(Chart { helm: self, directory, overrides, defaults: Some(defaults) })
    }
}

/// Returns the innermost directory with a `Chart.yaml` around a file, within its repository.
fn find_enclosing_chart(file: &Path) -> Option<PathBuf> {
    let is_chart = |directory: &&Path| directory.join("Chart.yaml").is_file();
    let mut directories = file.ancestors().skip(1);
    directories
        .find(|directory| is_chart(directory) || directory.join(".git").exists())
        .filter(is_chart)
        .map(Path::to_owned)
}

/// Whether a text is no manifest, and is declared as values or shares a key with the chart's defaults.
fn is_values_file(text: &str, defaults: &str, is_declared: bool) -> bool {
    let (Ok(stream), Ok(defaults)) = (Stream::parse(text), Stream::parse(split_bom(defaults).1)) else {
        return false;
    };
    let [document] = stream.documents.as_slice() else { return is_declared && stream.documents.is_empty() };
    let is_default = |key: &str| defaults.documents.iter().any(|defaults| defaults.root.get(key).is_some());
    let has_foreign_key = |key: &str| document.root.get(key).is_some() && !is_default(key);
    let is_manifest = has_foreign_key("apiVersion") || has_foreign_key("helm");
    !is_manifest
        && (is_declared || document.root.entries().iter().filter_map(|(key, _)| key.text()).any(is_default))
}

impl Chart<'_> {
    /// Renders the chart with this text in place of the values file. `probe` holds values that override all others,
    /// and need not match the chart's schema.
    pub(crate) fn render(
        &self,
        file: &EditedFile,
        probe: Option<&str>,
    ) -> Result<Rc<Rendering>, RenderError> {
        if self.helm.mode == RenderMode::Never {
            return Err(RenderError::NotAttempted("rendering is turned off"));
        }

        let program = find_helm().ok_or(RenderError::NotAttempted("helm is not installed"))?;
        if !["templates", "charts"].iter().any(|name| self.directory.join(name).is_dir()) {
            return Err(RenderError::NotAttempted("the chart has no templates"));
        }

        let mut overrides = self.overrides.clone();
        let mut values = self.helm.extra_values.clone();
        // An extra template prints the merged values, which `Rendering::values` reads.
        let values_template = format!("{VALUES_PREFIX}{{{{ toJson .Values }}}}\n");
        overrides.insert(self.directory.join("templates/helm-bump-values.yaml"), values_template.into());

        if self.defaults.is_some() {
            overrides.retain(|path, _| Some(path) != file.path.as_ref());
            values.push(Rc::clone(&file.edited_text));
        } else {
            overrides.insert(self.directory.join("values.yaml"), Rc::clone(&file.edited_text));
        }
        if let Some(probe) = probe {
            overrides.insert(self.directory.join("values.schema.json"), "{}".into());
            values.push(probe.into());
        }

        let input_hash = files::sha256_hex(format!("{overrides:?}{values:?}").as_bytes());
        let mut cache = self.helm.cache.borrow_mut();
        if let Some((_, rendering)) = cache.iter().find(|(hash, _)| *hash == input_hash) {
            return Ok(Rc::clone(rendering));
        }

        let rendering = Rc::new(Rendering::new(self.run_helm(&program, &overrides, &values)?));
        cache.truncate(CACHE_SIZE - 1);
        cache.push_front((input_hash, Rc::clone(&rendering)));
        Ok(rendering)
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns `appVersion` if a template uses it in place of an empty tag, as that of `helm create` does.
    pub(crate) fn default_tag(&self) -> Option<String> {
        let templates: String = self.read_templates().split_whitespace().collect();
        let fallbacks = [
            ":{{.Values.image.tag|default.Chart.AppVersion}}",
            ":{{default.Chart.AppVersion.Values.image.tag}}",
        ];
        if !fallbacks.iter().any(|fallback| templates.contains(*fallback)) {
            return None;
        }

        let path = self.directory.join("Chart.yaml");
        let text =
            self.overrides.get(&path).cloned().or_else(|| Some(fs::read_to_string(&path).ok()?.into()))?;
        let stream = Stream::parse(split_bom(&text).1).ok()?;
        stream.documents.first()?.root.get("appVersion")?.text().map(str::to_owned)
    }

    /// Returns the text of the chart's own templates. Those that cannot be read are left out.
    pub(crate) fn read_templates(&self) -> String {
        let mut text = String::new();
        let mut directories = vec![self.directory.join("templates")];
        while let Some(directory) = directories.pop() {
            for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
                if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    directories.push(entry.path());
                } else if let Ok(template) = fs::read_to_string(entry.path()) {
                    text.extend([template.as_str(), "\n"]);
                }
            }
        }

        text
    }

    fn run_helm(
        &self,
        program: &Path,
        overrides: &Overrides,
        values: &[Rc<str>],
    ) -> Result<String, RenderError> {
        let context = format!("rendering {}", self.directory.display());
        let unavailable =
            |reason: &dyn fmt::Display| RenderError::Unavailable(Error::unavailable(&context, reason));
        let mut command = Command::new(program);
        command.args(["template", "release", "./chart"]);

        let stage_all = |command: &mut Command| -> io::Result<tempfile::TempDir> {
            // Values may hold secrets.
            let work = tempfile::Builder::new()
                .prefix("helm-bump.")
                .permissions(fs::Permissions::from_mode(0o700))
                .tempdir()?;
            stage(&self.directory, &work.path().join("chart"), overrides)?;
            for (index, text) in values.iter().enumerate() {
                fs::write(work.path().join(format!("{index}.yaml")), text.as_bytes())?;
                command.arg(format!("--values={index}.yaml"));
            }
            command.current_dir(work.path());
            Ok(work)
        };

        let _work = stage_all(&mut command).unavailable(&context).map_err(RenderError::Unavailable)?;
        cli::verbose(&context);
        let options =
            RunOptions { max_output_bytes: MAX_OUTPUT_BYTES, ..RunOptions::with_timeout(RENDER_TIMEOUT) };
        let output = process::run(&mut command, &options).map_err(|error| unavailable(&error))?;

        match output.exit {
            ProcessExit::Code(0) if output.is_truncated => {
                Err(RenderError::Failed("its output is too long".into()))
            }
            ProcessExit::Code(0) => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
            ProcessExit::Code(_) => {
                Err(RenderError::Failed(summarize_error(&String::from_utf8_lossy(&output.stderr))))
            }
            ProcessExit::Signal(signal) => Err(unavailable(&format!("helm was ended by signal {signal}"))),
            ProcessExit::TimedOut => Err(unavailable(&"helm timed out")),
        }
    }
}

/// Returns the path of `helm`. It is looked up first, so that nothing is staged without it.
fn find_helm() -> Option<PathBuf> {
    let is_program = |path: &PathBuf| {
        path.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
    };
    let program = std::env::split_paths(&std::env::var_os("PATH")?)
        .map(|directory| directory.join("helm"))
        .find(is_program);
    std::path::absolute(program?).ok()
}

/// Mirrors a directory with links, except for the overridden files and the directories around them.
fn stage(source: &Path, target: &Path, overrides: &Overrides) -> io::Result<()> {
    fs::create_dir(target)?;
    for (path, text) in overrides {
        let Some(name) = path.strip_prefix(source).ok().and_then(|rest| rest.iter().next()) else { continue };
        if *path == source.join(name) {
            fs::write(target.join(name), text.as_bytes())?;
        } else if !target.join(name).exists() {
            stage(&source.join(name), &target.join(name), overrides)?;
        }
    }

    if source.exists() {
        for entry in fs::read_dir(source)? {
            let name = entry?.file_name();
            if name != ".git" && !target.join(&name).exists() {
                symlink(source.join(&name), target.join(&name))?;
            }
        }
    }
    Ok(())
}

/// Returns helm's error on one line, without the warnings before it and the advice after it.
fn summarize_error(stderr: &str) -> String {
    let error = stderr.split_once("Error: ").map_or(stderr, |(_, error)| error);
    let error = error.split("Use --debug flag").next().unwrap_or_default();
    error.split_whitespace().take(60).collect::<Vec<_>>().join(" ")
}
