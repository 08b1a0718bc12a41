//! Applies `--set` and `--set-literal`.

use cli::Error;
use yaml::edit::{Node, Style, Value};

use crate::document::Documents;
use crate::edit::Editor;
use crate::file::EditedFile;
use crate::path::{LocatedNode, LookupError, Path, escape_key};
use crate::{readers, scope, unset};

/// A value of `--set` or `--set-literal`.
#[derive(Clone, Debug)]
pub(crate) struct Assignment {
    pub(crate) path: Path,
    pub(crate) new_value: String,
    /// Whether the text is accepted even if it looks incomplete.
    pub(crate) is_literal: bool,
}

impl Assignment {
    /// Refuses a text that is the likely result of an unset variable. `old` is the value that it replaces.
    pub(crate) fn check(&self, old: Option<&str>) -> cli::Result<()> {
        let Self { path, new_value, is_literal } = self;
        if *is_literal {
            return Ok(());
        }

        let reason = match new_value.trim() {
            "" if !unset::selects_release(path, old) => return Ok(()),
            "" => "the value is empty".to_owned(),
            _ if unset::lacks_part(path, old, new_value) => format!("`{new_value}` is incomplete"),
            _ => return Ok(()),
        };
        Err(Error::invalid(format!("reading --set {path}"), format!("{reason}: is a variable unset?"))
            .hint(format!("if you mean it, use --set-literal {path}={new_value}")))
    }

    /// Warns about an empty value that [`Self::check`] has accepted.
    pub(crate) fn warn_if_empty(&self) {
        let Self { path, new_value, is_literal } = self;
        if !is_literal && new_value.trim().is_empty() {
            let message = format!("the value of {path} is empty: is a variable unset?");
            cli::warn_with_hint(message, format!("if you mean it, use --set-literal {path}={new_value}"));
        }
    }

    /// Returns the value as Helm's templates print it, if that differs: Helm reads numbers as floats, so 20260131
    /// becomes 2.0260131e+07.
    pub(crate) fn exponent_form(&self) -> Option<String> {
        let digits = self.new_value.parse::<u64>().ok()?.to_string();
        let (first, rest) = digits.split_at(1);
        let mantissa = format!("{first}.{rest}");
        let mantissa = mantissa.trim_end_matches('0').trim_end_matches('.');
        if rest.len() >= 6 { Some(format!("{mantissa}e+{:02}", rest.len())) } else { None }
    }

    /// Sets the value in each document that has it, and returns whether any has.
    pub(crate) fn apply(
        &self,
        editor: &mut Editor,
        documents: &Documents,
        options: SetOptions,
    ) -> cli::Result<bool> {
        let is_string =
            options.as_string || unset::is_identifier_key(&self.path) && self.exponent_form().is_some();
        let mut is_matched = false;
        for root in documents.roots() {
            let nodes = self.find(root).map_err(|reason| {
                Error::invalid(editor.error_context(), format!("{}: {reason}", self.path))
            })?;
            if nodes.len() > 1 && !options.all_sources {
                let paths: Vec<_> = nodes.iter().map(|(path, _)| path.to_string()).collect();
                let reason = format!("ambiguous: {} sources have {}", nodes.len(), self.path);
                return Err(Error::invalid(editor.error_context(), reason)
                    .hint(format!("use --all for all, or --set for one of them: {}", paths.join(", "))));
            }

            for (_, node) in nodes {
                self.check(node.text())?;
                if is_string {
                    editor.set_string(&self.path, node, &self.new_value)?;
                } else {
                    editor.set_preserving_type(&self.path, node, &self.new_value)?;
                }
                is_matched = true;
            }
        }

        Ok(is_matched)
    }

    /// Returns the value at the path in the document, or else in the Helm values of each of its sources.
    fn find<'n>(&self, root: &'n Node) -> Result<Vec<LocatedNode<'n>>, String> {
        match self.path.find(root) {
            Ok(node) => Ok(vec![(self.path.clone(), node)]),
            Err(LookupError::Uneditable(reason)) => Err(reason),
            Err(LookupError::Missing(..)) => scope::own_scopes(root)
                .iter()
                .filter_map(|scope| scope.find(&self.path).transpose())
                .collect(),
        }
    }

    /// Adds the key to the file's first document. In an Argo CD application, a Helm value is added to the values of
    /// its only source that has any.
    pub(crate) fn create(&self, file: &mut EditedFile) -> cli::Result<()> {
        let Self { path, new_value, .. } = self;
        file.is_matched = true;
        file.edit(|editor, documents| {
            let Some(root) = documents.roots().next() else { return editor.create(None, path, new_value) };
            // `kind` is set if the document keeps its values below `spec`, and the path would add a key beside that.
            let kind = readers::rejects_top_level_key(root, path);
            let mut scopes = scope::own_scopes(root);
            let is_helm_value =
                kind.is_some() || root.get("kind").is_none() && !path.starts_with_any(&["helm", "kustomize"]);
            scopes.retain(|scope| is_helm_value && scope.is_argo_source && scope.has_values());

            let reason = match (scopes.as_slice(), kind) {
                ([scope], _) => return editor.create_in_scope(root, scope, path, new_value),
                (_, None) => return editor.create(Some(root), path, new_value),
                ([], Some(kind)) => format!("the kind {kind} has no such key"),
                _ => "several sources have Helm values".to_owned(),
            };
            Err(Error::invalid(
                editor.error_context(),
                format!("{path}: {reason}: give the full path, from spec on"),
            ))
        })
    }

    /// Describes what the file has in place of the missing key.
    pub(crate) fn describe_missing(&self, file: &EditedFile) -> cli::Result<String> {
        Ok(match file.parse()?.roots().next().map(|root| self.path.find(root)) {
            Some(Err(LookupError::Missing(_, node))) => describe_content(node),
            _ => "the file is empty".to_owned(),
        })
    }
}

#[derive(Clone, Copy)]
pub(crate) struct SetOptions {
    /// Whether to change every source of an application, instead of requiring exactly one.
    pub(crate) all_sources: bool,
    /// Whether to quote a number.
    pub(crate) as_string: bool,
}

/// Describes the content of a node in which a key was not found, for the error message.
fn describe_content(node: &Node) -> String {
    match &node.value {
        Value::Map(entries) if !entries.is_empty() => {
            let keys: Vec<_> =
                entries.iter().filter_map(|(key, _)| key.text()).take(12).map(escape_key).collect();
            format!("there are: {}", keys.join(", "))
        }
        Value::List(items) => format!("it is a list of {}", items.len()),
        Value::Scalar(_, Style::Block) => "it is a text of several lines".to_owned(),
        _ => "it has no keys".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_from_a_million_on_have_an_exponent_form() {
        let form = |text: &str| {
            Assignment { path: Path::default(), new_value: text.into(), is_literal: false }.exponent_form()
        };
        assert_eq!(form("20260131").as_deref(), Some("2.0260131e+07"));
        assert_eq!(form("1000000").as_deref(), Some("1e+06"));
        assert_eq!([form("999999"), form("v1")], [None, None]);
    }
}
