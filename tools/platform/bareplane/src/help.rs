//! Lists the commands by task, or those that match keywords.

use cli::{Answer, Out};
use cluster_records::CommandKind;

use crate::catalog::{self, Entry};

const FOOTER: &str = "bareplane init, status, history   start a document; health; what changed\n\
    bareplane help WORD               find commands, such as `help backup`\n\
    bareplane NAME --help             options and examples of one\n\
    man 7 bareplane                   what all of them have in common\n";

pub(crate) fn print(words: &[String], is_text: bool, out: &mut Out) -> cli::Result {
    let entries = search(words);
    if entries.is_empty() {
        cli::warn_with_hint(
            format!("no command matches: {}", words.join(" ")),
            "`bareplane` lists all of them",
        );
    } else if is_text {
        let footer = if words.is_empty() { FOOTER } else { "" };
        out.write(format!("{}{footer}", render(&entries)).trim_end().as_bytes())?;
        out.write(b"\n")?;
    } else {
        for entry in &entries {
            out.emit(&entry.record())?;
        }
    }

    Ok(Answer::from(!entries.is_empty()))
}

/// Returns the entries that match all words, each at the start of one of their own, singular or plural.
fn search(words: &[String]) -> Vec<Entry> {
    let split = |text: &str| -> Vec<String> {
        text.split(|c: char| !c.is_alphanumeric())
            .filter(|word| !word.is_empty())
            .map(str::to_lowercase)
            .collect()
    };
    let words = split(&words.join(" "));
    let matches = |entry: &Entry| {
        let own_words = split(&[entry.name, entry.summary, entry.keywords].join(" "));
        words.iter().all(|word| {
            let singular = word.trim_suffix('s');
            own_words.iter().any(|own| own.starts_with(word) || own == singular)
        })
    };
    catalog::entries().filter(matches).collect()
}

fn render(entries: &[Entry]) -> String {
    let mut text = String::new();
    for task in entries.chunk_by(|a, b| a.task == b.task) {
        text += &format!("{}\n", task[0].task);
        for entry in task {
            let note = match (entry.locate(), entry.kind) {
                (None, _) => format!(" [needs {}]", entry.package()),
                (Some(_), CommandKind::Flow) => " [flow]".to_owned(),
                (Some(_), CommandKind::Command) => String::new(),
            };
            text += &cli::wrap_text(
                &format!("  {:20} ", entry.name),
                &format!("{}{note}", entry.summary),
                crate::columns(),
            );
        }

        text.push('\n');
    }

    if entries.iter().any(|entry| entry.locate().is_none()) {
        text += &cli::wrap_text(
            "[needs bareplane-AREA]: ",
            &cluster_records::install_hint("AREA"),
            crate::columns(),
        );
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(query: &str) -> Vec<&'static str> {
        search(&[query.to_owned()]).iter().map(|entry| entry.name).collect()
    }

    #[test]
    fn finds_what_people_ask_for() {
        for (query, name) in [
            ("health", "bareplane"),
            ("Backups", "cluster-backup"),
            ("upgrade", "cluster-up"),
            ("prometheus", "redfish-metrics"),
            ("temperature", "ipmi-metrics"),
            ("alert", "thresh"),
            ("csv", "record-clean"),
            ("kafka-lag", "kafka-lag"),
        ] {
            assert!(found(query).contains(&name), "{query}");
        }

        assert_eq!(found("renew cert downtime"), ["cluster-renew"]);
        assert!(found("ackup").is_empty());
    }
}
