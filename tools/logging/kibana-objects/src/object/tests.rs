//! Tests of the wire format, normalization and ownership marks.
use std::collections::BTreeSet;

use plan_apply::is_superset;

use super::*;
use crate::{document, render};

const DOCUMENT: &str = "version: 1\nname: a\nviews: {l: l-*}\nsearches: {e: {title: E}}\ndashboards:\n  d:\n    title: D\n    about: All of it.\n    \
    panels:\n    - {show: number, title: N}\n    - {show: count, title: C, by: f}\n    - {show: top, title: T, by: f}\n    - {show: lines, search: e}\n";

fn rendered_objects() -> Vec<Value> {
    render::objects(&document::parse(DOCUMENT).unwrap(), None)
}

fn dashboard() -> Value {
    rendered_objects().pop().unwrap()
}

/// Simulates the import of a dashboard into Kibana 8, which renames references and panels and adds fields to
/// them.
fn simulate_import(object: &Value) -> Value {
    let mut object = from_wire(to_wire(object));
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
fn round_trips_through_the_wire_format() {
    for object in rendered_objects() {
        let wire_object = to_wire(&object);
        assert!(
            JSON_STRING_ATTRIBUTES
                .iter()
                .all(|name| wire_object["attributes"].get(name).is_none_or(Value::is_string)),
            "{wire_object}"
        );
        assert_eq!(from_wire(wire_object), object);
    }
}

#[test]
fn ignores_fields_that_the_server_adds_or_renames() {
    let desired = dashboard();
    let live = simulate_import(&dashboard());
    assert!(is_superset(&normalize(&live), &normalize(&desired)));
    assert!(Mark::from_object(&live).unwrap().matches(&live));
}

#[test]
fn search_moved_into_a_tab_is_unchanged() {
    let search = rendered_objects().remove(1);
    let mut live_search = search.clone();
    let Value::Object(mut attributes) = live_search["attributes"].take() else { panic!() };
    let top_level = json!({"title": attributes.shift_remove("title"), "description": attributes.shift_remove("description")});
    live_search["attributes"] = top_level;
    live_search["attributes"]["tabs"] = json!([{"id": "1", "label": "Untitled", "attributes": attributes}]);
    assert!(is_superset(&normalize(&live_search), &normalize(&search)));
    assert!(Mark::from_object(&live_search).unwrap().matches(&live_search));
    live_search["attributes"]["tabs"].as_array_mut().unwrap().push(json!({"id": "2", "attributes": {}}));
    assert!(!Mark::from_object(&live_search).unwrap().matches(&live_search), "a user added a tab");
}

#[test]
fn detects_user_edits() {
    let changes: [fn(&mut Value); 5] = [
        |attributes| attributes["title"] = "Mine".into(),
        |attributes| {
            attributes["description"] =
                attributes["description"].as_str().unwrap().replace("All", "None").into();
        },
        |attributes| attributes["panelsJSON"][0]["gridData"]["w"] = 48.into(),
        |attributes| drop(attributes["panelsJSON"].as_array_mut().unwrap().pop()),
        |attributes| attributes["panelsJSON"][0]["panelRefName"] = "panel_1".into(),
    ];

    for (n, change) in changes.iter().enumerate() {
        let mut live_dashboard = simulate_import(&dashboard());
        change(&mut live_dashboard["attributes"]);
        assert!(!Mark::from_object(&live_dashboard).unwrap().matches(&live_dashboard), "change {n}");
        assert!(!is_superset(&normalize(&live_dashboard), &normalize(&dashboard())), "change {n}");
    }
}

#[test]
fn every_key_of_an_exported_object_is_significant() {
    let lens = json!({"type": "lens", "id": "l", "attributes": {"title": "L", "state": {"layers": [{"color": "red"}]}}});
    let mut marked_lens = lens.clone();
    Mark::stamp_exported(&mut marked_lens);
    assert!(
        is_superset(&normalize(&marked_lens), &normalize(&lens))
            && Mark::from_object(&marked_lens).unwrap().matches(&marked_lens)
    );

    let mut marked_twice = marked_lens.clone();
    Mark::stamp_exported(&mut marked_twice);
    assert_eq!(marked_twice, marked_lens);
    marked_lens["attributes"]["state"]["layers"][0]["color"] = "blue".into();
    assert!(!Mark::from_object(&marked_lens).unwrap().matches(&marked_lens));
}

#[test]
fn export_keeps_the_document_mark_until_the_object_is_edited() {
    let mut object = dashboard();
    Mark::stamp_exported(&mut object);
    assert_eq!(object, dashboard());
    object["attributes"]["title"] = "Mine".into();
    Mark::stamp_exported(&mut object);

    let mark = Mark::from_object(&object).unwrap();
    assert!(
        mark.token == EXPORT_TOKEN
            && mark.matches(&object)
            && str_field(&object["attributes"], "description").starts_with("All of it. Kept")
    );
}

#[test]
fn splits_the_mark_from_the_description() {
    let object = dashboard();
    let (description, mark) = Mark::split(str_field(&object["attributes"], "description"));
    assert_eq!((description, mark.unwrap().document.as_str()), ("All of it.", "a"));
    assert_eq!(Mark::split("Kept as code (by us)"), ("Kept as code (by us)", None));
}

#[test]
fn every_significant_key_occurs_in_rendered_objects() {
    fn collect_keys(value: &Value, keys: &mut BTreeSet<String>) {
        keys.extend(value.as_object().into_iter().flat_map(Map::keys).cloned());
        for child in value.as_object().into_iter().flat_map(Map::values).chain(array_items(value)) {
            collect_keys(child, keys);
        }
    }

    let mut keys = BTreeSet::from(["tabs".to_owned()]);
    for object in &rendered_objects() {
        collect_keys(&normalize(object), &mut keys);
    }
    assert_eq!(SIGNIFICANT_KEYS.iter().filter(|name| !keys.contains(**name)).collect::<Vec<_>>(), [&""; 0]);
}
