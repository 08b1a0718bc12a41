//! The schemas with which a command writes to a topic.

use std::path::{Path, PathBuf};

use cli::{Context, Error};
use pipeline::{Topic, ValueFormat};
use schema_registry::{Encoder, Encoders, Registry, SchemaFile, SchemaSource};

/// The word that stands for a subject's latest schema instead of a file.
const LATEST: &str = "latest";

/// The options for writing Avro or Protobuf.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Schema registry", about = None, long_about = None)]
pub struct EncodingArgs {
    /// Write values as Avro or Protobuf, by an .avsc or .proto file or by the subject's latest schema
    #[arg(long, value_name = "FILE|latest")]
    value_schema: Option<PathBuf>,
    /// The same for keys, with the subject TOPIC-key
    #[arg(long, value_name = "FILE|latest")]
    key_schema: Option<PathBuf>,
    /// The subject of the values [default: TOPIC-value]
    #[arg(long, value_name = "NAME")]
    subject: Option<String>,
    /// The Protobuf message of the values [default: the first of the schema]
    #[arg(long, value_name = "NAME")]
    message_type: Option<String>,
    /// Do not register a file's schema: the subject must have it
    #[arg(long)]
    no_register: bool,
}

impl EncodingArgs {
    /// Returns whether an option asks for encoding.
    pub fn is_given(&self) -> bool {
        self.value_schema.is_some() || self.key_schema.is_some()
    }

    /// Returns the encoders for a topic, and registers their schemas. Without `--value-schema`, the `format` and the
    /// `schema` of `topic` apply, whose path is relative to `document_directory`.
    ///
    /// # Errors
    /// Fails if a schema is invalid, if there is no registry, or if it cannot be asked or refuses a schema.
    pub fn encoders(
        &self,
        registry: Option<&Registry>,
        topic_name: &str,
        topic: Option<&Topic>,
        document_directory: &Path,
    ) -> cli::Result<Encoders> {
        let declared_schema = topic.filter(|topic| topic.format != ValueFormat::Json).map(|topic| {
            topic.schema.as_ref().map_or_else(|| PathBuf::from(LATEST), |file| document_directory.join(file))
        });
        let value_schema = self.value_schema.clone().or(declared_schema);
        if value_schema.is_none() && (self.subject.is_some() || self.message_type.is_some()) {
            return Err(Error::invalid(
                "reading arguments",
                "--subject and --message-type need --value-schema",
            ));
        }

        let read = |path: &PathBuf| {
            if path == Path::new(LATEST) {
                return Ok(SchemaSource::Latest);
            }
            let source = if self.no_register { SchemaSource::LookUp } else { SchemaSource::Register };
            SchemaFile::read(path).map(source).context("reading a schema")
        };

        // Both files are read before either is registered.
        let key_source = self.key_schema.as_ref().map(read).transpose()?;
        let value_source = value_schema.as_ref().map(read).transpose()?;
        let encoder = |source: Option<SchemaSource>, subject: String, message_type: Option<&str>| {
            let Some(source) = source else { return Ok(None) };
            let context = format!("choosing the schema for topic {topic_name}");
            let registry = registry.ok_or_else(|| {
                Error::invalid(&context, "no schema registry given").hint("use --schema-registry URL")
            })?;
            Encoder::new(registry, &subject, source, message_type).map(Some).context(&context)
        };

        let value_subject = self.subject.clone().unwrap_or_else(|| format!("{topic_name}-value"));
        Ok(Encoders {
            value: encoder(value_source, value_subject, self.message_type.as_deref())?,
            key: encoder(key_source, format!("{topic_name}-key"), None)?,
        })
    }
}
