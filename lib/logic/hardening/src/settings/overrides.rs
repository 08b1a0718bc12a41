//! Finds the values that take precedence over a configuration file: arguments of PAM modules, and apt
//! options for a single program.

use cluster_records::SettingSyntax;

use super::pwquality::PWQUALITY_CONF;
use super::{ConfigKey, ConfigValue, apt};
use crate::Files;
use crate::pam::{self, Entry};

const LOGIN_DEFS: &str = "/etc/login.defs";
/// The arguments of `pam_unix(8)` that select a hash algorithm.
const HASH_ARGUMENTS: [&str; 8] =
    ["bigcrypt", "blowfish", "des", "gost_yescrypt", "md5", "sha256", "sha512", "yescrypt"];

/// The values of a setting that some programs use instead of the one in its file.
#[derive(Debug, Default)]
pub struct Overrides {
    /// The values, with the lines that set them.
    pub values: Vec<ConfigValue>,
    /// The role that is left to the file.
    pub file_role: FileRole,
}

/// The effect of a configuration file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FileRole {
    /// At least one program uses the file's value.
    #[default]
    Used,
    /// Every program overrides the file's value.
    Overridden,
    /// The PAM module with this name reads the file, but a password change does not depend on that module.
    NotEnforced(&'static str),
    /// Neither the file nor its PAM module is present.
    NotInstalled,
}

impl ConfigKey<'_> {
    /// Returns the values that override the result of [`ConfigKey::read`].
    pub fn overrides<F: Files + ?Sized>(&self, system: &F) -> Result<Overrides, F::Error> {
        Ok(match (self.file, self.name) {
            _ if self.form == SettingSyntax::Apt => {
                let name = self.name.to_lowercase();
                let is_for_one_program = |option: &str| {
                    let scoped_name = option.strip_prefix("binary::").and_then(|rest| rest.split_once("::"));
                    scoped_name.is_some_and(|(_, scoped_name)| scoped_name == name)
                };
                let options = apt::read_options(system)?.into_iter();
                let values = options.filter_map(
                    |(option, value)| if is_for_one_program(&option) { Some(value) } else { None },
                );
                Overrides { values: values.collect(), file_role: FileRole::Used }
            }
            (PWQUALITY_CONF, name) => pwquality_overrides(system, name)?,
            (LOGIN_DEFS, "UMASK") => {
                let entries = pam::read_all(system)?;
                module_arguments(&entries, ("session", "pam_umask.so"), |entry| {
                    entry.argument("umask").map(str::to_owned)
                })
            }
            (LOGIN_DEFS, "ENCRYPT_METHOD") => {
                let hashes =
                    module_arguments(&pam::read_all(system)?, ("password", "pam_unix.so"), |entry| {
                        let hash =
                            entry.arguments.iter().rfind(|name| HASH_ARGUMENTS.contains(&name.as_str()));
                        hash.map(|name| name.to_uppercase())
                    });
                // chgpasswd and gpasswd use the file in any case.
                Overrides { file_role: FileRole::Used, ..hashes }
            }
            _ => Overrides::default(),
        })
    }
}

/// Collects a value from each rule that calls a module in a management group.
fn module_arguments(
    entries: &[Entry],
    (group, module): (&str, &str),
    value_of: impl Fn(&Entry) -> Option<String>,
) -> Overrides {
    let calls = entries.iter().filter(|entry| entry.group == group && entry.has_module(module));
    let located_value = |entry: &Entry| {
        Some(ConfigValue { file: entry.file.clone(), line: entry.line, text: value_of(entry)? })
    };
    let values: Vec<_> = calls.clone().filter_map(located_value).collect();
    let is_overridden = !values.is_empty() && values.len() == calls.count();
    Overrides { values, file_role: if is_overridden { FileRole::Overridden } else { FileRole::Used } }
}

fn pwquality_overrides<F: Files + ?Sized>(system: &F, name: &str) -> Result<Overrides, F::Error> {
    const MODULE: &str = "pam_pwquality.so";

    let entries = pam::read_all(system)?;
    let is_installed = system.exists(PWQUALITY_CONF)
        || system.exists(&format!("{PWQUALITY_CONF}.d"))
        || entries.iter().any(|entry| entry.has_module(MODULE));
    let mut overrides =
        module_arguments(&entries, ("password", MODULE), |entry| entry.argument(name).map(str::to_owned));
    let passwd_stack = pam::read_stack(system, "passwd", "password")?;
    let stack = if passwd_stack.is_empty() { &entries } else { &passwd_stack };
    let requires = |module| {
        stack
            .iter()
            .any(|entry| entry.group == "password" && entry.has_module(module) && entry.control != "optional")
    };

    if !is_installed {
        overrides.file_role = FileRole::NotInstalled;
    } else if requires("pam_unix.so") && !requires(MODULE) {
        overrides.file_role = FileRole::NotEnforced(MODULE);
    }
    Ok(overrides)
}
