//! A command for the hosts, with the files and programs that it needs.

use std::rc::Rc;

use crate::outcome::Verb;

pub(crate) const ADMIN_CONF: &str = "/etc/kubernetes/admin.conf";
pub(crate) const ENCRYPTION_KEYS: &str = "/etc/kubernetes/pki/encryption.yaml";
pub(crate) const CA_CERTIFICATE: &str = "/etc/kubernetes/pki/ca.crt";
/// The value of a timeout option for work that takes as long as the site's mirror or data demand.
pub(crate) const NO_TIME_LIMIT: &str = "365d";

/// The parent of the runs' directories. Records and journals name a run's files as if they were here.
pub(crate) const SHARED_DIR: &str = records::host_files::RUN_DIR;

/// A file that is ready to be sent, by its path below the run's directory.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HostFile(pub(crate) String);

impl HostFile {
    pub(crate) fn document() -> Self {
        Self("platform.yaml".into())
    }

    pub(crate) fn name(&self) -> &str {
        &self.0
    }

    pub(crate) fn local_name(&self) -> String {
        format!("files/{}", self.0)
    }

    /// Returns the directory, with a slash unless it is empty.
    pub(crate) fn parent(&self) -> &str {
        self.0.trim_end_matches(|c| c != '/')
    }
}

