//! Reads the configuration of the SSH daemon.

mod command_line;

use conf::sshd::{self, Directive};

use crate::{Files, init};

/// Alpine's builds of the daemon with PAM. Its plain `sshd` has none.
pub const PAM_BUILDS: [&str; 2] = ["/usr/sbin/sshd.pam", "/usr/sbin/sshd.krb5"];

/// The configuration with which the init system starts the daemon.
#[derive(Clone, Debug)]
pub struct Config {
    /// The main configuration file.
    pub path: String,
    /// The options of the command line, followed by the directives of the files.
    pub directives: Vec<Directive>,
    /// Whether the daemon is built with PAM. Otherwise it ignores `UsePAM`.
    pub has_pam: bool,
    option_count: usize,
}

impl Config {
    /// Reads the daemon's command line, its configuration file and the files that this includes.
    pub fn read<F: Files + ?Sized>(system: &F) -> Result<Self, F::Error> {
        let command_line = command_line::read(system)?;
        let path = command_line.config_path.unwrap_or_else(|| config_path(system).to_owned());
        let option_count = command_line.options.len();
        let mut directives = command_line.options;
        let mut include_error = None;
        directives.extend(sshd::parse(
            &path,
            &system.read_text(&path)?.unwrap_or_default(),
            &mut |pattern| {
                let mut files = Vec::new();
                // In glob(3), a wildcard does not match a leading dot.
                let is_hidden =
                    |path: &str| path.rsplit('/').next().is_some_and(|name| name.starts_with('.'));
                for path in
                    system.glob(pattern).into_iter().filter(|path| is_hidden(pattern) || !is_hidden(path))
                {
                    match system.read_text(&path) {
                        Ok(text) => files.push((path, text.unwrap_or_default())),
                        Err(error) => include_error = Some(error),
                    }
                }

                files
            },
        ));

        let has_pam = !init::is_alpine(system)?
            || PAM_BUILDS.iter().chain(&["/etc/pam.d/sshd"]).any(|path| system.exists(path));
        include_error.map_or(Ok(Self { path, directives, has_pam, option_count }), Err)
    }

    /// Whether a directive is an option of the command line, which no configuration file overrides.
    pub fn is_option(&self, directive: &Directive) -> bool {
        self.directives[..self.option_count].contains(directive)
    }
}

/// Returns the path of the file that the daemon reads by default.
pub fn config_path<F: Files + ?Sized>(system: &F) -> &'static str {
    let [local_path, vendor_path] = sshd::CONFIG_PATHS;
    if system.exists(local_path) || !system.exists(vendor_path) { local_path } else { vendor_path }
}

/// Returns the directives that the daemon obeys.
pub fn read_directives<F: Files + ?Sized>(system: &F) -> Result<Vec<Directive>, F::Error> {
    let Config { mut directives, has_pam, .. } = Config::read(system)?;
    directives.retain(|directive| has_pam || directive.keyword != "usepam");
    Ok(directives)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIG: (&str, &str) = ("/etc/ssh/sshd_config", "Include d/*\nMaxAuthTries 1\nUsePAM yes\n");

    fn effective(files: &[(&str, &str)], keyword: &str) -> Option<String> {
        let directives = read_directives(&[files, &[CONFIG]].concat()[..]).unwrap();
        let line = sshd::effective(&directives, keyword)?;
        Some(format!("{} {}:{}", line.value, line.file, line.line_number))
    }

    #[test]
    fn options_of_the_command_line_override_the_files() {
        let unit = "[Service]\nEnvironment=A=-oMaxAuthTries=2\nEnvironmentFile=-/etc/env\nExecStart=/sshd -D \\\n $A\n";
        let unit = ("/usr/lib/systemd/system/sshd.service", unit);
        let drop_in =
            ("/etc/systemd/system/sshd.service.d/a.conf", "ExecStart=\nExecStart=/sshd -p 22 -Df /other\n");

        for (files, expected) in [
            (&[("/etc/ssh/d/.hidden", "MaxAuthTries 9")][..], "1 /etc/ssh/sshd_config:2"),
            (&[unit], "2 /usr/lib/systemd/system/sshd.service:2"),
            (&[unit, ("/etc/env", "#A=x\nA=\"-4 -o 'MaxAuthTries 3'\"\n")], "3 /etc/env:2"),
            (&[unit, drop_in, ("/other", "MaxAuthTries 4")], "4 /other:1"),
            (&[("/etc/default/ssh", "SSHD_OPTS=\"-o MaxAuthTries=5\" # why")], "5 /etc/default/ssh:1"),
            (&[("/etc/conf.d/sshd", "cfgfile=/other"), ("/other", "MaxAuthTries 6")], "6 /other:1"),
        ] {
            assert_eq!(effective(files, "maxauthtries").as_deref(), Some(expected));
        }
    }

    #[test]
    fn plain_sshd_of_alpine_ignores_use_pam() {
        let alpine = ("/etc/os-release", "ID=alpine\n");
        assert_eq!(effective(&[alpine], "usepam"), None);
        assert!(effective(&[alpine, (PAM_BUILDS[0], "")], "usepam").is_some());
    }
}
