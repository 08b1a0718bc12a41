//! Stages the edits that put a remedy into effect. `render/functions.sh` makes the same edits.

use base_image_records::{Remedy, SettingSyntax};
use cli::Context;
use conf::{accounts, sshd};
use hardening::Files;
use hardening::kernel::Parameters;
use hardening::settings::{self, Key};

use crate::edit;
use crate::error::Result;
use crate::findings::{Fix, octal};
use crate::staged::{Staged, Stat};
use crate::state::{self, Requirement};

const SYSCTL: &str = "/etc/sysctl.d/99-zz-bareplane-hardening.conf";
const SSHD: &str = "/etc/ssh/sshd_config.d/00-bareplane-hardening.conf";
const MODPROBE: &str = "/etc/modprobe.d/bareplane-hardening.conf";
const HEADER: &str = "# By os-harden.\n";

/// The system after the fixes, and the fixes that change it.
pub(crate) struct Staging<'a> {
    pub(crate) after: Staged,
    pub(crate) fixes: Vec<&'a Fix>,
}

/// Returns the refusal for the first finding that still fails, but no longer as audited.
pub(crate) fn find_outdated(tree: &Staged, fixes: &[Fix]) -> cli::Result<Option<cli::Error>> {
    for fix in fixes {
        let doing = format!("fixing {}", fix.finding.check);
        if !state::passes(tree, &fix.remedy).context(&doing)?
            && let Some(change) = state::change_since_audit(tree, fix).context(&doing)?
        {
            let why = format!("the findings are outdated: {change}");
            return Ok(Some(cli::Error::invalid(doing, why).hint("run os-audit again")));
        }
    }
    Ok(None)
}

/// Stages each fix whose check still fails. Edits that would not make it pass are dropped.
pub(crate) fn stage<'a>(before: &Staged, fixes: &'a [Fix]) -> cli::Result<Staging<'a>> {
    let mut staging = Staging { after: before.clone(), fixes: Vec::new() };
    for fix in fixes {
        let doing = format!("fixing {}", fix.finding.check);
        if state::passes(before, &fix.remedy).context(&doing)? {
            continue;
        }
        if let Some(after) = attempt(&staging.after, &fix.remedy).context(&doing)? {
            staging.after = after;
            staging.fixes.push(fix);
        }
    }
    Ok(staging)
}

fn attempt(tree: &Staged, remedy: &Remedy) -> Result<Option<Staged>> {
    let mut after = tree.clone();
    if !state::passes(tree, remedy)? {
        change(&mut after, remedy)?;
    }
    Ok(state::passes(&after, remedy)?.then_some(after))
}

fn change(tree: &mut Staged, remedy: &Remedy) -> Result<()> {
    match remedy {
        Remedy::Access { path, .. } => {
            if let Some(stat) = state::restricted(tree, remedy)? {
                tree.set_stat(path, stat);
            }
        }
        // The change engine would follow a link, and remove a file of its owner's choice.
        Remedy::File { path, content: None, .. } if tree.link(path).is_some() => {}
        Remedy::File { path, .. } if tree.stat(path).is_some_and(|stat| stat.is_directory) => {}
        Remedy::File { path, content: None, .. } => tree.remove(path),
        Remedy::File { path, content: Some(text), mode, group, .. } => {
            let group = group.as_ref().filter(|_| !tree.exists(path) && nix::unistd::geteuid().is_root());
            tree.write(path, octal(mode)?, text.clone());
            if let Some((name, stat)) = group.zip(tree.stat(path)) {
                tree.set_stat(path, Stat { group: tree.id("/etc/group", name)?, ..stat });
            }
        }
        Remedy::Sysctl { key, value, accepted } => {
            set_parameter(tree, key, &Requirement::new(key, value, accepted.as_ref()))?;
        }
        Remedy::Sshd { keyword, value, accepted } => {
            let requirement = Requirement::new(keyword, value, accepted.as_ref());
            let value = requirement.replacement(state::current(tree, remedy)?.as_deref());
            set_keyword(tree, keyword, &value, &requirement)?;
        }
        Remedy::Module { name } => tree.edit(MODPROBE, 0o644, |text| {
            // `blacklist` also keeps it from being loaded by an alias.
            let text = edit::line(&with_header(text), &format!("install {name}"), " ", "/bin/false");
            let blacklist = format!("blacklist {name}\n");
            if text.contains(&blacklist) { text } else { text + &blacklist }
        })?,
        Remedy::Mask { unit } => tree.mask(unit),
        Remedy::Setting { path, form, section, key, value, accepted } => {
            let requirement = Requirement::new(key, value, accepted.as_ref());
            let key =
                Key { file: settings::main_file(path), form: *form, section: section.as_deref(), name: key };
            set_key(tree, &key, &requirement)?;
        }
        Remedy::Word { path, word, with } => {
            tree.edit(path, 0o644, |text| edit::without(text, word, with.as_deref()))?;
        }
        Remedy::Mount { path, options } => {
            tree.edit("/etc/fstab", 0o644, |text| edit::mount(text, path, options))?;
        }
        Remedy::Lock { name } => {
            tree.edit("/etc/shadow", 0o640, |text| accounts::lock_empty_password(text, name))?
        }
    }
    Ok(())
}

