//! The generated pages of `docs/`: the man pages in Markdown, and the index of commands.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;

use crate::workspace::Workspace;
use crate::{Report, Result, generated, links, roff};

/// The man pages that are not about one command, and their names in `docs/`.
const TOPIC_PAGES: [(&str, &str); 5] = [
    ("bareplane.7", "contract"),
    ("bareplane-platform.5", "platform"),
    ("bareplane-pipeline.5", "pipeline"),
    ("bareplane-alarms.7", "alarms"),
    ("bareplane-recipes.7", "recipes"),
];

/// Writes the pages, or with `check` compares them; then checks the links of all documentation.
pub(crate) fn write(workspace: &Workspace, check: bool) -> Result<Report> {
    let topics = TOPIC_PAGES.iter().map(|(page, name)| ((*page).to_owned(), format!("{name}.md")));
    let commands =
        workspace.tools().map(|tool| (format!("{}.1", tool.name), format!("commands/{}.md", tool.name)));
    let paths: BTreeMap<String, String> = topics.chain(commands).collect();

    let mut pages = vec![("docs/commands/README.md".to_owned(), render_command_index(workspace))];
    for (page, path) in &paths {
        let source = fs::read_to_string(workspace.root.join("man").join(page));
        let source = source.map_err(|error| format!("reading man/{page}: {error}"))?;
        let link = |name: &str, section: &str| {
            let target = paths.get(&format!("{name}.{section}"))?;
            Some(match (path.starts_with("commands/"), target.strip_prefix("commands/")) {
                (true, Some(sibling)) => sibling.to_owned(),
                (true, None) => format!("../{target}"),
                (false, _) => target.clone(),
            })
        };
        let markdown =
            roff::to_markdown(&source, &link).map_err(|message| format!("man/{page}: {message}"))?;
        pages.push((
            format!("docs/{path}"),
            format!("{}{markdown}", generated_notice(&format!("man/{page}"))),
        ));
    }
    let mut report = generated::sync_files(&workspace.root, &pages, check, |_| true)?;
    let broken_links = links::find_broken(&workspace.root)?;
    report.is_success &= broken_links.is_empty();
    report.lines.extend(broken_links);
    Ok(report)
}

fn generated_notice(source: &str) -> String {
    format!("<!-- Generated from {source} by `cargo xtask docs`. -->\n")
}

fn render_command_index(workspace: &Workspace) -> String {
    let mut markdown = generated_notice("the commands' Cargo.toml");
    markdown.push_str("# Commands\n\nThe last two columns are record types. [The contract](../contract.md) has what all commands share.\n");
    let mut area = "";
    for tool in workspace.tools() {
        if tool.area() != area {
            area = tool.area();
            let _ =
                write!(markdown, "\n## {area}\n\n| command | job | reads | writes |\n|---|---|---|---|\n");
        }
        let (reads, writes) = (tool.reads.join(", "), tool.writes.join(", "));
        let _ =
            writeln!(markdown, "| [{0}]({0}.md) | {1} | {reads} | {writes} |", tool.name, tool.description);
    }
    markdown
}
