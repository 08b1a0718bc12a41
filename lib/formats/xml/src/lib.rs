//! XML that others wrote: reports of tests and linters.
//!
//! A document type is refused before anything in it is looked at: no report needs one, and
//! entities make small texts endless or read files of whoever parses them.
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

/// A document has no more parts: that many take a gigabyte.
const NODES: u32 = 8_000_000;

/// Nor is any deeper where who reads elements in elements calls himself for each.
const DEPTH: usize = 256;

/// Why a text is no XML for us.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// It has a document type, which names its outermost element.
    #[error("it has a document type (DTD), which is refused for safety")]
    DocumentType(String),
    /// It is cut off, or no XML at all.
    #[error("invalid XML: {0}")]
    Invalid(String),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

/// Reads a document.
///
/// # Errors
/// Fails if it is no XML, has a document type, or is deeper than anybody writes.
pub fn parse(text: &str) -> Result<Document<'_>, Error> {
    let document = parse_deep(text)?;
    if is_deep(&document) {
        return Err(Error::Invalid(format!("its elements are nested more than {DEPTH} levels deep")));
    }
    Ok(document)
}

/// The same of any depth, for who does not call himself for each element.
///
/// # Errors
/// Fails if it is no XML, or has a document type.
pub fn parse_deep(text: &str) -> Result<Document<'_>, Error> {
    let options = ParsingOptions { allow_dtd: false, nodes_limit: NODES, ..ParsingOptions::default() };
    Document::parse_with_options(text, options).map_err(|error| match error {
        roxmltree::Error::DtdDetected => Error::DocumentType(outermost(text)),
        error => Error::Invalid(error.to_string()),
    })
}

fn is_deep(document: &Document) -> bool {
    let (mut node, mut depth) = (document.root(), 0);
    loop {
        if let Some(inner) = node.first_child() {
            (node, depth) = (inner, depth + 1);
            if depth > DEPTH {
                return true;
            }
            continue;
        }
        while node.next_sibling().is_none() {
            let Some(outer) = node.parent() else { return false };
            (node, depth) = (outer, depth - 1);
        }
        node = node.next_sibling().unwrap_or(node);
    }
}

/// The text with U+FFFD in the place of every character that XML has no form for, if there is any:
/// testers and linters write down what programs print, and not all of them look at it first.
pub fn mended(text: &str) -> Option<String> {
    const MARK: &str = "\u{fffd}";
    // https://www.w3.org/TR/xml/#charsets
    let is_foreign =
        |c: char| !matches!(c, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..='\u{10ffff}');
    let mut parts = text.split("&#");
    let mut mended = parts.next()?.replace(is_foreign, MARK);
    for part in parts {
        let reference = part.split_once(';').and_then(|(number, rest)| Some((code(number)?, rest)));
        let rest = match reference {
            Some((code, rest)) if char::from_u32(code).is_none_or(is_foreign) => {
                mended.push_str(MARK);
                rest
            }
            _ => {
                mended.push_str("&#");
                part
            }
        };
        mended.push_str(&rest.replace(is_foreign, MARK));
    }
    (mended != text).then_some(mended)
}

/// `65`, or `x41`.
fn code(number: &str) -> Option<u32> {
    match number.strip_prefix('x') {
        Some(number) => u32::from_str_radix(number, 16).ok(),
        None => number.parse().ok(),
    }
}

/// What the document type says the outermost element is.
fn outermost(text: &str) -> String {
    let named = text.split_once("<!DOCTYPE").map_or("", |(_, rest)| rest.trim_start());
    named.split(|c: char| c.is_whitespace() || "[>".contains(c)).next().unwrap_or_default().to_owned()
}

/// The children with this name, whatever their namespace.
pub fn children<'a, 'b>(node: Node<'a, 'b>, name: &'static str) -> impl Iterator<Item = Node<'a, 'b>> {
    node.children().filter(move |child| child.tag_name().name() == name)
}

/// An attribute's text; none if there is none in it.
pub fn said<'a>(node: Node<'a, '_>, name: &str) -> Option<&'a str> {
    node.attribute(name).filter(|text| !text.trim().is_empty())
}

/// The text that stands in an element itself, without that of other elements in it.
pub fn text(node: Node) -> String {
    let texts: String = node.children().filter(Node::is_text).filter_map(|part| part.text()).collect();
    texts.trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elements_may_be_deep_but_not_without_end() {
        let nested = |depth: usize| format!("{}<b/>text{}", "<a>".repeat(depth), "</a>".repeat(depth));
        assert!(parse(&nested(200)).is_ok());
        assert!(parse(&nested(300)).is_err());
        assert!(parse(&nested(100_000)).is_err());
    }

    /// maven-surefire#1113, maven-surefire#2961, action-junit-report#943
    #[test]
    fn what_xml_has_no_form_for_becomes_a_mark_and_the_rest_stays() {
        let text = "<a b='&#x0;&#55357;&#65;&amp;&#;'><![CDATA[x\0y\u{fffe}\u{1b}[0m é\t]]></a>";
        let want = "<a b='\u{fffd}\u{fffd}&#65;&amp;&#;'><![CDATA[x\u{fffd}y\u{fffd}\u{fffd}[0m é\t]]></a>";
        assert_eq!(mended(text).as_deref(), Some(want));
        assert_eq!(mended("<a>&#x41; 😀</a>"), None);
    }
}
