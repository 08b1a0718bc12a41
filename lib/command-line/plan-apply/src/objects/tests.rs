//! Tests of apply and undo against an in-memory server.
use std::collections::BTreeMap;
use std::time::SystemTime;

use cli::{Error, Format};
use file_transaction::objects::{RefusedChange, ServerIdentity};
use serde_json::{Value, json};

use super::*;

/// An in-memory server that adds the field `uid`. The only managed field is `n`.
#[derive(Clone)]
struct FakeServer {
    region: &'static str,
    objects: BTreeMap<String, Value>,
    /// The server becomes unavailable after this many writes.
    writes_left: u32,
    /// Writes to this name are rejected.
    rejected_name: &'static str,
    /// Writes to this name are acknowledged and dropped.
    ignored_name: &'static str,
    is_original: bool,
}

impl ObjectServer for FakeServer {
    fn target(&mut self) -> Result<ServerIdentity> {
        Ok(ServerIdentity::new("region", self.region))
    }

    fn read(&mut self, name: &str) -> Result<Option<Value>> {
        Ok(self.objects.get(name).cloned())
    }

    fn write(&mut self, name: &str, object: &Value) -> Result<()> {
        self.writes_left = self.writes_left.checked_sub(1).ok_or(Error::unavailable("writing", "gone"))?;
        if name != self.ignored_name {
            self.objects.entry(name.into()).insert_entry(object.clone()).get_mut()["uid"] = name.into();
        }
        Ok(())
    }

    fn remove(&mut self, name: &str) -> Result<()> {
        self.objects.remove(name);
        Ok(())
    }

    fn is_up_to_date(&self, live: &Value, desired: &Value) -> bool {
        live["n"] == desired["n"]
    }

    fn merge(
        &self,
        _: &str,
        live: Option<&Value>,
        desired: &Value,
    ) -> std::result::Result<Value, RefusedChange> {
        let mut merged_object = live.unwrap_or(desired).clone();
        merged_object["n"] = desired["n"].clone();
        Ok(merged_object)
    }

    fn skip_reason(&self, name: &str, live: &Value) -> Option<RefusedChange> {
        live.get("owner").map(|owner| RefusedChange {
            name: name.into(),
            reason: owner.to_string(),
            fix: None,
        })
    }

    fn is_original(&mut self, _: &str, _: &Value, _: SystemTime) -> Result<bool> {
        Ok(self.is_original)
    }

    fn apply_batch(&mut self, changes: &[DesiredObject]) -> Result<Vec<RefusedChange>> {
        let DesiredObject { name, object } = &changes[0];
        match object {
            _ if name == self.rejected_name => {
                return Ok(vec![RefusedChange { name: name.clone(), reason: "conflict".into(), fix: None }]);
            }
            Some(object) => self.write(name, object)?,
            None => self.remove(name)?,
        }
        Ok(Vec::new())
    }
}

struct Fixture {
    server: FakeServer,
    journal: JournalArgs,
    out: Out,
    _directory: tempfile::TempDir,
}

fn initial_objects() -> BTreeMap<String, Value> {
    let objects =
        [("a", json!({"n": 0, "note": "keep", "uid": "a"})), ("old", json!({"n": 5, "uid": "old"}))];
    objects.map(|(name, object)| (name.to_owned(), object)).into()
}

fn document() -> Vec<DesiredObject> {
    let desired_object = |name: &str, object| DesiredObject { name: name.into(), object };
    vec![
        desired_object("a", Some(json!({"n": 1}))),
        desired_object("b", Some(json!({"n": [1, 2]}))),
        desired_object("old", None),
    ]
}

impl Fixture {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let server = FakeServer {
            region: "north",
            objects: initial_objects(),
            writes_left: 99,
            rejected_name: "",
            ignored_name: "",
            is_original: true,
        };
        let journal = JournalArgs { file: Some(directory.path().join("undo/objects.json")) };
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
        let objects_before = self.server.objects.clone();
        assert_eq!(self.undo(), Answer::No);
        assert_eq!(self.server.objects, objects_before);
    }
}

#[test]
fn interrupted_apply_is_resumed_and_undone_as_one() {
    let mut fixture = Fixture::new();
    fixture.server.writes_left = 1;
    assert!(fixture.apply().is_err());
    fixture.server.writes_left = 99;
    assert_eq!(fixture.apply().unwrap(), Answer::Yes);
    assert_eq!(plan("t", &mut fixture.server, &document(), &mut fixture.out).unwrap(), Answer::Yes);
    assert_eq!(fixture.undo(), Answer::Yes);
    assert_eq!(fixture.server.objects, initial_objects());
}

