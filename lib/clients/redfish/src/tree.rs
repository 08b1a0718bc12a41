//! Reads and writes Redfish responses as a tree of files, and parses response bodies.

use std::path::{Path, PathBuf};

use fault::FaultKind;
use serde_json::Value;

use crate::error::{Error, Result};
use crate::source::Source;

const MAX_RESOURCE_BYTES: u64 = 32 << 20;

/// Saved responses on disk, in one of two layouts: a directory with an `index.json` per resource, as the
/// DMTF's tools write it, or one file per resource with the path in its name.
#[derive(Clone, Debug)]
pub struct SavedTree {
    root: PathBuf,
    is_flat: bool,
}

impl SavedTree {
    /// Opens the tree in a directory and detects its layout.
    ///
    /// # Errors
    /// Fails if the directory contains no saved tree.
    pub fn open(dir: &Path) -> Result<Self> {
        let try_layout = |root: PathBuf, is_flat| {
            let tree = Self { root, is_flat };
            if tree.file_path("").is_file() { Some(tree) } else { None }
        };

        try_layout(dir.join("redfish/v1"), false)
            .or_else(|| try_layout(dir.to_owned(), true))
            .or_else(|| try_layout(dir.to_owned(), false))
            .ok_or_else(|| {
                let message = format!("{}: not a saved tree: it has no redfish/v1/index.json", dir.display());
                Error::new("invalid", FaultKind::Invalid, message)
                    .hint("unpack an archive first, or create a tree with --save DIR")
            })
    }

    fn file_path(&self, path: &str) -> PathBuf {
        if self.is_flat {
            let name = path.replace('/', "_");
            return self.root.join(format!("_redfish_v1{name}.json"));
        }
        self.root.join(path.trim_start_matches('/')).join("index.json")
    }
}

impl Source for SavedTree {
    fn get(&self, path: &str) -> Result<Value> {
        let absent_error = || Error::new("absent", FaultKind::Invalid, "not in the saved tree");
        let tree_path = relative_path(path).ok_or_else(absent_error)?;
        let file = self.file_path(&tree_path);
        if !file.is_file() {
            return Err(absent_error());
        }
        let file_bytes = files::read(&file, MAX_RESOURCE_BYTES)
            .map_err(|error| Error::new("local", FaultKind::Invalid, error.to_string()))?;
        parse_body(&file_bytes)
    }
}

/// A source that saves every response of another source to disk, with secrets removed.
#[derive(Debug)]
pub struct RecordingSource<'a> {
    source: &'a dyn Source,
    dir: PathBuf,
}

impl<'a> RecordingSource<'a> {
    /// Saves the responses of `source` below `dir`, which is created if necessary.
    pub fn new(source: &'a dyn Source, dir: PathBuf) -> Self {
        Self { source, dir }
    }
}

impl Source for RecordingSource<'_> {
    fn get(&self, path: &str) -> Result<Value> {
        let response = self.source.get(path)?;
        let write_error =
            |error: files::Error| Error::new("local", FaultKind::Unavailable, error.to_string());
        if let Some(relative) = relative_path(path) {
            let tree = SavedTree { root: self.dir.join("redfish/v1"), is_flat: false };
            let file = tree.file_path(&relative);
            let parent = file.parent().unwrap_or(&self.dir);
            std::fs::create_dir_all(parent).map_err(|error| {
                Error::new("local", FaultKind::Unavailable, format!("{}: {error}", parent.display()))
            })?;
            let response_json = format!("{:#}\n", without_secrets(response.clone()));
            files::replace(&file, response_json.as_bytes(), &files::Attributes::mode(0o600))
                .map_err(write_error)?;
        }

        Ok(response)
    }
}

