use std::collections::BTreeSet;

use plan_apply::is_superset;

use super::*;
use crate::{document, render};

const TEXT: &str = "version: 1\nname: a\nviews: {l: l-*}\nsearches: {e: {title: E}}\ndashboards:\n  d:\n    title: D\n    about: All of it.\n    \
    panels:\n    - {show: number, title: N}\n    - {show: count, title: C, by: f}\n    - {show: top, title: T, by: f}\n    - {show: lines, search: e}\n";

fn rendered() -> Vec<Value> {
    render::objects(&document::parse(TEXT).unwrap(), None)
}

fn dashboard() -> Value {
    rendered().pop().unwrap()
}

/// What Kibana 8 makes of a dashboard when it takes it: other names of references and panels, and more about each.
fn taken(object: &Value) -> Value {
    let mut object = unpacked(packed(object));
    object["typeMigrationVersion"] = "10.2.0".into();
    let panels = object["attributes"]["panelsJSON"].as_array_mut().unwrap();
    for (n, panel) in panels.iter_mut().enumerate() {
        panel["type"] = "visualization".into();
        panel["embeddableConfig"] = json!({"enhancements": {}});
        panel["panelRefName"] = format!("panel_{n}").into();
    }
    for (n, reference) in object["references"].as_array_mut().unwrap().iter_mut().enumerate() {
        reference["name"] = format!("{n}:panel_{n}").into();
    }
    object
}

#[test]
fn an_object_comes_back_from_its_form_for_servers_as_it_was() {
    for object in rendered() {
        let packed = packed(&object);
        assert!(
            TEXTS.iter().all(|name| packed["attributes"].get(name).is_none_or(Value::is_string)),
            "{packed}"
        );
        assert_eq!(unpacked(packed), object);
    }
}

#[test]
fn what_a_server_adds_and_names_anew_makes_no_other_object() {
    let (ours, theirs) = (dashboard(), taken(&dashboard()));
    assert!(is_superset(&meaning(&theirs), &meaning(&ours)));
    assert!(Mark::of(&theirs).unwrap().fits(&theirs));
}

#[test]
fn a_search_in_a_tab_is_the_same_search() {
    let search = rendered().remove(1);
    let mut theirs = search.clone();
    let Value::Object(mut attributes) = theirs["attributes"].take() else { panic!() };
    let head = json!({"title": attributes.shift_remove("title"), "description": attributes.shift_remove("description")});
    theirs["attributes"] = head;
    theirs["attributes"]["tabs"] = json!([{"id": "1", "label": "Untitled", "attributes": attributes}]);
    assert!(is_superset(&meaning(&theirs), &meaning(&search)));
    assert!(Mark::of(&theirs).unwrap().fits(&theirs));
    theirs["attributes"]["tabs"].as_array_mut().unwrap().push(json!({"id": "2", "attributes": {}}));
    assert!(!Mark::of(&theirs).unwrap().fits(&theirs), "somebody added a tab");
}

#[test]
fn what_somebody_changes_is_noticed() {
    let changes: [fn(&mut Value); 5] = [
        |it| it["title"] = "Mine".into(),
        |it| it["description"] = it["description"].as_str().unwrap().replace("All", "None").into(),
        |it| it["panelsJSON"][0]["gridData"]["w"] = 48.into(),
        |it| drop(it["panelsJSON"].as_array_mut().unwrap().pop()),
        |it| it["panelsJSON"][0]["panelRefName"] = "panel_1".into(),
    ];
    for (n, change) in changes.iter().enumerate() {
        let mut theirs = taken(&dashboard());
        change(&mut theirs["attributes"]);
        assert!(!Mark::of(&theirs).unwrap().fits(&theirs), "change {n}");
        assert!(!is_superset(&meaning(&theirs), &meaning(&dashboard())), "change {n}");
    }
}

#[test]
fn in_what_people_made_anything_may_say_something() {
    let lens = json!({"type": "lens", "id": "l", "attributes": {"title": "L", "state": {"layers": [{"color": "red"}]}}});
    let mut marked = lens.clone();
    Mark::put_of_file(&mut marked);
    assert!(is_superset(&meaning(&marked), &meaning(&lens)) && Mark::of(&marked).unwrap().fits(&marked));
    let mut again = marked.clone();
    Mark::put_of_file(&mut again);
    assert_eq!(again, marked);
    marked["attributes"]["state"]["layers"][0]["color"] = "blue".into();
    assert!(!Mark::of(&marked).unwrap().fits(&marked));
}

#[test]
fn an_object_of_a_document_stays_one_in_a_file_until_somebody_changes_it() {
    let mut object = dashboard();
    Mark::put_of_file(&mut object);
    assert_eq!(object, dashboard());
    object["attributes"]["title"] = "Mine".into();
    Mark::put_of_file(&mut object);
    let mark = Mark::of(&object).unwrap();
    assert!(
        mark.token == FILE
            && mark.fits(&object)
            && text(&object["attributes"], "description").starts_with("All of it. Kept")
    );
}

#[test]
fn a_mark_is_the_end_of_a_description_and_no_part_of_it() {
    let object = dashboard();
    let (about, mark) = Mark::split(text(&object["attributes"], "description"));
    assert_eq!((about, mark.unwrap().of.as_str()), ("All of it.", "a"));
    assert_eq!(Mark::split("Kept as code (by us)"), ("Kept as code (by us)", None));
}

#[test]
fn every_name_that_says_something_is_written_by_us() {
    fn names(value: &Value, all: &mut BTreeSet<String>) {
        all.extend(value.as_object().into_iter().flat_map(Map::keys).cloned());
        value.as_object().into_iter().flat_map(Map::values).chain(list(value)).for_each(|it| names(it, all));
    }
    let mut all = BTreeSet::from(["tabs".to_owned()]);
    rendered().iter().for_each(|object| names(&meaning(object), &mut all));
    assert_eq!(KNOWN.iter().filter(|name| !all.contains(**name)).collect::<Vec<_>>(), [&""; 0]);
}
