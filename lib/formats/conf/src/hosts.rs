//! Parser for hosts(5), and an editor for the managed blocks between `BEGIN` and `END` markers.
//!
//! Parsing follows glibc: `#` starts a comment anywhere, fields are separated by whitespace (including
//! carriage returns), and a line whose first field is not an address is ignored. The file is handled as
//! bytes, and every byte outside the edited block is preserved.
//!
//! ```
//! let mut hosts = conf::hosts::Hosts::new("127.0.0.1 localhost\n");
//! hosts.set_block("lab", &["10.0.0.11 cp1".into()])?;
//! let text = "127.0.0.1 localhost\n# BEGIN bareplane lab\n10.0.0.11 cp1\n# END bareplane lab\n";
//! assert_eq!(hosts.as_bytes(), text.as_bytes());
//! # Ok::<(), conf::Error>(())
//! ```

use std::net::IpAddr;
use std::ops::Range;

use crate::{Error, Problem};

/// An editable hosts file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hosts {
    bytes: Vec<u8>,
}

/// A line that maps an address to host names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The 1-based line number.
    pub line: u32,
    /// The IP address, without any zone.
    pub address: IpAddr,
    /// The canonical name, followed by the aliases. Never empty.
    pub names: Vec<String>,
}

/// A managed block, including its marker lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManagedBlock {
    /// The name in the markers, which identifies the owner of the block.
    pub name: String,
    /// The 1-based line number of the `BEGIN` marker.
    pub first_line: u32,
    /// The 1-based line number of the `END` marker.
    pub last_line: u32,
    range: Range<usize>,
}

/// A comment line that starts or ends the managed block with the given name.
enum Marker {
    Begin(String),
    End(String),
}

impl Hosts {
    /// Wraps the content of a file. Any bytes are accepted.
    pub fn new(bytes: impl Into<Vec<u8>>) -> Self {
        Self { bytes: bytes.into() }
    }

    /// Returns the current content of the file.
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the entries in file order.
    pub fn entries(&self) -> impl Iterator<Item = Entry> {
        (1..).zip(self.line_ranges()).filter_map(|(line, range)| parse_entry(&self.bytes[range], line))
    }

    /// Returns the managed blocks.
    ///
    /// # Errors
    /// Returns every unmatched, nested or duplicate marker, since these make the block boundaries ambiguous.
    pub fn managed_blocks(&self) -> Result<Vec<ManagedBlock>, Vec<Error>> {
        let mut blocks: Vec<ManagedBlock> = Vec::new();
        let mut errors = Vec::new();
        let mut open_block: Option<ManagedBlock> = None;
        for (line, range) in (1..).zip(self.line_ranges()) {
            match parse_marker(&self.bytes[range.clone()]) {
                None => {}
                Some(Marker::Begin(name)) => {
                    if open_block.is_some() {
                        errors.push(Error { line, problem: Problem::NestedManagedBlock });
                    } else if blocks.iter().any(|block| block.name == name) {
                        errors.push(Error { line, problem: Problem::DuplicateManagedBlock });
                    }
                    open_block = Some(ManagedBlock { name, first_line: line, last_line: line, range });
                }
                Some(Marker::End(name)) => match open_block.take() {
                    Some(mut block) if block.name == name => {
                        block.last_line = line;
                        block.range.end = range.end;
                        blocks.push(block);
                    }
                    _ => errors.push(Error { line, problem: Problem::UnexpectedEndMarker }),
                },
            }
        }

        errors.extend(
            open_block.map(|block| Error { line: block.first_line, problem: Problem::MissingEndMarker }),
        );
        if errors.is_empty() { Ok(blocks) } else { Err(errors) }
    }

