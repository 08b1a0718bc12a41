//! Reads the effective value of the setting or file that a remedy changes.

use cluster_records::{AcceptedValues, Remedy};
use conf::fstab::{self, Fstab};
use conf::{accounts, sshd};
use hardening::kernel::{self, SysctlParameters};
use hardening::settings::{self, ConfigKey};
use hardening::{Files, Scale, mounts};

use crate::error::Result;
use crate::findings::{Fix, parse_mode};
use crate::staged::{StagedSystem, Stat};

pub(crate) const STICKY_BIT: u32 = 0o1000;

/// The condition on the value of a sysctl, an sshd keyword or a setting.
pub(crate) struct Requirement<'a> {
    pub(crate) scale: Scale,
    pub(crate) accepted: AcceptedValues,
    pub(crate) target_value: &'a str,
}

impl<'a> Requirement<'a> {
    pub(crate) fn new(key: &str, target_value: &'a str, accepted: Option<&AcceptedValues>) -> Self {
        let only_target =
            || AcceptedValues { any: vec![target_value.to_owned()], ..AcceptedValues::default() };
        Self {
            scale: Scale::for_key(key),
            accepted: accepted.cloned().unwrap_or_else(only_target),
            target_value,
        }
    }

    pub(crate) fn accepts(&self, value: &str) -> bool {
        self.scale.accepts(&self.accepted, value)
    }

    /// Returns the value that replaces a failing one.
    pub(crate) fn replacement(&self, current: Option<&str>) -> String {
        self.scale.tighten(&self.accepted, current, self.target_value)
    }
}

/// Whether the system already is in the state that a remedy asks for.
pub(crate) fn passes(tree: &StagedSystem, remedy: &Remedy) -> Result<bool> {
    let read_text = |path: &str| tree.read_text(path).map(Option::unwrap_or_default);
    Ok(match remedy {
        Remedy::Access { path, .. } => restricted_stat(tree, remedy)? == tree.stat(path),
        Remedy::File { path, content: None, .. } => !tree.exists(path),
        Remedy::File { path, keep_existing: true, .. } => tree.exists(path),
        Remedy::File { path, content, .. } => tree.read_text(path)? == *content,
        Remedy::Sysctl { key, value, accepted } => {
            let requirement = Requirement::new(key, value, accepted.as_ref());
            let parameters = SysctlParameters::read(tree)?;
            let assignments = parameters.effective_assignments(key);
            parameters.boot_assignment(key).is_some()
                && assignments
                    .iter()
                    .all(|line| line.value.as_ref().is_some_and(|value| requirement.accepts(value)))
                && tree.running_parameter(key).is_none_or(|value| requirement.accepts(&value))
        }
        Remedy::Sshd { keyword: key, value, accepted } | Remedy::Setting { key, value, accepted, .. } => {
            let requirement = Requirement::new(key, value, accepted.as_ref());
            current_value(tree, remedy)?.is_some_and(|value| requirement.accepts(&value))
        }
        Remedy::Module { name } => kernel::find_module_block(tree, name)?.is_some(),
        Remedy::Mask { unit } => tree.is_masked(unit)?,
        Remedy::Word { path, word, with: line_filter } => !read_text(path)?
            .lines()
            .any(|line| hardening::words::line_contains(line, word, line_filter.as_deref())),
        Remedy::Mount { path, options } => match current_value(tree, remedy)? {
            Some(present) => options.iter().all(|option| fstab::has_option(&present, option)),
            None => path != mounts::SHARED_MEMORY,
        },
        Remedy::Lock { name } => !accounts::parse_shadow(&read_text("/etc/shadow")?)
            .iter()
            .any(|entry| entry.name == *name && entry.has_empty_password()),
    })
}

