//! Evaluates the stages that an image needs, and refuses what needs a builder.

use std::collections::BTreeMap;

use app_files::dockerfile::{Base, Dockerfile, Instruction, Variables};
use cli::{Context, Error};
use oci::Platform;

use super::config::Config;
use super::context::BuildContext;
use super::copy::{self, Copy};
use super::mode::Mode;
use super::stage::{Stage, Step};
use super::store::Store;
use super::tree::Files;
use super::{Failure, Result, archive};
use crate::recipe::Recipe;

/// The supported instructions, each with its flags.
const INSTRUCTIONS: [(&str, &[&str]); 17] = [
    ("FROM", &["platform"]),
    ("COPY", &["from", "chown", "chmod", "link"]),
    ("ADD", &["chown", "chmod", "link"]),
    ("ARG", &[]),
    ("CMD", &[]),
    ("ENTRYPOINT", &[]),
    ("ENV", &[]),
    ("EXPOSE", &[]),
    ("HEALTHCHECK", &["interval", "timeout", "start-period", "start-interval", "retries"]),
    ("LABEL", &[]),
    ("MAINTAINER", &[]),
    ("ONBUILD", &[]),
    ("SHELL", &[]),
    ("STOPSIGNAL", &[]),
    ("USER", &[]),
    ("VOLUME", &[]),
    ("WORKDIR", &[]),
];
/// The longest chain of stages, which are planned by recursion.
const MAX_STAGES: usize = 200;

pub(super) struct Planner<'a> {
    file: &'a Dockerfile,
    store: &'a Store<'a>,
    context: BuildContext,
    build_args: Variables,
    reads_bases: bool,
    planned: BTreeMap<usize, Stage>,
}

impl<'a> Planner<'a> {
    pub(super) fn new(
        recipe: &Recipe,
        file: &'a Dockerfile,
        store: &'a Store,
        reads_bases: bool,
    ) -> Result<Self> {
        let is_standard =
            |name: &&String| name.trim_start_matches("docker.io/").starts_with("docker/dockerfile");
        if let Some(name) = file.frontend.as_ref().filter(|name| !is_standard(name)) {
            return Err(Failure::Unsupported(format!("the syntax {name} needs a builder")));
        }
        if file.stages.len() > MAX_STAGES {
            return Err(Failure::Unsupported(format!("more than {MAX_STAGES} stages need a builder")));
        }

        let root = &recipe.args.context;
        let root = root.canonicalize().context(format!("reading {}", root.display()))?;
        let context = BuildContext { root, ignore: recipe.ignore()? };

        Ok(Self {
            file,
            store,
            context,
            build_args: recipe.build_args(),
            reads_bases,
            planned: BTreeMap::new(),
        })
    }

    /// Plans a stage. All that it needs is checked before any registry is asked.
    pub(super) fn plan(mut self, index: usize) -> Result<Stage> {
        // A stage can use only earlier ones, so one pass backwards finds and checks all that are needed.
        let mut is_needed = vec![false; index + 1];
        is_needed[index] = true;
        for (index, stage) in self.file.stages[..=index].iter().enumerate().rev() {
            if !is_needed[index] {
                continue;
            }
            if let Base::Stage(parent) = stage.base {
                is_needed[parent] = true;
            }
            for instruction in std::iter::once(&stage.from).chain(&stage.instructions) {
                check_support(instruction)?;
                let source = instruction.flag("from", &self.file.globals).ok().flatten();
                if let Some(source) = source.and_then(|name| self.file.find_stage(Some(&name))) {
                    is_needed[source.min(index)] = true;
                }
            }
        }

        self.stage(index)
    }

    fn stage(&mut self, index: usize) -> Result<Stage> {
        if let Some(stage) = self.planned.get(&index) {
            return Ok(stage.clone());
        }

        let file = self.file;
        let mut has_own_cmd = false;
        let app_files::dockerfile::Stage { from, base, instructions, .. } = &file.stages[index];
        let platform = from.flag("platform", &file.globals)?.map(|text| text.parse()).transpose();
        let mut stage = self.start(base, platform.context(format!("reading line {}", from.line))?)?;
        if stage.config.settings.on_build.as_ref().is_some_and(|triggers| !triggers.is_empty()) {
            return Err(from.error("the ONBUILD instructions of its base need a builder").into());
        }

        for instruction in instructions {
            check_support(instruction)?;
            let variables = stage.variables();
            if instruction.keyword == "ARG" {
                for (name, default) in instruction.arguments(&variables)? {
                    let value = self.build_args.get(&name).or(default.as_ref()).or(file.globals.get(&name));
                    stage.arguments.extend(value.cloned().map(|value| (name, value)));
                }
                continue;
            }

            let text = format!("{} {}", instruction.keyword, instruction.text);
            stage.steps.push(Step { instruction: text, entries: BTreeMap::new() });
            match instruction.keyword.as_str() {
                "COPY" | "ADD" => self.copy(&mut stage, index, instruction, &variables)?,
                _ => stage.config.apply(instruction, &variables, has_own_cmd)?,
            }

            match instruction.keyword.as_str() {
                "CMD" => has_own_cmd = true,
                "WORKDIR" => stage.create_working_dir(self.store.work_dir)?,
                "ENV" => {
                    for (name, _) in instruction.assignments(&variables)? {
                        stage.arguments.remove(&name);
                    }
                }
                _ => {}
            }
        }

        self.planned.insert(index, stage.clone());
        Ok(stage)
    }

