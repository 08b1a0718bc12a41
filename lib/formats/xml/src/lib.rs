//! Parses untrusted XML, such as test and linter reports, into a `roxmltree` [`Document`].
//!
//! The node count and nesting depth are bounded. A document type declaration (DTD) is rejected before it is
//! processed: reports do not need one, and entities allow expansion attacks and reading local files.
//!
//! ```
//! let report = xml::parse("<pmd xmlns='http://pmd'><file name='A.java'/></pmd>")?;
//! let file = xml::children(report.root_element(), "file").next().unwrap();
//! assert_eq!(file.attribute("name"), Some("A.java"));
//! assert!(xml::parse("<!DOCTYPE a [<!ENTITY b 'c'>]><a>&b;</a>").is_err());
//! # Ok::<(), xml::Error>(())
//! ```

use fault::{Fault, FaultKind};
use roxmltree::ParsingOptions;
pub use roxmltree::{Document, Node};

/// The maximum number of nodes in a document. This many take about a gigabyte of memory.
const MAX_NODES: u32 = 8_000_000;

/// The maximum nesting depth, which protects recursive callers from stack overflow.
const MAX_DEPTH: usize = 256;

/// An error from parsing XML.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The document has a DTD. Holds the name of the root element that it declares.
    #[error("it has a document type (DTD), which is refused for safety")]
    DocumentType(String),
    /// The document is malformed, truncated, or exceeds a limit.
    #[error("invalid XML: {0}")]
    Invalid(String),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

/// Parses a document.
///
/// # Errors
/// Fails if it is malformed, has a DTD, or is nested more than 256 levels deep.
pub fn parse(text: &str) -> Result<Document<'_>, Error> {
    let document = parse_any_depth(text)?;
    if exceeds_max_depth(&document) {
        return Err(Error::Invalid(format!("its elements are nested more than {MAX_DEPTH} levels deep")));
    }
    Ok(document)
}

/// Parses a document for callers that do not recurse into elements.
///
/// # Errors
/// Fails if it is malformed, has a DTD, or exceeds the parser's own limit of 65,535 levels.
pub fn parse_any_depth(text: &str) -> Result<Document<'_>, Error> {
    let options = ParsingOptions { allow_dtd: false, nodes_limit: MAX_NODES, ..ParsingOptions::default() };
    Document::parse_with_options(text, options).map_err(|error| match error {
        roxmltree::Error::DtdDetected => Error::DocumentType(doctype_name(text)),
        error => Error::Invalid(error.to_string()),
    })
}

fn exceeds_max_depth(document: &Document) -> bool {
    let mut node = document.root();
    let mut depth = 0;
    loop {
        if let Some(child) = node.first_child() {
            node = child;
            depth += 1;
            if depth > MAX_DEPTH {
                return true;
            }
            continue;
        }

        while node.next_sibling().is_none() {
            let Some(parent) = node.parent() else { return false };
            node = parent;
            depth -= 1;
        }
        node = node.next_sibling().unwrap_or(node);
    }
}

/// Replaces every character and character reference that XML forbids with U+FFFD. Returns `None` if there is
/// none.
///
/// Test runners and linters copy program output into their reports, and not all of them sanitize it.
pub fn replace_invalid_chars(text: &str) -> Option<String> {
    const REPLACEMENT: &str = "\u{fffd}";
    // https://www.w3.org/TR/xml/#charsets
    let is_forbidden =
        |c: char| !matches!(c, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..='\u{10ffff}');
    let mut parts = text.split("&#");
    let mut sanitized_text = parts.next()?.replace(is_forbidden, REPLACEMENT);
    for part in parts {
        let reference =
            part.split_once(';').and_then(|(number, rest)| Some((parse_code_point(number)?, rest)));
        let following_text = match reference {
            Some((code, following_text)) if char::from_u32(code).is_none_or(is_forbidden) => {
                sanitized_text.push_str(REPLACEMENT);
                following_text
            }
            _ => {
                sanitized_text.push_str("&#");
                part
            }
        };
        sanitized_text.push_str(&following_text.replace(is_forbidden, REPLACEMENT));
    }

    if sanitized_text == text { None } else { Some(sanitized_text) }
}

/// Parses the number of a character reference: decimal (`65`) or hexadecimal (`x41`).
fn parse_code_point(number: &str) -> Option<u32> {
    match number.strip_prefix('x') {
        Some(number) => u32::from_str_radix(number, 16).ok(),
        None => number.parse().ok(),
    }
}

/// Returns the name of the root element that the DTD declares.
fn doctype_name(text: &str) -> String {
    let declaration = text.split_once("<!DOCTYPE").map_or("", |(_, rest)| rest.trim_start());
    declaration.split(|c: char| c.is_whitespace() || "[>".contains(c)).next().unwrap_or_default().to_owned()
}

/// Returns the child elements with this local name, in any namespace.
pub fn children<'a, 'b>(node: Node<'a, 'b>, name: &'static str) -> impl Iterator<Item = Node<'a, 'b>> {
    node.children().filter(move |child| child.tag_name().name() == name)
}

/// Returns the value of an attribute, or `None` if it is missing or only whitespace.
pub fn non_empty_attribute<'a>(node: Node<'a, '_>, name: &str) -> Option<&'a str> {
    node.attribute(name).filter(|text| !text.trim().is_empty())
}

/// Returns the trimmed text directly inside an element, excluding that of its child elements.
pub fn text(node: Node) -> String {
    let texts: String = node.children().filter(Node::is_text).filter_map(|part| part.text()).collect();
    texts.trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_the_nesting_depth() {
        let nested = |depth: usize| format!("{}<b/>text{}", "<a>".repeat(depth), "</a>".repeat(depth));
        assert!(parse(&nested(200)).is_ok());
        assert!(parse(&nested(300)).is_err());
        assert!(parse(&nested(100_000)).is_err());
    }

    /// Cases from maven-surefire#1113, maven-surefire#2961 and action-junit-report#943.
    #[test]
    fn replaces_only_forbidden_characters() {
        let invalid_xml = "<a b='&#x0;&#55357;&#65;&amp;&#;'><![CDATA[x\0y\u{fffe}\u{1b}[0m é\t]]></a>";
        let expected =
            "<a b='\u{fffd}\u{fffd}&#65;&amp;&#;'><![CDATA[x\u{fffd}y\u{fffd}\u{fffd}[0m é\t]]></a>";
        assert_eq!(replace_invalid_chars(invalid_xml).as_deref(), Some(expected));
        assert_eq!(replace_invalid_chars("<a>&#x41; 😀</a>"), None);
    }
}
