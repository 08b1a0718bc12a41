//! What is to be loaded, by arguments or by the document.

use cli::{Context, Error, Input};
use database::Url;
use pipeline::{LoadMode, SecretRef, Sink};

use crate::redshift::Place;
use crate::{Asked, Mode};

/// What is to be loaded.
#[derive(Debug)]
pub(crate) struct Job {
    pub(crate) warehouse: Warehouse,
    pub(crate) table: String,
    /// The columns that make two rows the same; none if nobody looks.
    pub(crate) key: Vec<String>,
    pub(crate) from: From,
}

/// Where the table is.
#[derive(Debug)]
pub(crate) enum Warehouse {
    Postgres { url: Url, password: Option<String> },
    Redshift(Place),
}

/// Where rows come from.
#[derive(Clone, Debug)]
pub(crate) enum From {
    /// Rows, one JSON object a line.
    Input(Input),
    /// The commits of a lake.
    Lake { url: String, topic: Option<String> },
}

/// What arguments or a step say.
struct Said {
    url: String,
    password: Option<SecretRef>,
    table: String,
    mode: Mode,
    key: Vec<String>,
    version_field: Option<String>,
    role: Option<String>,
    from: From,
}

impl Job {
    pub(crate) fn of(asked: &Asked) -> cli::Result<Self> {
        let wrong = |why: &str| Error::invalid("reading arguments", why);
        let given = asked.input.clone().map(From::Input);
        let said = match (&asked.pipeline, &asked.step) {
            (Some(document), Some(step)) => of_document(document, step, given)?,
            _ => Said {
                url: asked.url.clone().unwrap_or_default(),
                password: asked.password.clone(),
                table: asked.table.clone().unwrap_or_default(),
                mode: asked.mode,
                key: asked.key.clone(),
                version_field: asked.version_field.clone(),
                role: asked.role.clone(),
                from: match &asked.lake {
                    Some(url) => From::Lake { url: url.clone(), topic: asked.topic.clone() },
                    None => given.unwrap_or(From::Input(Input::Stdin)),
                },
            },
        };
        match (said.mode, said.key.is_empty()) {
            (Mode::Merge, true) => {
                return Err(wrong("merging needs key columns").hint("--key id"));
            }
            (Mode::Append, false) => return Err(wrong("--key only applies to --mode merge")),
            _ => {}
        }
        let Said { url, password, table, key, version_field, role, from, .. } = said;
        let (url, of_command_line) = url_of(&url)?;
        let doing = "reading the database's URL";
        let warehouse = if url.starts_with("redshift") {
            if password.is_some() {
                return Err(wrong("Redshift takes no password here: its URL names a secret or a user")
                    .hint("redshift://CLUSTER/DATABASE?secret=ARN"));
            }
            let place = Place::of(&url, role, version_field);
            Warehouse::Redshift(place.map_err(|why| Error::invalid(doing, why))?)
        } else {
            if role.is_some() || version_field.is_some() {
                return Err(wrong("--role and --version-field only apply to Redshift"));
            }
            let url: Url = url.parse().map_err(|why: String| Error::invalid(doing, why))?;
            if of_command_line && url.has_password() {
                return Err(Error::invalid(doing, "every user can see a password on the command line")
                    .hint("--password file:PATH or env:NAME"));
            }
            if !matches!(url, Url::Postgres(_)) {
                return Err(Error::invalid(doing, "a warehouse is postgres://… or redshift://…"));
            }
            let password = password.map(|place| cli::read_secret(&place)).transpose()?;
            Warehouse::Postgres { url, password }
        };
        Ok(Self { warehouse, table, key, from })
    }
}

fn of_document(document: &Input, step: &str, given: Option<From>) -> cli::Result<Said> {
    let pipeline = document.parse_document(pipeline::parse)?;
    let warehouse = pipeline.sink(step, "warehouse", |sink| match sink {
        Sink::Warehouse(warehouse) => Some(warehouse),
        _ => None,
    });
    let warehouse = warehouse.invalid(format!("reading {document}"))?.clone();
    let lake = pipeline.sinks.iter().find_map(|sink| match sink {
        Sink::Lake(lake) if lake.name == warehouse.from => Some(lake),
        _ => None,
    });
    let url = lake.map(|lake| lake.url.clone()).unwrap_or_default();
    // `file:PATH` is a folder here, and no place to look for a URL.
    let url = if url.starts_with("env:") { url_of(&url)?.0 } else { url };
    let topic = warehouse.topic.or_else(|| lake.and_then(|lake| lake.from.first().cloned()));
    Ok(Said {
        url: warehouse.url,
        password: warehouse.password,
        table: warehouse.table,
        mode: match warehouse.mode {
            LoadMode::Append => Mode::Append,
            LoadMode::Merge => Mode::Merge,
        },
        key: warehouse.key,
        version_field: warehouse.version_field,
        role: warehouse.role,
        from: given.unwrap_or(From::Lake { url, topic }),
    })
}

/// A URL, or what a place holds of one; and whether it stands where everybody sees it.
fn url_of(text: &str) -> cli::Result<(String, bool)> {
    if !matches!(text.split_once(':'), Some(("env" | "file", _))) {
        return Ok((text.to_owned(), true));
    }
    let place: SecretRef =
        text.parse().map_err(|why: String| Error::invalid("reading the database's URL", why))?;
    Ok((cli::read_secret(&place)?.trim().to_owned(), false))
}
