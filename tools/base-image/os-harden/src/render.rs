//! Renders fixes as a shell script or an Ansible playbook for other machines.
//!
//! Both call the functions of `render/functions.sh`, which read and edit each machine's own files. No content
//! of the audited system is copied.

use std::collections::{BTreeMap, BTreeSet};

use cluster_records::{Remedy, SettingSyntax};
use conf::accounts;
use hardening::init::InitSystem;
use hardening::settings::{self, ConfigKey};
use hardening::{Files, Scale};

use crate::findings::{Fix, parse_mode};
use crate::staged::StagedSystem;
use crate::state::{self, Requirement, STICKY_BIT};

const SHELL_FUNCTIONS: &str = include_str!("render/functions.sh");
const SCRIPT_HEADER: &str = "# By os-harden: for machines like the one that was judged.\n";

/// A group of shell commands. Tasks run in the order of the variants, so that nothing changes before the key
/// check.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Task {
    KeyCheck,
    Files,
    Settings,
    Parameters,
    Units,
    Sshd,
}

impl Task {
    fn name(self) -> &'static str {
        match self {
            Self::KeyCheck => "Check that an administrator has a key",
            Self::Files => "Restrict files",
            Self::Settings => "Edit settings",
            Self::Parameters => "Set kernel parameters",
            Self::Units => "Mask units",
            Self::Sshd => "Configure the SSH daemon",
        }
    }

    /// Returns the command that makes a running machine use the changes.
    fn reload_command(self, tree: &StagedSystem) -> Option<&'static str> {
        let is_debian =
            ["/lib", "/usr/lib"].iter().any(|lib| tree.exists(&format!("{lib}/systemd/system/ssh.service")));
        let has_openrc = InitSystem::detect(tree) == InitSystem::OpenRc;

        match self {
            Self::Parameters if has_openrc => {
                Some("sysctl -q -p /etc/sysctl.d/99-zz-bareplane-hardening.conf")
            }
            Self::Sshd if has_openrc => Some("rc-service --ifstarted sshd reload"),
            Self::Parameters => Some("sysctl -q --system"),
            Self::Units => Some("systemctl daemon-reload"),
            Self::Sshd if is_debian => Some("systemctl try-reload-or-restart ssh.service"),
            Self::Sshd => Some("systemctl try-reload-or-restart sshd.service"),
            _ => None,
        }
    }
}

/// Returns a directory that exists while the system's init system runs.
fn runtime_directory(tree: &StagedSystem) -> &'static str {
    if InitSystem::detect(tree) == InitSystem::OpenRc { "/run/openrc/started" } else { "/run/systemd/system" }
}

pub(crate) fn shell(tree: &StagedSystem, fixes: &[&Fix], key_files: &BTreeSet<String>) -> String {
    let tasks = group_by_task(tree, fixes, key_files);
    let mut script = format!("#!/bin/sh\n{SCRIPT_HEADER}{SHELL_FUNCTIONS}");
    for (task, commands) in &tasks {
        script += &format!("\n# {}\n{}\n", task.name(), commands.join("\n"));
    }

    let reloads: String = tasks
        .keys()
        .filter_map(|task| task.reload_command(tree))
        .map(|command| format!("  {command}\n"))
        .collect();
    if !reloads.is_empty() {
        script += &format!("\nif [ -d {} ]; then\n{reloads}fi\n", runtime_directory(tree));
    }
    script
}

/// Renders a playbook. Commands are `!unsafe` and go to standard input, so that Ansible expands neither `{{
/// }}` nor `$NAME`.
pub(crate) fn ansible(tree: &StagedSystem, fixes: &[&Fix], key_files: &BTreeSet<String>) -> String {
    let tasks = group_by_task(tree, fixes, key_files);
    let mut playbook = format!("{SCRIPT_HEADER}- name: Harden\n  hosts: all\n  gather_facts: false\n");
    if tasks.is_empty() {
        return playbook + "  tasks: []\n";
    }

    playbook += "  vars:\n    os_harden_functions: !unsafe |\n";
    playbook.extend(SHELL_FUNCTIONS.lines().map(|line| format!("{}\n", format!("      {line}").trim_end())));
    playbook += "  tasks:\n";
    for (task, commands) in &tasks {
        playbook += &format!("    - name: {}\n      vars:\n        os_harden_commands:\n", task.name());
        playbook.extend(
            commands
                .iter()
                .map(|command| format!("          - !unsafe {}\n", values::quoting::yaml_string(command))),
        );
        playbook += r#"      ansible.builtin.command:
        cmd: /bin/sh -s
        stdin: "{{ os_harden_functions }}{{ os_harden_commands | join('\n') }}"
      register: os_harden_result
      changed_when: os_harden_result.stdout != ""
"#;
    }

    for command in tasks.keys().filter_map(|task| task.reload_command(tree)) {
        playbook += &format!(
            "    - name: {command}\n      ansible.builtin.command:\n        cmd: {command}\n        removes: {}\n",
            runtime_directory(tree)
        );
    }
    playbook
}

