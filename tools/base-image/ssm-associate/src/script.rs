//! The script as Systems Manager takes it.

use data_encoding::BASE64;

/// Its lines. Where something in it looks like a parameter, which Systems Manager would replace, it is
/// packed, and unpacked on the machine.
pub(crate) fn lines(script: &str) -> Vec<String> {
    let script = script.trim_start_matches('\u{feff}');
    // `#!` counts only at the very beginning.
    let script = if script.trim_start().starts_with("#!") { script.trim_start() } else { script };
    if !script.contains("{{") {
        return script.lines().map(str::to_owned).collect();
    }
    // A file in /tmp may not be executed: the interpreter reads it.
    let interpreter = script.lines().next().and_then(|line| line.strip_prefix("#!")).map(str::trim);
    let interpreter =
        interpreter.filter(|words| !words.is_empty() && !words.contains("{{")).unwrap_or("/bin/sh");
    let mut lines = vec![
        "#!/bin/sh".to_owned(),
        "script=$(mktemp) || exit 1".to_owned(),
        "trap 'rm -f \"$script\"' EXIT".to_owned(),
        "base64 -d >\"$script\" <<'END' || exit 1".to_owned(),
    ];
    let packed = BASE64.encode(script.replace("\r\n", "\n").as_bytes());
    let mut rest = &*packed;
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
    fn what_looks_like_a_parameter_is_packed() {
        assert_eq!(lines("#!/bin/bash\r\necho a\n\nexit\n"), ["#!/bin/bash", "echo a", "", "exit"]);
        let packed = lines("#!/bin/bash -e\ndocker inspect -f '{{.Id}}' x\n");
        assert!(packed.iter().all(|line| !line.contains("{{")), "{packed:?}");
        assert_eq!(packed.last().unwrap(), "/bin/bash -e \"$script\"");
    }

    // aws/amazon-ssm-agent#46
    #[test]
    fn blanks_before_the_interpreter_do_not_hide_it() {
        assert_eq!(lines("\n  #!/bin/bash\n  true\n"), ["#!/bin/bash", "  true"]);
        assert_eq!(lines("  true\n"), ["  true"]);
    }
}
