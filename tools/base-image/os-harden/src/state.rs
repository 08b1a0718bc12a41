//! Reads what is in effect for the subject of a remedy.

use base_image_records::{AcceptedValues, Remedy};
use conf::fstab::{self, Fstab};
use conf::{accounts, sshd};
use hardening::kernel::{self, Parameters};
use hardening::settings::{self, Key};
use hardening::{Files, Scale};

use crate::error::Result;
use crate::findings::{Fix, octal};
use crate::staged::{Staged, Stat};

pub(crate) const STICKY: u32 = 0o1000;

/// The condition on the value of a sysctl, an sshd keyword or a setting.
pub(crate) struct Requirement<'a> {
    pub(crate) scale: Scale,
    pub(crate) accepted: AcceptedValues,
    pub(crate) target: &'a str,
}

impl<'a> Requirement<'a> {
    pub(crate) fn new(key: &str, target: &'a str, accepted: Option<&AcceptedValues>) -> Self {
        let exact = || AcceptedValues { any: vec![target.to_owned()], ..AcceptedValues::default() };
        Self { scale: Scale::for_key(key), accepted: accepted.cloned().unwrap_or_else(exact), target }
    }

    pub(crate) fn accepts(&self, value: &str) -> bool {
        self.scale.accepts(&self.accepted, value)
    }

    /// Returns the value that replaces a failing one.
    pub(crate) fn replacement(&self, current: Option<&str>) -> String {
        self.scale.tighten(&self.accepted, current, self.target)
    }
}

/// Whether the check behind a remedy passes.
pub(crate) fn passes(tree: &Staged, remedy: &Remedy) -> Result<bool> {
    let text = |path: &str| tree.text(path).map(Option::unwrap_or_default);
    Ok(match remedy {
        Remedy::Access { path, .. } => restricted(tree, remedy)? == tree.stat(path),
        Remedy::File { path, content: None, .. } => !tree.exists(path),
        Remedy::File { path, keep_existing: true, .. } => tree.exists(path),
        Remedy::File { path, content, .. } => tree.text(path)? == *content,
        Remedy::Sysctl { key, value, accepted } => {
            let requirement = Requirement::new(key, value, accepted.as_ref());
            let parameters = Parameters::read(tree)?;
            let winners = parameters.effective_assignments(key);
            !winners.is_empty()
                && winners
                    .iter()
                    .all(|line| line.value.as_ref().is_some_and(|value| requirement.accepts(value)))
                && tree.running_parameter(key).is_none_or(|value| requirement.accepts(&value))
        }
        Remedy::Sshd { keyword: key, value, accepted } | Remedy::Setting { key, value, accepted, .. } => {
            let requirement = Requirement::new(key, value, accepted.as_ref());
            current(tree, remedy)?.is_some_and(|value| requirement.accepts(&value))
        }
        Remedy::Module { name } => kernel::find_module_block(tree, name)?.is_some(),
        Remedy::Mask { unit } => tree.is_masked(unit)?,
        Remedy::Word { path, word, with } => {
            !text(path)?.lines().any(|line| hardening::words::line_contains(line, word, with.as_deref()))
        }
        Remedy::Mount { options, .. } => current(tree, remedy)?
            .is_none_or(|present| options.iter().all(|option| fstab::has_option(&present, option))),
        Remedy::Lock { name } => !accounts::parse_shadow(&text("/etc/shadow")?)
            .iter()
            .any(|secret| secret.name == *name && secret.has_empty_password()),
    })
}

/// Returns the value that os-audit would report as current, for remedies that have one.
pub(crate) fn current(tree: &Staged, remedy: &Remedy) -> Result<Option<String>> {
    Ok(match remedy {
        Remedy::Sysctl { key, value, accepted } => {
            let requirement = Requirement::new(key, value, accepted.as_ref());
            let parameters = Parameters::read(tree)?;
            let mut values =
                parameters.effective_assignments(key).into_iter().filter_map(|line| line.value.clone());
            values.find(|value| !requirement.accepts(value))
        }
        Remedy::Sshd { keyword, .. } => {
            sshd::effective(&hardening::sshd::read(tree)?, &keyword.to_lowercase())
                .map(|line| line.value.clone())
        }
        Remedy::Setting { path, form, section, key, .. } => {
            let key =
                Key { file: settings::main_file(path), form: *form, section: section.as_deref(), name: key };
            key.read(tree)?.map(|value| value.text)
        }
        Remedy::Mount { path, .. } => {
            let table = Fstab::new(tree.bytes("/etc/fstab")?.unwrap_or_default());
            let entries = table
                .entries()
                .filter(|entry| fstab::is_same_mount_point(&String::from_utf8_lossy(&entry.target), path));
            entries.last().map(|entry| String::from_utf8_lossy(&entry.options).into_owned())
        }
        _ => None,
    })
}

/// Returns the bits that an `Access` remedy clears.
pub(crate) fn forbidden_bits(mode: &str, forbidden: Option<&str>) -> Result<u32> {
    Ok(forbidden.map_or(Ok(!octal(mode)?), octal)? & 0o7777 & !STICKY)
}

/// Returns mode and owner after an `Access` remedy, if the file exists.
pub(crate) fn restricted(tree: &Staged, remedy: &Remedy) -> Result<Option<Stat>> {
    let Remedy::Access { path, mode, owner, group, forbidden } = remedy else { return Ok(None) };
    let Some(mut stat) = tree.stat(path) else { return Ok(None) };
    stat.mode &= !forbidden_bits(mode, forbidden.as_deref())?;
    if stat.mode & 0o002 != 0 {
        stat.mode |= octal(mode)? & STICKY;
    }
    stat.user = owner.as_ref().map_or(Ok(stat.user), |name| tree.id("/etc/passwd", name))?;
    stat.group = group.as_ref().map_or(Ok(stat.group), |name| tree.id("/etc/group", name))?;
    Ok(Some(stat))
}

/// Describes how the subject of a failing check has changed since the audit, if it has. Changes that
/// other fixes of the same audit make do not count.
pub(crate) fn change_since_audit(tree: &Staged, fix: &Fix) -> Result<Option<String>> {
    let Fix { finding, remedy } = fix;
    let audited = finding.current.as_deref();
    if let Remedy::Access { path, .. } = remedy {
        if tree.resolve(path).is_some_and(|resolved| resolved != *path) {
            return Ok(Some(format!("{path} now leads through a link")));
        }
        let audited = audited.and_then(|text| octal(text.split(' ').next()?).ok());
        let modes = audited.zip(tree.stat(path)).filter(|(was, now)| now.mode & !(was | STICKY) != 0);
        return Ok(modes.map(|(was, now)| format!("{path} had mode {was:04o}, and now has {:04o}", now.mode)));
    }
    let is_of_kernel = finding.file.as_ref().is_some_and(|file| file.starts_with("/proc/"));
    let Some((was, now)) = audited.filter(|_| !is_of_kernel).zip(current(tree, remedy)?) else {
        return Ok(None);
    };
    let is_same = now == was || (matches!(remedy, Remedy::Mount { .. }) && now.starts_with(was));
    Ok((!is_same).then(|| format!("the value was {was}, and now is {now}")))
}
