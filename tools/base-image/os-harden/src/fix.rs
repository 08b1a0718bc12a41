//! Stages the edits that put a remedy into effect. `render/functions.sh` makes the same edits.

use cli::Context;
use cluster_records::{Remedy, SettingSyntax};
use conf::{accounts, sshd};
use hardening::Files;
use hardening::kernel::SysctlParameters;
use hardening::settings::{self, ConfigKey};

use crate::edit;
use crate::error::Result;
use crate::findings::{Fix, parse_mode};
use crate::staged::{StagedSystem, Stat};
use crate::state::{self, Requirement};

const SYSCTL_DROP_IN: &str = "/etc/sysctl.d/99-zz-bareplane-hardening.conf";
const SSHD_DROP_IN: &str = "/etc/ssh/sshd_config.d/00-bareplane-hardening.conf";
const MODPROBE_DROP_IN: &str = "/etc/modprobe.d/bareplane-hardening.conf";
const FILE_HEADER: &str = "# By os-harden.\n";

/// The system after the fixes, and the fixes that change it.
pub(crate) struct Staging<'a> {
    pub(crate) fixed_system: StagedSystem,
    pub(crate) fixes: Vec<&'a Fix>,
}

/// Returns an error for the first finding that still fails, but with another value than at the audit.
pub(crate) fn find_outdated(tree: &StagedSystem, fixes: &[Fix]) -> cli::Result<Option<cli::Error>> {
    for fix in fixes {
        let context = format!("fixing {}", fix.finding.check);
        if !state::passes(tree, &fix.remedy).context(&context)?
            && let Some(change) = state::change_since_audit(tree, fix).context(&context)?
        {
            let reason = format!("the findings are outdated: {change}");
            return Ok(Some(cli::Error::invalid(context, reason).hint("run os-audit again")));
        }
    }
    Ok(None)
}

/// Stages each fix whose check still fails. Edits that would not make it pass are dropped.
pub(crate) fn stage<'a>(before: &StagedSystem, fixes: &'a [Fix]) -> cli::Result<Staging<'a>> {
    let mut staging = Staging { fixed_system: before.clone(), fixes: Vec::new() };
    for fix in fixes {
        let context = format!("fixing {}", fix.finding.check);
        if state::passes(before, &fix.remedy).context(&context)? {
            continue;
        }
        if let Some(fixed_system) = try_remedy(&staging.fixed_system, &fix.remedy).context(&context)? {
            staging.fixed_system = fixed_system;
            staging.fixes.push(fix);
        }
    }

    Ok(staging)
}

/// Returns a copy of the system with the remedy in effect; `None` if its edits do not make the check pass.
fn try_remedy(tree: &StagedSystem, remedy: &Remedy) -> Result<Option<StagedSystem>> {
    let mut fixed_system = tree.clone();
    if !state::passes(tree, remedy)? {
        stage_remedy(&mut fixed_system, remedy)?;
    }
    Ok(if state::passes(&fixed_system, remedy)? { Some(fixed_system) } else { None })
}

fn stage_remedy(tree: &mut StagedSystem, remedy: &Remedy) -> Result<()> {
    match remedy {
        Remedy::Access { path, .. } => {
            if let Some(stat) = state::restricted_stat(tree, remedy)? {
                tree.set_stat(path, stat);
            }
        }
        // The transaction would follow the link, and remove a file that the link's owner chose.
        Remedy::File { path, content: None, .. } if tree.read_link(path).is_some() => {}
        Remedy::File { path, .. } if tree.stat(path).is_some_and(|stat| stat.is_directory) => {}
        Remedy::File { path, content: None, .. } => tree.remove(path),
        Remedy::File { path, content: Some(text), mode, group, .. } => {
            let group = group.as_ref().filter(|_| !tree.exists(path) && nix::unistd::geteuid().is_root());
            tree.write(path, parse_mode(mode)?, text.clone());
            if let Some((name, stat)) = group.zip(tree.stat(path)) {
                tree.set_stat(path, Stat { group: tree.lookup_id("/etc/group", name)?, ..stat });
            }
        }
        Remedy::Sysctl { key, value, accepted } => {
            set_parameter(tree, key, &Requirement::new(key, value, accepted.as_ref()))?;
        }
        Remedy::Sshd { keyword, value, accepted } => {
            let requirement = Requirement::new(keyword, value, accepted.as_ref());
            let value = requirement.replacement(state::current_value(tree, remedy)?.as_deref());
            set_sshd_keyword(tree, keyword, &value, &requirement)?;
        }
        Remedy::Module { name } => tree.edit(MODPROBE_DROP_IN, 0o644, |text| {
            // `blacklist` also prevents loading the module by an alias.
            let modprobe_text =
                edit::set_line(&with_header(text), &format!("install {name}"), " ", "/bin/false");
            let blacklist = format!("blacklist {name}\n");
            if modprobe_text.contains(&blacklist) { modprobe_text } else { modprobe_text + &blacklist }
        })?,
        Remedy::Mask { unit } => tree.mask(unit),
        Remedy::Setting { path, form: format, section, key, value, accepted } => {
            let requirement = Requirement::new(key, value, accepted.as_ref());
            let key = ConfigKey {
                file: settings::main_file(path),
                form: *format,
                section: section.as_deref(),
                name: key,
            };
            set_key(tree, &key, &requirement)?;
        }
        Remedy::Word { path, word, with: line_filter } => {
            tree.edit(path, 0o644, |text| edit::remove_word(text, word, line_filter.as_deref()))?;
        }
        Remedy::Mount { path, options } => {
            tree.edit("/etc/fstab", 0o644, |text| edit::add_mount_options(text, path, options))?;
        }
        Remedy::Lock { name } => {
            tree.edit("/etc/shadow", 0o640, |text| accounts::lock_empty_password(text, name))?;
        }
    }

    Ok(())
}

