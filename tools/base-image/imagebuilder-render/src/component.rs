//! Renders scripts as AWSTOE component documents.

use std::fmt::Write;
use std::io::Read;

use flate2::Compression;
use flate2::read::GzEncoder;

/// The length limit of an inline component document. A longer one has to be stored in S3.
pub(crate) const MAX_INLINE_CHARS: usize = 16_000;

/// Longer scripts are compressed, so that two of them fit in one document.
const MAX_PLAIN_SCRIPT_BYTES: usize = 7_000;

/// Renders a component document that runs `script` in the build phase, and `test` in the test phase.
pub(crate) fn render(name: &str, script: Option<&str>, test: Option<&str>) -> String {
    let mut document = format!("name: {name}\nschemaVersion: 1.0\nphases:\n");
    for (phase, script) in [("build", script), ("test", test)] {
        if let Some(script) = script {
            let _ = write!(
                document,
                "  - name: {phase}\n    steps:\n      - name: Run\n        action: ExecuteBash\n        inputs:\n          commands:\n            - {}\n",
                render_command(script)
            );
        }
    }

    document
}

/// Renders a script as a YAML scalar. It is compressed and encoded in Base64 if it is long, or if YAML or the
/// agent would alter it: the agent substitutes `{{ }}`. The agent also ignores the `#!` line, so a script for
/// another interpreter than Bash is encoded too.
fn render_command(script: &str) -> String {
    let script = script.replace("\r\n", "\n");
    let script = script.trim_start_matches('\u{feff}').trim_end();
    let (script, interpreter) = resolve_shebang(script);
    let is_printable = |c: char| c == '\n' || c == '\t' || !c.is_control();
    let starts_unindented = !script.starts_with([' ', '\t', '\n']);
    if starts_unindented
        && interpreter.is_none()
        && script.len() <= MAX_PLAIN_SCRIPT_BYTES
        && !script.contains("{{")
        && !script.contains(['\u{2028}', '\u{2029}', '\u{85}', '\u{feff}'])
        && script.chars().all(is_printable)
    {
        let lines = script
            .lines()
            .map(|line| if line.is_empty() { "\n".to_owned() } else { format!("              {line}\n") });
        return format!("|\n{}", lines.collect::<String>()).trim_end().to_owned();
    }

    let script = format!("{script}\n");
    let mut gzip_bytes = Vec::new();

    // Reading from memory never fails.
    let _ = GzEncoder::new(script.as_bytes(), Compression::best()).read_to_end(&mut gzip_bytes);
    let base64_script = data_encoding::BASE64.encode(&gzip_bytes);
    let interpreter = interpreter.as_deref().unwrap_or("bash");
    values::quoting::yaml_string(&format!(
        "echo {base64_script} | base64 -d | gzip -d >/tmp/component.sh && {interpreter} /tmp/component.sh"
    ))
}

/// Makes a `#!` line take effect. Returns the script, with a shell's options repeated in a `set` command, and
/// the command that must run it if Bash cannot.
fn resolve_shebang(script: &str) -> (String, Option<String>) {
    let (first_line, body) = script.split_once('\n').unwrap_or((script, ""));
    let words: Vec<_> = first_line.strip_prefix("#!").unwrap_or_default().split_whitespace().collect();
    let command = match &words[..] {
        [env, "-S", command @ ..] | [env, command @ ..] if env.ends_with("/env") => command,
        command => command,
    };
    let Some((program, options)) = command.split_first() else { return (script.to_owned(), None) };
    let is_set_option = |option: &&str| {
        option.strip_prefix('-').map_or(*option == "pipefail", |flags| {
            !flags.is_empty() && flags.chars().all(|flag| "aCeEfuvx".contains(flag) || flag == 'o')
        })
    };

    let is_shell = matches!(program.rsplit('/').next(), Some("bash" | "sh"));
    if is_shell && options.is_empty() {
        (script.to_owned(), None)
    } else if is_shell && options.iter().all(is_set_option) {
        (format!("{first_line}\nset {}\n{body}", options.join(" ")), None)
    } else {
        let quoted_words: Vec<_> = words.iter().map(|word| values::quoting::shell_word(word)).collect();
        (script.to_owned(), Some(quoted_words.join(" ")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed_debug_text(script: &str) -> String {
        let component_yaml = render("x", Some(script), None);
        let tree = yaml::parse(&component_yaml).unwrap();
        // The last scalar of the document is the script.
        format!("{tree:?}")
    }

    #[test]
    fn embeds_a_plain_script_verbatim() {
        let component_yaml = render("x", Some("#!/bin/bash\nset -e\n\n  echo \"a: b\"\t# c\n"), Some("true"));
        assert!(component_yaml.contains("            - |\n              #!/bin/bash\n              set -e\n\n                echo \"a: b\"\t# c\n"), "{component_yaml}");
        assert!(component_yaml.contains("  - name: test\n"));
        assert!(parsed_debug_text("#!/bin/sh\necho x").contains("#!/bin/sh\\necho x"));
    }

    #[test]
    fn encodes_a_script_with_substitution_syntax() {
        let component_yaml = render("x", Some("docker ps --format '{{.Names}}'"), None);
        assert!(!component_yaml.contains("{{") && component_yaml.contains("base64 -d"), "{component_yaml}");
    }

    #[test]
    fn a_long_script_is_compressed_and_round_trips() {
        let script = "echo one more line of a long script\n".repeat(1000);
        let component_yaml = render("x", Some(&script), None);
        assert!(component_yaml.len() < MAX_INLINE_CHARS);
        let command = component_yaml.lines().last().unwrap().trim_start_matches([' ', '-']).trim_matches('"');
        let decode_command =
            command.replace("&& bash /tmp/component.sh", "").replace(">/tmp/component.sh", "");
        let output = std::process::Command::new("sh").args(["-c", &decode_command]).output().unwrap();
        assert_eq!(String::from_utf8(output.stdout).unwrap(), script);
    }

    #[test]
    fn the_shebang_takes_effect_although_bash_runs_the_commands() {
        let run = |script: &str| {
            let directory = tempfile::tempdir().unwrap();
            let document = yaml::parse(&render("x", Some(script), None)).unwrap().value.to_json();
            let command = document["phases"][0]["steps"][0]["inputs"]["commands"][0].as_str().unwrap();
            let command = command.replace("/tmp/", &format!("{}/", directory.path().display()));
            let output = std::process::Command::new("bash").args(["-c", &command]).output().unwrap();
            (output.status.success(), String::from_utf8(output.stdout).unwrap())
        };

        assert_eq!(run("#!/bin/bash\nfalse\necho on"), (true, "on\n".to_owned()));
        assert_eq!(run("#!/bin/bash -eu\nfalse\necho on"), (false, String::new()));
        assert_eq!(
            run("#!/usr/bin/env -S bash -eo pipefail\nfalse | true\necho '{{on}}'"),
            (false, String::new())
        );
        assert_eq!(run("#!/usr/bin/env cat\nany text"), (true, "#!/usr/bin/env cat\nany text\n".to_owned()));
    }
}
