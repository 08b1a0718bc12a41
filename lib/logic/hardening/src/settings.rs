//! Reads key-value configuration files and their drop-ins. The last assignment wins.

mod apt;
mod overrides;
mod pwquality;

pub use cluster_records::SettingSyntax;

use self::apt::APT_CONF;
pub use self::overrides::{FileRole, Overrides};
use self::pwquality::PWQUALITY_CONF;
use crate::Files;

const DROP_IN_NAME: &str = "99-zz-bareplane-hardening";
const SYSTEMD_DIRECTORIES: [&str; 5] =
    ["/etc/systemd", "/run/systemd", "/usr/local/lib/systemd", "/usr/lib/systemd", "/lib/systemd"];

/// A key in a configuration file.
#[derive(Clone, Copy, Debug)]
pub struct ConfigKey<'a> {
    /// The path of the main configuration file.
    pub file: &'a str,
    /// The syntax in which the file assigns values, such as `key = value` or apt.conf.
    pub form: SettingSyntax,
    /// The section, if the file has sections.
    pub section: Option<&'a str>,
    /// The name of the setting as the file spells it, such as `UMASK`.
    pub name: &'a str,
}

/// The value in effect, and its source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigValue {
    /// The file that sets the value.
    pub file: String,
    /// The line number in that file.
    pub line: u32,
    /// The value as written in the file, without surrounding whitespace or a trailing comment.
    pub text: String,
}

/// Returns the main file to which the result of [`ConfigKey::file_to_edit`] belongs.
pub fn main_file(path: &str) -> &str {
    path.split_once(&format!(".d/{DROP_IN_NAME}")).map_or(path, |(main, _)| main)
}

impl ConfigKey<'_> {
    /// Returns the file to which os-harden writes: its own drop-in if the program reads drop-ins last,
    /// otherwise the main file.
    pub fn file_to_edit(&self) -> String {
        match self.form {
            SettingSyntax::Apt => format!("{APT_CONF}.d/{DROP_IN_NAME}"),
            _ if self.systemd_name().is_some() => format!("{}.d/{DROP_IN_NAME}.conf", self.file),
            _ => self.file.to_owned(),
        }
    }

    /// Returns the value that the files set, or `None` if the default applies. See also
    /// [`ConfigKey::overrides`].
    pub fn read<F: Files + ?Sized>(&self, system: &F) -> Result<Option<ConfigValue>, F::Error> {
        if self.form == SettingSyntax::Apt {
            return Ok(apt::read_options(system)?.remove(&self.name.to_lowercase()));
        }
        if self.file == PWQUALITY_CONF {
            return pwquality::read(system, self.name);
        }

        let mut last_value = None;
        for file in self.sources(system) {
            if let Some((line, text)) = self.last_assignment(&system.read_text(&file)?.unwrap_or_default()) {
                last_value = Some(ConfigValue { file, line, text });
            }
        }

        // Without HOME_MODE, useradd(8) derives the mode of a home directory from UMASK.
        if last_value.is_none() && self.name == "HOME_MODE" {
            return Ok(Self { name: "UMASK", ..*self }.read(system)?.and_then(|umask| {
                let bits = u32::from_str_radix(&umask.text, 8).ok()?;
                Some(ConfigValue { text: format!("{:04o}", 0o777 & !bits), ..umask })
            }));
        }
        Ok(last_value)
    }

    fn systemd_name(&self) -> Option<&str> {
        if self.section.is_some() { self.file.strip_prefix("/etc/systemd/") } else { None }
    }

    /// Lists the files in the order in which the program reads them.
    fn sources<F: Files + ?Sized>(&self, system: &F) -> Vec<String> {
        if let Some(name) = self.systemd_name() {
            let main_path = SYSTEMD_DIRECTORIES
                .iter()
                .map(|directory| format!("{directory}/{name}"))
                .find(|path| system.exists(path));
            let directories = SYSTEMD_DIRECTORIES.map(|directory| format!("{directory}/{name}.d"));
            let drop_ins = system.drop_ins(&directories.each_ref().map(String::as_str), ".conf");
            return main_path.into_iter().chain(drop_ins).collect();
        }
        vec![self.file.to_owned()]
    }

    fn last_assignment(&self, text: &str) -> Option<(u32, String)> {
        let mut section = None;
        let mut last_match = None;
        for (number, line) in (1..).zip(text.lines().map(str::trim)) {
            if let Some(name) = line.strip_circumfix('[', ']') {
                section = Some(name);
                continue;
            }

            let pair = match self.form {
                SettingSyntax::Words => line.split_once(char::is_whitespace),
                _ => line.split_once('='),
            };

            if let Some((key, value)) = pair
                && key.trim() == self.name
                && (self.section.is_none() || self.section == section)
            {
                last_match = Some((number, self.plain_value(value.trim()).to_owned()));
            }
        }

        last_match
    }

    /// Removes a trailing comment, and the quotes of login.defs. To systemd, both are part of the value.
    fn plain_value<'v>(&self, value: &'v str) -> &'v str {
        if self.systemd_name().is_some() {
            return value;
        }
        let value = value.split(" #").next().unwrap_or(value).split("\t#").next().unwrap_or(value).trim();
        if self.form == SettingSyntax::Words { value.trim_matches('"') } else { value }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn effective_value(
        files: &[(&str, &str)],
        file: &str,
        form: SettingSyntax,
        name: &str,
    ) -> Option<String> {
        ConfigKey { file, form, section: None, name }.read(files).unwrap().map(|value| value.text)
    }

    #[test]
    fn pwquality_reads_drop_ins_then_its_file_up_to_an_invalid_line() {
        let min_length = |text| {
            let files =
                [("/etc/security/pwquality.conf.d/site.conf", "minlen = 20\n"), (PWQUALITY_CONF, text)];
            effective_value(&files, PWQUALITY_CONF, SettingSyntax::Equals, "minlen").unwrap()
        };
        let texts =
            ["", "minlen=12# short\n", "enforce_for_root\nMinLen 9\n", "minlength = 7\nminlen = 30\n"];
        assert_eq!(texts.map(min_length), ["20", "12", "9", "20"]);
    }

    #[test]
    fn apt_follows_includes_and_clears_options() {
        let value = |text| {
            let files = [
                ("/etc/apt/apt.conf.d/10a", "A::B \"1\";\n"),
                ("/etc/apt/apt.conf.d/20a~", "A::B \"2\";\n"),
                ("/opt/extra", "A { B \"3\"; };\n#include \"/opt/extra\";\n"),
                (APT_CONF, text),
            ];
            effective_value(&files, APT_CONF, SettingSyntax::Apt, "A::B")
        };
        let values = ["", "#include \"/opt/extra\";\n", "#clear A;\n"].map(value);
        assert_eq!(values, [Some("1".to_owned()), Some("3".to_owned()), None]);
    }

    #[test]
    fn home_mode_defaults_to_the_complement_of_umask() {
        let mode = |text| {
            effective_value(
                &[("/etc/login.defs", text)],
                "/etc/login.defs",
                SettingSyntax::Words,
                "HOME_MODE",
            )
        };
        assert_eq!(mode("UMASK 077\n").as_deref(), Some("0700"));
        assert_eq!(mode("HOME_MODE 0755\nUMASK 077\n").as_deref(), Some("0755"));
        assert_eq!(mode("# UMASK 077\n"), None);
    }
}
