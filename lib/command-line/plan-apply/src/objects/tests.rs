use std::collections::BTreeMap;

use cli::{Answer, Error, Format, Out};
use serde_json::json;

use super::*;

/// An in-memory server that adds the field `uid`. The only managed field is `n`.
#[derive(Clone)]
struct Server {
    region: &'static str,
    objects: BTreeMap<String, Value>,
    /// The server becomes unavailable after this many writes.
    writes_left: u32,
    /// Writes to this name are rejected.
    rejected: &'static str,
    /// Writes to this name are acknowledged and dropped.
    ignored: &'static str,
    is_original: bool,
}

impl Objects for Server {
    fn target(&mut self) -> Result<Target> {
        Ok(Target::new("region", self.region))
    }

    fn read(&mut self, name: &str) -> Result<Option<Value>> {
        Ok(self.objects.get(name).cloned())
    }

    fn write(&mut self, name: &str, object: &Value) -> Result<()> {
        self.writes_left = self.writes_left.checked_sub(1).ok_or(Error::unavailable("writing", "gone"))?;
        if name != self.ignored {
            self.objects.entry(name.into()).insert_entry(object.clone()).get_mut()["uid"] = name.into();
        }
        Ok(())
    }

    fn remove(&mut self, name: &str) -> Result<()> {
        self.objects.remove(name);
        Ok(())
    }

    fn same(&self, live: &Value, wanted: &Value) -> bool {
        live["n"] == wanted["n"]
    }

    fn merged(&self, _: &str, live: Option<&Value>, wanted: &Value) -> std::result::Result<Value, Refused> {
        let mut merged = live.unwrap_or(wanted).clone();
        merged["n"] = wanted["n"].clone();
        Ok(merged)
    }

    fn spared(&self, name: &str, live: &Value) -> Option<Refused> {
        live.get("owner").map(|owner| Refused { name: name.into(), by: owner.to_string(), fix: None })
    }

    fn is_original(&mut self, _: &str, _: &Value, _: SystemTime) -> Result<bool> {
        Ok(self.is_original)
    }

    fn make(&mut self, changes: &[Wanted]) -> Result<Vec<Refused>> {
        let Wanted { name, object } = &changes[0];
        match object {
            _ if name == self.rejected => {
                return Ok(vec![Refused { name: name.clone(), by: "conflict".into(), fix: None }]);
            }
            Some(object) => self.write(name, object)?,
            None => self.remove(name)?,
        }
        Ok(Vec::new())
    }
}

struct Fixture {
    server: Server,
    journal: Journal,
    out: Out,
    _directory: tempfile::TempDir,
}

fn initial() -> BTreeMap<String, Value> {
    let objects =
        [("a", json!({"n": 0, "note": "keep", "uid": "a"})), ("old", json!({"n": 5, "uid": "old"}))];
    objects.map(|(name, object)| (name.to_owned(), object)).into()
}

fn document() -> Vec<Wanted> {
    let one = |name: &str, object| Wanted { name: name.into(), object };
    vec![one("a", Some(json!({"n": 1}))), one("b", Some(json!({"n": [1, 2]}))), one("old", None)]
}

impl Fixture {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let server = Server {
            region: "north",
            objects: initial(),
            writes_left: 99,
            rejected: "",
            ignored: "",
            is_original: true,
        };
        let journal = Journal { file: Some(directory.path().join("undo/objects.json")) };
        Self { server, journal, out: Out::new(Format::Json), _directory: directory }
    }

    fn apply(&mut self) -> Result {
        apply("t", &mut self.server, &document(), &self.journal, &mut self.out)
    }

    fn undo(&mut self) -> Answer {
        undo("t", &mut self.server, &self.journal, &mut self.out).unwrap()
    }

    fn edit(&mut self, name: &str, field: &str, value: Value) {
        self.server.objects.get_mut(name).unwrap()[field] = value;
    }

    fn assert_undo_refuses(&mut self) {
        let before = self.server.objects.clone();
        assert_eq!(self.undo(), Answer::No);
        assert_eq!(self.server.objects, before);
    }
}