#[test]
fn interrupted_apply_survives_an_apply_to_another_target() {
    let mut fixture = Fixture::new();
    let south_server = FakeServer { region: "south", objects: BTreeMap::new(), ..fixture.server.clone() };
    fixture.server.writes_left = 1;
    assert!(fixture.apply().is_err());

    let north_server = std::mem::replace(&mut fixture.server, south_server);
    fixture.apply().unwrap();
    assert_eq!(fixture.undo(), Answer::Yes);
    assert!(fixture.server.objects.is_empty(), "nothing of the other target is restored here");
    fixture.server = FakeServer { writes_left: 99, ..north_server };
    fixture.apply().unwrap();
    assert_eq!(fixture.undo(), Answer::Yes);
    assert_eq!(fixture.server.objects, initial_objects());
}

#[test]
fn foreign_and_rejected_objects_stay_and_the_answer_is_no() {
    let mut fixture = Fixture::new();
    fixture.edit("a", "owner", json!("another team"));
    fixture.server.rejected_name = "b";
    assert_eq!(fixture.apply().unwrap(), Answer::No);
    assert_eq!(fixture.server.objects.keys().collect::<Vec<_>>(), ["a"]);
    assert_eq!(fixture.server.objects["a"]["n"], 0);
    assert_eq!(plan("t", &mut fixture.server, &document(), &mut fixture.out).unwrap(), Answer::No);
    assert_eq!(check("t", &mut fixture.server, &document(), &mut fixture.out).unwrap(), Answer::No);
}

#[test]
fn apply_without_changes_keeps_the_previous_journal() {
    let mut fixture = Fixture::new();
    fixture.server.rejected_name = "b";
    for _ in 0..2 {
        assert_eq!(fixture.apply().unwrap(), Answer::No);
    }
    assert_eq!(fixture.undo(), Answer::Yes);
    assert_eq!(fixture.server.objects, initial_objects());
}

#[test]
fn acknowledged_but_dropped_write_is_not_a_success() {
    let mut fixture = Fixture::new();
    fixture.server.ignored_name = "a";
    assert_eq!(fixture.apply().unwrap(), Answer::No);
}

#[test]
fn undo_refuses_after_an_edit_of_a_managed_field() {
    let mut fixture = Fixture::new();
    fixture.apply().unwrap();
    fixture.edit("a", "n", json!(7));
    fixture.assert_undo_refuses();
}

#[test]
fn undo_keeps_fields_that_were_added_since() {
    let mut fixture = Fixture::new();
    fixture.apply().unwrap();
    fixture.edit("a", "note", json!({"by": "hand"}));
    assert_eq!(fixture.undo(), Answer::Yes);
    assert_eq!(fixture.server.objects["a"], json!({"n": 0, "note": {"by": "hand"}, "uid": "a"}));
}

#[test]
fn undo_does_not_delete_an_object_that_has_gained_foreign_fields() {
    let mut fixture = Fixture::new();
    fixture.apply().unwrap();
    fixture.edit("b", "note", json!("by hand"));
    fixture.assert_undo_refuses();
}

#[test]
fn undo_refuses_an_identical_copy_on_another_target() {
    let mut fixture = Fixture::new();
    fixture.apply().unwrap();
    fixture.server.region = "south";
    fixture.assert_undo_refuses();
}

#[test]
fn journal_without_a_target_is_undone_only_on_the_original_objects() {
    let mut fixture = Fixture::new();
    fixture.apply().unwrap();
    let operations = json!([{"name": "b", "before": null, "after": {"n": [1, 2]}}]);
    let journal = json!({"version": 1, "done": true, "moves": operations});
    std::fs::write(fixture.journal.path("t"), journal.to_string()).unwrap();
    fixture.server.is_original = false;
    fixture.assert_undo_refuses();
    fixture.server.is_original = true;
    assert_eq!(fixture.undo(), Answer::Yes);
    assert!(!fixture.server.objects.contains_key("b"));
}

#[test]
fn targets_match_on_the_attributes_that_both_have() {
    let full_identity = ServerIdentity::new("account", "1").with("region", "north");
    assert!(full_identity.matches(&ServerIdentity::new("region", "north")));
    assert!(!full_identity.matches(&ServerIdentity::new("account", "2").with("region", "north")));
    assert!(!full_identity.matches(&ServerIdentity::new("url", "https://a")));
}
