//! Parses the `//!` header of a command's `main.rs`, which is the only source of its manual text.
//!
//! A header consists of a summary line, paragraphs, sections (`# Name`) and examples (code fences with a `$ `
//! prompt). The man page prints all of it, and `--help` prints the examples.

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Block<'a> {
    /// A section heading: `# Name`.
    Section(&'a str),
    /// Lines of running text.
    Paragraph(Vec<&'a str>),
    /// One entry of a list.
    Item(Vec<&'a str>),
    /// The lines of a code fence, which are not reflowed.
    Verbatim(Vec<String>),
}

/// Parses the `//!` header at the top of a source file into blocks.
pub(crate) fn parse_blocks(source: &str) -> Vec<Block<'_>> {
    let mut lines = source
        .lines()
        .map_while(|line| line.strip_prefix("//!"))
        .map(|line| line.trim_prefix(' '))
        .peekable();

    let mut blocks = Vec::new();
    while let Some(line) = lines.next() {
        if line.is_empty() {
            continue;
        }

        if let Some(name) = line.strip_prefix("# ") {
            blocks.push(Block::Section(name));
        } else if line.starts_with("```") {
            let fenced_lines = lines.by_ref().take_while(|line| !line.starts_with("```"));
            // `[..]` is the wildcard of the test that runs the examples.
            blocks.push(Block::Verbatim(fenced_lines.map(|line| line.replace("[..]", "...")).collect()));
        } else {
            let list_item_text = line.strip_prefix("- ");
            let mut block_lines = vec![list_item_text.unwrap_or(line).trim()];
            while let Some(continuation) =
                lines.next_if(|line| !line.is_empty() && !line.starts_with("- ") && !line.starts_with("```"))
            {
                block_lines.push(continuation.trim());
            }
            blocks.push(if list_item_text.is_some() {
                Block::Item(block_lines)
            } else {
                Block::Paragraph(block_lines)
            });
        }
    }

    blocks
}

/// Returns the examples of a header: the code fences that contain a prompt.
pub(crate) fn examples(source: &str) -> String {
    let examples = parse_blocks(source).into_iter().filter_map(|block| match block {
        Block::Verbatim(lines) if lines.iter().any(|line| line.starts_with("$ ")) => Some(lines),
        _ => None,
    });
    let indented_examples =
        examples.map(|lines| lines.iter().map(|line| format!("  {line}\n")).collect::<String>());
    indented_examples.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_blocks_and_stops_at_the_first_code_line() {
        let source = "//! One.\n//!\n//! Two\n//! lines.\n//!\n//! # Files\n//! - a\n//!   b\n//! - c\n//!\n//! ```console\n//! $ x\n//! ```\n\nuse std;\n//! not this";
        assert_eq!(
            parse_blocks(source),
            [
                Block::Paragraph(vec!["One."]),
                Block::Paragraph(vec!["Two", "lines."]),
                Block::Section("Files"),
                Block::Item(vec!["a", "b"]),
                Block::Item(vec!["c"]),
                Block::Verbatim(vec!["$ x".into()]),
            ]
        );
        assert_eq!(examples(source), "  $ x\n");
    }
}
