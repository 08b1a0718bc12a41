//! The saved objects of a document.
//!
//! They are in the form of Kibana 7.10, from which `OpenSearch` Dashboards was forked: each later one
//! of either takes it, and brings it up to date by itself.

use cli::Duration;
use serde_json::{Value, json};

use crate::chart;
use crate::document::{Chart, Dashboard, Document, Events, Panel, Search, Shows, View, step};
use crate::object::{CHART, DASHBOARD, Mark, SEARCH, VIEW, text, word};

/// The last version that changed the form of each kind.
const FORMS: [(&str, &str); 4] =
    [(VIEW, "7.6.0"), (SEARCH, "7.9.3"), (CHART, "7.10.0"), (DASHBOARD, "7.9.3")];
/// Panels have one of their own.
const PANELS: &str = "7.10.0";
/// Where an object refers to its view.
const INDEX: &str = "kibanaSavedObjectMeta.searchSourceJSON.index";
const COLUMNS: u8 = 48;
/// Starts the ID of each object of a document.
pub(crate) const ID_PREFIX: &str = "bareplane.";

/// Where a document goes: its identifiers are its own in each space.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Render<'a> {
    document: &'a Document,
    space: Option<&'a str>,
}

/// A word for a document in a space: its objects have it in their description.
pub(crate) fn token(document: &Document, space: Option<&str>) -> String {
    word(&format!("{}@{}", document.name, space.unwrap_or_default()))
}

/// The start and the end of the IDs of a document's objects in a space.
pub(crate) fn id_affixes(document: &Document, space: Option<&str>) -> (String, String) {
    (format!("{ID_PREFIX}{}.", document.name), space.map(|space| format!("@{space}")).unwrap_or_default())
}

/// All objects, each after those it refers to.
pub(crate) fn objects(document: &Document, space: Option<&str>) -> Vec<Value> {
    let render = Render { document, space };
    let views = document.views.iter().map(|(name, view)| render.view(name, view));
    let searches = document.searches.iter().map(|(name, search)| render.search(name, search));
    let dashboards = document.dashboards.iter().flat_map(|(name, dashboard)| {
        let charts = dashboard.panels.iter().filter_map(move |panel| match &panel.shows {
            Shows::Chart(chart) => Some(render.chart(name, chart)),
            Shows::Lines(_) => None,
        });
        charts.chain([render.dashboard(name, dashboard)])
    });
    let mut objects: Vec<_> = views.chain(searches).chain(dashboards).collect();
    let token = token(document, space);
    // A view has no description.
    for object in objects.iter_mut().filter(|object| text(object, "type") != VIEW) {
        Mark::put(object, &document.name, &token);
    }
    objects
}

impl Render<'_> {
    /// `bareplane.logs.overview.errors`; one identifier is one object of a server, in whichever space.
    fn id(self, steps: &[&str]) -> String {
        let (prefix, suffix) = id_affixes(self.document, self.space);
        format!("{prefix}{}{suffix}", steps.join("."))
    }

    fn view(self, name: &str, view: &View) -> Value {
        let attributes = json!({"title": view.index, "timeFieldName": view.time});
        object(VIEW, &self.id(&[name]), &attributes, &[])
    }

    /// What is asked for, and the reference to the view that is asked.
    fn source(self, events: &Events) -> (Value, Value) {
        let source = json!({
            "query": {"query": events.query, "language": "lucene"}, "filter": [], "indexRefName": INDEX,
        });
        (source, json!({"name": INDEX, "type": VIEW, "id": self.id(&[&events.view])}))
    }

    fn search(self, name: &str, search: &Search) -> Value {
        let (mut source, view) = self.source(&search.events);
        source["highlightAll"] = true.into();
        source["version"] = true.into();
        let time = &self.document.views[&search.events.view].time;
        let attributes = json!({
            "title": search.title, "description": "", "columns": search.columns, "sort": [[time, "desc"]],
            "hits": 0, "version": 1, "kibanaSavedObjectMeta": {"searchSourceJSON": source},
        });
        object(SEARCH, &self.id(&[name]), &attributes, &[view])
    }

    fn chart(self, dashboard: &str, chart: &Chart) -> Value {
        let (source, view) = self.source(&chart.events);
        let time = &self.document.views[&chart.events.view].time;
        let attributes = json!({
            "title": chart.title, "description": "", "visState": chart::state(chart, time), "uiStateJSON": {},
            "version": 1, "kibanaSavedObjectMeta": {"searchSourceJSON": source},
        });
        object(CHART, &self.id(&[dashboard, &step(&chart.title)]), &attributes, &[view])
    }

    fn dashboard(self, name: &str, dashboard: &Dashboard) -> Value {
        let references = dashboard.panels.iter().enumerate().map(|(n, panel)| {
            let (kind, id) = match &panel.shows {
                Shows::Lines(search) => (SEARCH, self.id(&[search])),
                Shows::Chart(chart) => (CHART, self.id(&[name, &step(&chart.title)])),
            };
            json!({"name": format!("panel_{n}"), "type": kind, "id": id})
        });
        let attributes = json!({
            "title": dashboard.title, "description": dashboard.about.as_deref().unwrap_or_default(),
            "panelsJSON": panels(&dashboard.panels),
            "optionsJSON": {"useMargins": true, "hidePanelTitles": false},
            "timeRestore": true, "timeFrom": format!("now-{}", ago(dashboard.since)), "timeTo": "now",
            "refreshInterval": {"pause": true, "value": 0},
            "hits": 0, "version": 1,
            "kibanaSavedObjectMeta": {"searchSourceJSON": {"query": {"query": "", "language": "lucene"}, "filter": []}},
        });
        object(DASHBOARD, &self.id(&[name]), &attributes, &references.collect::<Vec<_>>())
    }
}

