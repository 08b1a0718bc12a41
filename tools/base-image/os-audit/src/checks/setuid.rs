//! Decides whether a setuid or setgid program is one that its distribution ships that way.
//!
//! rpm and apk record the mode of every packaged file. dpkg records only paths, so there the program must
//! also have one of the usual names.

use std::collections::{BTreeMap, BTreeSet};

use hardening::{Files, is_within};

use crate::facts::Facts;
use crate::rules::SetuidPolicy;
use crate::system::System;

const PRIVILEGE_BITS: u32 = 0o6000;
const PROGRAM_DIRS: [&str; 7] =
    ["/bin", "/lib", "/sbin", "/usr/bin", "/usr/lib", "/usr/libexec", "/usr/sbin"];

/// The setuid and setgid programs that a policy allows on one system.
pub(super) struct AllowedPrograms<'a> {
    policy: &'a SetuidPolicy,
    /// The bits that packages give to files, by resolved path; `None` if the system has no file lists.
    packaged_bits: Option<BTreeMap<String, u32>>,
}

impl<'a> AllowedPrograms<'a> {
    pub(super) fn read(policy: &'a SetuidPolicy, facts: &Facts) -> Result<Self, String> {
        let files = match &policy.packaged {
            Some(usual_names) => read_packaged_files(usual_names, facts)?,
            None => None,
        };
        let resolve = |(path, mode): (String, u32)| Some((facts.system.resolve(&path)?, mode));
        Ok(Self { policy, packaged_bits: files.map(|files| files.into_iter().filter_map(resolve).collect()) })
    }

    /// Whether the file at a resolved path may have the setuid and setgid bits of `mode`.
    pub(super) fn allows(&self, path: &str, mode: u32) -> bool {
        let is_packaged = |usual_names: &BTreeSet<String>| match &self.packaged_bits {
            Some(bits) => bits.get(path).is_some_and(|bits| mode & PRIVILEGE_BITS & !bits == 0),
            None => {
                usual_names.contains(file_name(path)) && PROGRAM_DIRS.iter().any(|dir| is_within(path, dir))
            }
        };
        self.policy.allowed.contains(path)
            || self.policy.allowed.contains(file_name(path))
            || self.policy.packaged.as_ref().is_some_and(is_packaged)
    }

    /// Whether the policy relies on packages, but the system does not list their files.
    pub(super) fn lacks_file_lists(&self) -> bool {
        self.policy.packaged.is_some() && self.packaged_bits.is_none()
    }
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

fn read_packaged_files(
    usual_names: &BTreeSet<String>,
    facts: &Facts,
) -> Result<Option<Vec<(String, u32)>>, String> {
    let system = facts.system;
    let mut files = dpkg_files(usual_names, system)?;
    for path in facts.package_databases() {
        let read_bytes = |path: &str| Ok::<_, String>(system.read_bytes(path)?.unwrap_or_default());
        if path.contains("/apk/") {
            files.get_or_insert_default().extend(apk_files(&system.read_text(&path)?.unwrap_or_default()));
        } else if path.contains("/rpm/") {
            let listed =
                image_packages::rpm_setuid_files(&read_bytes(&path)?, &read_bytes(&format!("{path}-wal"))?);
            files.get_or_insert_default().extend(listed.ok_or(format!("{path}: a damaged rpm database"))?);
        }
    }

    Ok(files)
}

fn dpkg_files(names: &BTreeSet<String>, system: &System) -> Result<Option<Vec<(String, u32)>>, String> {
    let lists = system.glob("/var/lib/dpkg/info/*.list");
    let mut files = Vec::new();
    for list in &lists {
        let text = system.read_text(list)?.unwrap_or_default();
        let paths = text.lines().filter(|path| names.contains(file_name(path)));
        // A packaged link, such as sudoedit, says nothing about the file to which it leads.
        files.extend(
            paths
                .filter(|path| system.read_link(path).is_none())
                .map(|path| (path.to_owned(), PRIVILEGE_BITS)),
        );
    }

    Ok(if lists.is_empty() { None } else { Some(files) })
}

/// Returns the setuid and setgid files of an apk database: `F:` is a directory, `R:` a file in it, and `a:`
/// that file's `uid:gid:mode`.
fn apk_files(database: &str) -> Vec<(String, u32)> {
    let mut files = Vec::new();
    let mut directory = "";
    let mut name = "";
    for line in database.lines() {
        match line.split_once(':') {
            Some(("F", path)) => directory = path,
            Some(("R", file)) => name = file,
            Some(("a", access)) => {
                let mode = access.split(':').nth(2).and_then(|mode| u32::from_str_radix(mode, 8).ok());
                let mode = mode.filter(|mode| mode & PRIVILEGE_BITS != 0);
                files.extend(mode.map(|mode| (format!("/{directory}/{name}"), mode)));
            }
            _ => {}
        }
    }

    files
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;
    use crate::system::tests::temp_system;

    const PROGRAMS: [&str; 5] =
        ["usr/bin/su", "usr/bin/find", "usr/bin/own", "usr/lib/x/su", "var/tmp/.x/su"];

    fn allowed_programs(database: &[(&str, &str)]) -> Vec<&'static str> {
        let (_dir, system) =
            temp_system(&[database, &PROGRAMS.map(|path| (path, "")), &[("bin@", "usr/bin")]].concat());
        let policy = SetuidPolicy { allowed: BTreeSet::new(), packaged: Some(["su".to_owned()].into()) };
        let allowed = AllowedPrograms::read(&policy, &Facts::new(&system, SystemTime::now())).unwrap();
        PROGRAMS.into_iter().filter(|path| allowed.allows(&format!("/{path}"), 0o4755)).collect()
    }

    #[test]
    fn dpkg_program_needs_a_package_and_a_usual_name() {
        assert_eq!(
            allowed_programs(&[("var/lib/dpkg/info/a.list", "/bin/su\n/usr/bin/find\n")]),
            ["usr/bin/su"]
        );
    }

    #[test]
    fn apk_program_needs_the_bit_in_its_package() {
        let database = "P:a\nV:1\nF:usr/bin\nR:find\na:0:0:755\nR:own\na:0:0:4111\nR:su\na:0:5:2755\n";
        assert_eq!(allowed_programs(&[("lib/apk/db/installed", database)]), ["usr/bin/own"]);
    }

    #[test]
    fn without_file_lists_the_directory_decides() {
        assert_eq!(allowed_programs(&[]), ["usr/bin/su", "usr/lib/x/su"]);
    }
}
