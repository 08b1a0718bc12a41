//! Reads key-value configuration files and their drop-ins. The last assignment wins.

use base_image_records::SettingSyntax;
use conf::apt_conf;

use crate::Files;

const DROP_IN_NAME: &str = "99-zz-bareplane-hardening";
const APT_CONF: &str = "/etc/apt/apt.conf";
const PWQUALITY_CONF: &str = "/etc/security/pwquality.conf";
const PAM_PASSWORD_STACKS: [&str; 3] =
    ["/etc/pam.d/password-auth", "/etc/pam.d/system-auth", "/etc/pam.d/common-password"];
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
    /// Whether the value is an argument of a PAM module, which no configuration file overrides.
    pub is_pam_argument: bool,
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

    /// Returns the value in effect, or `None` if the default applies.
    pub fn read<F: Files + ?Sized>(&self, system: &F) -> Result<Option<ConfigValue>, F::Error> {
        let mut last_value = None;
        for file in self.sources(system) {
            if let Some((line, text)) = self.last_assignment(&system.read_text(&file)?.unwrap_or_default()) {
                last_value = Some(ConfigValue { file, line, text, is_pam_argument: false });
            }
        }
        if self.file == PWQUALITY_CONF {
            return Ok(self.pam_argument(system)?.or(last_value));
        }
        // Without HOME_MODE, useradd(8) derives the mode of a home directory from UMASK.
        if last_value.is_none() && self.name == "HOME_MODE" {
            return Ok(Self { name: "UMASK", ..*self }.read(system)?.and_then(|umask| {
                let bits = u32::from_str_radix(umask.text.trim_matches('"'), 8).ok()?;
                Some(ConfigValue { text: format!("{:04o}", 0o777 & !bits), ..umask })
            }));
        }
        Ok(last_value)
    }

    fn systemd_name(&self) -> Option<&str> {
        self.file.strip_prefix("/etc/systemd/").filter(|_| self.section.is_some())
    }

    /// Lists the files in the order in which the program reads them.
    fn sources<F: Files + ?Sized>(&self, system: &F) -> Vec<String> {
        if self.form == SettingSyntax::Apt {
            let is_read =
                |name: &String| name.rsplit_once('.').is_none_or(|(_, extension)| extension == "conf");
            let names = system.list_directory(&format!("{APT_CONF}.d")).into_iter().filter(is_read);
            return names.map(|name| format!("{APT_CONF}.d/{name}")).chain([APT_CONF.to_owned()]).collect();
        }
        if let Some(name) = self.systemd_name() {
            let main_path = SYSTEMD_DIRECTORIES
                .iter()
                .map(|directory| format!("{directory}/{name}"))
                .find(|path| system.exists(path));
            let directories = SYSTEMD_DIRECTORIES.map(|directory| format!("{directory}/{name}.d"));
            let drop_ins = system.drop_ins(&directories.each_ref().map(String::as_str), ".conf");
            return main_path.into_iter().chain(drop_ins).collect();
        }
        let drop_ins = if self.file == PWQUALITY_CONF {
            system.glob(&format!("{PWQUALITY_CONF}.d/*.conf"))
        } else {
            Vec::new()
        };
        drop_ins.into_iter().chain([self.file.to_owned()]).collect()
    }

    fn pam_argument<F: Files + ?Sized>(&self, system: &F) -> Result<Option<ConfigValue>, F::Error> {
        let mut last_value = None;
        for file in PAM_PASSWORD_STACKS {
            for (line, text) in (1..).zip(system.read_text(file)?.unwrap_or_default().lines()) {
                let text = text.split('#').next().unwrap_or_default();
                let arguments = text.split_once("pam_pwquality.so").map_or("", |(_, arguments)| arguments);
                let mut pairs = arguments.split_whitespace().filter_map(|argument| argument.split_once('='));
                if let Some((_, value)) = pairs.rfind(|(name, _)| *name == self.name) {
                    last_value = Some(ConfigValue {
                        file: file.to_owned(),
                        line,
                        text: value.to_owned(),
                        is_pam_argument: true,
                    });
                }
            }
        }
        Ok(last_value)
    }

    fn last_assignment(&self, text: &str) -> Option<(u32, String)> {
        if self.form == SettingSyntax::Apt {
            let apt_option =
                apt_conf::parse(text).into_iter().rfind(|option| option.name == self.name.to_lowercase())?;
            return Some((apt_option.line, apt_option.value));
        }
        let (mut section, mut last_match) = (None, None);
        for (number, line) in (1..).zip(text.lines().map(str::trim)) {
            if let Some(name) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']')) {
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
                let value = value.split(" #").next().unwrap_or(value).split("\t#").next().unwrap_or(value);
                last_match = Some((number, value.trim().to_owned()));
            }
        }
        last_match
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
    fn pwquality_reads_drop_ins_then_its_file_then_arguments() {
        let files = [
            ("/etc/security/pwquality.conf.d/site.conf", "minlen = 20\n"),
            (PWQUALITY_CONF, "minlen=12 # short\n"),
            ("/etc/pam.d/common-password", "password requisite pam_pwquality.so retry=3 minlen=9\n"),
        ];
        let min_lengths = [1, 2, 3].map(|count| {
            effective_value(&files[..count], PWQUALITY_CONF, SettingSyntax::Equals, "minlen").unwrap()
        });
        assert_eq!(min_lengths, ["20", "12", "9"]);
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
