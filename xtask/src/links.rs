//! Checks that relative links in the Markdown documentation lead to a file and, if they name one, a heading.

use std::fs;
use std::path::Path;

use crate::Result;

const MARKDOWN_DIRECTORIES: [&str; 4] = ["", "docs", "docs/commands", "docs/development"];

/// Returns a message for each broken link.
pub(crate) fn find_broken(root: &Path) -> Result<Vec<String>> {
    let mut messages = Vec::new();
    for directory in MARKDOWN_DIRECTORIES.map(|directory| root.join(directory)) {
        let entries =
            fs::read_dir(&directory).map_err(|error| format!("reading {}: {error}", directory.display()))?;
        let pages = entries.flatten().map(|entry| entry.path());
        for page in pages.filter(|path| path.extension().is_some_and(|extension| extension == "md")) {
            let markdown =
                fs::read_to_string(&page).map_err(|error| format!("reading {}: {error}", page.display()))?;
            for target in link_targets(&markdown).into_iter().filter(|target| !is_valid_link(&page, target)) {
                let page = page.trim_prefix(root);
                messages.push(format!("{}: broken link to {target}", page.display()));
            }
        }
    }

    messages.sort();
    Ok(messages)
}

fn is_valid_link(page: &Path, target: &str) -> bool {
    let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
    let file = if path.is_empty() { page.to_owned() } else { page.with_file_name(path) };
    if anchor.is_empty() {
        return file.exists();
    }
    fs::read_to_string(file).is_ok_and(|text| anchors(&text).any(|candidate| candidate == anchor))
}

/// Returns the lines outside fenced code blocks.
fn prose_lines(text: &str) -> impl Iterator<Item = &str> {
    let mut is_in_code = false;
    text.lines().filter(move |line| {
        let is_fence = line.trim_start().starts_with("```");
        is_in_code ^= is_fence;
        !is_in_code && !is_fence
    })
}

/// Returns the targets of inline links, except URLs.
fn link_targets(text: &str) -> Vec<&str> {
    let outside_code_spans = prose_lines(text).flat_map(|line| line.split('`').step_by(2));
    let after_link_texts = outside_code_spans.flat_map(|span| span.split("](").skip(1));
    after_link_texts
        .filter_map(|rest| Some(rest.split_once(')')?.0))
        .filter(|target| !target.contains("://"))
        .collect()
}

/// Returns the anchors that Git hosts derive from the headings.
fn anchors(text: &str) -> impl Iterator<Item = String> {
    prose_lines(text).filter(|line| line.starts_with('#')).map(|heading| {
        let title = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        title.chars().filter(|c| c.is_alphanumeric() || matches!(c, '-' | '_')).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_in_code_and_urls_are_not_checked() {
        let markdown = "[a](a.md) `x[0](y)` [`b`](b.md#c) [d](https://example.org)\n```\n[e](e.md)\n```\n";
        assert_eq!(link_targets(markdown), ["a.md", "b.md#c"]);
    }

    #[test]
    fn a_heading_becomes_an_anchor_and_a_shell_comment_does_not() {
        let markdown = "## Plan, apply and `undo`\n```sh\n# no heading\n```\n";
        assert_eq!(anchors(markdown).collect::<Vec<_>>(), ["plan-apply-and-undo"]);
    }
}
