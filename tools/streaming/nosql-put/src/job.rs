//! What is put where, by arguments or by the document.

use cli::{Context, Error, Input};
use pipeline::{NosqlKind, SecretRef, Sink};

use crate::{Args, Kind};

/// What is put where.
#[derive(Debug, Default)]
pub(crate) struct Job {
    pub(crate) kind: Kind,
    pub(crate) url: Option<String>,
    pub(crate) password: Option<String>,
    pub(crate) table: String,
    pub(crate) pk: String,
    pub(crate) sk: Option<String>,
    pub(crate) version_field: Option<String>,
}

impl Job {
    pub(crate) fn of(args: &Args) -> cli::Result<Self> {
        let mut job = match (&args.pipeline, &args.step) {
            (Some(document), Some(step)) => of_document(document, step)?,
            _ => Self {
                kind: args.store.unwrap_or(Kind::Redis),
                url: args.url.clone(),
                password: None,
                table: args.table.clone().unwrap_or_default(),
                pk: args.pk.clone().unwrap_or_default(),
                sk: args.sk.clone(),
                version_field: None,
            },
        };
        job.version_field = args.version_field.clone().or(job.version_field);
        if job.version_field.is_none() && !args.messages {
            return Err(Error::invalid("reading arguments", "cannot tell which of two rows is newer")
                .hint("use --version-field FIELD, or --messages, which uses offsets"));
        }
        if let Some(text) = job.url.take() {
            job.url = Some(match text.split_once(':') {
                Some(("env" | "file", _)) => {
                    let place: SecretRef =
                        text.parse().map_err(|why: String| Error::invalid("reading the store's URL", why))?;
                    cli::read_secret(&place)?.trim().to_owned()
                }
                _ => text,
            });
        }
        if let Some(place) = &args.password {
            job.password = Some(cli::read_secret(place)?);
        }
        Ok(job)
    }
}

fn of_document(document: &Input, step: &str) -> cli::Result<Job> {
    let pipeline = document.parse_document(pipeline::parse)?;
    let nosql = pipeline.sink(step, "store of keys", |sink| match sink {
        Sink::Nosql(nosql) => Some(nosql),
        _ => None,
    });
    let nosql = nosql.invalid(format!("reading {document}"))?.clone();
    let kind = match nosql.store {
        NosqlKind::Redis => Kind::Redis,
        NosqlKind::Dynamodb => Kind::Dynamodb,
        NosqlKind::Mongo => Kind::Mongo,
    };
    Ok(Job {
        kind,
        url: nosql.url,
        password: nosql.password.as_ref().map(cli::read_secret).transpose()?,
        table: nosql.table,
        pk: nosql.pk,
        sk: nosql.sk,
        version_field: nosql.version_field,
    })
}
