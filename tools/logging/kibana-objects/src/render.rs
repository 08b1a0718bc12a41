//! Renders the saved objects of a document.
//!
//! The objects have the format of Kibana 7.10, from which `OpenSearch` Dashboards was forked. Both migrate
//! it on import. Kibana promises that only up to the next major version, 8.

use cli::Duration;
use serde_json::{Value, json};

use crate::chart;
use crate::document::{Chart, Dashboard, Document, EventQuery, Panel, PanelContent, Search, View, slug};
use crate::object::{CHART_TYPE, DASHBOARD_TYPE, Mark, SEARCH_TYPE, VIEW_TYPE, short_hash, str_field};

/// The `migrationVersion` of each type: the last version up to 7.10 that changed its format.
const MIGRATION_VERSIONS: [(&str, &str); 4] =
    [(VIEW_TYPE, "7.6.0"), (SEARCH_TYPE, "7.9.3"), (CHART_TYPE, "7.10.0"), (DASHBOARD_TYPE, "7.9.3")];
const PANEL_VERSION: &str = "7.10.0";
/// Name of the reference from an object to its data view.
const INDEX_REF_NAME: &str = "kibanaSavedObjectMeta.searchSourceJSON.index";
const GRID_COLUMNS: u8 = 48;
/// Starts the ID of each object of a document.
pub(crate) const ID_PREFIX: &str = "bareplane.";

/// Renders the objects of one document for one space. Their IDs differ between spaces.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Renderer<'a> {
    document: &'a Document,
    space: Option<&'a str>,
}

/// Returns the token that identifies a document in a space. It is part of the mark in each object's
/// description.
pub(crate) fn document_token(document: &Document, space: Option<&str>) -> String {
    short_hash(&format!("{}@{}", document.name, space.unwrap_or_default()))
}

/// The start and the end of the IDs of a document's objects in a space.
pub(crate) fn id_affixes(document: &Document, space: Option<&str>) -> (String, String) {
    (format!("{ID_PREFIX}{}.", document.name), space.map_or_default(|space| format!("@{space}")))
}

/// Renders all objects of a document, each after the objects that it refers to.
pub(crate) fn objects(document: &Document, space: Option<&str>) -> Vec<Value> {
    let renderer = Renderer { document, space };
    let views = document.views.iter().map(|(name, view)| renderer.view(name, view));
    let searches = document.searches.iter().map(|(name, search)| renderer.search(name, search));
    let dashboards = document.dashboards.iter().flat_map(|(name, dashboard)| {
        let charts = dashboard.panels.iter().filter_map(move |panel| match &panel.content {
            PanelContent::Chart(chart) => Some(renderer.chart(name, chart)),
            PanelContent::SavedSearch(_) => None,
        });
        charts.chain([renderer.dashboard(name, dashboard)])
    });

    let mut objects: Vec<_> = views.chain(searches).chain(dashboards).collect();
    let token = document_token(document, space);

    // A view has no description.
    for object in objects.iter_mut().filter(|object| str_field(object, "type") != VIEW_TYPE) {
        Mark::stamp(object, &document.name, &token);
    }
    objects
}

impl Renderer<'_> {
    /// Builds an ID such as `bareplane.logs.overview.errors`. It includes the space, because IDs are unique
    /// across spaces.
    fn id(self, segments: &[&str]) -> String {
        let (prefix, suffix) = id_affixes(self.document, self.space);
        format!("{prefix}{}{suffix}", segments.join("."))
    }

    fn view(self, name: &str, view: &View) -> Value {
        let attributes = json!({"title": view.index, "timeFieldName": view.time_field});
        saved_object(VIEW_TYPE, &self.id(&[name]), &attributes, &[])
    }

    /// Returns the `searchSourceJSON` of a query, and the reference to its data view.
    fn search_source(self, events: &EventQuery) -> (Value, Value) {
        let source = json!({
            "query": {"query": events.query, "language": "lucene"}, "filter": [], "indexRefName": INDEX_REF_NAME,
        });
        (source, json!({"name": INDEX_REF_NAME, "type": VIEW_TYPE, "id": self.id(&[&events.view])}))
    }

    fn search(self, name: &str, search: &Search) -> Value {
        let (mut source, view) = self.search_source(&search.events);
        source["highlightAll"] = true.into();
        source["version"] = true.into();
        let time_field = &self.document.views[&search.events.view].time_field;
        let attributes = json!({
            "title": search.title, "description": "", "columns": search.columns, "sort": [[time_field, "desc"]],
            "hits": 0, "version": 1, "kibanaSavedObjectMeta": {"searchSourceJSON": source},
        });
        saved_object(SEARCH_TYPE, &self.id(&[name]), &attributes, &[view])
    }

    fn chart(self, dashboard: &str, chart: &Chart) -> Value {
        let (source, view) = self.search_source(&chart.events);
        let time_field = &self.document.views[&chart.events.view].time_field;
        let attributes = json!({
            "title": chart.title, "description": "", "visState": chart::vis_state(chart, time_field), "uiStateJSON": {},
            "version": 1, "kibanaSavedObjectMeta": {"searchSourceJSON": source},
        });
        saved_object(CHART_TYPE, &self.id(&[dashboard, &slug(&chart.title)]), &attributes, &[view])
    }

    fn dashboard(self, name: &str, dashboard: &Dashboard) -> Value {
        let references = dashboard.panels.iter().enumerate().map(|(n, panel)| {
            let (kind, id) = match &panel.content {
                PanelContent::SavedSearch(search) => (SEARCH_TYPE, self.id(&[search])),
                PanelContent::Chart(chart) => (CHART_TYPE, self.id(&[name, &slug(&chart.title)])),
            };
            json!({"name": format!("panel_{n}"), "type": kind, "id": id})
        });

        let attributes = json!({
            "title": dashboard.title, "description": dashboard.description.as_deref().unwrap_or_default(),
            "panelsJSON": layout_panels(&dashboard.panels),
            "optionsJSON": {"useMargins": true, "hidePanelTitles": false},
            "timeRestore": true, "timeFrom": format!("now-{}", date_math(dashboard.since)), "timeTo": "now",
            "refreshInterval": {"pause": true, "value": 0},
            "hits": 0, "version": 1,
            "kibanaSavedObjectMeta": {"searchSourceJSON": {"query": {"query": "", "language": "lucene"}, "filter": []}},
        });
        saved_object(DASHBOARD_TYPE, &self.id(&[name]), &attributes, &references.collect::<Vec<_>>())
    }
}