fn object(kind: &str, id: &str, attributes: &Value, references: &[Value]) -> Value {
    let form = FORMS.iter().find(|(name, _)| *name == kind).map(|(_, form)| form);
    json!({
        "type": kind, "id": id, "attributes": attributes, "references": references,
        "migrationVersion": {kind: form},
    })
}

/// From left to right, and on a new row where there is no room.
fn panels(panels: &[Panel]) -> Vec<Value> {
    let (mut x, mut y, mut row) = (0, 0, 0);
    let placed = panels.iter().enumerate().map(|(n, panel)| {
        if x + panel.width > COLUMNS {
            (x, y, row) = (0, y + row, 0);
        }
        let height = height(panel);
        let place = json!({"x": x, "y": y, "w": panel.width, "h": height, "i": n.to_string()});
        x += panel.width;
        row = row.max(height);
        json!({
            "version": PANELS, "gridData": place, "panelIndex": n.to_string(), "embeddableConfig": {},
            "panelRefName": format!("panel_{n}"),
        })
    });
    placed.collect()
}

fn height(panel: &Panel) -> u32 {
    match &panel.shows {
        Shows::Lines(_) => 20,
        Shows::Chart(chart) if chart.kind == crate::document::Kind::Number => 7,
        Shows::Chart(_) => 14,
    }
}

/// `24h` as a server reckons: one number, one unit.
fn ago(time: Duration) -> String {
    let seconds = time.as_secs().max(1);
    let units = [("d", 86400), ("h", 3600), ("m", 60), ("s", 1)];
    let fits = units.iter().find(|(_, unit)| seconds.is_multiple_of(*unit)).unwrap_or(&units[3]);
    format!("{}{}", seconds / fits.1, fits.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document;

    const TEXT: &str = "version: 1\nname: a\nviews: {l: l-*}\nsearches: {e: {title: E}}\ndashboards:\n  d:\n    title: D\n    since: 90m\n    \
        panels:\n    - {show: number, title: N}\n    - {show: count, title: C, by: f}\n    - {show: top, title: T, by: f}\n    - {show: lines, search: e}\n";

    #[test]
    fn every_reference_leads_to_an_object_that_comes_before() {
        let objects = objects(&document::parse(TEXT).unwrap(), Some("ops"));
        let names: Vec<_> = objects.iter().map(crate::object::name).collect();
        for (n, object) in objects.iter().enumerate() {
            for reference in object["references"].as_array().unwrap() {
                assert!(names[..n].contains(&crate::object::name(reference)), "{reference} of {}", names[n]);
            }
        }
        assert_eq!(names[0], "index-pattern/bareplane.a.l@ops");
        assert_eq!(names.last().unwrap(), "dashboard/bareplane.a.d@ops");
    }

    #[test]
    fn panels_stand_side_by_side_and_none_on_another() {
        let document = document::parse(TEXT).unwrap();
        let panels = panels(&document.dashboards["d"].panels);
        let place = |n: usize| {
            let place = &panels[n]["gridData"];
            ["x", "y", "w", "h"].map(|name| place[name].as_u64().unwrap())
        };
        assert_eq!([place(0), place(1)], [[0, 0, 12, 7], [12, 0, 24, 14]]);
        assert_eq!([place(2), place(3)], [[0, 14, 24, 14], [0, 28, 48, 20]]);
    }

    #[test]
    fn a_time_is_one_number_and_one_unit() {
        for (time, said) in [("24h", "1d"), ("90m", "90m"), ("2h", "2h"), ("1m 30s", "90s"), ("1ms", "1s")] {
            assert_eq!(ago(time.parse().unwrap()), said, "{time}");
        }
    }
}
