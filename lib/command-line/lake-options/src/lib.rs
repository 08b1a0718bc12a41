//! Command-line options that open a lake of Iceberg tables.
//!
//! A command flattens [`CatalogArgs`], takes a [`Location`] from them or from [`read_step`], and opens it
//! through an [`Access`]. The same URL may hold a Parquet lake of an earlier release, which can only be read.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use aws_options::{AwsArgs, AwsConnection};
use cli::{Context, Error};
use fault::{FailureReason, SecretRef};
pub use lake::iceberg::{Catalog, RowRange, Table};
use lake::iceberg::{CatalogOptions, FileIo, RestLogin, RestOptions, S3Grant};
use lake::{Lake, S3Options, Store};
use pipeline::{Pipeline, Sink};
use process::{Retry, StopSignal};

/// The options for an Iceberg catalog.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Iceberg options")]
pub struct CatalogArgs {
    /// Catalog of the tables: glue, or the URL of a REST catalog [default: none]
    #[arg(long, value_name = "glue|URL", conflicts_with = "pipeline")]
    catalog: Option<String>,
    /// Namespace in the catalog, or database in Glue [default: default]
    #[arg(long, value_name = "NAME", requires = "catalog")]
    namespace: Option<String>,
    /// Bearer token for a REST catalog, from a variable or a file
    #[arg(long, value_name = "env:NAME|file:PATH")]
    catalog_token: Option<SecretRef>,
    /// OAuth client ID and secret for a REST catalog, as ID:SECRET in a variable or a file
    #[arg(long, value_name = "env:NAME|file:PATH", conflicts_with = "catalog_token")]
    catalog_credential: Option<SecretRef>,
}

/// Where a lake is.
#[derive(Clone, Debug, Default)]
pub struct Location {
    /// `file:PATH` or `s3://BUCKET/PREFIX`; a catalog can do without.
    pub url: Option<String>,
    catalog: Option<String>,
    namespace: Option<String>,
    /// The login of a pipeline document, which the options override.
    token: Option<SecretRef>,
    credential: Option<SecretRef>,
}

impl std::fmt::Display for Location {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let catalog = self.catalog.as_deref().and_then(|catalog| catalog.split('?').next());
        f.write_str(self.url.as_deref().or(catalog).unwrap_or_default())
    }
}

impl Location {
    /// Returns the location of a lake in a pipeline document.
    ///
    /// # Errors
    /// Fails if a variable or file that it refers to is missing.
    pub fn of_step(lake: &pipeline::Lake) -> cli::Result<Self> {
        let url = match lake.url.strip_prefix("env:") {
            Some(name) => {
                std::env::var(name).invalid(format!("reading the URL of {} from {}", lake.name, lake.url))?
            }
            None => lake.url.clone(),
        };

        let resolve = |catalog: &String| match catalog.parse() {
            Ok(reference) => cli::read_secret(&reference),
            Err(_) => Ok(catalog.clone()),
        };
        let catalog = lake.catalog.as_ref().map(resolve).transpose()?;

        Ok(Self {
            url: Some(url),
            catalog,
            namespace: lake.namespace.clone(),
            token: lake.catalog_token.clone(),
            credential: lake.catalog_credential.clone(),
        })
    }

    /// Whether the lake's tables are in a catalog.
    pub fn has_catalog(&self) -> bool {
        self.catalog.is_some()
    }
}

impl CatalogArgs {
    /// Returns the location of the lake at `url`, in the catalog that the options name.
    pub fn location(&self, url: Option<String>) -> Location {
        Location {
            url,
            catalog: self.catalog.clone(),
            namespace: self.namespace.clone(),
            ..Location::default()
        }
    }

    fn login(&self, location: &Location) -> cli::Result<Option<RestLogin>> {
        let (token, credential) = match (&self.catalog_token, &self.catalog_credential) {
            (None, None) => (&location.token, &location.credential),
            options => options,
        };
        let token = token.as_ref().map(cli::read_secret).transpose()?;
        let credential = credential.as_ref().map(cli::read_secret).transpose()?;
        Ok(token.map(RestLogin::Token).or(credential.map(RestLogin::ClientCredentials)))
    }
}

/// Reads a lake step of a pipeline document.
///
/// # Errors
/// Fails if the document is invalid or has no such step, or a variable that it refers to is not set.
pub fn read_step(file: &cli::Input, step: &str) -> cli::Result<(Location, pipeline::Lake, Pipeline)> {
    let pipeline = pipeline_options::read(file)?;
    let lake = pipeline.sink(step, "lake", |sink| match sink {
        Sink::Lake(lake) => Some(lake),
        _ => None,
    });
    let lake = lake.invalid(format!("reading {file}"))?.clone();
    Ok((Location::of_step(&lake)?, lake, pipeline))
}

