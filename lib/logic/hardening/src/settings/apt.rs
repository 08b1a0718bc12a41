//! Reads an option of apt.conf(5), with its `#include` and `#clear` directives.

use std::collections::{BTreeMap, BTreeSet};

use conf::apt_conf;

use super::ConfigValue;
use crate::Files;

pub(super) const APT_CONF: &str = "/etc/apt/apt.conf";

enum Statement {
    Set(String, ConfigValue),
    Clear(String),
    Include(String),
}

/// Returns the options in effect by their lowercase names.
pub(super) fn read_options<F: Files + ?Sized>(system: &F) -> Result<BTreeMap<String, ConfigValue>, F::Error> {
    let mut options = BTreeMap::new();
    let mut visited = BTreeSet::new();
    let mut pending = Vec::from([APT_CONF.to_owned(), format!("{APT_CONF}.d/")].map(Statement::Include));
    while let Some(statement) = pending.pop() {
        match statement {
            Statement::Set(name, value) => drop(options.insert(name, value)),
            Statement::Clear(name) => {
                let children = options.range(format!("{name}::")..format!("{name}:;"));
                for child in children.map(|(child, _)| child.clone()).collect::<Vec<_>>() {
                    options.remove(&child);
                }
                options.remove(&name);
            }
            Statement::Include(path) if !visited.insert(path.clone()) => {}
            Statement::Include(directory) if directory.ends_with('/') => {
                let names = system.list_directory(&directory).into_iter().filter(|name| is_fragment(name));
                pending.extend(names.rev().map(|name| Statement::Include(format!("{directory}{name}"))));
            }
            Statement::Include(file) => {
                pending.extend(parse(&file, &system.read_text(&file)?.unwrap_or_default()).rev());
            }
        }
    }

    Ok(options)
}

/// Whether apt reads a file of this name in a configuration directory.
fn is_fragment(name: &str) -> bool {
    !name.starts_with('.')
        && name.rsplit_once('.').is_none_or(|(_, extension)| extension == "conf")
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:".contains(c))
}

fn parse(file: &str, text: &str) -> impl DoubleEndedIterator<Item = Statement> + use<> {
    let assignment = |apt_conf::Setting { line, name, value }| {
        (line, Statement::Set(name, ConfigValue { file: file.to_owned(), line, text: value }))
    };
    let mut statements: Vec<_> = apt_conf::parse(text).into_iter().map(assignment).collect();
    for (number, line) in (1..).zip(text.lines()) {
        let directive = line.trim().split_once(';').and_then(|(start, _)| start.split_once([' ', '\t']));
        match directive.map(|(keyword, argument)| (keyword, argument.trim().trim_matches('"'))) {
            Some(("#clear", name)) => statements.push((number, Statement::Clear(name.to_lowercase()))),
            Some(("#include", path)) => statements.push((number, Statement::Include(path.to_owned()))),
            _ => {}
        }
    }

    statements.sort_by_key(|(line, _)| *line);
    statements.into_iter().map(|(_, statement)| statement)
}