/// The meaning of a command's status 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Negative {
    /// A pending change in a plan, and a failure in an apply.
    PendingChange,
    /// As `PendingChange`, but an apply continues unless a step has failed.
    Finding,
    /// A failure, also in a plan.
    Failure,
    /// An answer that the caller evaluates.
    Answer,
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Program {
    /// One of Bareplane's commands.
    Command(&'static str),
    /// A step of node-step(1). A standalone one needs no document, and leaves no command installed.
    NodeStep { is_standalone: bool },
    /// A program of the host.
    System(&'static str),
    /// A bash script, which travels on standard input.
    Script(Rc<str>),
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Arg {
    /// A word, in which ssh-fan fills in placeholders such as `{name}`.
    Word(String),
    /// The path of a file, after a prefix such as `--extra=`.
    File(&'static str, HostFile),
    /// A path below the run's directory, whose content the caller provides.
    InRunDir(&'static str),
    /// The option that lifts the command's own time limit.
    NoTimeout,
}

impl Arg {
    /// Returns a word without placeholders.
    pub(crate) fn literal(text: &str) -> Self {
        Self::Word(text.replace('{', "{{"))
    }

    pub(crate) fn document() -> Self {
        Self::File("", HostFile::document())
    }

    pub(crate) fn render(&self, run_dir: &str) -> String {
        match self {
            Self::Word(word) => word.clone(),
            Self::File(prefix, file) => format!("{prefix}{run_dir}/{}", file.name()),
            Self::InRunDir(name) => format!("{run_dir}/{name}"),
            Self::NoTimeout => format!("--timeout={NO_TIME_LIMIT}"),
        }
    }
}

impl From<&str> for Arg {
    fn from(word: &str) -> Self {
        Self::Word(word.to_owned())
    }
}

impl From<String> for Arg {
    fn from(word: String) -> Self {
        Self::Word(word)
    }
}

impl From<Verb> for Arg {
    fn from(verb: Verb) -> Self {
        verb.as_str().into()
    }
}

impl From<&HostFile> for Arg {
    fn from(file: &HostFile) -> Self {
        Self::File("", file.clone())
    }
}

#[derive(Clone)]
pub(crate) struct Remote {
    pub(crate) program: Program,
    pub(crate) args: Vec<Arg>,
    /// Bareplane's commands that must be on the host.
    pub(crate) commands: Vec<&'static str>,
    pub(crate) fan_options: Vec<String>,
    /// The local file that is the command's input.
    pub(crate) stdin: Option<String>,
    pub(crate) negative: Negative,
    /// Tells whether a message of the command is to be hidden.
    pub(crate) is_expected: Rc<dyn Fn(&str) -> bool>,
}

impl Remote {
    fn new(program: Program) -> Self {
        Self {
            program,
            args: Vec::new(),
            commands: Vec::new(),
            fan_options: Vec::new(),
            stdin: None,
            negative: Negative::PendingChange,
            is_expected: Rc::new(|_| false),
        }
    }

    pub(crate) fn command(name: &'static str, subcommand: impl Into<Arg>) -> Self {
        Self::bare_command(name).arg(subcommand)
    }

    pub(crate) fn bare_command(name: &'static str) -> Self {
        Self::new(Program::Command(name)).using(&[name])
    }

    pub(crate) fn node_step(step: &str, mode: impl Into<Arg>) -> Self {
        Self::new(Program::NodeStep { is_standalone: false }).using(&["node-step"]).arg(step).arg(mode)
    }

    pub(crate) fn standalone_step(step: &str) -> Self {
        Self::new(Program::NodeStep { is_standalone: true }).using(&["node-step"]).arg(step)
    }

    pub(crate) fn system(name: &'static str) -> Self {
        Self { negative: Negative::Failure, ..Self::new(Program::System(name)) }
    }

    pub(crate) fn kubectl(args: &[&str]) -> Self {
        Self::system("kubectl")
            .args(["--kubeconfig", ADMIN_CONF, "--request-timeout", "10s"])
            .args(args.iter().copied())
    }

    pub(crate) fn script(text: &str) -> Self {
        Self { negative: Negative::Failure, ..Self::new(Program::Script(text.into())) }
    }

    /// Returns a function of `host.sh`, which needs none of Bareplane's commands.
    pub(crate) fn host_script(function: &str) -> Self {
        Self::script(include_str!("host.sh")).arg(function)
    }

    pub(crate) fn arg(self, arg: impl Into<Arg>) -> Self {
        self.args([arg])
    }

    pub(crate) fn args(mut self, args: impl IntoIterator<Item = impl Into<Arg>>) -> Self {
        self.args.extend(args.into_iter().map(Into::into));
        self
    }

    /// Adds the arguments by which a command finds its host in the document.
    pub(crate) fn for_host(self) -> Self {
        self.args(["--host", "{name}"]).arg(Arg::document())
    }

    /// Names further commands of Bareplane that this one runs.
    pub(crate) fn using(mut self, commands: &[&'static str]) -> Self {
        self.commands.extend(commands);
        self
    }

    pub(crate) fn fan_options(mut self, options: &[&str]) -> Self {
        self.fan_options.extend(options.iter().map(|option| (*option).to_owned()));
        self
    }

    /// Replaces ssh-fan's time limit of ten minutes.
    pub(crate) fn timeout(self, time: &str) -> Self {
        self.fan_options(&["--host-timeout", time])
    }

    pub(crate) fn stdin(self, path: String) -> Self {
        Self { stdin: Some(path), ..self }
    }

    /// Lets an apply continue after findings that the command cannot fix.
    pub(crate) fn tolerating_findings(self) -> Self {
        Self { negative: Negative::Finding, ..self }
    }

    pub(crate) fn hiding_messages(self, is_expected: impl Fn(&str) -> bool + 'static) -> Self {
        Self { is_expected: Rc::new(is_expected), ..self }
    }

    /// Makes the local document at `path` the command's input, where the command can read it there. Most commands then
    /// need no file on the host, and their line can be repeated after the run.
    pub(crate) fn pass_document_on_stdin(&mut self, path: String) {
        match self.program {
            Program::NodeStep { is_standalone: false } => self.stdin = Some(path),
            Program::Command(_) if self.stdin.is_none() => {
                if let Some(arg) = self.args.iter_mut().find(|arg| **arg == Arg::document()) {
                    *arg = "-".into();
                    self.stdin = Some(path);
                }
            }
            _ => {}
        }
    }

    /// Whether a host would run the same program with the same arguments and input for both.
    pub(crate) fn has_same_line(&self, other: &Self) -> bool {
        self.program == other.program && self.args == other.args && self.stdin == other.stdin
    }

    /// Returns the files that the arguments name.
    pub(crate) fn files(&self) -> impl Iterator<Item = &HostFile> {
        self.args.iter().filter_map(|arg| if let Arg::File(_, file) = arg { Some(file) } else { None })
    }

    pub(crate) fn render_args(&self, run_dir: &str) -> Vec<String> {
        self.args.iter().map(|arg| arg.render(run_dir)).collect()
    }

    /// Returns the name of one of Bareplane's commands with its arguments, for node-roll.
    pub(crate) fn to_args(&self) -> Vec<Arg> {
        self.commands.iter().take(1).map(|name| Arg::from(*name)).chain(self.args.iter().cloned()).collect()
    }
}
