//! Builds the load's configuration from the arguments or from a pipeline document.

use cli::{Context, Error, Input};
use database::Url;
use database::UrlText;
use lake_options::Location;
use pipeline::{Pipeline, SecretRef, Sink};

use crate::redshift::Endpoint;
use crate::{LoadArgs, Mode, OnEmpty};

/// The validated target and source of a load.
#[derive(Clone, Debug)]
pub(crate) struct LoadConfig {
    pub(crate) warehouse: Warehouse,
    /// Empty for a step that gives each topic a table of its name.
    pub(crate) table: String,
    /// The key columns of a merge; empty for an append.
    pub(crate) key_columns: Vec<String>,
    pub(crate) source: RowSource,
    /// Whether the user has asked for a merge, whose key may be that of the lake's table.
    pub(crate) needs_key: bool,
    pub(crate) on_empty: Option<OnEmpty>,
}

/// The warehouse that holds the target table.
#[derive(Clone, Debug)]
pub(crate) enum Warehouse {
    Postgres { url: Box<Url>, password: Option<String> },
    Redshift(Endpoint),
}

#[derive(Clone, Debug)]
pub(crate) enum RowSource {
    /// A file or standard input, with one JSON object per line.
    Input(Input),
    Lake(Box<Location>),
}

/// The settings from the arguments or from a pipeline step, before validation.
struct RawConfig {
    url: String,
    password: Option<SecretRef>,
    table: String,
    mode: Mode,
    key_columns: Vec<String>,
    version_field: Option<String>,
    role: Option<String>,
    source: RowSource,
}

impl LoadConfig {
    pub(crate) fn from_args(args: &LoadArgs, step: Option<Step>) -> cli::Result<Self> {
        let usage_error = |reason: &str| Error::invalid("reading arguments", reason);
        let explicit_input = args.input.clone().map(RowSource::Input);
        let raw_config = match step {
            Some(step) => from_pipeline(step, explicit_input)?,
            None => RawConfig {
                url: args.url.clone().unwrap_or_default(),
                password: args.password.clone(),
                table: args.table.clone().unwrap_or_default(),
                mode: args.mode,
                key_columns: args.key.clone(),
                version_field: args.version_field.clone(),
                role: args.role.clone(),
                source: match &args.lake {
                    Some(url) => RowSource::Lake(Box::new(args.catalog.location(Some(url.clone())))),
                    None => explicit_input.unwrap_or(RowSource::Input(Input::Stdin)),
                },
            },
        };

        let is_lake = matches!(raw_config.source, RowSource::Lake(_));
        let needs_key = raw_config.mode == Mode::Merge;
        match (needs_key, raw_config.key_columns.is_empty()) {
            _ if is_lake => {}
            (true, true) => return Err(missing_key()),
            (false, false) => return Err(usage_error("--key only applies to --mode merge")),
            _ => {}
        }

        if args.row_input.is_given() && is_lake {
            return Err(usage_error("the options for input files do not apply to a lake"));
        }

        let RawConfig { url, password, table, key_columns, version_field, role, source, .. } = raw_config;
        let url = UrlText::read(&url)?;
        let context = "reading the database's URL";
        let warehouse = if url.as_str().trim_start_matches("jdbc:").starts_with("redshift") {
            if password.is_some() {
                return Err(usage_error("Redshift takes no password here: its URL names a secret or a user")
                    .hint("redshift://CLUSTER/DATABASE?secret=ARN"));
            }
            let endpoint = Endpoint::parse(url.as_str(), role, version_field);
            Warehouse::Redshift(endpoint.map_err(|reason| Error::invalid(context, reason))?)
        } else {
            if role.is_some() || version_field.is_some() {
                return Err(usage_error("--role and --version-field only apply to Redshift"));
            }
            let url = url.parse()?;
            if !matches!(url, Url::Postgres(_)) {
                return Err(Error::invalid(context, "a warehouse is postgres://… or redshift://…"));
            }
            let password = password.map(|secret| cli::read_secret(&secret)).transpose()?;
            Warehouse::Postgres { url: Box::new(url), password }
        };

        let on_empty = step.and_then(|(_, step)| step.on_empty).map(|action| match action {
            pipeline::OnEmpty::Refill => OnEmpty::Refill,
            pipeline::OnEmpty::Continue => OnEmpty::Continue,
        });
        Ok(Self { warehouse, table, key_columns, source, needs_key, on_empty: args.on_empty.or(on_empty) })
    }

    /// Returns whether the loads of an emptied table no longer count. Fails if the user must decide: a later job may
    /// have taken the rows, and would get them twice.
    pub(crate) fn forgets_loads(&self, is_merge: bool) -> cli::Result<bool> {
        if self.on_empty.is_none() && !is_merge && matches!(self.source, RowSource::Lake(_)) {
            return Err(self.emptied_error());
        }
        Ok(self.on_empty != Some(OnEmpty::Continue) || is_merge)
    }

    pub(crate) fn emptied_error(&self) -> Error {
        Error::invalid(format!("looking at {}", self.table), "table_replaced: it was emptied after its last load")
            .hint("--on-empty continue loads only new commits, and --on-empty refill the whole lake; in a pipeline, use on_empty")
    }
}

pub(crate) fn missing_key() -> Error {
    Error::invalid("reading arguments", "merging needs key columns").hint("--key id")
}

/// A document, and a sink of it.
pub(crate) type Step<'a> = (&'a Pipeline, &'a pipeline::Warehouse);

pub(crate) fn find_step<'a>(pipeline: &'a Pipeline, args: &LoadArgs) -> cli::Result<Step<'a>> {
    let warehouse = pipeline.sink(args.step.as_deref().unwrap_or_default(), "warehouse", |sink| match sink {
        Sink::Warehouse(warehouse) => Some(warehouse),
        _ => None,
    });
    Ok((pipeline, warehouse.invalid(format!("reading {}", args.pipeline.as_ref().unwrap_or(&Input::Stdin)))?))
}

pub(crate) fn lake_location((pipeline, warehouse): Step) -> cli::Result<Location> {
    let lake = pipeline.lake(&warehouse.from);
    let lake =
        lake.ok_or_else(|| Error::invalid("reading the step", format!("{} is no lake", warehouse.from)))?;
    Location::of_step(lake)
}

fn from_pipeline(step: Step, explicit_input: Option<RowSource>) -> cli::Result<RawConfig> {
    let warehouse = step.1.clone();
    let source = match explicit_input {
        Some(_) if warehouse.table.is_empty() => {
            return Err(Error::invalid("reading arguments", "--in needs a step that names its `table`"));
        }
        Some(input) => input,
        None => RowSource::Lake(Box::new(lake_location(step)?)),
    };

    Ok(RawConfig {
        url: warehouse.url,
        password: warehouse.password,
        table: warehouse.table,
        mode: if warehouse.key.is_empty() { Mode::Append } else { Mode::Merge },
        key_columns: warehouse.key,
        version_field: warehouse.version_field,
        role: warehouse.role,
        source,
    })
}
