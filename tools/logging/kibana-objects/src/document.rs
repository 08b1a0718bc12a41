//! The document of views, searches and dashboards.

use std::collections::BTreeMap;

use cli::Duration;
use yaml::{Field, MappingReader, Problem, Problems, Value};

use crate::measure::Measure;

/// All that one document keeps.
#[derive(Debug)]
pub(crate) struct Document {
    /// Part of every identifier: no two documents have the same.
    pub(crate) name: String,
    pub(crate) views: BTreeMap<String, View>,
    pub(crate) searches: BTreeMap<String, Search>,
    pub(crate) dashboards: BTreeMap<String, Dashboard>,
}

/// Which indexes are looked at.
#[derive(Debug)]
pub(crate) struct View {
    pub(crate) index: String,
    pub(crate) time: String,
}

/// Which events of a view: its name, and a question in the server's short form.
#[derive(Debug)]
pub(crate) struct Events {
    pub(crate) view: String,
    pub(crate) query: String,
}

#[derive(Debug)]
pub(crate) struct Search {
    pub(crate) title: String,
    pub(crate) events: Events,
    pub(crate) columns: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct Dashboard {
    pub(crate) title: String,
    pub(crate) about: Option<String>,
    pub(crate) since: Duration,
    pub(crate) panels: Vec<Panel>,
}

#[derive(Debug)]
pub(crate) struct Panel {
    /// How many of the 48 columns it takes.
    pub(crate) width: u8,
    pub(crate) shows: Shows,
}

#[derive(Debug)]
pub(crate) enum Shows {
    /// The lines of a search, by its name.
    Lines(String),
    Chart(Chart),
}

#[derive(Debug)]
pub(crate) struct Chart {
    pub(crate) title: String,
    pub(crate) events: Events,
    pub(crate) measure: Measure,
    pub(crate) kind: Kind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Over time; by the values of a field.
    Count {
        by: Option<String>,
    },
    /// The values of a field that have most.
    Top {
        by: String,
        size: u16,
    },
    Number,
}

const TIME: &str = "@timestamp";
const SINCE: std::time::Duration = std::time::Duration::from_hours(24);
const WIDTHS: [(&str, u8); 4] = [("quarter", 12), ("third", 16), ("half", 24), ("full", 48)];
const COLUMNS: [&str; 1] = ["message"];

/// Reads the document; everything that is wrong is told in one go.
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
    let name = keys.required("name", name);
    let (known, found) = (names(keys.get("views").as_ref()), names(keys.get("searches").as_ref()));
    let views = keys.required("views", |field| named(field, view));
    let searches =
        keys.optional_or("searches", BTreeMap::new(), |field| named(field, |it| search(it, &known)));
    let dashboards = keys
        .optional_or("dashboards", BTreeMap::new(), |field| named(field, |it| dashboard(it, &known, &found)));
    keys.finish();
    Some(Document { name: name?, views: views?, searches, dashboards })
}

/// What may be referred to, even if something is wrong with it: that is told where it stands.
fn names(field: Option<&Field>) -> Vec<String> {
    match field.map(Field::value) {
        Some(Value::Map(entries)) => entries.iter().map(|entry| entry.key.clone()).collect(),
        _ => Vec::new(),
    }
}

/// Things by names that may stand in an identifier.
fn named<T>(field: &Field, read: impl Fn(&Field) -> Option<T>) -> Option<BTreeMap<String, T>> {
    let all = field.entries()?.into_iter().filter_map(|(key, field)| {
        if !is_name(key) {
            field.report("use lower-case letters, digits and dashes");
        }
        Some((key.to_owned(), read(&field)?))
    });
    Some(all.collect())
}

fn name(field: &Field) -> Option<String> {
    let name = field.text()?;
    if !is_name(&name) {
        field.report("use lower-case letters, digits and dashes");
    }
    Some(name)
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
}

/// `logs-*`, or with more about it.
fn view(field: &Field) -> Option<View> {
    if let Value::Text(index) = field.value() {
        return Some(View { index: index.clone(), time: TIME.to_owned() });
    }
    let mut keys = field.mapping()?;
    let index = keys.required("index", Field::text);
    let time = keys.optional_or("time", TIME.to_owned(), Field::text);
    keys.finish();
    Some(View { index: index?, time })
}

/// Where there is one view, nobody has to name it.
fn events(of: &Field, keys: &mut MappingReader, views: &[String]) -> Option<Events> {
    let view = match keys.get("view") {
        Some(field) => one_of(&field, views),
        None if views.len() == 1 => Some(views[0].clone()),
        None => {
            if !views.is_empty() {
                of.report_with_hint("which view?", format!("`view` is one of: {}", views.join(", ")));
            }
            None
        }
    };
    let query = keys.optional_or("query", String::new(), Field::text);
    Some(Events { view: view?, query })
}

fn one_of(field: &Field, names: &[String]) -> Option<String> {
    if names.is_empty() {
        field.report(format!("there is no `{}`", field.text()?));
        return None;
    }
    let words: Vec<_> = names.iter().map(|name| (name.as_str(), name.clone())).collect();
    field.one_of(&words)
}