fn saved_object(kind: &str, id: &str, attributes: &Value, references: &[Value]) -> Value {
    let version = MIGRATION_VERSIONS.iter().find(|(name, _)| *name == kind).map(|(_, version)| version);
    json!({
        "type": kind, "id": id, "attributes": attributes, "references": references,
        "migrationVersion": {kind: version},
    })
}

/// Lays out panels from left to right, and starts a new row when one does not fit.
fn layout_panels(panels: &[Panel]) -> Vec<Value> {
    let mut x = 0;
    let mut y = 0;
    let mut row_height = 0;
    let placed_panels = panels.iter().enumerate().map(|(n, panel)| {
        if x + panel.width > GRID_COLUMNS {
            x = 0;
            y += row_height;
            row_height = 0;
        }

        let height = panel_height(panel);
        let grid_data = json!({"x": x, "y": y, "w": panel.width, "h": height, "i": n.to_string()});
        x += panel.width;
        row_height = row_height.max(height);
        json!({
            "version": PANEL_VERSION, "gridData": grid_data, "panelIndex": n.to_string(), "embeddableConfig": {},
            "panelRefName": format!("panel_{n}"),
        })
    });
    placed_panels.collect()
}

fn panel_height(panel: &Panel) -> u32 {
    match &panel.content {
        PanelContent::SavedSearch(_) => 20,
        PanelContent::Chart(chart) if chart.kind == crate::document::ChartKind::Number => 7,
        PanelContent::Chart(_) => 14,
    }
}

/// Formats a duration for date math, which takes one number and one unit, such as `90m`.
fn date_math(duration: Duration) -> String {
    let seconds = duration.as_secs().max(1);
    let units = [("d", 86400), ("h", 3600), ("m", 60), ("s", 1)];
    let largest_unit = units.iter().find(|(_, unit)| seconds.is_multiple_of(*unit)).unwrap_or(&units[3]);
    format!("{}{}", seconds / largest_unit.1, largest_unit.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document;

    const DOCUMENT: &str = "version: 1\nname: a\nviews: {l: l-*}\nsearches: {e: {title: E}}\ndashboards:\n  d:\n    title: D\n    since: 90m\n    \
        panels:\n    - {show: number, title: N}\n    - {show: count, title: C, by: f}\n    - {show: top, title: T, by: f}\n    - {show: lines, search: e}\n";

    #[test]
    fn objects_come_after_the_objects_they_refer_to() {
        let objects = objects(&document::parse(DOCUMENT).unwrap(), Some("ops"));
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
    fn lays_out_panels_in_rows_without_overlap() {
        let document = document::parse(DOCUMENT).unwrap();
        let panels = layout_panels(&document.dashboards["d"].panels);
        let bounds = |n: usize| {
            let grid_data = &panels[n]["gridData"];
            ["x", "y", "w", "h"].map(|name| grid_data[name].as_u64().unwrap())
        };
        assert_eq!([bounds(0), bounds(1)], [[0, 0, 12, 7], [12, 0, 24, 14]]);
        assert_eq!([bounds(2), bounds(3)], [[0, 14, 24, 14], [0, 28, 48, 20]]);
    }

    #[test]
    fn formats_a_duration_with_a_single_unit() {
        for (duration, expected) in
            [("24h", "1d"), ("90m", "90m"), ("2h", "2h"), ("1m 30s", "90s"), ("1ms", "1s")]
        {
            assert_eq!(date_math(duration.parse().unwrap()), expected, "{duration}");
        }
    }
}