/// Returns a request path relative to `/redfish/v1`, without `$expand` but with any paging query. Returns
/// `None` for a path that would leave the tree.
fn relative_path(path: &str) -> Option<String> {
    let (path, query) = path.split_once('?').unwrap_or((path, ""));
    let tree_path =
        path.strip_prefix("/redfish/v1").filter(|rest| rest.is_empty() || rest.starts_with('/'))?;
    let tree_path = tree_path.trim_end_matches('/');
    let is_safe = |segment: &str| segment != ".." && segment != "." && !segment.contains('\\');
    if !tree_path.split('/').skip(1).all(|segment| is_safe(segment) && !segment.is_empty()) {
        return None;
    }

    let page_query: String = query
        .split('&')
        .filter(|parameter| !parameter.starts_with("$expand") && !parameter.is_empty())
        .collect::<Vec<_>>()
        .join("&");
    if page_query.contains('/') {
        return None;
    }
    Some(if page_query.is_empty() { tree_path.to_owned() } else { format!("{tree_path}/?{page_query}") })
}

/// Parses a response body, skipping a byte order mark or text before the JSON. Truncated JSON and other
/// content give different errors.
pub(crate) fn parse_body(body: &[u8]) -> Result<Value> {
    let json_bytes = body.trim_ascii_start();
    let json_bytes = json_bytes.trim_prefix("\u{feff}".as_bytes());
    let not_redfish = |content: &str| {
        Error::new("protocol", FaultKind::Invalid, format!("it answered with {content}, not with Redfish"))
    };
    if json_bytes.starts_with(b"<") {
        return Err(not_redfish("a web page"));
    }

    let start =
        json_bytes.iter().position(|&byte| byte == b'{').ok_or_else(|| not_redfish("something else"))?;
    serde_json::from_slice(&json_bytes[start..]).map_err(|error| {
        if error.is_eof() {
            return Error::new("truncated", FaultKind::Unavailable, "its answer is cut off");
        }
        Error::new("protocol", FaultKind::Invalid, format!("its answer is not JSON: {error}"))
    })
}

/// A field whose name contains one of these words is redacted, so that saved trees can be shared.
const SECRET_KEYWORDS: [&str; 6] = ["password", "secret", "token", "community", "privatekey", "licensekey"];

fn without_secrets(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let redacted_fields = fields.into_iter().map(|(name, value)| {
                let lowercase_name = name.to_ascii_lowercase();
                let is_text = value.is_string() || value.is_array();
                let is_secret =
                    is_text && SECRET_KEYWORDS.iter().any(|keyword| lowercase_name.contains(keyword));
                (name, if is_secret { "removed".into() } else { without_secrets(value) })
            });
            Value::Object(redacted_fields.collect())
        }
        Value::Array(items) => items.into_iter().map(without_secrets).collect(),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn rejects_paths_that_leave_the_tree() {
        assert_eq!(
            relative_path("/redfish/v1/Chassis/1/?$expand=.($levels=1)").as_deref(),
            Some("/Chassis/1")
        );
        assert_eq!(relative_path("/redfish/v1/L/Entries?$skip=50").as_deref(), Some("/L/Entries/?$skip=50"));

        for path in [
            "/redfish/v1/../../etc",
            "/redfish/v10",
            "/etc/passwd",
            "/redfish/v1/a//b",
            "/redfish/v1/a?b=/../c",
        ] {
            assert_eq!(relative_path(path), None, "{path}");
        }
    }

    #[test]
    fn skips_text_before_the_json() {
        assert_eq!(parse_body("\u{feff} Copyright. {\"a\": 1}".as_bytes()).unwrap(), json!({"a": 1}));
        for (body, code) in [("<html>", "protocol"), ("hello", "protocol"), ("{\"a\": [1,", "truncated")] {
            assert_eq!(parse_body(body.as_bytes()).unwrap_err().code, code);
        }
    }

    #[test]
    fn a_saved_tree_round_trips_without_secrets() {
        let dir = tempfile::tempdir().unwrap();
        let source_dir = dir.path().join("from");
        let target_dir = dir.path().join("to");
        std::fs::create_dir_all(source_dir.join("redfish/v1")).unwrap();
        std::fs::write(source_dir.join("redfish/v1/index.json"), r#"{"Name":"r","TrapCommunity":"public"}"#)
            .unwrap();
        let tree = SavedTree::open(&source_dir).unwrap();
        RecordingSource::new(&tree, target_dir.clone()).get("/redfish/v1/").unwrap();
        let saved_resource = SavedTree::open(&target_dir).unwrap().get("/redfish/v1").unwrap();
        assert_eq!(saved_resource, json!({"Name": "r", "TrapCommunity": "removed"}));
    }
}
