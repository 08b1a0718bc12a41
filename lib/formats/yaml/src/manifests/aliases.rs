//! Refuses the aliases that kubectl and Helm refuse, which also bounds the cost of resolving the others.

use crate::edit::{Error, Stream, check_aliases};

/// Parses a file of manifests or Helm values.
///
/// # Errors
/// Fails if the text is invalid YAML, if a template fills in an entire object or its kind, or if aliases are
/// recursive, refer to another document, or expand to too many values.
pub fn parse(text: &str) -> Result<Stream<'_>, Error> {
    let stream = Stream::parse(text)?;
    for document in &stream.documents {
        check_aliases(&document.root)?;
        if let Some(line) = crate::manifests::protection::generated_object_line(&document.root) {
            return Err(Error::Syntax { line, column: 1, message: "a mapping cannot be a key".to_owned() });
        }
    }
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chain(length: usize, link: fn(usize) -> String) -> String {
        let links = (1..length).map(|index| format!("a{index}: &a{index} {}", link(index - 1)));
        ["a0: &a0 {b: c}".to_owned()].into_iter().chain(links).collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn refuses_aliases_that_expand_too_far() {
        let merge = |previous| format!("{{<<: *a{previous}}}");
        assert!(parse(&chain(200, merge)).is_ok());
        assert!(matches!(parse(&chain(1000, merge)), Err(Error::Alias { .. })));
        let doubling = chain(100, |previous| format!("[*a{previous}, *a{previous}]"));
        assert!(matches!(parse(&doubling), Err(Error::Alias { .. })));
    }

    #[test]
    fn refuses_an_alias_without_a_complete_anchor_in_its_document() {
        assert!(matches!(parse("a: &a {b: *a}"), Err(Error::Alias { line: 1, .. })));
        assert!(matches!(parse("a: &a 1\n---\nb: *a"), Err(Error::Syntax { line: 3, .. })));
    }
}
