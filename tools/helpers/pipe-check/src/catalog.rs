//! The records and options of every command, as collected by `build.rs`.

use std::collections::HashMap;

/// All commands, by name.
pub(crate) struct Catalog(HashMap<&'static str, Tool>);

#[derive(Default)]
pub(crate) struct Tool {
    pub(crate) input_records: Vec<&'static str>,
    pub(crate) output_records: Vec<&'static str>,
    subcommands: Vec<&'static str>,
    options: Vec<OptionSpec>,
    /// Each subcommand, or "" for none, with the options that it requires.
    usages: Vec<(&'static str, Vec<&'static str>)>,
    /// The subcommands and options with which the command prints a plain file instead of records.
    text_switches: Vec<&'static str>,
}

struct OptionSpec {
    /// The subcommands that accept the option. Empty if all do.
    subcommands: Vec<&'static str>,
    names: Vec<&'static str>,
    takes_value: bool,
}

impl Catalog {
    pub(crate) fn new() -> Self {
        let mut tools = HashMap::new();
        let mut name = "";
        for line in include_str!(concat!(env!("OUT_DIR"), "/commands")).lines() {
            let line_fields: Vec<_> = line.split('\t').collect();
            let tool: &mut Tool = match line_fields[..] {
                ["command", command, ..] => {
                    name = command;
                    tools.entry(command).or_default()
                }
                _ => tools.entry(name).or_default(),
            };

            match line_fields[..] {
                ["command", _, reads, writes] => {
                    tool.input_records = split_names(reads);
                    tool.output_records = split_names(writes);
                }
                ["verb", subcommand] => tool.subcommands.push(subcommand),
                ["usage", subcommand, required] => tool.usages.push((subcommand, split_names(required))),
                ["text", switch] => tool.text_switches.push(switch),
                ["option", subcommands, options, value_marker] => {
                    let takes_value = !value_marker.is_empty();
                    tool.options.push(OptionSpec {
                        subcommands: split_names(subcommands),
                        names: split_names(options),
                        takes_value,
                    });
                }
                _ => {}
            }
        }

        Self(tools)
    }

    /// Looks up a command by the last component of its path.
    pub(crate) fn tool(&self, path: &str) -> Option<&Tool> {
        self.0.get(path.rsplit('/').next()?)
    }
}

fn split_names(list: &'static str) -> Vec<&'static str> {
    list.split(',').filter(|name| !name.is_empty()).collect()
}

impl Tool {
    /// Returns the subcommand that the first argument names. `None` if it names none, for example because it
    /// is a variable.
    pub(crate) fn subcommand(&self, args: &[String]) -> Option<&'static str> {
        self.subcommands.iter().find(|name| args.first().is_some_and(|arg| arg == *name)).copied()
    }

    /// Returns whether an option takes a value, or `None` if the option does not exist.
    pub(crate) fn takes_value(&self, subcommand: Option<&str>, option: &str) -> Option<bool> {
        let applies = |spec: &&OptionSpec| {
            subcommand.is_none_or(|subcommand| {
                spec.subcommands.is_empty() || spec.subcommands.contains(&subcommand)
            }) && spec.names.contains(&option)
        };
        self.options.iter().find(applies).map(|spec| spec.takes_value)
    }

    /// Whether this subcommand or option makes the command print a plain file.
    pub(crate) fn prints_text_with(&self, switch: &str) -> bool {
        self.text_switches.contains(&switch)
    }

    /// Returns the subcommands to choose from if the command needs one and no argument is one.
    pub(crate) fn missing_subcommand(&self, args: &[String]) -> Option<Vec<&'static str>> {
        let mut names: Vec<_> = self.usages.iter().filter_map(|(name, _)| name.split(' ').next()).collect();
        names.dedup();
        let is_satisfied =
            |name: &&str| name.is_empty() || args.iter().any(|arg| arg == name || arg == "help");
        if names.is_empty() || names.iter().any(is_satisfied) {
            return None;
        }
        Some(names)
    }

    /// Returns the required options that `given` lacks. An address may come from the platform document.
    pub(crate) fn missing_options(&self, subcommand: Option<&str>, given: &[&str]) -> Vec<&'static str> {
        let usage = self.usages.iter().find(|(name, _)| *name == subcommand.unwrap_or_default());
        let is_given = |name: &&str| {
            let spellings =
                self.options.iter().filter(|spec| spec.names.contains(name)).flat_map(|spec| &spec.names);
            spellings.into_iter().any(|spelling| given.contains(spelling))
                || ["--url", "--server", "--repo"].contains(name)
                    && self.takes_value(subcommand, "--platform").is_some()
        };
        usage.into_iter().flat_map(|(_, required)| required).filter(|name| !is_given(name)).copied().collect()
    }

    /// Returns false if the command had no man page at build time, so that its options are unknown.
    pub(crate) fn has_options(&self) -> bool {
        !self.options.is_empty()
    }
}