fn group_by_task(
    tree: &StagedSystem,
    fixes: &[&Fix],
    key_files: &BTreeSet<String>,
) -> BTreeMap<Task, Vec<String>> {
    let mut tasks: BTreeMap<Task, Vec<String>> = BTreeMap::new();
    if !key_files.is_empty() {
        let paths: Vec<_> = key_files.iter().map(String::as_str).collect();
        tasks.insert(Task::KeyCheck, vec![shell_call("require_key", &paths)]);
    }
    for fix in fixes {
        let (task, command) = remedy_command(tree, &fix.remedy);
        let commands = tasks.entry(task).or_default();
        if !commands.contains(&command) {
            commands.push(command);
        }
    }

    tasks
}

fn remedy_command(tree: &StagedSystem, remedy: &Remedy) -> (Task, String) {
    let or_empty = |value: &Option<String>| value.clone().unwrap_or_default();
    match remedy {
        Remedy::Access { path, mode, owner, group, forbidden } => {
            let forbidden_bits = state::forbidden_bits(mode, forbidden.as_deref()).unwrap_or_default();
            let sticky = parse_mode(mode).unwrap_or_default() & STICKY_BIT;
            let expected_owner =
                if owner.is_none() { required_directory_owner(tree, path, forbidden_bits) } else { None };
            let forbidden_bits = format!("{forbidden_bits:04o}");
            let sticky = format!("{sticky:o}");

            (
                Task::Files,
                shell_call(
                    "restrict",
                    &[
                        path,
                        &forbidden_bits,
                        &sticky,
                        &or_empty(owner),
                        &or_empty(group),
                        &or_empty(&expected_owner),
                    ],
                ),
            )
        }
        Remedy::File { path, content, mode, group, keep_existing, image_only } => {
            let command = match content {
                Some(content) => shell_call("put", &[path, mode, &or_empty(group), content]),
                None => shell_call("remove", &[path]),
            };
            let unless_exists = if *keep_existing {
                format!("[ -e {} ] || ", values::quoting::shell_word(path))
            } else {
                String::new()
            };
            let unless_running = if *image_only { "is_running || " } else { "" };
            (Task::Files, format!("{unless_running}{unless_exists}{command}"))
        }
        Remedy::Sysctl { key, value, accepted } => (
            Task::Parameters,
            shell_call(
                "parameter",
                &[key, value, &encode_requirement(&Requirement::new(key, value, accepted.as_ref()))],
            ),
        ),
        Remedy::Sshd { keyword, value, accepted } => {
            let rule = encode_requirement(&Requirement::new(keyword, value, accepted.as_ref()));
            (Task::Sshd, shell_call("sshd_setting", &[keyword, value, &rule]))
        }
        Remedy::Setting { path, form: format, section, key, value, accepted } => {
            let rule = encode_requirement(&Requirement::new(key, value, accepted.as_ref()));
            let file = settings::main_file(path);
            let edited_file =
                ConfigKey { file, form: *format, section: section.as_deref(), name: key }.file_to_edit();
            let format = match format {
                SettingSyntax::Words => "words",
                SettingSyntax::Equals => "equals",
                SettingSyntax::Apt => "apt",
            };
            (
                Task::Settings,
                shell_call("setting", &[format, file, &edited_file, &or_empty(section), key, value, &rule]),
            )
        }
        Remedy::Module { name } => (Task::Settings, shell_call("block_module", &[name])),
        Remedy::Mask { unit } => (Task::Units, shell_call("mask", &[unit])),
        Remedy::Word { path, word, with: line_filter } => {
            (Task::Settings, shell_call("remove_word", &[path, word, &or_empty(line_filter)]))
        }
        Remedy::Mount { path, options } => {
            let commands: Vec<_> =
                options.iter().map(|option| shell_call("mount_option", &[path, option])).collect();
            (Task::Settings, commands.join("; "))
        }
        Remedy::Lock { name } => (Task::Settings, shell_call("lock", &[name])),
    }
}

/// Returns the user who must own a home or `.ssh` directory before it is restricted. On a host where another
/// account owns it, restricting it would lock the user out.
fn required_directory_owner(tree: &StagedSystem, path: &str, forbidden: u32) -> Option<String> {
    let stat = tree.stat(path).filter(|stat| stat.is_directory && forbidden & 0o001 != 0)?;
    let users = accounts::parse_passwd(&tree.read_text("/etc/passwd").ok()??);
    users
        .into_iter()
        .find(|user| user.uid == stat.user && hardening::is_within(path, &user.home))
        .map(|user| user.name)
}

/// Encodes the values that pass, for the shell function `correct`.
fn encode_requirement(requirement: &Requirement) -> String {
    let Requirement { scale, accepted, .. } = requirement;
    let bound = |bound: Option<i64>| bound.map_or_default(|bound| bound.to_string());
    match scale {
        Scale::Umask => "umask".to_owned(),
        Scale::Mode => "mode".to_owned(),
        _ if *scale == Scale::Algorithms || !accepted.without.is_empty() => {
            format!("list;{};{}", accepted.any.join(","), accepted.without.join(","))
        }
        _ if accepted.any.is_empty() => format!("range;{};{}", bound(accepted.min), bound(accepted.max)),
        _ => {
            let accepted_values: BTreeSet<_> =
                accepted.any.iter().flat_map(|word| scale.equivalents(word)).collect();
            format!("any;{}", Vec::from_iter(accepted_values).join(";"))
        }
    }
}

fn shell_call(function: &str, arguments: &[&str]) -> String {
    arguments.iter().fold(function.to_owned(), |line, argument| {
        format!("{line} {}", values::quoting::shell_word(argument))
    })
}