/// The settings with which a lake's storage and catalog are reached.
pub struct Access<'a> {
    /// The options for S3 and Glue. Their TLS, proxy and retry settings also apply to a REST catalog.
    pub aws: &'a AwsArgs,
    /// The login to a REST catalog.
    pub catalog: &'a CatalogArgs,
    /// The directory for temporary files.
    pub spool_dir: PathBuf,
    /// The signal that ends retries.
    pub stop: &'a Arc<StopSignal>,
}

impl Access<'_> {
    /// Opens the Parquet lake at a location's URL; `None` if there is none.
    ///
    /// # Errors
    /// Fails if its log cannot be read.
    pub fn find_parquet(&self, location: &Location) -> cli::Result<Option<Lake>> {
        let Some(url) = &location.url else { return Ok(None) };
        // A REST catalog may hand out the only credentials for a bucket.
        let has_rest_catalog = location.catalog.as_ref().is_some_and(|catalog| catalog != "glue");
        if has_rest_catalog && url.starts_with("s3://") {
            return Ok(None);
        }

        let lake = self.open_parquet(url)?;
        Ok(if lake.entry_count() > 0 { Some(lake) } else { None })
    }

    /// Opens a lake of Parquet files with a commit log.
    ///
    /// # Errors
    /// Fails if its log cannot be read.
    pub fn open_parquet(&self, url: &str) -> cli::Result<Lake> {
        let context = format!("opening the lake {url}");
        Lake::open(self.store(url, &context)?).context(context)
    }

    /// Opens a directory, or a prefix in a bucket.
    ///
    /// # Errors
    /// Fails if the URL or the options for S3 are invalid.
    pub fn store(&self, url: &str, context: &str) -> cli::Result<Store> {
        let options = if url.starts_with("s3://") {
            Some(s3_options(self.aws, None, self.spool_dir.clone(), self.stop))
        } else {
            None
        };
        Store::from_url(url, options.transpose()?).context(context)
    }

    /// Opens the Iceberg tables of a lake in a pipeline document.
    ///
    /// # Errors
    /// As [`Location::of_step`] and [`Self::open_catalog`].
    pub fn open_step(&self, lake: &pipeline::Lake) -> cli::Result<Catalog> {
        self.open_catalog(&Location::of_step(lake)?)
    }

    /// Opens the Iceberg tables of a location.
    ///
    /// # Errors
    /// Fails if the URL or the catalog is invalid, or a REST catalog does not respond.
    pub fn open_catalog(&self, location: &Location) -> cli::Result<Catalog> {
        let retry = Retry::new(Duration::from_millis(200), Duration::from_secs(5))
            .stop(Arc::clone(self.stop))
            .max_attempts(self.aws.max_attempts());
        let options = match location.catalog.as_deref() {
            None => CatalogOptions::Directory,
            Some("glue") => {
                let service = aws::Service::new(aws::GLUE, self.aws.connection(aws::GLUE)?.options);
                CatalogOptions::Glue(
                    Box::new(service.map_err(|reason| Error::invalid("reading arguments", reason))?),
                    retry,
                )
            }
            Some(url) if url.starts_with("https://") || url.starts_with("http://") => {
                CatalogOptions::Rest(Box::new(RestOptions {
                    url: url.to_owned(),
                    login: self.catalog.login(location)?,
                    http: self.aws.tls.client_options(&self.aws.proxy)?,
                    request_timeout: self.aws.request_timeout(),
                    retry,
                }))
            }
            Some(_) => {
                return Err(Error::invalid(
                    "reading arguments",
                    "the catalog is neither glue nor an HTTP URL",
                ));
            }
        };

        let aws = self.aws.clone();
        let spool_dir = self.spool_dir.clone();
        let stop = Arc::clone(self.stop);
        let io = FileIo::new(self.spool_dir.clone(), move |grant| {
            s3_options(&aws, grant, spool_dir.clone(), &stop).map_err(|error| FailureReason {
                hint: error.hint_text().map(str::to_owned),
                ..FailureReason::new("auth", error.kind(), error.to_string())
            })
        });

        Catalog::open(
            options,
            location.namespace.as_deref().unwrap_or("default"),
            location.url.as_deref(),
            io,
        )
        .context(format!("opening the lake {location}"))
    }
}

fn s3_options(
    aws: &AwsArgs,
    grant: Option<&S3Grant>,
    spool_dir: PathBuf,
    stop: &Arc<StopSignal>,
) -> cli::Result<S3Options> {
    let AwsConnection { mut options, max_attempts } = match grant {
        Some(grant) => aws.delegated_connection(aws::S3, &grant.credentials, grant.region.as_deref())?,
        None => aws.connection(aws::S3)?,
    };

    // The user's endpoint wins, since the catalog may know the server by a name of its own network.
    if options.endpoint.is_none()
        && let Some(grant) = grant
    {
        options.endpoint.clone_from(&grant.endpoint);
        options.variant.is_path_style = options.variant.is_path_style.or(grant.is_path_style);
    }
    Ok(S3Options { aws: options, spool_dir, max_attempts, stop: Arc::clone(stop) })
}
