//! Reads a setting of pwquality.conf(5).

use super::ConfigValue;
use crate::Files;

pub(super) const PWQUALITY_CONF: &str = "/etc/security/pwquality.conf";
const NUMBER_SETTINGS: [&str; 16] = [
    "dcredit",
    "dictcheck",
    "difok",
    "enforcing",
    "gecoscheck",
    "lcredit",
    "maxclassrepeat",
    "maxrepeat",
    "maxsequence",
    "minclass",
    "minlen",
    "ocredit",
    "retry",
    "ucredit",
    "usercheck",
    "usersubstr",
];
const OTHER_SETTINGS: [&str; 4] = ["badwords", "dictpath", "enforce_for_root", "local_users_only"];

/// Returns the last value of a setting. libpwquality reads the drop-ins first, and stops at an invalid line.
pub(super) fn read<F: Files + ?Sized>(system: &F, name: &str) -> Result<Option<ConfigValue>, F::Error> {
    let mut last_value = None;
    for file in
        system.glob(&format!("{PWQUALITY_CONF}.d/*.conf")).into_iter().chain([PWQUALITY_CONF.to_owned()])
    {
        for (line, content) in (1..).zip(system.read_text(&file)?.unwrap_or_default().lines()) {
            let content = content.split('#').next().unwrap_or_default().trim();
            let (key, value) = content.split_at(content.find([' ', '\t', '=']).unwrap_or(content.len()));
            let key = key.to_lowercase();
            let value = value.trim_start();
            let value = value.trim_prefix('=').trim_start();
            let is_valid = content.is_empty()
                || OTHER_SETTINGS.contains(&key.as_str())
                || (NUMBER_SETTINGS.contains(&key.as_str()) && value.parse::<i32>().is_ok());
            if !is_valid {
                return Ok(last_value);
            }

            if key.eq_ignore_ascii_case(name) {
                last_value = Some(ConfigValue { file: file.clone(), line, text: value.to_owned() });
            }
        }
    }

    Ok(last_value)
}