fn search(field: &Field, views: &[String]) -> Option<Search> {
    let mut keys = field.mapping()?;
    let title = keys.required("title", Field::text);
    let events = events(field, &mut keys, views);
    let columns =
        keys.optional_or("columns", COLUMNS.map(str::to_owned).into(), |field| field.list(Field::text));
    keys.finish();
    Some(Search { title: title?, events: events?, columns })
}

fn dashboard(field: &Field, views: &[String], searches: &[String]) -> Option<Dashboard> {
    let mut keys = field.mapping()?;
    let title = keys.required("title", Field::text);
    let about = keys.optional("about", Field::text);
    let since = keys.optional_or("since", SINCE.into(), Field::parse);
    let panels = keys.required("panels", |field| {
        let panels = field.list(|it| panel(it, views, searches))?;
        alike(field, &panels);
        Some(panels)
    });
    keys.finish();
    Some(Dashboard { title: title?, about, since, panels: panels? })
}

/// The title tells a panel from the others, whatever their order is.
fn alike(field: &Field, panels: &[Panel]) {
    let mut known = BTreeMap::new();
    for panel in panels {
        let Shows::Chart(chart) = &panel.shows else { continue };
        if let Some(other) = known.insert(step(&chart.title), &chart.title) {
            field.report(format!("`{other}` and `{}` are too similar: change one title", chart.title));
        }
    }
}

/// A title as a part of an identifier.
pub(crate) fn step(title: &str) -> String {
    let lower = title.to_lowercase();
    let words = lower.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("-")
}

fn panel(field: &Field, views: &[String], searches: &[String]) -> Option<Panel> {
    let mut keys = field.mapping()?;
    let kinds = ["count", "top", "number", "lines"].map(|word| (word, word));
    let kind = keys.required("show", |field| field.one_of(&kinds));
    let default = match kind {
        Some("lines") => 48,
        Some("number") => 12,
        _ => 24,
    };
    let width = keys.optional_or("width", default, |field| field.one_of(&WIDTHS));
    let shows = match kind? {
        "lines" => keys.required("search", |field| one_of(field, searches)).map(Shows::Lines),
        kind => chart(field, &mut keys, kind, views).map(Shows::Chart),
    };
    keys.finish();
    Some(Panel { width, shows: shows? })
}

fn chart(field: &Field, keys: &mut MappingReader, kind: &str, views: &[String]) -> Option<Chart> {
    let title = keys.required("title", |field| {
        let title = field.text()?;
        if step(&title).is_empty() {
            field.report("a title has letters or digits");
        }
        Some(title)
    });
    let events = events(field, keys, views);
    let measure = keys.optional_or("measure", Measure::Count, Field::parse);
    let kind = match kind {
        "count" => Some(Kind::Count { by: keys.optional("by", Field::text) }),
        "top" => {
            let by = keys.required("by", Field::text);
            let size = keys.optional_or("size", 10, |field| field.integer(1..=1000));
            by.map(|by| Kind::Top { by, size })
        }
        _ => Some(Kind::Number),
    };
    Some(Chart { title: title?, events: events?, measure, kind: kind? })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(text: &str) -> Vec<String> {
        parse(text).unwrap_err().iter().map(ToString::to_string).collect()
    }

    #[test]
    fn what_is_named_and_not_there_is_told_with_its_line() {
        let text = "version: 1\nname: a\nviews: {logs: logs-*, web: web-*}\nsearches:\n  e: {title: E, view: log}\n\
            dashboards:\n  d:\n    title: D\n    panels:\n    - {show: lines, search: f}\n    - {show: number, title: N}\n";
        let told = told(text);
        assert_eq!(told.len(), 3, "{told:?}");
        assert!(told[0].starts_with("line 5") && told[0].contains("did you mean `logs`?"), "{told:?}");
        assert!(told[1].starts_with("line 10") && told[1].contains("not one of: e"), "{told:?}");
        assert!(told[2].starts_with("line 11") && told[2].contains("which view?"), "{told:?}");
    }

    #[test]
    fn titles_that_make_the_same_identifier_are_refused() {
        let text = "version: 1\nname: a\nviews: {l: l-*}\ndashboards:\n  d:\n    title: D\n    panels:\n    \
            - {show: number, title: 'Errors!'}\n    - {show: number, title: errors}\n    - {show: number, title: Ошибки}\n";
        assert!(told(text)[0].contains("`Errors!` and `errors` are too similar"), "{:?}", told(text));
    }

    #[test]
    fn the_only_view_needs_no_name() {
        let text = "version: 1\nname: a\nviews: {l: {index: l-*, time: t}}\nsearches: {e: {title: E}}\n";
        let document = parse(text).unwrap();
        assert_eq!(
            (document.searches["e"].events.view.as_str(), document.views["l"].time.as_str()),
            ("l", "t")
        );
    }
}
