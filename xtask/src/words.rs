//! One word for one thing: options and record fields that would be a second name for what has one.
//!
//! Man pages and schemas are generated and checked, so they tell what the commands really have.
//! Names that were there before their rule stay, since scripts use them; each stands here.

use std::collections::BTreeSet;
use std::fs;

use serde_json::Value;

use crate::workspace::{Package, Workspace};

/// A name, what it would be confused with, and the commands that had the other one first.
struct Word {
    name: &'static str,
    others: &'static [&'static str],
    old: &'static [&'static str],
}

const OPTIONS: &[Word] = &[
    Word {
        name: "ca-file",
        others: &["ca", "cacert", "ca-cert", "cafile"],
        old: &["etcd-check", "kubeadm-join", "node-replace", "ha-drill", "ha-vipcheck", "lb-apply"],
    },
    Word {
        name: "cert-file",
        others: &["cert", "certificate", "client-cert"],
        old: &["etcd-check", "node-replace", "nifi-flow"],
    },
    Word {
        name: "every",
        others: &["interval", "watch", "poll", "period"],
        old: &["ha-vipcheck", "vip-status", "kafka-lag"],
    },
    Word { name: "state", others: &["state-file", "cursor-file"], old: &["ha-notify", "vip-status"] },
    Word {
        name: "out",
        others: &["output", "output-file"],
        old: &["img-build", "lake-query", "vulndb-build"],
    },
    Word { name: "at", others: &["now"], old: &["img-sbom", "record-clean", "nifi-flow"] },
    Word { name: "tries", others: &["retries", "attempts", "retry"], old: &["retry", "ssh-fan"] },
    Word { name: "request-timeout", others: &["attempt", "attempt-timeout"], old: &["retry"] },
    Word { name: "retry-timeout", others: &["patience"], old: &[] },
    Word { name: "stall-timeout", others: &["stall"], old: &[] },
    Word { name: "version-field", others: &["newer-by"], old: &[] },
    Word { name: "token", others: &["token-file", "api-token", "bearer"], old: &["dag-watch", "nifi-flow"] },
    Word { name: "junit", others: &["junit-xml", "junit-file", "junit-out"], old: &[] },
    Word { name: "user", others: &["username", "login-name"], old: &[] },
];

const FIELDS: &[Word] = &[
    Word {
        name: "time",
        others: &["at", "ts", "timestamp", "when"],
        old: &["dag-watch", "kafka-lag", "kafka-relay", "db-extract"],
    },
    Word { name: "why", others: &["reason", "because"], old: &["ssh-fan", "ha-vipcheck"] },
];

/// Tells every name of a command that is a second one.
pub(crate) fn check(tool: &Package, workspace: &Workspace, say: &mut impl FnMut(String)) {
    let page = fs::read_to_string(workspace.root.join(format!("man/{}.1", tool.name))).unwrap_or_default();
    let schema = fs::read(workspace.root.join(format!("schemas/{}.out.json", tool.name)));
    let schema: Value = schema.ok().and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default();
    let mut fields = BTreeSet::new();
    properties(&schema, &mut fields);
    for (kind, words, there) in [("option --", OPTIONS, options(&page)), ("field ", FIELDS, fields)] {
        for word in words.iter().filter(|word| !word.old.contains(&tool.name.as_str())) {
            for other in word.others.iter().filter(|other| there.contains(**other)) {
                say(format!("{kind}{other} is called {} elsewhere", word.name));
            }
        }
    }
}

/// The long options of a man page, without their aliases: `\fB\-\-ca\-file\fR`.
fn options(page: &str) -> BTreeSet<String> {
    let heads = page.lines().filter(|line| line.starts_with("\\fB\\-"));
    let names = heads.filter_map(|head| head.split("\\fB\\-\\-").nth(1));
    names.filter_map(|rest| rest.split("\\fR").next()).map(|name| name.replace("\\-", "-")).collect()
}

/// The names of all fields of a schema.
fn properties(schema: &Value, names: &mut BTreeSet<String>) {
    match schema {
        Value::Object(map) => {
            let fields = map.get("properties").and_then(Value::as_object);
            names.extend(fields.into_iter().flat_map(|fields| fields.keys().cloned()));
            map.values().for_each(|value| properties(value, names));
        }
        Value::Array(list) => list.iter().for_each(|value| properties(value, names)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_read_as_man_pages_write_them() {
        let page = ".TP\n\\fB\\-c\\fR, \\fB\\-\\-ca\\-file\\fR \\fIFILE\\fR\nAs \\fB\\-\\-other\\fR says.\n";
        assert_eq!(options(page).into_iter().collect::<Vec<_>>(), ["ca-file"]);
    }

    #[test]
    fn an_alias_is_not_a_second_name() {
        let page = ".TP\n\\fB\\-\\-stall\\-timeout\\fR, \\fB\\-\\-stall\\fR \\fITIME\\fR\n";
        assert_eq!(options(page).into_iter().collect::<Vec<_>>(), ["stall-timeout"]);
    }
}
