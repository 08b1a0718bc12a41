//! The generated pages of `docs/`: the man pages in Markdown, and the index of commands.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;

use crate::workspace::Workspace;
use crate::{Report, Result, generated, links, man, roff};

/// The man pages that are not about one command, and their names in `docs/`.
const TOPIC_PAGES: [(&str, &str); 5] = [
    ("bareplane.7", "contract"),
    ("bareplane-platform.5", "platform"),
    ("bareplane-pipeline.5", "pipeline"),
    ("bareplane-alarms.7", "alarms"),
    ("bareplane-recipes.7", "recipes"),
];

const TASKS: &str = "tools/platform/bareplane/tasks.txt";
const EVERYDAY_COMMANDS: [(&str, &str); 10] = [
    ("bareplane init", "Write a document to start from"),
    ("cluster-up", "Build the platform of that document, or bring it in line after an edit"),
    ("bareplane status", "See whether everything is healthy, and what to do if not"),
    ("cluster-reboot", "Update and reboot the hosts, one after the other"),
    ("cluster-backup", "Save the cluster before a risky change"),
    ("cluster-kubeconfig", "Give a person access"),
    ("node-replace", "Take a dead or old node out"),
    ("host-up", "Install empty servers"),
    ("kafka-topics", "Plan and apply the changes of a pipeline"),
    ("kafka-lag", "See whether a pipeline keeps up"),
];

/// Writes the pages, or with `check` compares them; then checks the links of all documentation.
pub(crate) fn write(workspace: &Workspace, check: bool) -> Result<Report> {
    let topics = TOPIC_PAGES.iter().map(|(page, name)| ((*page).to_owned(), format!("{name}.md")));
    let commands =
        workspace.tools().map(|tool| (format!("{}.1", tool.name), format!("commands/{}.md", tool.name)));
    let flows = read(workspace, "scripts/flows")?;
    let tasks = read(workspace, TASKS)?;
    let flows: BTreeMap<_, _> = flows
        .lines()
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| line.split_once(' '))
        .filter_map(|(name, rest)| Some((name, rest.split_once(' ')?.1)))
        .collect();

    let cluster_flows = man::cluster_flows(workspace)?;
    let mut man_pages: BTreeMap<String, String> = topics.chain(commands).collect();
    man_pages.extend(cluster_flows.iter().map(|name| (format!("{name}.1"), format!("commands/{name}.md"))));
    let mut paths = man_pages.clone();
    paths.extend(flows.keys().map(|name| (format!("{name}.1"), format!("commands/{name}.md"))));

    let mut pages =
        vec![("docs/commands/README.md".to_owned(), render_command_index(workspace, &flows, &tasks))];
    for (name, summary) in &flows {
        if man_pages.contains_key(&format!("{name}.1")) {
            continue;
        }
        pages.push((
            format!("docs/commands/{name}.md"),
            render_flow(name, summary, &read(workspace, &format!("scripts/{name}"))?),
        ));
    }

    for (page, path) in &man_pages {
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

fn read(workspace: &Workspace, path: &str) -> Result<String> {
    fs::read_to_string(workspace.root.join(path)).map_err(|error| format!("reading {path}: {error}"))
}

/// Renders the comment at the top of a flow. Its indented paragraphs keep their layout.
fn render_flow(name: &str, summary: &str, script: &str) -> String {
    let lines = script.lines().skip(1).map_while(|line| line.strip_prefix('#'));
    let header = lines.map(|line| line.trim_prefix(' ')).collect::<Vec<_>>().join("\n");
    let mut markdown = format!("{}# {name}\n\n{summary}.\n", generated_notice(&format!("scripts/{name}")));
    for paragraph in header.split("\n\n") {
        let _ = if paragraph.lines().any(|line| line.starts_with("  ")) {
            write!(markdown, "\n```text\n{paragraph}\n```\n")
        } else {
            write!(markdown, "\n{}\n", paragraph.replace('\n', " ").replace('<', "\\<").replace('*', "\\*"))
        };
    }

    markdown
}

fn render_command_index(workspace: &Workspace, flows: &BTreeMap<&str, &str>, tasks: &str) -> String {
    let mut markdown = generated_notice(&format!("{TASKS} and the commands' Cargo.toml"));
    markdown.push_str("# Commands\n\nThese are the ones that a person types. Most others are run by them, by timers and by CI jobs.\n\n| command | job |\n|---|---|\n");
    for (call, job) in EVERYDAY_COMMANDS {
        let _ = writeln!(markdown, "| [{call}]({}.md) | {job} |", call.split(' ').next().unwrap_or_default());
    }

    markdown.push_str("\nAll commands follow, by task. The last two columns are record types. [The contract](../contract.md) has what all commands share.\n");
    for line in tasks.lines().filter(|line| !line.starts_with('#')) {
        let name = line.split(':').next().unwrap_or_default();
        let _ = if let Some(task) = line.strip_prefix('[') {
            write!(
                markdown,
                "\n## {}\n\n| command | job | reads | writes |\n|---|---|---|---|\n",
                task.trim_end_matches(']')
            )
        } else if let Some(tool) = workspace.tools().find(|tool| tool.name == name) {
            writeln!(
                markdown,
                "| [{name}]({name}.md) | {} | {} | {} |",
                tool.description,
                tool.reads.join(", "),
                tool.writes.join(", ")
            )
        } else {
            flows
                .get(name)
                .map_or(Ok(()), |summary| writeln!(markdown, "| [{name}]({name}.md) | {summary} | | |"))
        };
    }

    markdown
}
