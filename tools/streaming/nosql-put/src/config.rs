//! Builds the sink's configuration from the arguments or from a pipeline document.

use cli::{Context, Error, Input};
use pipeline::{Nosql, NosqlKind, Pipeline, SecretRef, Sink, Storage};

use crate::loader::MarkedTopic;
use crate::{Args, StoreKind};

/// The store and table to write to, and the fields that hold the key and the version.
#[derive(Debug, Default)]
pub(crate) struct SinkConfig {
    pub(crate) kind: StoreKind,
    pub(crate) url: Option<String>,
    /// Whether the URL came from a file or a variable, and so may contain a password.
    pub(crate) is_url_secret: bool,
    pub(crate) password: Option<String>,
    pub(crate) table: String,
    pub(crate) pk: String,
    pub(crate) sk: Option<String>,
    pub(crate) version_field: Option<String>,
    /// The document and the step that all this comes from.
    pub(crate) step: Option<(Pipeline, Nosql)>,
}

impl SinkConfig {
    /// Returns the step's topic, if a snapshot in it stands for all rows of the table.
    pub(crate) fn marked_topic(&self) -> Option<MarkedTopic> {
        let (pipeline, step) = self.step.as_ref()?;
        let [topic] = &step.from[..] else { return None };

        let graph = pipeline.graph();
        let has_same_table = |sink: &Sink| {
            matches!(sink, Sink::Nosql(other)
                if other.name != step.name && other.store == step.store && other.url == step.url && other.table == step.table)
        };
        if !graph.has_marks(topic) {
            return None;
        }

        Some(MarkedTopic {
            name: topic.clone(),
            has_unique_keys: graph.storage(topic) != Storage::Append,
            shares_table: pipeline.sinks.iter().any(has_same_table),
        })
    }

    pub(crate) fn from_args(args: &Args) -> cli::Result<Self> {
        let mut config = match (&args.pipeline, &args.step) {
            (Some(document), Some(step)) => from_pipeline(document, step)?,
            _ => Self {
                kind: args.store.unwrap_or(StoreKind::Redis),
                url: args.url.clone(),
                is_url_secret: false,
                password: None,
                table: args.table.clone().unwrap_or_default(),
                pk: args.pk.clone().unwrap_or_default(),
                sk: args.sk.clone(),
                version_field: None,
                step: None,
            },
        };

        config.version_field = args.version_field.clone().or(config.version_field);
        if args.sentinel_password.is_some() && config.kind != StoreKind::Redis {
            return Err(Error::invalid("reading arguments", "--sentinel-password is only for Redis"));
        }

        if let Some(url_text) = config.url.take() {
            config.url = Some(match url_text.split_once(':') {
                Some(("env" | "file", _)) => {
                    let secret: SecretRef = url_text
                        .parse()
                        .map_err(|reason: String| Error::invalid("reading the store's URL", reason))?;
                    config.is_url_secret = true;
                    cli::read_secret(&secret)?.trim().to_owned()
                }
                _ => url_text,
            });
        }

        if let Some(secret) = &args.password {
            config.password = Some(cli::read_secret(secret)?);
        }
        Ok(config)
    }
}

fn from_pipeline(document: &Input, step: &str) -> cli::Result<SinkConfig> {
    let pipeline = pipeline_options::read(document)?;
    let nosql = pipeline.sink(step, "store of keys", |sink| match sink {
        Sink::Nosql(nosql) => Some(nosql),
        _ => None,
    });
    let nosql = nosql.invalid(format!("reading {document}"))?.clone();
    let kind = match nosql.store {
        NosqlKind::Redis => StoreKind::Redis,
        NosqlKind::Dynamodb => StoreKind::Dynamodb,
        NosqlKind::Mongo => StoreKind::Mongo,
    };

    Ok(SinkConfig {
        step: Some((pipeline, nosql.clone())),
        kind,
        url: nosql.url,
        is_url_secret: false,
        password: nosql.password.as_ref().map(cli::read_secret).transpose()?,
        table: nosql.table,
        pk: nosql.pk,
        sk: nosql.sk,
        version_field: nosql.version_field,
    })
}
