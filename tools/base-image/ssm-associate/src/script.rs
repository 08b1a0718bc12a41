//! Converts a script into the `runCommand` lines of an SSM document.

use data_encoding::BASE64;

/// Splits a script into lines. A script that contains `{{`, which Systems Manager would replace as a
/// parameter, is encoded in Base64 and wrapped in a script that decodes it on the instance.
pub(crate) fn lines(script: &str) -> Vec<String> {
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
    let encoded = BASE64.encode(script.replace("\r\n", "\n").as_bytes());
    let mut rest = &*encoded;
    while !rest.is_empty() {
        let (line, after) = rest.split_at(rest.len().min(76));
        lines.push(line.to_owned());
        rest = after;
    }
    lines.extend(["END".to_owned(), format!("{interpreter} \"$script\"")]);
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodes_a_script_with_parameter_syntax() {
        assert_eq!(lines("#!/bin/bash\r\necho a\n\nexit\n"), ["#!/bin/bash", "echo a", "", "exit"]);
        let wrapped = lines("#!/bin/bash -e\ndocker inspect -f '{{.Id}}' x\n");
        assert!(wrapped.iter().all(|line| !line.contains("{{")), "{wrapped:?}");
        assert_eq!(wrapped.last().unwrap(), "/bin/bash -e \"$script\"");
    }

    // aws/amazon-ssm-agent#46
    #[test]
    fn strips_whitespace_before_the_shebang() {
        assert_eq!(lines("\n  #!/bin/bash\n  true\n"), ["#!/bin/bash", "  true"]);
        assert_eq!(lines("  true\n"), ["  true"]);
    }
}
