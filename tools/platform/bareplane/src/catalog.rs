//! The commands and flows, their tasks and packages, and where they are installed.

use std::env;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use cli::{Error, Result};
use cluster_records::{CommandEntry, CommandKind};

const CATALOG: &str = include_str!(concat!(env!("OUT_DIR"), "/catalog"));
const TASKS: &str = include_str!("../tasks.txt");
/// The task of commands that `tasks.txt` does not list.
const OTHER_TASK: &str = "Other";

#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry {
    pub(crate) name: &'static str,
    pub(crate) kind: CommandKind,
    area: &'static str,
    pub(crate) summary: &'static str,
    pub(crate) task: &'static str,
    pub(crate) keywords: &'static str,
}

/// Returns the name, task and keywords of each line of `tasks.txt`.
fn task_lines() -> impl Iterator<Item = (&'static str, &'static str, &'static str)> {
    let mut task = OTHER_TASK;
    TASKS.lines().filter(|line| !line.starts_with('#')).filter_map(move |line| {
        task = line.strip_circumfix('[', ']').unwrap_or(task);
        line.split_once(": ").map(|(name, keywords)| (name, task, keywords))
    })
}

/// Returns all entries, in the order of their tasks.
pub(crate) fn entries() -> impl Iterator<Item = Entry> {
    let tasks: Vec<_> = task_lines().collect();
    let parse = |line: &'static str| {
        let mut fields = line.split('\t');
        let [name, kind, area, summary] = [(); 4].map(|()| fields.next().unwrap_or_default());
        let position = tasks.iter().position(|(listed, ..)| *listed == name);
        let (_, task, keywords) = position.map_or((name, OTHER_TASK, ""), |position| tasks[position]);
        let kind = if kind == "flow" { CommandKind::Flow } else { CommandKind::Command };
        (position.unwrap_or(usize::MAX), Entry { name, kind, area, summary, task, keywords })
    };
    let mut entries: Vec<_> = CATALOG.lines().map(parse).collect();
    entries.sort_by_key(|(position, _)| *position);
    entries.into_iter().map(|(_, entry)| entry)
}

impl Entry {
    pub(crate) fn package(&self) -> String {
        format!("bareplane-{}", self.install_area())
    }

    /// Returns the area by its name in scripts/install.
    fn install_area(&self) -> &'static str {
        match (self.area, self.name) {
            // The flows of all areas read the platform document with inventory.
            ("helpers" | "platform", _) | (_, "inventory") => "common",
            ("load-balancing", _) => "ha",
            (area, _) => area,
        }
    }

    /// Looks beside this program, then in the PATH.
    pub(crate) fn locate(&self) -> Option<PathBuf> {
        let own_dir = env::current_exe().ok().and_then(|path| Some(path.parent()?.to_owned()));
        let search_path = env::var_os("PATH").unwrap_or_default();
        let directories: Vec<_> = own_dir.into_iter().chain(env::split_paths(&search_path)).collect();
        // Debian has another program that is called retry.
        let names = [format!("bareplane-{}", self.name), self.name.to_owned()];
        let paths =
            names.iter().flat_map(|name| directories.iter().map(move |directory| directory.join(name)));
        paths.into_iter().find(|path| is_executable(path))
    }

    pub(crate) fn record(&self) -> CommandEntry {
        CommandEntry {
            name: self.name.to_owned(),
            kind: self.kind,
            task: self.task.to_owned(),
            summary: self.summary.to_owned(),
            package: self.package(),
            path: self.locate().map(|path| path.display().to_string()),
            keywords: self.keywords.split_whitespace().map(str::to_owned).collect(),
        }
    }
}

fn is_executable(path: &Path) -> bool {
    path.metadata().is_ok_and(|metadata| metadata.is_file() && metadata.permissions().mode() & 0o111 != 0)
}

/// Returns the path of one of Bareplane's commands; `None` if it is unknown or not installed.
pub(crate) fn locate(name: &str) -> Option<PathBuf> {
    entries().find(|entry| entry.name == name)?.locate()
}

/// Prepares one of Bareplane's commands. A flow finds its siblings even if they are not in the PATH.
pub(crate) fn command(name: &str) -> Result<Command> {
    let Some(entry) = entries().find(|entry| entry.name == name) else {
        let names = entries().map(|entry| entry.name).chain(["help", "init", "status", "monitor", "history"]);
        let hint = match (name, cli::mistyped(name, names)) {
            ("plan" | "diff", _) => "`cluster-up plan platform.yaml` shows what would change".to_owned(),
            ("apply" | "up" | "install" | "upgrade", _) => {
                "`cluster-up apply platform.yaml` builds, changes and upgrades the platform".to_owned()
            }
            ("get" | "describe" | "exec", _) => {
                "use kubectl for that; `cluster-up apply --kubeconfig-out admin.conf platform.yaml` saves its login".to_owned()
            }
            ("destroy" | "reset", _) => "cluster-reset wipes a node or the whole cluster; see `bareplane help cluster-reset`".to_owned(),
            ("version", _) => "use --version".to_owned(),
            (_, Some(meant)) => format!("did you mean {meant}?"),
            (_, None) => format!("`bareplane help {}` searches by keyword", values::quoting::shell_word(name)),
        };
        return Err(Error::invalid("reading arguments", format!("no such command: {name}")).hint(hint));
    };

    let path = entry.locate().ok_or_else(|| {
        Error::invalid(format!("running {name}"), "it is not installed")
            .hint(cluster_records::install_hint(entry.install_area()))
    })?;
    let mut command = Command::new(&path);
    let mut directories: Vec<_> = env::split_paths(&env::var_os("PATH").unwrap_or_default()).collect();
    if let Some(directory) = path.parent().filter(|directory| {
        entry.kind == CommandKind::Flow && !directories.iter().any(|known| known == directory)
    }) {
        directories.push(directory.to_owned());
        command.envs(env::join_paths(directories).ok().map(|search_path| ("PATH", search_path)));
    }

    Ok(command)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_name_only_commands_that_exist_and_each_once() {
        let listed: Vec<_> = task_lines().map(|(name, ..)| name).collect();
        let known: Vec<_> =
            entries().filter(|entry| entry.task != OTHER_TASK).map(|entry| entry.name).collect();
        assert_eq!(listed, known);
    }
}
