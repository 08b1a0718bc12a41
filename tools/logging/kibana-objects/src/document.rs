//! Parses the YAML document that describes data views, searches and dashboards.

use std::collections::BTreeMap;

use cli::Duration;
use yaml::{Field, MappingReader, Problem, Problems, Value};

use crate::measure::Measure;

/// The data views, searches and dashboards of one document.
#[derive(Debug)]
pub(crate) struct Document {
    /// Part of every object ID, so it must be unique among documents.
    pub(crate) name: String,
    pub(crate) views: BTreeMap<String, View>,
    pub(crate) searches: BTreeMap<String, Search>,
    pub(crate) dashboards: BTreeMap<String, Dashboard>,
}

/// A data view: an index pattern and its time field.
#[derive(Debug)]
pub(crate) struct View {
    pub(crate) index: String,
    pub(crate) time_field: String,
}

/// A selection of events: the name of a data view, and a Lucene query.
#[derive(Debug)]
pub(crate) struct EventQuery {
    pub(crate) view: String,
    pub(crate) query: String,
}

#[derive(Debug)]
pub(crate) struct Search {
    pub(crate) title: String,
    pub(crate) events: EventQuery,
    pub(crate) columns: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct Dashboard {
    pub(crate) title: String,
    pub(crate) description: Option<String>,
    pub(crate) since: Duration,
    pub(crate) panels: Vec<Panel>,
}

#[derive(Debug)]
pub(crate) struct Panel {
    /// Width in columns of the 48-column grid.
    pub(crate) width: u8,
    pub(crate) content: PanelContent,
}

#[derive(Debug)]
pub(crate) enum PanelContent {
    /// The results of the saved search with this name.
    SavedSearch(String),
    Chart(Chart),
}

#[derive(Debug)]
pub(crate) struct Chart {
    pub(crate) title: String,
    pub(crate) events: EventQuery,
    pub(crate) measure: Measure,
    pub(crate) kind: ChartKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ChartKind {
    /// A histogram over time, optionally split by the values of a field.
    Count {
        by: Option<String>,
    },
    /// A table of the top values of a field.
    Top {
        by: String,
        size: u16,
    },
    Number,
}

const DEFAULT_TIME_FIELD: &str = "@timestamp";
const DEFAULT_TIME_RANGE: std::time::Duration = std::time::Duration::from_hours(24);
const PANEL_WIDTHS: [(&str, u8); 4] = [("quarter", 12), ("third", 16), ("half", 24), ("full", 48)];
const DEFAULT_COLUMNS: [&str; 1] = ["message"];

/// Parses the document, and returns all of its problems at once.
pub(crate) fn parse(text: &str) -> Result<Document, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = Problems::default();
    let document = decode(&Field::root(&tree, &problems));
    match document {
        Some(document) if problems.is_empty() => Ok(document),
        _ => Err(problems.into_sorted()),
    }
}

fn decode(root: &Field) -> Option<Document> {
    let mut keys = root.mapping()?;
    keys.required("version", |field| field.integer(1..=1_u8));
    let name = keys.required("name", decode_name);
    let view_names = declared_names(keys.get("views").as_ref());
    let search_names = declared_names(keys.get("searches").as_ref());
    let views = keys.required("views", |field| decode_map(field, decode_view));
    let searches = keys.optional_or("searches", BTreeMap::new(), |field| {
        decode_map(field, |field| decode_search(field, &view_names))
    });

    let dashboards = keys.optional_or("dashboards", BTreeMap::new(), |field| {
        decode_map(field, |field| decode_dashboard(field, &view_names, &search_names))
    });
    keys.finish();
    Some(Document { name: name?, views: views?, searches, dashboards })
}

/// Returns the keys of a mapping, including those of invalid entries, so that a reference to one causes no
/// second error.
fn declared_names(field: Option<&Field>) -> Vec<String> {
    match field.map(Field::value) {
        Some(Value::Map(entries)) => entries.iter().map(|entry| entry.key.clone()).collect(),
        _ => Vec::new(),
    }
}

/// Decodes a mapping whose keys must be valid in an object ID.
fn decode_map<T>(field: &Field, decode_value: impl Fn(&Field) -> Option<T>) -> Option<BTreeMap<String, T>> {
    let entries = field.entries()?.into_iter().filter_map(|(key, field)| {
        if !is_valid_name(key) {
            field.report("use lower-case letters, digits and dashes");
        }
        Some((key.to_owned(), decode_value(&field)?))
    });
    Some(entries.collect())
}

fn decode_name(field: &Field) -> Option<String> {
    let name = field.text()?;
    if !is_valid_name(&name) {
        field.report("use lower-case letters, digits and dashes");
    }
    Some(name)
}

fn is_valid_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
}

/// Decodes a data view: either an index pattern such as `logs-*`, or a mapping with `index` and `time`.
fn decode_view(field: &Field) -> Option<View> {
    if let Value::Text(index) = field.value() {
        return Some(View { index: index.clone(), time_field: DEFAULT_TIME_FIELD.to_owned() });
    }
    let mut keys = field.mapping()?;
    let index = keys.required("index", Field::text);
    let time_field = keys.optional_or("time", DEFAULT_TIME_FIELD.to_owned(), Field::text);
    keys.finish();
    Some(View { index: index?, time_field })
}

/// Decodes `view` and `query`. `view` is optional if the document has only one data view.
fn decode_event_query(parent: &Field, keys: &mut MappingReader, views: &[String]) -> Option<EventQuery> {
    let view = match keys.get("view") {
        Some(field) => one_of(&field, views),
        None if views.len() == 1 => Some(views[0].clone()),
        None => {
            if !views.is_empty() {
                parent.report_with_hint("which view?", format!("`view` is one of: {}", views.join(", ")));
            }
            None
        }
    };
    let query = keys.optional_or("query", String::new(), Field::text);
    Some(EventQuery { view: view?, query })
}