    fn start(&mut self, base: &Base, platform: Option<Platform>) -> Result<Stage> {
        match base {
            Base::Stage(index) => self.stage(*index),
            Base::Scratch => {
                Ok(Stage::new(None, Config::empty(platform.unwrap_or_else(Platform::host)), true))
            }
            Base::Image(name) => {
                let base = self.store.pull(name, platform)?;
                let config = base.config()?;
                Ok(Stage::new(Some(base), config, self.reads_bases))
            }
        }
    }

    fn copy(
        &mut self,
        stage: &mut Stage,
        index: usize,
        instruction: &Instruction,
        variables: &Variables,
    ) -> Result<()> {
        let words = instruction.words(variables)?;
        let Some((destination, patterns @ [_, ..])) = words.split_last() else {
            return Err(instruction.error("expected sources and a destination").into());
        };

        let is_add = instruction.keyword == "ADD";
        if is_add && patterns.iter().any(|pattern| pattern.contains("://") || pattern.starts_with("git@")) {
            return Err(instruction.error("ADD of a URL needs a builder").into());
        }

        let parse_mode = |text: String| {
            Mode::parse(&text).ok_or_else(|| instruction.error(format!("--chmod={text} needs a builder")))
        };
        let mode = instruction.flag("chmod", variables)?.map(parse_mode).transpose()?;
        let owner = instruction.flag("chown", variables)?;
        let owner = owner.map(|text| stage.find_owner(&text, self.store.work_dir)).transpose()?;
        let context = format!("reading line {}", instruction.line);
        let all_variables = self.file.globals.clone().into_iter().chain(variables.clone()).collect();
        let from = instruction.flag("from", &all_variables)?;
        let mut source_stage = from.map(|name| self.source_stage(&name, index, &context)).transpose()?;
        let files: &dyn Files = match &mut source_stage {
            Some(source_stage) => source_stage.files()?,
            None => &self.context,
        };
        let sources = copy::find_sources(files, patterns, &context)?;

        let destination = if patterns.len() > 1 { &format!("{destination}/") } else { destination };
        let copy = Copy { files, sources, destination, owner, mode: mode.as_ref() };
        let apply = |stage: &mut Stage| {
            if is_add { archive::add(copy, stage, self.store.work_dir) } else { copy.apply(stage) }
        };
        if instruction.flag("link", variables)?.is_none_or(|value| value == "false") {
            return apply(stage);
        }

        // With `--link`, the copy is made onto an empty file system, whose entries are then added to the stage.
        let mut detached = stage.detached();
        apply(&mut detached)?;
        for (path, node) in detached.steps.into_iter().flat_map(|step| step.entries) {
            stage.add(&path, node)?;
        }
        Ok(())
    }

    /// Returns the stage or image of a `COPY --from` in the stage `index`.
    fn source_stage(&mut self, name: &str, index: usize, context: &str) -> Result<Stage> {
        match self.file.find_stage(Some(name)) {
            Some(source) if source < index => self.stage(source),
            Some(_) => Err(Error::invalid(context, format!("{name} is no earlier stage")).into()),
            None => self.start(&Base::Image(name.to_owned()), None),
        }
    }
}

fn check_support(instruction: &Instruction) -> Result<()> {
    let keyword = &instruction.keyword;
    let flags = INSTRUCTIONS.iter().find(|(name, _)| name == keyword).map(|(_, flags)| flags);
    let unknown_flag =
        instruction.flags.iter().find(|(name, _)| !flags.is_some_and(|flags| flags.contains(&&**name)));
    let subject = match (flags, unknown_flag) {
        (None, _) => keyword.clone(),
        (_, Some((name, _))) => format!("{keyword} --{name}"),
        _ if instruction.has_heredoc => format!("{keyword} with a here-document"),
        _ if instruction.text.is_empty() => format!("{keyword} without arguments"),
        _ => return Ok(()),
    };
    Err(instruction.error(format!("{subject} needs a builder")).into())
}
