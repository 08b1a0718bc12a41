//! Reads the arguments with which the init system starts the SSH daemon.

use std::collections::BTreeMap;

use conf::sshd::{self, Directive};

use crate::Files;
use crate::init::{self, InitSystem};

/// The files from which the init scripts of Debian, Red Hat and Alpine take arguments, with the variable.
const SCRIPT_ARGUMENTS: [(&str, &str); 4] = [
    ("/etc/default/ssh", "SSHD_OPTS"),
    ("/etc/sysconfig/sshd", "OPTIONS"),
    ("/etc/conf.d/sshd", "SSHD_OPTS"),
    ("/etc/conf.d/sshd", "command_args"),
];
/// The options of sshd(8) that take a value.
const VALUE_OPTIONS: [char; 11] = ['C', 'E', 'b', 'c', 'f', 'g', 'h', 'k', 'o', 'p', 'u'];

/// The arguments that affect the configuration.
#[derive(Default)]
pub(super) struct CommandLine {
    pub(super) config_path: Option<String>,
    pub(super) options: Vec<Directive>,
}

/// A value, and the line that sets it.
#[derive(Clone)]
struct Located {
    text: String,
    file: String,
    line: u32,
}

impl Located {
    /// Splits the text at whitespace outside of quotes, and removes the quotes.
    fn words(&self) -> Vec<Self> {
        let mut words = Vec::new();
        let mut word = String::new();
        let mut quote = None;
        for character in self.text.chars().chain([' ']) {
            match (quote, character) {
                (None, '"' | '\'') => quote = Some(character),
                (Some(opening), _) if opening == character => quote = None,
                (None, '#') if word.is_empty() => break,
                (None, ' ' | '\t') if word.is_empty() => {}
                (None, ' ' | '\t') => words.push(self.with_text(std::mem::take(&mut word))),
                _ => word.push(character),
            }
        }

        words
    }

    fn with_text(&self, text: impl Into<String>) -> Self {
        Self { text: text.into(), file: self.file.clone(), line: self.line }
    }

    /// Splits `NAME=value`.
    fn assignment(&self) -> Option<(String, Self)> {
        let (name, value) = self.text.split_once('=')?;
        Some((name.trim().trim_start_matches("export ").to_owned(), self.with_text(value.trim())))
    }
}

pub(super) fn read<F: Files + ?Sized>(system: &F) -> Result<CommandLine, F::Error> {
    if let Some(arguments) = unit_arguments(system)? {
        return Ok(parse_arguments(arguments));
    }

    let mut arguments = Vec::new();
    let openrc_variables = read_variables(system, "/etc/conf.d/sshd")?;
    let config_in_directory =
        |directory: &Located| directory.with_text(format!("{}/sshd_config", directory.text));
    let config = openrc_variables.get("cfgfile").or_else(|| openrc_variables.get("SSHD_CONFIG")).cloned();
    if let Some(config) = config.or_else(|| openrc_variables.get("SSHD_CONFDIR").map(config_in_directory)) {
        arguments.extend([config.with_text("-f"), config]);
    }

    for (file, variable) in SCRIPT_ARGUMENTS {
        arguments.extend(read_variables(system, file)?.get(variable).map_or_default(Located::words));
    }
    Ok(parse_arguments(arguments))
}