    /// Replaces the content of the managed block `name`, or appends the block if it does not exist. Uses the
    /// line ending of the file's first line.
    ///
    /// # Errors
    /// Returns the first error in the existing markers.
    pub fn set_block(&mut self, name: &str, lines: &[String]) -> Result<(), Error> {
        let blocks = self.managed_blocks().map_err(|errors| errors[0].clone())?;
        let uses_crlf = self
            .line_ranges()
            .next()
            .is_some_and(|first| matches!(&self.bytes[first], [.., b'\r'] | [.., b'\r', b'\n']));
        let line_ending = if uses_crlf { "\r\n" } else { "\n" };
        let block_text = render_block(name, lines, line_ending);
        if let Some(block) = blocks.into_iter().find(|block| block.name == name) {
            self.bytes.splice(block.range, block_text.into_bytes());
            return Ok(());
        }

        if !self.bytes.is_empty() && !self.bytes.ends_with(b"\n") {
            let line_ending = if self.bytes.ends_with(b"\r") { "\n" } else { line_ending };
            self.bytes.extend(line_ending.bytes());
        }

        self.bytes.extend(block_text.into_bytes());
        Ok(())
    }

    /// Returns the byte range of each line, including the newline.
    fn line_ranges(&self) -> impl Iterator<Item = Range<usize>> {
        let mut offset = 0;
        self.bytes.split_inclusive(|byte| *byte == b'\n').map(move |line| {
            let start = offset;
            offset += line.len();
            start..offset
        })
    }
}

/// Renders the managed block `name`, with `lines` between its markers.
pub fn render_block(name: &str, lines: &[String], line_ending: &str) -> String {
    let mut block_text = format!("# BEGIN bareplane {name}{line_ending}");
    for line in lines {
        block_text.push_str(line);
        block_text.push_str(line_ending);
    }
    block_text + &format!("# END bareplane {name}{line_ending}")
}

fn parse_entry(line: &[u8], number: u32) -> Option<Entry> {
    let content = line.split(|byte| *byte == b'#').next()?;
    let content = String::from_utf8_lossy(content);
    let mut fields =
        content.split(|c: char| c.is_ascii_whitespace() || c == '\x0b').filter(|f| !f.is_empty());
    let address = fields.next()?;
    // Strip the IPv6 zone, as in `fe80::1%eth0`.
    let address = address.split('%').next()?.parse().ok()?;
    let names: Vec<String> = fields.map(str::to_owned).collect();
    if names.is_empty() { None } else { Some(Entry { line: number, address, names }) }
}