fn one_of(field: &Field, names: &[String]) -> Option<String> {
    if names.is_empty() {
        field.report(format!("there is no `{}`", field.text()?));
        return None;
    }
    let choices: Vec<_> = names.iter().map(|name| (name.as_str(), name.clone())).collect();
    field.one_of(&choices)
}

fn decode_search(field: &Field, views: &[String]) -> Option<Search> {
    let mut keys = field.mapping()?;
    let title = keys.required("title", Field::text);
    let events = decode_event_query(field, &mut keys, views);
    let columns = keys
        .optional_or("columns", DEFAULT_COLUMNS.map(str::to_owned).into(), |field| field.list(Field::text));
    keys.finish();
    Some(Search { title: title?, events: events?, columns })
}

fn decode_dashboard(field: &Field, views: &[String], searches: &[String]) -> Option<Dashboard> {
    let mut keys = field.mapping()?;
    let title = keys.required("title", Field::text);
    let description = keys.optional("about", Field::text);
    let since = keys.optional_or("since", DEFAULT_TIME_RANGE.into(), Field::parse);
    let panels = keys.required("panels", |field| {
        let panels = field.list(|field| decode_panel(field, views, searches))?;
        check_unique_titles(field, &panels);
        Some(panels)
    });
    keys.finish();
    Some(Dashboard { title: title?, description, since, panels: panels? })
}

/// Reports chart titles that produce the same ID. IDs derive from titles, so that they survive reordering.
fn check_unique_titles(field: &Field, panels: &[Panel]) {
    let mut titles_by_slug = BTreeMap::new();
    for panel in panels {
        let PanelContent::Chart(chart) = &panel.content else { continue };
        if let Some(other_title) = titles_by_slug.insert(slug(&chart.title), &chart.title) {
            field.report(format!("`{other_title}` and `{}` are too similar: change one title", chart.title));
        }
    }
}

/// Converts a title into a segment of an object ID.
pub(crate) fn slug(title: &str) -> String {
    let lowercase_title = title.to_lowercase();
    let words = lowercase_title.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("-")
}

fn decode_panel(field: &Field, views: &[String], searches: &[String]) -> Option<Panel> {
    let mut keys = field.mapping()?;
    let kinds = ["count", "top", "number", "lines"].map(|name| (name, name));
    let kind = keys.required("show", |field| field.one_of(&kinds));
    let default_width = match kind {
        Some("lines") => 48,
        Some("number") => 12,
        _ => 24,
    };

    let width = keys.optional_or("width", default_width, |field| field.one_of(&PANEL_WIDTHS));
    let content = match kind? {
        "lines" => keys.required("search", |field| one_of(field, searches)).map(PanelContent::SavedSearch),
        kind => decode_chart(field, &mut keys, kind, views).map(PanelContent::Chart),
    };
    keys.finish();
    Some(Panel { width, content: content? })
}

fn decode_chart(field: &Field, keys: &mut MappingReader, kind: &str, views: &[String]) -> Option<Chart> {
    let title = keys.required("title", |field| {
        let title = field.text()?;
        if slug(&title).is_empty() {
            field.report("a title has letters or digits");
        }
        Some(title)
    });

    let events = decode_event_query(field, keys, views);
    let measure = keys.optional_or("measure", Measure::Count, Field::parse);
    let kind = match kind {
        "count" => Some(ChartKind::Count { by: keys.optional("by", Field::text) }),
        "top" => {
            let by = keys.required("by", Field::text);
            let size = keys.optional_or("size", 10, |field| field.integer(1..=1000));
            by.map(|by| ChartKind::Top { by, size })
        }
        _ => Some(ChartKind::Number),
    };
    Some(Chart { title: title?, events: events?, measure, kind: kind? })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_errors(text: &str) -> Vec<String> {
        parse(text).unwrap_err().iter().map(ToString::to_string).collect()
    }

    #[test]
    fn reports_invalid_references_with_their_lines() {
        let document_yaml = "version: 1\nname: a\nviews: {logs: logs-*, web: web-*}\nsearches:\n  e: {title: E, view: log}\n\
            dashboards:\n  d:\n    title: D\n    panels:\n    - {show: lines, search: f}\n    - {show: number, title: N}\n";
        let errors = parse_errors(document_yaml);
        assert_eq!(errors.len(), 3, "{errors:?}");
        assert!(errors[0].starts_with("line 5") && errors[0].contains("did you mean `logs`?"), "{errors:?}");
        assert!(errors[1].starts_with("line 10") && errors[1].contains("not one of: e"), "{errors:?}");
        assert!(errors[2].starts_with("line 11") && errors[2].contains("which view?"), "{errors:?}");
    }

    #[test]
    fn rejects_titles_with_the_same_slug() {
        let document_yaml = "version: 1\nname: a\nviews: {l: l-*}\ndashboards:\n  d:\n    title: D\n    panels:\n    \
            - {show: number, title: 'Errors!'}\n    - {show: number, title: errors}\n    - {show: number, title: Ошибки}\n";
        assert!(
            parse_errors(document_yaml)[0].contains("`Errors!` and `errors` are too similar"),
            "{:?}",
            parse_errors(document_yaml)
        );
    }

    #[test]
    fn view_is_optional_if_there_is_only_one() {
        let document_yaml =
            "version: 1\nname: a\nviews: {l: {index: l-*, time: t}}\nsearches: {e: {title: E}}\n";
        let document = parse(document_yaml).unwrap();
        assert_eq!(
            (document.searches["e"].events.view.as_str(), document.views["l"].time_field.as_str()),
            ("l", "t")
        );
    }
}