/// Our file overrides others, so it repeats a passing value that one of them or the kernel has.
fn set_parameter(tree: &mut Staged, key: &str, requirement: &Requirement) -> Result<()> {
    let running = tree.running_parameter(key);
    let parameters = Parameters::read(tree)?;
    let configured =
        parameters.effective_assignments(key).into_iter().filter_map(|line| line.value.as_deref());
    let passing = configured.chain(running.as_deref()).find(|value| requirement.accepts(value));
    let value = passing.unwrap_or(requirement.target);
    tree.edit(SYSCTL, 0o644, |text| edit::line(&with_header(text), key, " = ", value))?;
    if running.as_ref().is_some_and(|value| !requirement.accepts(value)) {
        tree.set_running_parameter(key, value);
    }
    loop {
        let parameters = Parameters::read(tree)?;
        let mut winners = parameters.effective_assignments(key).into_iter();
        match winners.find(|line| !line.value.as_ref().is_some_and(|value| requirement.accepts(value))) {
            Some(line) if line.file != SYSCTL => {
                tree.edit(&line.file, 0o644, |text| edit::comment(text, line.line))?;
            }
            _ => return Ok(()),
        }
    }
}

/// Writes to a file that is read first; where none is included, to the top of the daemon's own.
fn set_keyword(tree: &mut Staged, keyword: &str, value: &str, requirement: &Requirement) -> Result<()> {
    // The lines of these lists add up, so another one would admit more users.
    let lower = keyword.to_lowercase();
    let is_extension = ["allowusers", "allowgroups"].contains(&lower.as_str())
        && sshd::effective(&hardening::sshd::read(tree)?, &lower).is_some();
    if is_extension || !requirement.accepts(value) {
        return Ok(());
    }
    let mut with_drop_in = tree.clone();
    with_drop_in.edit(SSHD, 0o600, |text| edit::line(&with_header(text), keyword, " ", value))?;
    if hardening::sshd::read(&with_drop_in)?
        .iter()
        .any(|line| line.file == SSHD && line.match_criteria.is_none())
    {
        *tree = with_drop_in;
    } else {
        let shipped = tree.text(hardening::sshd::config_path(tree))?.unwrap_or_default();
        tree.edit(sshd::CONFIG_PATHS[0], 0o600, |_| format!("{keyword} {value}\n{shipped}"))?;
    }
    loop {
        match sshd::effective(&hardening::sshd::read(tree)?, &lower) {
            Some(line) if !requirement.accepts(&line.value) => {
                tree.edit(&line.file, 0o600, |text| edit::comment(text, line.number))?;
            }
            _ => return Ok(()),
        }
    }
}

fn set_key(tree: &mut Staged, key: &Key, requirement: &Requirement) -> Result<()> {
    let value = requirement.replacement(key.read(tree)?.as_ref().map(|current| current.text.as_str()));
    let set = |text: &str| edit::setting(text, key.form, key.section, key.name, &value);
    let own = key.file_to_edit();
    tree.edit(&own, 0o644, set)?;
    while let Some(winner) = key.read(tree)? {
        if requirement.accepts(&winner.text) || winner.is_pam_argument || winner.file == own {
            break;
        }
        // In apt's syntax, a line may also open a scope or set other options.
        if key.form == SettingSyntax::Apt {
            return tree.edit(&winner.file, 0o644, set);
        }
        tree.edit(&winner.file, 0o644, |text| edit::comment(text, winner.line))?;
    }
    Ok(())
}

fn with_header(text: &str) -> String {
    if text.is_empty() { HEADER.to_owned() } else { text.to_owned() }
}
