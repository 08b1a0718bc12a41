//! The manual of a flow: its `--help`, its man page and its completions.
//!
//! The text is the `//!` header of the flow's module, the doc comments of its options, and its line in `scripts/flows`.

use clap::{Arg, ArgAction, Args, Command};

use crate::options::Options;

const FLOW_LIST: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../scripts/flows"));
const COLUMNS: usize = 80;

pub(crate) struct Manual {
    /// The source text of the flow's module.
    pub(crate) source: &'static str,
    /// The end of a sentence that starts with "A plan".
    pub(crate) plan: &'static str,
    /// The field and the help of those [`Options`] whose meaning depends on the flow. The others of them are hidden.
    pub(crate) shared_options: &'static [(&'static str, &'static str)],
}

impl Manual {
    /// Returns the documented command line of a flow whose own options are `A`. It is not used for parsing.
    pub(crate) fn command<A: Args>(&self, name: &'static str) -> Command {
        let shared = Options::augment_args(Command::new(name)).mut_args(|arg| self.describe_shared(arg));

        // The parser takes the verb and the document as one list, since a document may be named like a verb.
        let verb = Arg::new("verb")
            .index(1)
            .value_name("plan|apply")
            .value_parser(["plan", "apply"])
            .hide_possible_values(true)
            .help(format!("A plan {}", self.plan));
        let command = A::augment_args(shared)
            .arg(verb)
            .mut_arg("operands", as_document)
            .mut_arg("trailing", |arg| arg.index(3));

        let usage = usage(&command);
        let text = self.text();
        let (introduction, details) = text.split_once("\n\n").unwrap_or_default();
        command
            .bin_name(name)
            .version(env!("CARGO_PKG_VERSION"))
            .about(summary(name))
            .long_about(introduction.to_owned())
            .override_usage(usage)
            .after_long_help(details.to_owned())
            .max_term_width(COLUMNS)
    }

    fn describe_shared(&self, arg: Arg) -> Arg {
        if let Some((_, help)) = self.shared_options.iter().find(|(field, _)| arg.get_id() == field) {
            arg.help(*help)
        } else if arg.get_help().is_some() {
            arg.help_heading("Document, login and output")
        } else {
            arg.hide(true)
        }
    }

    /// Returns the header for a terminal: headings end with a colon, and code is indented.
    fn text(&self) -> String {
        let mut text = String::new();
        let mut is_code = false;
        for line in self.source.lines().map_while(|line| line.strip_prefix("//!")) {
            let line = line.trim_prefix(' ');
            if line.starts_with("```") {
                is_code = !is_code;
            } else if is_code {
                text += &format!("  {line}\n");
            } else if let Some(heading) = line.strip_prefix("# ") {
                text += &format!("{heading}:\n");
            } else {
                text += &format!("{line}\n");
            }
        }
        text
    }
}

fn as_document(operands: Arg) -> Arg {
    operands
        .index(2)
        .action(ArgAction::Set)
        .num_args(1)
        .value_name("PLATFORM")
        .help("The platform document")
        .hide(false)
}

/// Returns a synopsis with the options that are always required. That of clap is too long for one line.
fn usage(command: &Command) -> String {
    let mut usage = format!("{} [plan|apply]", command.get_name());
    for option in command.get_arguments().filter(|arg| arg.is_required_set()) {
        let value = option.get_value_names().unwrap_or_default().join(" ");
        usage += &format!(" --{} {value}", option.get_long().unwrap_or_default());
    }

    usage += " [OPTION…] PLATFORM";
    if command.get_arguments().any(|arg| arg.is_last_set() && !arg.is_hide_set()) {
        usage += " [-- KUBEADM_ARG…]";
    }
    usage
}

/// Returns the summary from the flow's line `NAME AREA SUMMARY`, which `bareplane help` prints too.
fn summary(name: &str) -> &'static str {
    let start = format!("{name} cluster ");
    FLOW_LIST.lines().find_map(|line| line.strip_prefix(&start)).unwrap_or_default()
}
