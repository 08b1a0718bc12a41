//! Documents of components (AWSTOE), made of scripts.

use std::fmt::Write;
use std::io::Read;

use flate2::Compression;
use flate2::read::GzEncoder;

/// Longer ones have to lie in S3.
pub(crate) const CHARACTERS: usize = 16_000;

/// Longer scripts are packed, so that a document with two of them has room.
const PLAIN: usize = 7_000;

/// The phases, each with a script.
pub(crate) fn document(name: &str, script: Option<&str>, test: Option<&str>) -> String {
    let mut document = format!("name: {name}\nschemaVersion: 1.0\nphases:\n");
    for (phase, script) in [("build", script), ("test", test)] {
        if let Some(script) = script {
            let _ = write!(
                document,
                "  - name: {phase}\n    steps:\n      - name: Run\n        action: ExecuteBash\n        inputs:\n          commands:\n            - {}\n",
                command(script)
            );
        }
    }
    document
}

/// The script as it is, where YAML and the agent leave it so: the agent fills in what stands in `{{ }}`.
fn command(script: &str) -> String {
    let script = script.replace("\r\n", "\n");
    let script = script.trim_start_matches('\u{feff}').trim_end();
    let is_plain = |c: char| c == '\n' || c == '\t' || !c.is_control();
    let begins_well = !script.starts_with([' ', '\t', '\n']);
    if begins_well
        && script.len() <= PLAIN
        && !script.contains("{{")
        && !script.contains(['\u{2028}', '\u{2029}', '\u{85}', '\u{feff}'])
        && script.chars().all(is_plain)
    {
        let lines = script
            .lines()
            .map(|line| if line.is_empty() { "\n".to_owned() } else { format!("              {line}\n") });
        return format!("|\n{}", lines.collect::<String>()).trim_end().to_owned();
    }
    let script = format!("{script}\n");
    let mut packed = Vec::new();
    // Reading from memory never fails.
    let _ = GzEncoder::new(script.as_bytes(), Compression::best()).read_to_end(&mut packed);
    let packed = data_encoding::BASE64.encode(&packed);
    quoting::yaml_string(&format!(
        "echo {packed} | base64 -d | gzip -d >/tmp/component.sh && bash /tmp/component.sh"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commands(script: &str) -> String {
        let text = document("x", Some(script), None);
        let tree = yaml::parse(&text).unwrap();
        // The last scalar of the document is the script.
        format!("{tree:?}")
    }

    #[test]
    fn a_script_stands_in_the_document_as_it_is() {
        let text = document("x", Some("#!/bin/bash\nset -e\n\n  echo \"a: b\"\t# c\n"), Some("true"));
        assert!(text.contains("            - |\n              #!/bin/bash\n              set -e\n\n                echo \"a: b\"\t# c\n"), "{text}");
        assert!(text.contains("  - name: test\n"));
        assert!(commands("#!/bin/sh\necho x").contains("#!/bin/sh\\necho x"));
    }

    #[test]
    fn what_the_agent_would_fill_in_is_hidden_from_it() {
        let text = document("x", Some("docker ps --format '{{.Names}}'"), None);
        assert!(!text.contains("{{") && text.contains("base64 -d"), "{text}");
    }

    #[test]
    fn a_long_script_is_packed_and_is_the_same_when_it_runs() {
        let script = "echo one more line of a long script\n".repeat(1000);
        let text = document("x", Some(&script), None);
        assert!(text.len() < CHARACTERS);
        let command = text.lines().last().unwrap().trim_start_matches([' ', '-']).trim_matches('"');
        let unpacked = command.replace("&& bash /tmp/component.sh", "").replace(">/tmp/component.sh", "");
        let run = std::process::Command::new("sh").args(["-c", &unpacked]).output().unwrap();
        assert_eq!(String::from_utf8(run.stdout).unwrap(), script);
    }
}
