//! The options that all flows share.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use clap::error::{ContextKind, ErrorKind};
use clap::{Args, Command, FromArgMatches};
use cli::{Error, Format};

pub(crate) const MINUTES_PER_DAY: u64 = 24 * 60;

/// The help of these options is the comment at the top of each flow's wrapper.
#[derive(Args)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub(crate) struct Options {
    #[arg(skip)]
    pub(crate) is_plan: bool,
    #[arg(long)]
    platform: Vec<String>,
    #[arg(long)]
    pub(crate) ssh_config: Option<String>,
    #[arg(long = "become")]
    pub(crate) become_root: bool,
    #[arg(long)]
    pub(crate) accept_new: bool,
    #[arg(long, value_delimiter = ',')]
    pub(crate) accept: Vec<String>,
    #[arg(long)]
    pub(crate) commands: Option<String>,
    #[arg(long)]
    pub(crate) select: Option<String>,
    #[arg(long, value_parser = parse_count_or_percent)]
    pub(crate) max_unavailable: Option<String>,
    #[arg(long)]
    pub(crate) allow_downtime: bool,
    #[arg(long)]
    pub(crate) format: Option<Format>,
    #[arg(long, short)]
    pub(crate) verbose: bool,
    operands: Vec<String>,
    /// The arguments after `--`.
    #[arg(last = true)]
    pub(crate) trailing: Vec<String>,
    #[arg(skip)]
    pub(crate) file: PathBuf,
    #[arg(skip)]
    pub(crate) has_arguments: bool,
}

/// The options of flows that drain nodes.
#[derive(Args)]
pub(crate) struct DrainArgs {
    #[arg(long)]
    force: bool,
    #[arg(long)]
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
        let matches = command.try_get_matches_from_mut(words).map_err(|error| {
            let unknown =
                error.get(ContextKind::InvalidArg).filter(|_| error.kind() == ErrorKind::UnknownArgument);
            let hint = unknown.and_then(|option| {
                cli::option_hint(&command, &command, &option.to_string())
                    .or_else(|| cli::alternatives(&command))
            });
            hint.into_iter().fold(invalid(error), Error::hint)
        })?;

        // An unset shell variable must not select all hosts or parts.
        for arg in command.get_opts() {
            if matches.get_raw(arg.get_id().as_str()).into_iter().flatten().any(std::ffi::OsStr::is_empty) {
                return Err(usage_error(
                    flow,
                    format!("--{} takes a value", arg.get_long().unwrap_or_default()),
                ));
            }
        }

        let mut options = Self::from_arg_matches(&matches).map_err(invalid)?;
        options.has_arguments = !words.is_empty();
        options.read_operands(flow)?;
        Ok((options, F::from_arg_matches(&matches).map_err(invalid)?))
    }

    fn read_operands(&mut self, flow: &str) -> cli::Result<()> {
        let operand_count = self.operands.len();
        // A file named like a verb is the document, unless another is given.
        if let Some(verb) = self.operands.first().filter(|first| ["plan", "apply"].contains(&first.as_str()))
            && (self.operands.len() > 1 || !self.platform.is_empty() || !Path::new(verb).is_file())
        {
            self.is_plan = self.operands.remove(0) == "plan";
        }

        let is_changing = !["cluster-backup", "cluster-bundle", "cluster-kubeconfig"].contains(&flow);
        let default = std::env::var_os("BAREPLANE_PLATFORM").filter(|path| !path.is_empty());
        self.file = match (&[&self.platform[..], &self.operands].concat()[..], default) {
            ([file], _) => file.into(),
            ([], Some(file)) => file.into(),
            // A bare name, as someone types it to see the help, must not change a cluster.
            ([], None)
                if Path::new(cli::default_platform()).is_file() && (operand_count > 0 || !is_changing) =>
            {
                cli::default_platform().into()
            }
            ([], None) => {
                let hint = if Path::new(cli::default_platform()).is_file() {
                    format!("for platform.yaml, run `{flow} plan` or `{flow} apply`")
                } else {
                    "`bareplane init` writes one".to_owned()
                };
                return Err(usage_error(flow, format!("{flow} takes a platform document")).hint(hint));
            }
            ([first, file], _) if !Path::new(first).exists() && Path::new(file).is_file() => {
                return Err(usage_error(flow, format!("expected plan or apply, not {first}"))
                    .hint("hosts are chosen by an option"));
            }
            ([_, extra, ..], _) => {
                return Err(usage_error(flow, format!("one argument too many: {extra}"))
                    .hint("give the document last, after `plan` or `apply`; hosts are chosen by an option"));
            }
        };
        Ok(())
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

/// Returns `--NAME` for another command, if it is set.
pub(crate) fn flag(name: &str, is_set: bool) -> Vec<String> {
    is_set.then(|| format!("--{name}")).into_iter().collect()
}

/// Returns `--NAME=VALUE` for another command, if there is a value.
pub(crate) fn option(name: &str, value: Option<impl Display>) -> Vec<String> {
    value.map(|value| format!("--{name}={value}")).into_iter().collect()
}

pub(crate) fn usage_error(flow: &str, reason: impl Display) -> Error {
    Error::invalid("", format!("{reason} (`{flow} --help`)"))
}

fn parser_error(flow: &str, error: &clap::Error) -> Error {
    let reason = if let (ErrorKind::UnknownArgument, Some(word)) =
        (error.kind(), error.get(ContextKind::InvalidArg))
    {
        format!("no such option: {word}")
    } else {
        let text = error.render().to_string();
        let first_paragraph = text.split("\n\n").next().unwrap_or_default().trim_start_matches("error: ");
        first_paragraph.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    usage_error(flow, reason)
}

fn parse_positive(text: &str) -> Option<u64> {
    if text.starts_with(['0', '+']) { None } else { text.parse().ok() }
}

fn parse_count_or_percent(text: &str) -> Result<String, &'static str> {
    let (number, max) = text.strip_suffix('%').map_or((text, u64::MAX), |number| (number, 100));
    let number = parse_positive(number).filter(|number| *number <= max);
    number.map(|_| text.to_owned()).ok_or("expected a number or a percentage")
}

/// Parses a number of minutes, hours or days, such as `90m`, into minutes.
pub(crate) fn parse_minutes(time: &str) -> Result<u64, &'static str> {
    let mut units = [('m', 1), ('h', 60), ('d', MINUTES_PER_DAY)].into_iter();
    let minutes =
        units.find_map(|(unit, factor)| parse_positive(time.strip_suffix(unit)?)?.checked_mul(factor));
    minutes.ok_or("expected a time such as 90m, 8h or 7d")
}