#[test]
fn an_interrupted_apply_is_resumed_and_undone_as_one() {
    let mut it = Fixture::new();
    it.server.writes_left = 1;
    assert!(it.apply().is_err());
    it.server.writes_left = 99;
    assert_eq!(it.apply().unwrap(), Answer::Yes);
    assert_eq!(plan("t", &mut it.server, &document(), &mut it.out).unwrap(), Answer::Yes);
    assert_eq!(it.undo(), Answer::Yes);
    assert_eq!(it.server.objects, initial());
}

#[test]
fn an_interrupted_apply_survives_an_apply_to_another_target() {
    let mut it = Fixture::new();
    let south = Server { region: "south", objects: BTreeMap::new(), ..it.server.clone() };
    it.server.writes_left = 1;
    assert!(it.apply().is_err());
    let north = std::mem::replace(&mut it.server, south);
    it.apply().unwrap();
    assert_eq!(it.undo(), Answer::Yes);
    assert!(it.server.objects.is_empty(), "nothing of the other target is restored here");
    it.server = Server { writes_left: 99, ..north };
    it.apply().unwrap();
    assert_eq!(it.undo(), Answer::Yes);
    assert_eq!(it.server.objects, initial());
}

#[test]
fn foreign_and_rejected_objects_stay_and_the_answer_is_no() {
    let mut it = Fixture::new();
    it.edit("a", "owner", json!("another team"));
    it.server.rejected = "b";
    assert_eq!(it.apply().unwrap(), Answer::No);
    assert_eq!(it.server.objects.keys().collect::<Vec<_>>(), ["a"]);
    assert_eq!(it.server.objects["a"]["n"], 0);
    assert_eq!(plan("t", &mut it.server, &document(), &mut it.out).unwrap(), Answer::No);
    assert_eq!(check("t", &mut it.server, &document(), &mut it.out).unwrap(), Answer::No);
}

#[test]
fn an_apply_that_changes_nothing_keeps_the_previous_journal() {
    let mut it = Fixture::new();
    it.server.rejected = "b";
    for _ in 0..2 {
        assert_eq!(it.apply().unwrap(), Answer::No);
    }
    assert_eq!(it.undo(), Answer::Yes);
    assert_eq!(it.server.objects, initial());
}

#[test]
fn a_write_that_is_acknowledged_and_dropped_is_not_a_success() {
    let mut it = Fixture::new();
    it.server.ignored = "a";
    assert_eq!(it.apply().unwrap(), Answer::No);
}

#[test]
fn undo_refuses_after_an_edit_of_a_managed_field() {
    let mut it = Fixture::new();
    it.apply().unwrap();
    it.edit("a", "n", json!(7));
    it.assert_undo_refuses();
}

#[test]
fn undo_keeps_fields_that_were_added_since() {
    let mut it = Fixture::new();
    it.apply().unwrap();
    it.edit("a", "note", json!({"by": "hand"}));
    assert_eq!(it.undo(), Answer::Yes);
    assert_eq!(it.server.objects["a"], json!({"n": 0, "note": {"by": "hand"}, "uid": "a"}));
}

#[test]
fn undo_does_not_delete_an_object_that_has_gained_foreign_fields() {
    let mut it = Fixture::new();
    it.apply().unwrap();
    it.edit("b", "note", json!("by hand"));
    it.assert_undo_refuses();
}

#[test]
fn undo_refuses_an_identical_copy_on_another_target() {
    let mut it = Fixture::new();
    it.apply().unwrap();
    it.server.region = "south";
    it.assert_undo_refuses();
}

#[test]
fn a_journal_without_a_target_is_undone_only_on_the_original_objects() {
    let mut it = Fixture::new();
    it.apply().unwrap();
    let moves = json!([{"name": "b", "before": null, "after": {"n": [1, 2]}}]);
    let journal = json!({"version": 1, "done": true, "moves": moves});
    std::fs::write(it.journal.path("t"), journal.to_string()).unwrap();
    it.server.is_original = false;
    it.assert_undo_refuses();
    it.server.is_original = true;
    assert_eq!(it.undo(), Answer::Yes);
    assert!(!it.server.objects.contains_key("b"));
}

#[test]
fn targets_match_on_the_attributes_that_both_have() {
    let full = Target::new("account", "1").with("region", "north");
    assert!(full.matches(&Target::new("region", "north")));
    assert!(!full.matches(&Target::new("account", "2").with("region", "north")));
    assert!(!full.matches(&Target::new("url", "https://a")));
}
