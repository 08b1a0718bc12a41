//! Naming lint: rejects an option or record field that is a synonym of an established name.
//!
//! The lint reads the generated man pages and schemas, which show the commands' real names. A name that
//! the manuals of the last release show stays; each such exception is listed here.

use std::collections::BTreeSet;
use std::fs;

use serde_json::Value;

use crate::workspace::{Package, Workspace};

/// A preferred name, its forbidden synonyms, and the commands that used a synonym before the rule existed.
struct NamingRule {
    name: &'static str,
    synonyms: &'static [&'static str],
    exempt_commands: &'static [&'static str],
}

const OPTION_RULES: &[NamingRule] = &[
    NamingRule {
        name: "ca-file",
        synonyms: &["ca", "cacert", "ca-cert", "cafile"],
        exempt_commands: &[
            "etcd-check",
            "kubeadm-join",
            "node-replace",
            "ha-drill",
            "ha-vipcheck",
            "lb-apply",
        ],
    },
    NamingRule {
        name: "cert-file",
        synonyms: &["cert", "certificate", "client-cert"],
        exempt_commands: &["etcd-check", "node-replace"],
    },
    NamingRule {
        name: "every",
        synonyms: &["interval", "watch", "poll", "period"],
        exempt_commands: &["ha-vipcheck", "vip-status", "kafka-lag"],
    },
    NamingRule {
        name: "state",
        synonyms: &["state-file", "cursor-file"],
        exempt_commands: &["ha-notify", "vip-status"],
    },
    NamingRule {
        name: "out",
        synonyms: &["output", "output-file"],
        exempt_commands: &["img-build", "lake-query", "vulndb-build"],
    },
    NamingRule {
        name: "at",
        synonyms: &["now"],
        exempt_commands: &["img-sbom", "record-clean", "nifi-flow"],
    },
    NamingRule {
        name: "tries",
        synonyms: &["retries", "attempts", "retry"],
        exempt_commands: &["retry", "ssh-fan"],
    },
    NamingRule {
        name: "request-timeout",
        synonyms: &["attempt", "attempt-timeout"],
        exempt_commands: &["retry"],
    },
    NamingRule { name: "retry-timeout", synonyms: &["patience"], exempt_commands: &[] },
    NamingRule { name: "stall-timeout", synonyms: &["stall"], exempt_commands: &[] },
    NamingRule { name: "version-field", synonyms: &["newer-by"], exempt_commands: &[] },
    NamingRule {
        name: "token",
        synonyms: &["token-file", "api-token", "bearer"],
        exempt_commands: &["dag-watch", "nifi-flow"],
    },
    NamingRule { name: "junit", synonyms: &["junit-xml", "junit-file", "junit-out"], exempt_commands: &[] },
    NamingRule { name: "user", synonyms: &["username", "login-name"], exempt_commands: &[] },
];

const FIELD_RULES: &[NamingRule] = &[
    NamingRule {
        name: "time",
        synonyms: &["at", "ts", "timestamp", "when"],
        exempt_commands: &["dag-watch", "kafka-lag", "kafka-relay", "db-extract"],
    },
    NamingRule {
        name: "why",
        synonyms: &["reason", "because"],
        exempt_commands: &["ssh-fan", "ha-vipcheck"],
    },
];

/// Reports each option and output field of a command that is a synonym of a preferred name.
pub(crate) fn check(tool: &Package, workspace: &Workspace, report: &mut impl FnMut(String)) {
    let page = fs::read_to_string(workspace.root.join(format!("man/{}.1", tool.name))).unwrap_or_default();
    let mut field_names = BTreeSet::new();
    for record in &tool.writes {
        let schema =
            fs::read(workspace.root.join(format!("schemas/records/{record}.json"))).unwrap_or_default();
        collect_properties(&serde_json::from_slice(&schema).unwrap_or_default(), &mut field_names);
    }

    for (kind, rules, names) in
        [("option --", OPTION_RULES, long_options(&page)), ("field ", FIELD_RULES, field_names)]
    {
        for rule in rules.iter().filter(|rule| !rule.exempt_commands.contains(&tool.name.as_str())) {
            for synonym in rule.synonyms.iter().filter(|synonym| names.contains(**synonym)) {
                report(format!("{kind}{synonym} is called {} elsewhere", rule.name));
            }
        }
    }
}

/// Returns the long options of a man page, such as `\fB\-\-ca\-file\fR`, without their aliases.
fn long_options(page: &str) -> BTreeSet<String> {
    let option_lines = page.lines().filter(|line| line.starts_with("\\fB\\-"));
    let names = option_lines.filter_map(|head| head.split("\\fB\\-\\-").nth(1));
    names.filter_map(|rest| rest.split("\\fR").next()).map(|name| name.replace("\\-", "-")).collect()
}

/// Adds the names of all properties of a schema, at any depth, to `names`.
fn collect_properties(schema: &Value, names: &mut BTreeSet<String>) {
    match schema {
        Value::Object(map) => {
            let fields = map.get("properties").and_then(Value::as_object);
            names.extend(fields.into_iter().flat_map(|fields| fields.keys().cloned()));
            for value in map.values() {
                collect_properties(value, names);
            }
        }
        Value::Array(list) => list.iter().for_each(|value| collect_properties(value, names)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_long_options_from_a_man_page() {
        let page = ".TP\n\\fB\\-c\\fR, \\fB\\-\\-ca\\-file\\fR \\fIFILE\\fR\nAs \\fB\\-\\-other\\fR says.\n";
        assert_eq!(long_options(page).into_iter().collect::<Vec<_>>(), ["ca-file"]);
    }

    #[test]
    fn ignores_option_aliases() {
        let page = ".TP\n\\fB\\-\\-stall\\-timeout\\fR, \\fB\\-\\-stall\\fR \\fITIME\\fR\n";
        assert_eq!(long_options(page).into_iter().collect::<Vec<_>>(), ["stall-timeout"]);
    }
}
