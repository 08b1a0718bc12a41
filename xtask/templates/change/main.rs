//! Keeps a server's objects as a document says.
//!
//! Reads a map of names and objects, null for one that should not be there,
//! and compares it with what the server has under `/objects`. Replace this
//! with what the command is for: its summary, the idea, and examples, which
//! are run as tests.
//!
//! ```console
//! $ echo '{"a": {"size": 3}}' | {{tool}} plan --url http://127.0.0.1:1 --tries 1 || echo "status $?"
//! {{tool}}: asking http://127.0.0.1:1/objects/a: connection refused
//! status 3
//! ```
//!
//! `plan` shows what would change, `apply` changes it, `undo` takes the last
//! apply back:
//!
//! ```sh
//! $ {{tool}} apply --url https://host.lan:8443 objects.json
//! ```

use std::collections::BTreeMap;
use std::process::ExitCode;

use plan_apply::{Objects, Refused, Target, Verb, Wanted};
use clap::Parser;
use cli::{Context, Input, Out};
use http_options::{Server, Site, url_part};
use serde_json::Value;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    verb: Verb<Server>,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    args.verb.run(env!("CARGO_PKG_NAME"), out, |server, look| server.site(look).map(Store), wanted)
}

fn wanted(file: &Input) -> cli::Result<Vec<Wanted>> {
    let text = file.read_text(1 << 20)?;
    let objects: BTreeMap<String, Option<Value>> =
        serde_json::from_str(&text).invalid(format!("reading {file}"))?;
    Ok(objects.into_iter().map(|(name, object)| Wanted { name, object }).collect())
}

/// The server's objects.
struct Store(Site);

fn path(name: &str) -> String {
    format!("/objects/{}", url_part(name, ""))
}

impl Objects for Store {
    fn target(&mut self) -> cli::Result<Target> {
        Ok(Target::new("url", self.0.at("/objects")))
    }

    /// The document owns every field except `uid`, which the server adds.
    fn same(&self, live: &Value, wanted: &Value) -> bool {
        let managed = |object: &Value| {
            let mut object = object.clone();
            object.as_object_mut().map(|fields| fields.remove("uid"));
            object
        };
        managed(live) == managed(wanted)
    }

    fn spared(&self, name: &str, live: &Value) -> Option<Refused> {
        let owner = live.get("owner")?;
        Some(Refused { name: name.to_owned(), by: format!("it belongs to {owner}"), fix: None })
    }

    fn read(&mut self, name: &str) -> cli::Result<Option<Value>> {
        self.0.find(&path(name))
    }

    fn write(&mut self, name: &str, object: &Value) -> cli::Result<()> {
        self.0.put(&path(name), object)
    }

    fn remove(&mut self, name: &str) -> cli::Result<()> {
        self.0.delete(&path(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_one_step_of_the_path_whatever_is_in_it() {
        assert_eq!(path("a/../b"), "/objects/a%2F..%2Fb");
    }
}
