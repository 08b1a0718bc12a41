//! Finds the Helm values that a manifest passes to a chart.

use yaml::edit::Node;

use crate::path::{LocatedNode, LookupError, Path, Step, walk};

/// The Helm values of one chart in a manifest.
pub(crate) struct Scope<'n> {
    /// The path of Argo CD's `helm`, or of the values of another manifest.
    pub(crate) path: Path,
    pub(crate) values: Option<LocatedNode<'n>>,
    /// The list of names and values, which override the mapping.
    pub(crate) parameters: Option<LocatedNode<'n>>,
    pub(crate) is_argo_source: bool,
}

impl<'n> Scope<'n> {
    /// Argo CD ignores `values` if there is a `valuesObject`.
    fn from_argo_source(path: &Path, helm: &'n Node) -> Self {
        let locate =
            |key: &str| Some((path.join_key(key), helm.get(key).filter(|node| node.text().is_none())?));
        let values = locate("valuesObject").or_else(|| locate("values"));
        Self { path: path.clone(), values, parameters: locate("parameters"), is_argo_source: true }
    }

    pub(crate) fn has_values(&self) -> bool {
        self.values.is_some() || self.parameters.as_ref().is_some_and(|(_, list)| !list.items().is_empty())
    }

    /// Returns the node that gives the Helm value at `path`, or the reason why it cannot be edited.
    pub(crate) fn find(&self, path: &Path) -> Result<Option<LocatedNode<'n>>, String> {
        let parameter = parameter_path(&path.to_string());
        for (layer, path) in [(&self.parameters, &parameter), (&self.values, path)] {
            let Some((base, node)) = layer else { continue };
            match path.find(node) {
                Ok(node) => return Ok(Some((base.concat(path), node))),
                Err(LookupError::Uneditable(reason)) => return Err(reason),
                Err(LookupError::Missing(..)) => {}
            }
        }
        Ok(None)
    }
}

pub(crate) fn parameter_path(name: &str) -> Path {
    Path(vec![Step::Selector("name".into(), name.into()), Step::Key("value".into())])
}

/// Returns all scopes of a document, also those of applications that a values file lists.
pub(crate) fn all_scopes(root: &Node) -> Vec<Scope<'_>> {
    let mut scopes = Vec::new();
    let values_key = match root.get("kind").and_then(Node::text) {
        Some("HelmRelease") => Some("values"),
        Some("HelmChart" | "HelmChartConfig") => Some("valuesContent"),
        _ => None,
    };
    if let Some((key, node)) = values_key.and_then(|key| Some((key, root.get_path(&["spec", key])?))) {
        let path = Path::default().join_key("spec").join_key(key);
        let values = Some((path.clone(), node));
        scopes.push(Scope { path, values, parameters: None, is_argo_source: false });
    }

    let mut unused_source = None;
    walk(root, &mut Path::default(), &mut |path, node| {
        if has_unused_source(node) {
            unused_source = Some(path.join_key("source").join_key("helm"));
        }
        if path.last_key() == Some("helm") && unused_source.as_ref() != Some(path) {
            scopes.extend(Some(Scope::from_argo_source(path, node)).filter(Scope::has_values));
        }
    });
    scopes
}

/// Returns the scopes of the manifest itself, or of an `.argocd-source-*.yaml` file.
pub(crate) fn own_scopes(root: &Node) -> Vec<Scope<'_>> {
    let has_spec = root.get("spec").is_some();
    if !has_spec && root.get("helm").is_none() {
        return Vec::new();
    }
    let mut scopes = all_scopes(root);
    scopes.retain(|scope| scope.path.starts_with_any(&["spec", "helm"]));
    scopes
}

/// Whether the mapping has a `source` that Argo CD ignores, because it also has `sources`.
pub(crate) fn has_unused_source(node: &Node) -> bool {
    node.get("sources").is_some_and(|sources| !sources.items().is_empty())
        && node.get_path(&["source", "repoURL"]).is_some()
}
