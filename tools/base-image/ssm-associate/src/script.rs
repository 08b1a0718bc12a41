//! Converts a script into the `runCommand` lines of an SSM document.

use data_encoding::BASE64;

/// Splits a script into lines. A script that contains `{{`, which Systems Manager would replace as a
/// parameter, is encoded in Base64 and wrapped in a script that decodes it on the instance.
pub(crate) fn command_lines(script: &str) -> Vec<String> {
    let script = script.trim_start_matches('\u{feff}');
    // A shebang only takes effect at the very start of the file.
    let script = if script.trim_start().starts_with("#!") { script.trim_start() } else { script };
    if !script.contains("{{") {
        return script.lines().map(str::to_owned).collect();
    }

    // /tmp may be mounted `noexec`, so the decoded file is passed to the interpreter.
    let interpreter = script.lines().next().and_then(|line| line.strip_prefix("#!")).map(str::trim);
    let interpreter =
        interpreter.filter(|command| !command.is_empty() && !command.contains("{{")).unwrap_or("/bin/sh");
    let mut lines = vec![
        "#!/bin/sh".to_owned(),
        "script=$(mktemp) || exit 1".to_owned(),
        "trap 'rm -f \"$script\"' EXIT".to_owned(),
        "base64 -d >\"$script\" <<'END' || exit 1".to_owned(),
    ];

    let base64_script = BASE64.encode(script.replace("\r\n", "\n").as_bytes());
    let mut remaining_base64 = &*base64_script;
    while !remaining_base64.is_empty() {
        let (line, after) = remaining_base64.split_at(remaining_base64.len().min(76));
        lines.push(line.to_owned());
        remaining_base64 = after;
    }

    lines.extend(["END".to_owned(), format!("{interpreter} \"$script\"")]);
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodes_a_script_with_parameter_syntax() {
        assert_eq!(command_lines("#!/bin/bash\r\necho a\n\nexit\n"), ["#!/bin/bash", "echo a", "", "exit"]);
        let wrapper_lines = command_lines("#!/bin/bash -e\ndocker inspect -f '{{.Id}}' x\n");
        assert!(wrapper_lines.iter().all(|line| !line.contains("{{")), "{wrapper_lines:?}");
        assert_eq!(wrapper_lines.last().unwrap(), "/bin/bash -e \"$script\"");
    }

    // aws/amazon-ssm-agent#46
    #[test]
    fn strips_whitespace_before_the_shebang() {
        assert_eq!(command_lines("\n  #!/bin/bash\n  true\n"), ["#!/bin/bash", "  true"]);
        assert_eq!(command_lines("  true\n"), ["  true"]);
    }
}
