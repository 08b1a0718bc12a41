//! What a machine answered, saved as files.

use std::path::{Path, PathBuf};

use fault::FaultKind;
use serde_json::Value;

use crate::error::{Error, Result};
use crate::source::Source;

/// No resource is longer.
const LIMIT_BYTES: u64 = 32 << 20;

/// A saved tree: a folder a resource with an `index.json` in it, as the DMTF's tools keep it, or
/// one file a resource, its path in its name.
#[derive(Clone, Debug)]
pub struct Tree {
    root: PathBuf,
    is_flat: bool,
}

impl Tree {
    /// Finds the tree below a folder.
    ///
    /// # Errors
    /// Fails if there is none.
    pub fn open(folder: &Path) -> Result<Self> {
        let is = |root: PathBuf, is_flat| {
            let tree = Self { root, is_flat };
            tree.file("").is_file().then_some(tree)
        };
        is(folder.join("redfish/v1"), false)
            .or_else(|| is(folder.to_owned(), true))
            .or_else(|| is(folder.to_owned(), false))
            .ok_or_else(|| {
                let why = format!("{}: not a saved tree: it has no redfish/v1/index.json", folder.display());
                Error::new("invalid", FaultKind::Invalid, why)
                    .hint("unpack an archive first, or create a tree with --save DIR")
            })
    }

    fn file(&self, path: &str) -> PathBuf {
        if self.is_flat {
            let name = path.replace('/', "_");
            return self.root.join(format!("_redfish_v1{name}.json"));
        }
        self.root.join(path.trim_start_matches('/')).join("index.json")
    }
}

impl Source for Tree {
    fn get(&self, path: &str) -> Result<Value> {
        let absent = || Error::new("absent", FaultKind::Invalid, "not in the saved tree");
        let below = below(path).ok_or_else(absent)?;
        let file = self.file(&below);
        if !file.is_file() {
            return Err(absent());
        }
        let text = files::read(&file, LIMIT_BYTES)
            .map_err(|error| Error::new("local", FaultKind::Invalid, error.to_string()))?;
        parse(&text)
    }
}

/// Keeps everything another source answers, without what is secret.
#[derive(Debug)]
pub struct Saving<'a> {
    source: &'a dyn Source,
    folder: PathBuf,
}

impl<'a> Saving<'a> {
    /// Keeps it below a folder, which is made.
    pub fn new(source: &'a dyn Source, folder: PathBuf) -> Self {
        Self { source, folder }
    }
}

impl Source for Saving<'_> {
    fn get(&self, path: &str) -> Result<Value> {
        let answer = self.source.get(path)?;
        let local = |error: files::Error| Error::new("local", FaultKind::Unavailable, error.to_string());
        if let Some(below) = below(path) {
            let tree = Tree { root: self.folder.join("redfish/v1"), is_flat: false };
            let file = tree.file(&below);
            let folder = file.parent().unwrap_or(&self.folder);
            std::fs::create_dir_all(folder).map_err(|error| {
                Error::new("local", FaultKind::Unavailable, format!("{}: {error}", folder.display()))
            })?;
            let text = format!("{:#}\n", without_secrets(answer.clone()));
            files::replace(&file, text.as_bytes(), &files::Attributes::mode(0o600)).map_err(local)?;
        }
        Ok(answer)
    }
}

/// A path below `/redfish/v1` without what `$expand` adds; a page of a collection has its number
/// in the name. None for what leads elsewhere.
fn below(path: &str) -> Option<String> {
    let (path, query) = path.split_once('?').unwrap_or((path, ""));
    let below = path.strip_prefix("/redfish/v1").filter(|rest| rest.is_empty() || rest.starts_with('/'))?;
    let below = below.trim_end_matches('/');
    let plain = |part: &str| part != ".." && part != "." && !part.contains('\\');
    if !below.split('/').skip(1).all(|part| plain(part) && !part.is_empty()) {
        return None;
    }
    let page: String = query
        .split('&')
        .filter(|part| !part.starts_with("$expand") && !part.is_empty())
        .collect::<Vec<_>>()
        .join("&");
    if page.contains('/') {
        return None;
    }
    Some(if page.is_empty() { below.to_owned() } else { format!("{below}/?{page}") })
}

/// JSON as machines send it: with a mark or a sentence before it. What is cut off is told apart
/// from what is something else.
pub(crate) fn parse(body: &[u8]) -> Result<Value> {
    let text = body.trim_ascii_start();
    let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
    let other = |what: &str| {
        Error::new("protocol", FaultKind::Invalid, format!("it answered with {what}, not with Redfish"))
    };
    if text.starts_with(b"<") {
        return Err(other("a web page"));
    }
    let from = text.iter().position(|&byte| byte == b'{').ok_or_else(|| other("something else"))?;
    serde_json::from_slice(&text[from..]).map_err(|error| {
        if error.is_eof() {
            return Error::new("truncated", FaultKind::Unavailable, "its answer is cut off");
        }
        Error::new("protocol", FaultKind::Invalid, format!("its answer is not JSON: {error}"))
    })
}

/// Fields whose values nobody should post with a report.
const SECRET: [&str; 6] = ["password", "secret", "token", "community", "privatekey", "licensekey"];

fn without_secrets(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let cleaned = fields.into_iter().map(|(name, value)| {
                let lower = name.to_ascii_lowercase();
                let is_text = value.is_string() || value.is_array();
                let secret = is_text && SECRET.iter().any(|word| lower.contains(word));
                (name, if secret { "removed".into() } else { without_secrets(value) })
            });
            Value::Object(cleaned.collect())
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
    fn no_path_leads_out_of_a_tree() {
        assert_eq!(below("/redfish/v1/Chassis/1/?$expand=.($levels=1)").as_deref(), Some("/Chassis/1"));
        assert_eq!(below("/redfish/v1/L/Entries?$skip=50").as_deref(), Some("/L/Entries/?$skip=50"));
        for out in [
            "/redfish/v1/../../etc",
            "/redfish/v10",
            "/etc/passwd",
            "/redfish/v1/a//b",
            "/redfish/v1/a?b=/../c",
        ] {
            assert_eq!(below(out), None, "{out}");
        }
    }

    #[test]
    fn json_is_found_behind_what_stands_before_it() {
        assert_eq!(parse("\u{feff} Copyright. {\"a\": 1}".as_bytes()).unwrap(), json!({"a": 1}));
        for (body, word) in [("<html>", "protocol"), ("hello", "protocol"), ("{\"a\": [1,", "truncated")] {
            assert_eq!(parse(body.as_bytes()).unwrap_err().code, word);
        }
    }

    #[test]
    fn a_saved_tree_has_no_secrets_and_reads_the_same() {
        let folder = tempfile::tempdir().unwrap();
        let (from, to) = (folder.path().join("from"), folder.path().join("to"));
        std::fs::create_dir_all(from.join("redfish/v1")).unwrap();
        std::fs::write(from.join("redfish/v1/index.json"), r#"{"Name":"r","TrapCommunity":"public"}"#)
            .unwrap();
        let tree = Tree::open(&from).unwrap();
        Saving::new(&tree, to.clone()).get("/redfish/v1/").unwrap();
        let saved = Tree::open(&to).unwrap().get("/redfish/v1").unwrap();
        assert_eq!(saved, json!({"Name": "r", "TrapCommunity": "removed"}));
    }
}
