//! Kubernetes objects as people write them: in YAML or JSON, several in a file, with anchors.
//!
//! [`Values`] reads a document as Kubernetes does, aliases followed and merges made. [`objects`]
//! are the objects in it, those of a list one by one, and [`Object::template`] is where their pods
//! are. An [`Editor`] changes texts and adds keys, and proves that nothing else says anything new.
//!
//! ```
//! use manifests::{Editor, Values, objects};
//! use yaml_edit::Stream;
//! let text = "apiVersion: v1\nkind: Pod\nmetadata:\n  name: api   # ours\nspec: {containers: []}\n";
//! let stream = Stream::parse(text)?;
//! let values = Values::of(&stream.documents[0].root);
//! let pod = &objects(&values)[0];
//! assert_eq!((pod.title().as_str(), pod.template()), ("Pod api", Some([].as_slice())));
//! let mut editor = Editor::of(&stream);
//! let metadata = values.get(pod.node, "metadata").unwrap();
//! editor.add(metadata, None, &["labels"], &[("app".into(), "api".into())])?;
//! assert_eq!(editor.finish()?, text.replace("# ours\n", "# ours\n  labels:\n    app: api\n"));
//! # Ok::<(), yaml_edit::Error>(())
//! ```

mod editor;
mod object;
mod protection;
mod values;

pub use editor::Editor;
pub use object::{Object, objects};
pub use protection::{is_placeholder, protection};
pub use values::Values;

/// The line of the first `{{` in a text that is no YAML: a template, of which only what it renders is
/// a manifest. None if there is none.
pub fn template_line(text: &str) -> Option<u32> {
    let at = text.find("{{")?;
    u32::try_from(text[..at].matches('\n').count() + 1).ok()
}