/// Returns the value that os-audit would report as current, for remedies that have one.
pub(crate) fn current_value(tree: &StagedSystem, remedy: &Remedy) -> Result<Option<String>> {
    Ok(match remedy {
        Remedy::Sysctl { key, value, accepted } => {
            let requirement = Requirement::new(key, value, accepted.as_ref());
            let parameters = SysctlParameters::read(tree)?;
            let mut values =
                parameters.effective_assignments(key).into_iter().filter_map(|line| line.value.clone());
            values.find(|value| !requirement.accepts(value))
        }
        Remedy::Sshd { keyword, .. } => {
            sshd::effective(&hardening::sshd::read_directives(tree)?, &keyword.to_lowercase())
                .map(|line| line.value.clone())
        }
        Remedy::Setting { path, form: format, section, key, .. } => {
            let key = ConfigKey {
                file: settings::main_file(path),
                form: *format,
                section: section.as_deref(),
                name: key,
            };
            key.read(tree)?.map(|value| value.text)
        }
        Remedy::Mount { path, .. } => {
            let fstab_file = Fstab::new(tree.read_bytes("/etc/fstab")?.unwrap_or_default());
            let entries = fstab_file
                .entries()
                .filter(|entry| fstab::is_same_mount_point(&String::from_utf8_lossy(&entry.target), path));
            let options = entries.map(|entry| String::from_utf8_lossy(&entry.options).into_owned());
            options.filter(|options| mounts::is_automatic(options)).last()
        }
        _ => None,
    })
}

/// Returns the bits that an `Access` remedy clears.
pub(crate) fn forbidden_bits(mode: &str, forbidden: Option<&str>) -> Result<u32> {
    Ok(forbidden.map_or(Ok(!parse_mode(mode)?), parse_mode)? & 0o7777 & !STICKY_BIT)
}

/// Returns mode and owner after an `Access` remedy, if the file exists.
pub(crate) fn restricted_stat(tree: &StagedSystem, remedy: &Remedy) -> Result<Option<Stat>> {
    let Remedy::Access { path, mode, owner, group, forbidden } = remedy else { return Ok(None) };
    let Some(mut stat) = tree.stat(path) else { return Ok(None) };
    stat.mode &= !forbidden_bits(mode, forbidden.as_deref())?;
    if stat.mode & 0o002 != 0 {
        stat.mode |= parse_mode(mode)? & STICKY_BIT;
    }
    stat.user = owner.as_ref().map_or(Ok(stat.user), |name| tree.lookup_id("/etc/passwd", name))?;
    stat.group = group.as_ref().map_or(Ok(stat.group), |name| tree.lookup_id("/etc/group", name))?;
    Ok(Some(stat))
}

/// Describes how the subject of a failing check has changed since the audit, if it has. Changes that
/// other fixes of the same audit make do not count.
pub(crate) fn change_since_audit(tree: &StagedSystem, fix: &Fix) -> Result<Option<String>> {
    let Fix { finding, remedy } = fix;
    let audited_value = finding.current.as_deref();
    if let Remedy::Access { path, .. } = remedy {
        if tree.resolve(path).is_some_and(|resolved| resolved != *path) {
            return Ok(Some(format!("{path} now leads through a link")));
        }
        let audited_mode = audited_value.and_then(|text| parse_mode(text.split(' ').next()?).ok());
        let modes =
            audited_mode.zip(tree.stat(path)).filter(|(old, new)| new.mode & !(old | STICKY_BIT) != 0);
        return Ok(modes.map(|(old, new)| format!("{path} had mode {old:04o}, and now has {:04o}", new.mode)));
    }

    let is_runtime_value = finding.file.as_ref().is_some_and(|file| file.starts_with("/proc/"));
    let Some((old_value, new_value)) =
        audited_value.filter(|_| !is_runtime_value).zip(current_value(tree, remedy)?)
    else {
        return Ok(None);
    };

    let is_same = new_value == old_value
        || (matches!(remedy, Remedy::Mount { .. }) && new_value.starts_with(old_value));
    if is_same {
        return Ok(None);
    }
    Ok(Some(format!("the value was {old_value}, and now is {new_value}")))
}
