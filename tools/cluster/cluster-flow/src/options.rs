//! The options that all flows share.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use clap::error::{ContextKind, ErrorKind};
use clap::{Args, Command, FromArgMatches};
use cli::{Error, Format};

pub(crate) const MINUTES_PER_DAY: u64 = 24 * 60;

/// An option without help here gets it from the `Manual` of each flow in which it has an effect.
#[derive(Args)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub(crate) struct Options {
    #[arg(skip)]
    pub(crate) is_plan: bool,
    /// PLATFORM as an option [default: `$BAREPLANE_PLATFORM`, or after plan or apply platform.yaml]
    #[arg(long, value_name = "FILE")]
    platform: Vec<String>,
    /// The ssh configuration
    #[arg(long, value_name = "FILE")]
    pub(crate) ssh_config: Option<String>,
    /// Log in as an ordinary user, and use sudo
    #[arg(long = "become")]
    pub(crate) become_root: bool,
    /// Trust new hosts' keys; changed keys are still refused
    #[arg(long)]
    pub(crate) accept_new: bool,
    #[arg(long, value_delimiter = ',', value_name = "NAME")]
    pub(crate) accept: Vec<String>,
    /// Bareplane's commands are in DIR on the hosts [default: copied to /usr/local/bin]
    #[arg(long, value_name = "DIR")]
    pub(crate) commands: Option<String>,
    #[arg(long, value_name = "EXPR")]
    pub(crate) select: Option<String>,
    #[arg(long, value_parser = parse_count_or_percent, value_name = "N|N%")]
    pub(crate) max_unavailable: Option<String>,
    #[arg(long)]
    pub(crate) allow_downtime: bool,
    /// Print text or JSON [default: text on a terminal]
    #[arg(long, value_name = "FORM")]
    pub(crate) format: Option<Format>,
    /// Print each command line before it runs
    #[arg(long, short)]
    pub(crate) verbose: bool,
    operands: Vec<String>,
    // The arguments after `--`.
    #[arg(last = true, value_name = "KUBEADM_ARG")]
    pub(crate) trailing: Vec<String>,
    #[arg(skip)]
    pub(crate) file: PathBuf,
    #[arg(skip)]
    pub(crate) has_arguments: bool,
}

/// The options of flows that drain nodes.
#[derive(Args)]
pub(crate) struct DrainArgs {
    /// In a drain, also evict pods that nothing recreates
    #[arg(long)]
    force: bool,
    /// The time limit for evicting a node's pods
    #[arg(long, value_name = "TIME")]
    drain_timeout: Option<String>,
}

impl DrainArgs {
    pub(crate) fn to_words(&self) -> Vec<String> {
        [flag("force", self.force), option("drain-timeout", self.drain_timeout.as_ref())].concat()
    }
}

impl Options {
    /// Parses the command line of a flow whose own options are `F`.
    pub(crate) fn parse<F: Args>(flow: &str, words: &[String]) -> cli::Result<(Self, F)> {
        let invalid = |error: clap::Error| parser_error(flow, &error);
        let command =
            Command::new("flow").no_binary_name(true).args_override_self(true).disable_help_flag(true);
        let mut command = F::augment_args(Self::augment_args(command)).mut_args(|arg| {
            let takes_value = !arg.is_positional() && arg.get_action().takes_values();
            arg.allow_hyphen_values(takes_value)
        });
        let matches = match command.try_get_matches_from_mut(words) {
            Ok(matches) => matches,
            Err(error) => return Err(parser_error_with_hint(flow, &command, &error)),
        };

        // An unset shell variable must not select all hosts or parts.
        for arg in command.get_opts() {
            let mut values = matches.get_raw(arg.get_id().as_str()).into_iter().flatten();
            if values.any(std::ffi::OsStr::is_empty) {
                let name = arg.get_long().unwrap_or_default();
                return Err(usage_error(flow, format!("--{name} takes a value")));
            }
        }

        let mut options = Self::from_arg_matches(&matches).map_err(invalid)?;
        options.has_arguments = !words.is_empty();
        options.read_operands(flow)?;
        Ok((options, F::from_arg_matches(&matches).map_err(invalid)?))
    }

    fn read_operands(&mut self, flow: &str) -> cli::Result<()> {
        let has_operands = !self.operands.is_empty();
        if self.starts_with_verb() {
            self.is_plan = self.operands.remove(0) == "plan";
        }

        let documents = [&self.platform[..], &self.operands].concat();
        self.file = match &documents[..] {
            [] => default_document(flow, has_operands)?,
            [file] => file.into(),
            [first, file] if !Path::new(first).exists() && Path::new(file).is_file() => {
                return Err(usage_error(flow, format!("expected plan or apply, not {first}"))
                    .hint("hosts are chosen by an option"));
            }
            [_, extra, ..] => {
                return Err(usage_error(flow, format!("one argument too many: {extra}"))
                    .hint("give the document last, after `plan` or `apply`; hosts are chosen by an option"));
            }
        };
        Ok(())
    }

