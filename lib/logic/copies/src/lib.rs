//! Opens the lake or the PostgreSQL warehouse of a sink, for the commands that compare, search or drop its tables.
//!
//! A [`Store`] finds a table by the topic that it is a copy of. It drops only those that the pipeline has created.

mod warehouse;

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::Arc;

use capture_stream::copy_name;
use database::UrlText;
use database::{Url, WaitPolicy};
use fault::{Context, Error};
use lake::iceberg::{Catalog, RowRange, Table};
use pipeline::{SecretRef, Sink};
use process::StopSignal;
use streaming_records::{KeyBound, KeyRange};

pub use self::warehouse::Warehouse;

const LAKE_CONTEXT: &str = "reading the lake";

/// The receiver of rows, each a JSON object.
pub type OnRow<'a> = &'a mut dyn FnMut(&[u8]);

/// The way to a database of the document.
pub struct Login {
    /// Its URL.
    pub url: Url,
    /// Its password.
    pub password: Option<String>,
    /// The policy that ends a wait when a signal comes.
    pub wait_policy: WaitPolicy,
}

impl Login {
    /// Reads the URL and the password.
    ///
    /// # Errors
    /// Fails if the URL is invalid, or a secret cannot be read.
    pub fn new(url: &str, password: Option<&SecretRef>, stop: &Arc<StopSignal>) -> fault::Result<Self> {
        Ok(Self {
            url: UrlText::read(url)?.parse()?,
            password: password.map(files::secret::read_secret).transpose()?,
            wait_policy: WaitPolicy::until_stop(stop),
        })
    }

    /// Returns the start of an error's message.
    pub fn context(&self) -> String {
        format!("reading {}", self.url)
    }

    /// Connects to PostgreSQL.
    ///
    /// # Errors
    /// Fails if the server is unavailable, or refuses the login.
    pub fn session(&self) -> fault::Result<database::load::Session> {
        database::load::Session::open(&self.url, self.password.as_deref(), &self.wait_policy)
            .context(self.context())
    }
}

/// The tables of a sink.
pub enum Store {
    /// Iceberg tables.
    Lake(Catalog),
    /// Tables in PostgreSQL.
    Warehouse(Box<Warehouse>),
}

#[expect(clippy::missing_errors_doc, reason = "each method fails if the store is unavailable or refuses it")]
impl Store {
    /// Returns `None` for Redshift and for key-value stores, which cannot be read from here.
    pub fn open(
        sink: &Sink,
        stop: &Arc<StopSignal>,
        open_lake: impl FnOnce(&pipeline::Lake) -> fault::Result<Catalog>,
    ) -> fault::Result<Option<Self>> {
        match sink {
            Sink::Lake(lake) => Ok(Some(Self::Lake(open_lake(lake)?))),
            Sink::Warehouse(settings) => {
                let warehouse = Warehouse::open(settings, stop)?;
                Ok(warehouse.map(|warehouse| Self::Warehouse(Box::new(warehouse))))
            }
            Sink::Nosql(_) => Ok(None),
        }
    }

    /// Passes on all rows of a topic's table, or those of a range. Fails if there is no such table.
    pub fn read(&self, topic: &str, range: Option<&KeyRange>, on_row: OnRow) -> fault::Result<()> {
        let catalog = match self {
            Self::Warehouse(warehouse) => return warehouse.read(topic, range, on_row),
            Self::Lake(catalog) => catalog,
        };
        let Some(table) = lake_table(catalog, topic)? else {
            return Err(Error::invalid(LAKE_CONTEXT, format!("there is no table {}", copy_name(topic))));
        };

        let range = range.map(|KeyRange { column, after, until }| RowRange {
            column,
            bounds: [after, until].map(|bound| bound.as_ref().map(bound_text)),
        });
        table.for_each_row(range.as_ref(), on_row).context(LAKE_CONTEXT)
    }

    /// Returns what identifies a topic's table, by whichever URL it is reached; `None` if there is no such table.
    pub fn identity(&self, topic: &str) -> fault::Result<Option<String>> {
        match self {
            Self::Lake(catalog) => {
                Ok(lake_table(catalog, topic)?.map(|table| table.metadata().table_uuid.clone()))
            }
            Self::Warehouse(warehouse) => warehouse.identity(topic),
        }
    }

    /// Drops a topic's table, if there is one. Fails unless this pipeline has provably created it.
    pub fn drop_table(&self, pipeline: &str, topic: &str) -> fault::Result<()> {
        let catalog = match self {
            Self::Warehouse(warehouse) => return warehouse.drop_table(pipeline, topic),
            Self::Lake(catalog) => catalog,
        };
        let Some(table) = lake_table(catalog, topic)? else { return Ok(()) };

        let context = format!("dropping {} in the lake", table.name());
        let inputs = table.offsets().context(&context)?;
        let mut owners = inputs
            .keys()
            .filter_map(|input| input.strip_prefix("capture.").or(input.strip_prefix("results.")));
        if table.topic() != Some(topic) || owners.any(|owner| owner.split('.').next() != Some(pipeline)) {
            return Err(foreign_table(context));
        }
        table.remove().context(context)
    }
}

/// Returns a topic's table in a lake, if there is one.
///
/// # Errors
/// Fails if the catalog is unavailable.
pub fn lake_table(catalog: &Catalog, topic: &str) -> fault::Result<Option<Table>> {
    catalog.table(&Catalog::table_name(topic)).context(LAKE_CONTEXT)
}

fn bound_text(bound: &KeyBound) -> String {
    match bound {
        KeyBound::Int(number) => number.to_string(),
        KeyBound::Uuid(text) => text.clone(),
    }
}

fn foreign_table(context: String) -> Error {
    Error::invalid(context, "nothing proves that this pipeline has created the table")
        .hint("drop it yourself, and repeat this command")
}

/// Passes on the rows of a key-value step, which only nosql-put can read. `document` is the pipeline's path.
///
/// # Errors
/// Fails if that command is missing or fails.
pub fn dump(document: &str, step: &str, stop: &StopSignal, on_row: OnRow) -> fault::Result<()> {
    let context = format!("reading {step} with nosql-put");
    let mut command = Command::new("nosql-put");
    command
        .args(["--dump", "--pipeline", document, "--step", step])
        .stdin(Stdio::null())
        .stdout(Stdio::piped());

    let mut child = process::spawn_group(&mut command, stop).invalid(&context)?;

    for line in child.stdout.take().into_iter().flat_map(|output| BufReader::new(output).split(b'\n')) {
        on_row(&line.context(&context)?);
    }
    match child.wait().context(&context)?.code() {
        Some(0) => Ok(()),
        // Status 2 reports invalid input, which a retry does not resolve.
        Some(2) => Err(Error::invalid(context, "it has failed")),
        _ => Err(Error::unavailable(context, "it has failed")),
    }
}
