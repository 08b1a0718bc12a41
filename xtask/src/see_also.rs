//! The SEE ALSO section of a command's man page. It is generated here because a command does not know the
//! other commands.

use std::collections::BTreeSet;
use std::fs;

use crate::workspace::{Package, Workspace};

const SEE_ALSO_HEADING: &str = ".SH SEE ALSO\n";

/// Replaces the page's last section. It lists the commands that the page mentions, those of the same area
/// that write or read its records, and the pages of the documents and recipes that concern it.
pub(crate) fn replace_section(page: &str, tool: &Package, workspace: &Workspace) -> String {
    let body = page.rsplit_once(SEE_ALSO_HEADING).map_or(page, |(body, _)| body);
    let page_tokens = roff_tokens(body);
    let is_related = |candidate: &&Package| {
        let is_piped = candidate.area() == tool.area()
            && (can_pipe_into(tool, candidate) || can_pipe_into(candidate, tool));
        candidate.name != tool.name && (is_piped || is_mentioned(&candidate.name, &page_tokens, body))
    };
    let commands: BTreeSet<_> =
        workspace.tools().filter(is_related).map(|candidate| candidate.name.as_str()).collect();
    let mut pages: Vec<_> = commands.into_iter().map(|name| (name.to_owned(), 1)).collect();

    for document in ["pipeline", "platform"] {
        if tool.reads.iter().any(|record| record == document) {
            pages.push((format!("bareplane-{document}"), 5));
        }
    }

    pages.push(("bareplane".to_owned(), 7));
    let recipes = fs::read_to_string(workspace.root.join("man/bareplane-recipes.7")).unwrap_or_default();
    if roff_tokens(&recipes).contains(&tool.name) {
        pages.push(("bareplane-recipes".to_owned(), 7));
    }

    let references: Vec<_> =
        pages.iter().map(|(name, section)| format!(".BR {} ({section})", name.replace('-', "\\-"))).collect();
    format!("{body}{SEE_ALSO_HEADING}{}\n", references.join(",\n"))
}

/// Whether `reader` takes a record type that `writer` prints, other than those that nearly all commands have.
fn can_pipe_into(writer: &Package, reader: &Package) -> bool {
    let is_specific = |record: &&String| !matches!(record.as_str(), "any" | "text" | "finding");
    writer.writes.iter().filter(is_specific).any(|record| reader.reads.contains(record))
}

/// Whether a page mentions a command. A name that is also an English word, such as `retry`, counts only in
/// bold or as a command of an example.
fn is_mentioned(name: &str, page_tokens: &BTreeSet<String>, page: &str) -> bool {
    if name.contains('-') {
        return page_tokens.contains(name);
    }
    [format!("\\fB{name}\\fR"), format!("$ {name} "), format!("| {name} ")]
        .iter()
        .any(|pattern| page.contains(pattern))
}

fn roff_tokens(roff: &str) -> BTreeSet<String> {
    let plain_text = roff.replace("\\-", "-").replace("\\fB", " ").replace("\\fR", " ");
    plain_text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-').map(str::to_owned).collect()
}