    /// A file named like a verb is the document, unless another is given.
    fn starts_with_verb(&self) -> bool {
        let Some(first) = self.operands.first() else { return false };
        let has_other_document = self.operands.len() > 1 || !self.platform.is_empty();
        (first == "plan" || first == "apply") && (has_other_document || !Path::new(first).is_file())
    }

    /// Returns the login options for ssh-fan and node-roll.
    pub(crate) fn ssh_words(&self) -> Vec<String> {
        [
            option("ssh-config", self.ssh_config.as_ref()),
            flag("become", self.become_root),
            flag("accept-new", self.accept_new),
        ]
        .concat()
    }
}

/// Returns the document of a command line that names none.
fn default_document(flow: &str, has_verb: bool) -> cli::Result<PathBuf> {
    if let Some(path) = std::env::var_os("BAREPLANE_PLATFORM")
        && !path.is_empty()
    {
        return Ok(path.into());
    }

    let missing = usage_error(flow, format!("{flow} takes a platform document"));
    let path = Path::new(cli::default_platform());
    if !path.is_file() {
        return Err(missing.hint("`bareplane init` writes one"));
    }

    // A bare name, as someone types it to see the help, must not change a cluster.
    let is_changing = !["cluster-backup", "cluster-bundle", "cluster-kubeconfig"].contains(&flow);
    if is_changing && !has_verb {
        return Err(missing.hint(format!("for platform.yaml, run `{flow} plan` or `{flow} apply`")));
    }
    Ok(path.into())
}

/// Returns owned copies of the words of a command line.
pub(crate) fn words(texts: &[impl AsRef<str>]) -> Vec<String> {
    texts.iter().map(|text| text.as_ref().to_owned()).collect()
}

/// Returns `--NAME` for another command, if it is set.
pub(crate) fn flag(name: &str, is_set: bool) -> Vec<String> {
    if is_set { vec![format!("--{name}")] } else { Vec::new() }
}

/// Returns `--NAME=VALUE` for another command, if there is a value.
pub(crate) fn option(name: &str, value: Option<impl Display>) -> Vec<String> {
    value.map(|value| format!("--{name}={value}")).into_iter().collect()
}

pub(crate) fn usage_error(flow: &str, reason: impl Display) -> Error {
    Error::invalid("", format!("{reason} (`{flow} --help`)"))
}

fn unknown_option(error: &clap::Error) -> Option<String> {
    if error.kind() != ErrorKind::UnknownArgument {
        return None;
    }
    error.get(ContextKind::InvalidArg).map(ToString::to_string)
}

fn parser_error(flow: &str, error: &clap::Error) -> Error {
    if let Some(option) = unknown_option(error) {
        return usage_error(flow, format!("no such option: {option}"));
    }

    let text = error.render().to_string();
    let first_paragraph = text.split("\n\n").next().unwrap_or_default().trim_start_matches("error: ");
    usage_error(flow, first_paragraph.split_whitespace().collect::<Vec<_>>().join(" "))
}

fn parser_error_with_hint(flow: &str, command: &Command, error: &clap::Error) -> Error {
    let usage = parser_error(flow, error);
    let Some(option) = unknown_option(error) else { return usage };
    match cli::option_hint(command, command, &option).or_else(|| cli::alternatives(command)) {
        Some(hint) => usage.hint(hint),
        None => usage,
    }
}

fn parse_positive(text: &str) -> Option<u64> {
    if text.starts_with(['0', '+']) { None } else { text.parse().ok() }
}

fn parse_count_or_percent(text: &str) -> Result<String, &'static str> {
    let is_valid = match text.strip_suffix('%') {
        Some(percent) => parse_positive(percent).is_some_and(|percent| percent <= 100),
        None => parse_positive(text).is_some(),
    };
    if is_valid { Ok(text.to_owned()) } else { Err("expected a number or a percentage") }
}

/// Parses a number of minutes, hours or days, such as `90m`, into minutes.
pub(crate) fn parse_minutes(time: &str) -> Result<u64, &'static str> {
    let mut units = [('m', 1), ('h', 60), ('d', MINUTES_PER_DAY)].into_iter();
    let minutes =
        units.find_map(|(unit, factor)| parse_positive(time.strip_suffix(unit)?)?.checked_mul(factor));
    minutes.ok_or("expected a time such as 90m, 8h or 7d")
}