/// Returns the expanded `ExecStart=` of the daemon's systemd unit, if there is one (systemd.service(5)).
fn unit_arguments<F: Files + ?Sized>(system: &F) -> Result<Option<Vec<Located>>, F::Error> {
    let unit = ["ssh.service", "sshd.service"].into_iter().find_map(|unit| init::unit_file(system, unit));
    let Some(unit_file) = unit.filter(|_| InitSystem::detect(system) != InitSystem::OpenRc) else {
        return Ok(None);
    };

    // On Debian, one name is an alias of the other, and the drop-ins of both apply.
    let mut drop_ins = ["ssh.service", "sshd.service"].map(|unit| init::unit_drop_ins(system, unit)).concat();
    drop_ins.sort_by(|left, right| left.rsplit('/').next().cmp(&right.rsplit('/').next()));
    let mut command = None;
    let mut variables = BTreeMap::new();
    let mut environment_files = Vec::new();
    for file in [unit_file].into_iter().chain(drop_ins) {
        for (key, value) in read_lines(system, &file)?.iter().filter_map(Located::assignment) {
            match (key.as_str(), value.text.is_empty()) {
                ("ExecStart", _) => command = Some(value),
                ("Environment", true) => variables.clear(),
                ("Environment", false) => {
                    variables.extend(value.words().iter().filter_map(Located::assignment));
                }
                ("EnvironmentFile", true) => environment_files.clear(),
                ("EnvironmentFile", false) => environment_files.push(value.text),
                _ => {}
            }
        }
    }

    for file in environment_files.iter().flat_map(|pattern| system.glob(pattern.trim_start_matches('-'))) {
        variables.extend(read_variables(system, &file)?);
    }

    let expand = |word: Located| match word.text.strip_prefix('$') {
        // `${NAME}` is one argument, and `$NAME` is split.
        Some(name) if name.starts_with('{') => {
            Vec::from_iter(variables.get(name.trim_matches(['{', '}'])).cloned())
        }
        // Each variable is expanded once, so that repeating it cannot multiply the input.
        Some(name) => variables.remove(name).as_ref().map_or_default(Located::words),
        None => vec![word],
    };
    Ok(command.map(|command| command.words().into_iter().flat_map(expand).collect()))
}

/// Returns the lines of a file without comment lines. A backslash at the end continues a line.
fn read_lines<F: Files + ?Sized>(system: &F, file: &str) -> Result<Vec<Located>, F::Error> {
    let mut lines = Vec::<Located>::new();
    let mut is_continued = false;
    let file_text = system.read_text(file)?.unwrap_or_default();
    for (line, text) in (1..).zip(file_text.lines().map(str::trim)) {
        if text.starts_with(['#', ';']) {
            continue;
        }
        let content = text.trim_end_matches('\\');
        match lines.last_mut().filter(|_| is_continued) {
            Some(last) => last.text += &format!(" {content}"),
            None => lines.push(Located { text: content.to_owned(), file: file.to_owned(), line }),
        }
        is_continued = text.ends_with('\\');
    }

    Ok(lines)
}

/// Returns the variables of an environment file, without their outer quotes.
fn read_variables<F: Files + ?Sized>(system: &F, file: &str) -> Result<BTreeMap<String, Located>, F::Error> {
    let unquote = |(name, value): (String, Located)| {
        let words: Vec<_> = value.words().into_iter().map(|word| word.text).collect();
        (name, value.with_text(words.join(" ")))
    };
    Ok(read_lines(system, file)?.iter().filter_map(Located::assignment).map(unquote).collect())
}

fn parse_arguments(arguments: Vec<Located>) -> CommandLine {
    let mut command_line = CommandLine::default();
    let mut arguments = arguments.into_iter();
    while let Some(argument) = arguments.next() {
        let Some(letters) = argument.text.strip_prefix('-') else { continue };
        let (flags, option) = letters.split_at(letters.find(VALUE_OPTIONS).unwrap_or(letters.len()));
        let mut add_directive = |source: &Located, text: &str| {
            let directives = sshd::parse(&source.file, text, &mut |_| Vec::new()).into_iter();
            command_line
                .options
                .extend(directives.map(|line| Directive { line_number: source.line, ..line }));
        };

        if flags.contains('q') {
            add_directive(&argument, "LogLevel QUIET");
        }

        let Some((letter, attached_value)) = option.split_at_checked(1) else { continue };
        let value = if attached_value.is_empty() {
            arguments.next()
        } else {
            Some(argument.with_text(attached_value))
        };
        match (letter, value) {
            ("o", Some(value)) => add_directive(&value, &value.text),
            ("g", Some(value)) => add_directive(&value, &format!("LoginGraceTime {}", value.text)),
            ("f", Some(value)) => command_line.config_path = Some(value.text),
            _ => {}
        }
    }

    command_line
}