/// Parses a marker line. Tolerates changed whitespace, so that an edited marker is still recognized.
fn parse_marker(line: &[u8]) -> Option<Marker> {
    let line = str::from_utf8(line).ok()?.trim().strip_prefix('#')?;
    let mut tokens = line.split_whitespace();
    let keyword = tokens.next()?;
    let owner = tokens.next()?;
    let name = tokens.collect::<Vec<_>>().join(" ");
    match (keyword, owner) {
        ("BEGIN", "bareplane") => Some(Marker::Begin(name)),
        ("END", "bareplane") => Some(Marker::End(name)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn with_lab_block(text: &str) -> String {
        let mut hosts = Hosts::new(text);
        hosts.set_block("lab", &["10.0.0.1 cp1".into()]).unwrap();
        String::from_utf8(hosts.bytes).unwrap()
    }

    fn marker_errors(text: &str) -> Vec<(u32, Problem)> {
        let errors = Hosts::new(text).managed_blocks().unwrap_err();
        errors.into_iter().map(|error| (error.line, error.problem)).collect()
    }

    const LAB_BLOCK: &str = "# BEGIN bareplane lab\n10.0.0.1 cp1\n# END bareplane lab\n";

    #[test]
    fn parses_entries_like_glibc() {
        let hosts_text = "127.0.0.1 localhost # home\r\n#10.0.0.1 a\n10.0.0.2\n\t::1\tip6 # x\nfe80::1%eth0 link\n\
                    10.0.0.300 b\n010.0.0.1 c\n10.0.0.4 d\x0be#f";
        let entries: Vec<_> = Hosts::new(hosts_text)
            .entries()
            .map(|e| format!("{} {} {}", e.line, e.address, e.names.join(",")))
            .collect();
        assert_eq!(entries, ["1 127.0.0.1 localhost", "4 ::1 ip6", "5 fe80::1 link", "8 10.0.0.4 d,e"]);
    }

    #[test]
    fn appends_a_new_block_and_replaces_an_existing_one_in_place() {
        assert_eq!(with_lab_block("127.0.0.1 localhost\n"), format!("127.0.0.1 localhost\n{LAB_BLOCK}"));
        assert_eq!(with_lab_block("127.0.0.1 localhost"), format!("127.0.0.1 localhost\n{LAB_BLOCK}"));
        assert_eq!(with_lab_block(""), LAB_BLOCK);
        let outdated_hosts = "a\n#BEGIN  bareplane lab\n10.9.9.9 old\n# END bareplane lab\nb";
        assert_eq!(with_lab_block(outdated_hosts), format!("a\n{LAB_BLOCK}b"));
        assert_eq!(
            with_lab_block("127.0.0.1 localhost\r\n"),
            format!("127.0.0.1 localhost\r\n{}", LAB_BLOCK.replace('\n', "\r\n"))
        );
    }

    #[test]
    fn completes_a_trailing_carriage_return_to_crlf() {
        assert_eq!(with_lab_block("# a\r"), format!("# a\r\n{}", LAB_BLOCK.replace('\n', "\r\n")));
        assert_eq!(with_lab_block(&with_lab_block("# a\r")), with_lab_block("# a\r"));
    }

    #[test]
    fn preserves_the_block_of_another_cluster() {
        let prod_block = LAB_BLOCK.replace("lab", "prod");
        assert_eq!(with_lab_block(&prod_block), format!("{prod_block}{LAB_BLOCK}"));
    }

    #[test]
    fn reports_invalid_markers_with_line_numbers() {
        assert_eq!(marker_errors("\n# BEGIN bareplane lab\n10.0.0.1 a\n"), [(2, Problem::MissingEndMarker)]);
        assert_eq!(marker_errors("# END bareplane lab\n"), [(1, Problem::UnexpectedEndMarker)]);
        assert_eq!(marker_errors(&format!("{LAB_BLOCK}{LAB_BLOCK}")), [(4, Problem::DuplicateManagedBlock)]);

        let nested_blocks =
            "# BEGIN bareplane lab\n# BEGIN bareplane prod\n# END bareplane prod\n# END bareplane lab\n";
        assert_eq!(
            marker_errors(nested_blocks),
            [(2, Problem::NestedManagedBlock), (4, Problem::UnexpectedEndMarker)]
        );
        assert_eq!(
            marker_errors("# BEGIN bareplane lab\n# END bareplane prod\n"),
            [(2, Problem::UnexpectedEndMarker)]
        );
    }

    proptest! {
        #[test]
        fn preserves_every_byte_outside_the_block(
            before in "([ \t]{0,2}(#|127\\.0\\.0\\.1|10\\.0\\.0\\.9|::1|\u{fc}|a)[ \ta-z#]{0,9}(\r\n|\n)){0,6}",
            old in proptest::option::of("(10\\.0\\.0\\.[0-9] [a-z]{1,4}\n){0,4}"),
            after in "([a-z#]{0,4}(\r\n|\n)){0,4}[a-z]{0,4}",
        ) {
            let block = old.map_or_default(|old| format!("# BEGIN bareplane lab\n{old}# END bareplane lab\n"));
            let hosts_text = format!("{before}{block}{after}");
            let mut hosts = Hosts::new(hosts_text.clone());
            hosts.set_block("lab", &["10.0.0.1 cp1".into()]).unwrap();
            let block_range = hosts.managed_blocks().unwrap().remove(0).range;
            let outside_block = [&hosts.bytes[..block_range.start], &hosts.bytes[block_range.end..]].concat();
            let outside_block = String::from_utf8(outside_block).unwrap();
            let expected = format!("{before}{after}");
            // Appending a block may add a line ending to the last line.
            prop_assert!(outside_block == expected || outside_block.trim_end() == expected.trim_end() && block.is_empty());
            let after_first_edit = hosts.clone();
            hosts.set_block("lab", &["10.0.0.1 cp1".into()]).unwrap();
            prop_assert_eq!(after_first_edit, hosts);
        }

        #[test]
        fn accepts_arbitrary_bytes(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
            let hosts = Hosts::new(bytes.clone());
            prop_assert!(hosts.entries().count() <= bytes.len());
            prop_assert_eq!(hosts.as_bytes(), bytes);
        }
    }
}
