//! Sets the values that Flux's comments mark for an image policy.

use cli::Error;
use oci::Reference;
use yaml::edit::{Node, Stream};

use crate::edit::Editor;
use crate::path::{Path, walk};

/// A value of `--policy`.
#[derive(Clone, Debug)]
pub(crate) struct Policy {
    /// `NAMESPACE:NAME` of the policy.
    pub(crate) name: String,
    /// The image as it was given. Flux does not normalize it, so `nginx` stays `nginx`.
    pub(crate) image: String,
}

impl Policy {
    /// Sets the marked values, and returns whether the file has any.
    pub(crate) fn apply(&self, editor: &mut Editor) -> cli::Result<bool> {
        let (name, tag, digest) = Reference::split(&self.image);
        let stream = editor.stream;
        let mut is_matched = false;
        for document in &stream.documents {
            for (path, node, field) in find_marked(stream, &document.root, &self.name) {
                let new_value = match field {
                    MarkerField::Reference => &self.image,
                    MarkerField::Name => name,
                    MarkerField::Tag => tag.ok_or_else(|| {
                        let reason = format!("{path} needs a tag, and {} has none", self.image);
                        Error::invalid(editor.error_context(), reason)
                    })?,
                    MarkerField::Digest => digest.unwrap_or_default(),
                };
                editor.set_string(&path, node, new_value)?;
                is_matched = true;
            }
        }

        Ok(is_matched)
    }
}

/// The part of an image reference that a Flux marker comment assigns to a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MarkerField {
    Reference,
    Name,
    Tag,
    Digest,
}

/// Finds every value that a Flux image automation marker assigns to this policy.
fn find_marked<'n>(stream: &Stream, root: &'n Node, policy: &str) -> Vec<(Path, &'n Node, MarkerField)> {
    let mut marked_values = Vec::new();
    walk(root, &mut Path(Vec::new()), &mut |path, node| {
        if node.text().is_none() {
            return;
        }
        let line_end = stream.line_range(node.line).end;
        let rest_of_line = stream.text.get(node.range.end..line_end).unwrap_or_default();
        marked_values.extend(parse_marker(rest_of_line, policy).map(|part| (path.clone(), node, part)));
    });
    marked_values
}

/// Parses a Flux marker for `policy`: `# {"$imagepolicy": "NAMESPACE:NAME[:tag|:name|:digest]"}`.
fn parse_marker(comment: &str, policy: &str) -> Option<MarkerField> {
    let (_, rest) = comment.trim_start().strip_prefix('#')?.split_once("\"$imagepolicy\"")?;
    let marker = rest.trim_start().strip_prefix(':')?.trim_start().strip_prefix('"')?.split('"').next()?;
    match marker.strip_prefix(policy)? {
        "" => Some(MarkerField::Reference),
        ":name" => Some(MarkerField::Name),
        ":tag" => Some(MarkerField::Tag),
        ":digest" => Some(MarkerField::Digest),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_marker_belongs_to_its_own_policy() {
        let marked_yaml = "a: x:1 # {\"$imagepolicy\": \"f:api\"}\nb: \"1\" # {\"$imagepolicy\": \"f:api:tag\"}\nc: 1 # {\"$imagepolicy\": \"f:api2:tag\"}\n";
        let stream = Stream::parse(marked_yaml).unwrap();
        let marked_values = find_marked(&stream, &stream.documents[0].root, "f:api");
        let marked_values: Vec<_> =
            marked_values.iter().map(|(path, _, part)| (path.to_string(), *part)).collect();
        assert_eq!(
            marked_values,
            [("a".to_owned(), MarkerField::Reference), ("b".to_owned(), MarkerField::Tag)]
        );
    }
}
