//! Explains input of the wrong kind, and names the command that belongs in between.

use serde_json::Value;

use crate::schema::Schemas;
use crate::{Error, message};

/// Record types, the commands that are often given them by mistake, and the missing command.
const MISSING_COMMANDS: [(&[&str], &[&str], &str); 3] = [
    (&["package", "package-list"], &["scan-gate"], "img-scan"),
    (&["host"], &["thresh", "zbx-lld", "zbx-send"], "redfish-metrics, ipmi-metrics or snmp-metrics"),
    (&["finding", "coverage"], &["rollout-check"], "scan-gate"),
];

/// Returns the error for a line that is not a record, or a record of a type that this command does not read.
pub(crate) fn explain(line: &[u8], context: &str) -> Option<Error> {
    let (tool, reads) = message::tool_and_input_records()?;
    let (reason, hint) = diagnose(line, tool, reads)?;
    Some(Error::invalid(context, reason).hint(hint))
}

fn diagnose(line: &[u8], tool: &str, reads: Schemas) -> Option<(String, String)> {
    if !line.trim_ascii_start().starts_with(b"{") {
        let hint = "if a Bareplane command printed it, leave out --format text and options that print a file";
        return Some(("this is not a JSON record".to_owned(), hint.to_owned()));
    }

    let record: Value = serde_json::from_slice(line).ok()?;
    let kind = record["record"].as_str()?;
    let mentions = |text: &str| reads.iter().any(|(_, schema)| schema.contains(text));
    if !mentions("\"const\"") || mentions(&format!("\"const\": {}", record["record"])) {
        return None;
    }

    let missing =
        MISSING_COMMANDS.iter().find(|(kinds, tools, _)| kinds.contains(&kind) && tools.contains(&tool));
    let hint = match missing {
        Some((_, _, command)) => format!("{command} comes in between"),
        None => format!("`{tool} --schema in` describes its input; pipe-check(1) checks a whole pipeline"),
    };
    Some((format!("{tool} does not read `{kind}` records"), hint))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCHEMA: Schemas = &[("coverage", r#"{"properties": {"record": {"const": "coverage"}}}"#)];

    #[test]
    fn names_the_missing_command() {
        let (reason, hint) = diagnose(br#"{"record":"package"}"#, "scan-gate", SCHEMA).unwrap();
        assert!(reason.contains("`package`") && hint.starts_with("img-scan"), "{reason}: {hint}");
    }

    #[test]
    fn text_is_named_but_not_repeated() {
        let (reason, hint) = diagnose(b"fail, high: hunter2", "os-harden", SCHEMA).unwrap();
        assert!(!reason.contains("hunter2") && hint.contains("--format text"));
    }

    #[test]
    fn a_damaged_record_of_the_right_type_keeps_its_own_error() {
        for line in [&br#"{"record":"coverage"}"#[..], b"{\"record\":", b"{}"] {
            assert_eq!(diagnose(line, "scan-gate", SCHEMA), None);
        }
    }
}