/// Sets a sysctl in os-harden's drop-in. The drop-in overrides other files, so it repeats a passing value
/// that they or the running kernel already have.
fn set_parameter(tree: &mut StagedSystem, key: &str, requirement: &Requirement) -> Result<()> {
    let running_value = tree.running_parameter(key);
    let parameters = SysctlParameters::read(tree)?;
    let configured_values =
        parameters.effective_assignments(key).into_iter().filter_map(|line| line.value.as_deref());
    let passing_value =
        configured_values.chain(running_value.as_deref()).find(|value| requirement.accepts(value));
    let new_value = passing_value.unwrap_or(requirement.target_value);
    tree.edit(SYSCTL_DROP_IN, 0o644, |text| edit::set_line(&with_header(text), key, " = ", new_value))?;

    if running_value.as_ref().is_some_and(|value| !requirement.accepts(value)) {
        tree.set_running_parameter(key, new_value);
    }

    // Comment out the lines of other files that override the drop-in. Each may uncover another.
    loop {
        let parameters = SysctlParameters::read(tree)?;
        let mut assignments = parameters.effective_assignments(key).into_iter();
        match assignments.find(|line| !line.value.as_ref().is_some_and(|value| requirement.accepts(value))) {
            Some(line) if line.file != SYSCTL_DROP_IN => {
                tree.edit(&line.file, 0o644, |text| edit::comment_out(text, line.line))?;
            }
            _ => return Ok(()),
        }
    }
}

/// Sets an sshd keyword in a drop-in that sshd reads first or, if no `Include` covers it, at the top of
/// `sshd_config`.
fn set_sshd_keyword(
    tree: &mut StagedSystem,
    keyword: &str,
    value: &str,
    requirement: &Requirement,
) -> Result<()> {
    // The lines of these lists add up, so another one would admit more users.
    let lowercase_keyword = keyword.to_lowercase();
    let is_extension = ["allowusers", "allowgroups"].contains(&lowercase_keyword.as_str())
        && sshd::effective(&hardening::sshd::read_directives(tree)?, &lowercase_keyword).is_some();
    if is_extension || !requirement.accepts(value) {
        return Ok(());
    }

    let mut with_drop_in = tree.clone();
    with_drop_in.edit(SSHD_DROP_IN, 0o600, |text| edit::set_line(&with_header(text), keyword, " ", value))?;
    if hardening::sshd::read_directives(&with_drop_in)?
        .iter()
        .any(|line| line.file == SSHD_DROP_IN && line.match_criteria.is_none())
    {
        *tree = with_drop_in;
    } else {
        let existing_config = tree.read_text(hardening::sshd::config_path(tree))?.unwrap_or_default();
        tree.edit(sshd::CONFIG_PATHS[0], 0o600, |_| format!("{keyword} {value}\n{existing_config}"))?;
    }

    // sshd takes the first value that it reads, so comment out the failing lines that come before the new one.
    loop {
        let config = hardening::sshd::Config::read(tree)?;
        match sshd::effective(&config.directives, &lowercase_keyword) {
            Some(line) if !requirement.accepts(&line.value) && !config.is_option(line) => {
                tree.edit(&line.file, 0o600, |text| edit::comment_out(text, line.line_number))?;
            }
            _ => return Ok(()),
        }
    }
}

/// Sets a key in the file that os-harden edits for it, and overrules the failing lines of files that take precedence.
fn set_key(tree: &mut StagedSystem, key: &ConfigKey, requirement: &Requirement) -> Result<()> {
    let new_value = requirement.replacement(key.read(tree)?.as_ref().map(|current| current.text.as_str()));
    let apply_setting = |text: &str| edit::set_value(text, key.form, key.section, key.name, &new_value);
    let edited_file = key.file_to_edit();
    tree.edit(&edited_file, 0o644, apply_setting)?;

    while let Some(effective_setting) = key.read(tree)? {
        if requirement.accepts(&effective_setting.text) || effective_setting.file == edited_file {
            break;
        }
        // In apt's syntax, a line may also open a scope or set other options.
        if key.form == SettingSyntax::Apt {
            return tree.edit(&effective_setting.file, 0o644, apply_setting);
        }
        tree.edit(&effective_setting.file, 0o644, |text| edit::comment_out(text, effective_setting.line))?;
    }

    Ok(())
}

fn with_header(text: &str) -> String {
    if text.is_empty() { FILE_HEADER.to_owned() } else { text.to_owned() }
}
