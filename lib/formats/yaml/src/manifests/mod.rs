//! Reads and edits Kubernetes manifests: YAML or JSON, with several documents a file and anchors.
//!
//! [`parse`] reads a file, with kubectl's limits on aliases. [`ResolvedDocument`] reads a document as kubectl
//! does, with aliases and merge keys resolved.
//! [`objects`] returns the [`Object`]s in it, expanding lists, and [`Object::pod_template_path`] locates
//! their pod templates. An [`Editor`] sets scalars and adds keys, and verifies that no other value changed.
//!
//! ```
//! use yaml::manifests::{Editor, ResolvedDocument, objects};
//! let text = "apiVersion: v1\nkind: Pod\nmetadata:\n  name: api   # ours\nspec: {containers: []}\n";
//! let stream = yaml::manifests::parse(text)?;
//! let values = ResolvedDocument::new(&stream.documents[0].root);
//! let pod = &objects(&values)[0];
//! assert_eq!((pod.display_name().as_str(), pod.pod_template_path()), ("Pod api", Some([].as_slice())));
//! let mut editor = Editor::new(&stream);
//! let metadata = values.get(pod.node, "metadata").unwrap();
//! editor.add_entries(metadata, None, &["labels"], &[("app".into(), "api".into())])?;
//! assert_eq!(editor.finish()?, text.replace("# ours\n", "# ours\n  labels:\n    app: api\n"));
//! # Ok::<(), yaml::edit::Error>(())
//! ```

mod aliases;
mod editor;
mod object;
mod protection;
mod values;

pub use aliases::parse;
pub use editor::Editor;
pub use object::{Object, objects};
pub use protection::{edit_protection, is_placeholder};
pub use values::ResolvedDocument;

/// Returns the number of the line with the first `{{`, or `None` if there is none. In text that is not valid
/// YAML, this marks a template that must be rendered to get a manifest.
pub fn first_template_line(text: &str) -> Option<u32> {
    let offset = text.find("{{")?;
    u32::try_from(text[..offset].matches('\n').count() + 1).ok()
}
