//! Builds the command line for the remote shell: quoting, placeholders and the timeout wrapper.

use records::HostEntry;
use values::quoting::shell_word;

/// Replaces placeholders such as `{name}` with the host's values. `{{` is a literal brace; templates of other
/// tools, such as `{{.Names}}` or `{{ item }}`, are kept.
///
/// # Errors
/// Fails, naming the placeholder, if the host has no value for it.
pub fn expand_placeholders(arg: &str, host: &HostEntry) -> Result<String, String> {
    let mut expanded_arg = String::new();
    let mut remaining_input = arg;
    while let Some((before, tail)) = remaining_input.split_once('{') {
        expanded_arg.push_str(before);
        if let Some(after) = tail.strip_prefix('{') {
            let length = template_length(after).unwrap_or_default();
            expanded_arg.push_str(if length > 0 { "{{" } else { "{" });
            expanded_arg.push_str(&after[..length]);
            remaining_input = &after[length..];
            continue;
        }

        let (name, after) = tail.split_once('}').unwrap_or_default();
        match lookup_placeholder(name, host) {
            PlaceholderLookup::Found(value) => {
                expanded_arg.push_str(&value);
                remaining_input = after;
            }
            PlaceholderLookup::Missing => return Err(format!("{} has no {name}", host.name)),
            // Braces also occur in JSON, awk and shell, so keep those that are not a placeholder.
            PlaceholderLookup::NotAPlaceholder => {
                expanded_arg.push('{');
                remaining_input = tail;
            }
        }
    }

    expanded_arg.push_str(remaining_input);
    Ok(expanded_arg)
}

/// Returns the length of the rest of a template, given the text after its `{{`; `None` if this is JSON with
/// doubled braces.
fn template_length(text: &str) -> Option<usize> {
    let end = text.find("}}")?;
    let is_json = text[..end].contains('{') || text.trim_start().starts_with(['"', '}']);
    if is_json { None } else { Some(end + "}}".len()) }
}

/// A placeholder's value for a host, or the reason why there is none.
enum PlaceholderLookup {
    Found(String),
    Missing,
    NotAPlaceholder,
}

fn lookup_placeholder(name: &str, host: &HostEntry) -> PlaceholderLookup {
    let host_value = match name {
        "name" => Some(host.name.clone()),
        "cluster" => Some(host.cluster.clone()),
        "ip" => host.ip.map(|ip| ip.to_string()),
        "ip6" => host.ip6.map(|ip| ip.to_string()),
        "interface" => host.interface.clone(),
        "roles" => Some(host.roles.join(",")),
        "os" => host.os.clone(),
        "kubernetes" => Some(host.kubernetes.clone()),
        _ => return PlaceholderLookup::NotAPlaceholder,
    };
    host_value.map_or(PlaceholderLookup::Missing, PlaceholderLookup::Found)
}

/// The way to become root on a host. It has no `Debug`, since it holds a secret.
#[derive(Clone, PartialEq, Eq)]
pub enum Sudo {
    /// The login is root's.
    Off,
    /// `sudo -n`, which fails if it needs a password.
    NoPassword,
    /// sudo reads this password, a line that is not empty, from standard input.
    Password(String),
}

impl Sudo {
    /// Chooses how to become root: with `password` if there is one. Without one, sudo is used if it `is_requested`
    /// or the host's record has `ssh.sudo`.
    ///
    /// # Errors
    /// Fails if the password is empty or has several lines.
    pub fn new(host: &HostEntry, is_requested: bool, password: Option<String>) -> Result<Self, &'static str> {
        match password {
            Some(password) if password.is_empty() || password.contains(['\n', '\r']) => {
                Err("expected one line that is not empty")
            }
            Some(password) => Ok(Self::Password(password)),
            None if is_requested || host.ssh.sudo => Ok(Self::NoPassword),
            None => Ok(Self::Off),
        }
    }

    /// Returns the command line that runs `program`, a quoted program with its arguments, as root.
    ///
    /// With a password, standard input must start with the three lines of [`Sudo::input`]:
    ///
    /// 1. The password. A subshell reads this line and pipes it alone to a first sudo, which only checks it. If it is
    ///    wrong, that sudo finds no input for a second try, and the command line fails.
    /// 2. The password again, for a second sudo, which starts a root shell. This sudo reads the line only if it asks
    ///    for a password, which depends on sudoers.
    /// 3. An empty line. The root shell discards all lines up to and including this one, and so also line 2 if sudo
    ///    has left it. It then runs the program, which gets only its own input.
    pub fn command(&self, program: &str) -> String {
        match self {
            Self::Off => program.to_owned(),
            Self::NoPassword => format!("sudo -n {program}"),
            Self::Password(_) => {
                let check_password =
                    r#"(IFS= read -r line && printf '%s\n' "$line" | sudo -S -p '' sh -c :)"#;
                let skip_past_empty_line = r#"(while IFS= read -r line && [ -n "$line" ]; do :; done)"#;
                let root_script = format!("{skip_past_empty_line}; exec {program}");
                let script =
                    format!("{check_password} && exec sudo -S -p '' sh -c {}", shell_word(&root_script));
                format!("sh -c {}", shell_word(&script))
            }
        }
    }

    /// Returns the bytes that must precede the program's own input. [`Sudo::command`] explains their lines.
    pub fn input(&self) -> Vec<u8> {
        match self {
            Self::Password(password) => format!("{password}\n{password}\n\n").into_bytes(),
            _ => Vec::new(),
        }
    }
}

/// Wraps a command so that it runs under `sh`, whatever the remote login shell is.
///
/// `exit $?` keeps a parent shell alive, so that death by signal N gives 128 + N instead of ssh's 255.
/// timeout(1), if installed, stops a command that would outlive the ssh client.
pub fn wrap_command(command: &str, sudo: &Sudo, timeout_secs: u64) -> String {
    let shell = sudo.command(&format!("sh -c {}", shell_word(&format!("{command}\nexit $?"))));
    let with_timeout = format!(
        "if command -v timeout >/dev/null 2>&1; then timeout -k 5 {timeout_secs} {shell}; else {shell}; fi"
    );
    format!("exec sh -c {}", shell_word(&format!("{with_timeout}\nexit $?")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    fn host() -> HostEntry {
        serde_json::from_str(
            r#"{"record":"host","cluster":"lab","name":"cp1","roles":["control-plane","etcd"],"ip":"10.77.0.21","ip6":null,"interface":null,"priority":null,"bmc":null,"labels":{},"os":null,"kubernetes":"1.36.3","ssh":{"user":null,"port":22,"key":null}}"#,
        )
        .unwrap()
    }

    fn run_shell(line: &str) -> (String, Option<i32>) {
        let output = Command::new("sh").args(["-c", line]).output().unwrap();
        (String::from_utf8(output.stdout).unwrap(), output.status.code())
    }

    #[test]
    fn quoted_arguments_survive_the_remote_shell() {
        for arg in
            ["", "a b", "it's", "$(reboot)", "`x`", "a\nb", "\\", "'; rm -rf /; '", "*", "~", "-n", "é"]
        {
            let (stdout, _) =
                run_shell(&wrap_command(&format!("printf %s {}", shell_word(arg)), &Sudo::Off, 60));
            assert_eq!(stdout, arg);
        }
    }

    #[test]
    fn forwards_exit_statuses_and_reports_signals_as_128_plus_n() {
        assert_eq!(run_shell(&wrap_command("exit 255", &Sudo::Off, 60)).1, Some(255));
        assert_eq!(run_shell(&wrap_command("kill -9 $$", &Sudo::Off, 60)).1, Some(137));
        assert_eq!(run_shell(&wrap_command("sh -c 'kill -TERM $$'", &Sudo::Off, 60)).1, Some(143));
        assert_eq!(run_shell(&wrap_command("false # comment", &Sudo::Off, 60)).1, Some(1));
    }

    #[test]
    fn a_password_is_one_line_and_stays_out_of_the_command() {
        let sudo = |password: &str| Sudo::new(&host(), false, Some(password.into()));
        assert!(sudo("").is_err() && sudo("a\nb").is_err());
        assert!(!wrap_command("id", &sudo("hunter2").unwrap(), 60).contains("hunter2"));
    }

    #[test]
    fn keeps_templates_of_other_tools() {
        for template in ["{{.Names}}", "{{json .}}", "{{ name }}", "{{name}}", "{{range .A}}{{.B}} {{end}}"] {
            assert_eq!(expand_placeholders(template, &host()).unwrap(), template);
        }
        assert_eq!(expand_placeholders("{{.ID}} on {name}", &host()).unwrap(), "{{.ID}} on cp1");
    }

    #[test]
    fn expands_placeholders_and_keeps_other_braces() {
        assert_eq!(expand_placeholders("--host={name}/{ip}", &host()).unwrap(), "--host=cp1/10.77.0.21");
        assert_eq!(expand_placeholders("{\"a\":1} {{name} {", &host()).unwrap(), "{\"a\":1} {name} {");
        let json = "{{\"host\":\"{name}\",\"a\":{{\"b\":{{}}}";
        assert_eq!(expand_placeholders(json, &host()).unwrap(), r#"{"host":"cp1","a":{"b":{}}}"#);
        assert_eq!(expand_placeholders("{ip6}", &host()).unwrap_err(), "cp1 has no ip6");
    }
}
