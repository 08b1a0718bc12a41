//! Opens Redis or `MongoDB` with the URL and the connection options.

use std::sync::Arc;

use cli::{Context, Error};
use http_options::TlsArgs;
use process::StopSignal;

use crate::Args;
use crate::config::SinkConfig;
use crate::mongo::Mongo;
use crate::redis::{self, Endpoint, Redis};

const URL_CONTEXT: &str = "reading the store's URL";

pub(crate) fn open_redis(config: &SinkConfig, args: &Args, stop: &Arc<StopSignal>) -> cli::Result<Redis> {
    let url = require_url(config, args, "Redis", "redis://127.0.0.1")?;
    let overrides = redis::Overrides {
        password: config.password.clone(),
        sentinel_password: args.sentinel_password.as_ref().map(cli::read_secret).transpose()?,
        is_url_secret: config.is_url_secret,
        has_tls_options: args.aws.tls.is_given(),
    };
    let mut endpoint =
        Endpoint::parse(url, overrides).map_err(|reason| Error::invalid(URL_CONTEXT, reason))?;
    endpoint.warnings.iter().for_each(cli::warn);

    let mut tls_config = None;
    if let Some(in_url) = endpoint.tls.take() {
        // The options replace the URL's trust, or its client certificate, as a whole.
        let mut tls: TlsArgs = args.aws.tls.clone();
        if !tls.has_trust() {
            tls.ca_file = in_url.ca_file;
            tls.insecure = in_url.is_insecure;
        }
        if tls.cert_file.is_none() {
            tls.cert_file = in_url.cert_file;
            tls.key_file = in_url.key_file;
        }
        let client_config = connection::tls::client_config(&tls.trust()?, tls.identity()?.as_ref());
        tls_config = Some(Arc::new(client_config.context("setting up TLS")?));
    }

    Redis::open(endpoint, tls_config, &config.table, stop)
}

pub(crate) fn open_mongo(config: &SinkConfig, args: &Args, stop: &Arc<StopSignal>) -> cli::Result<Mongo> {
    let url = require_url(config, args, "MongoDB", "mongodb://127.0.0.1/shop")?;
    let tls = &args.aws.tls;
    if !tls.fingerprints.is_empty() {
        return Err(Error::invalid("reading arguments", "MongoDB's driver cannot pin a certificate")
            .hint("give the certificate, or its CA, with --ca-file"));
    }

    // That checks the CA file, and warns of --insecure.
    tls.trust()?;
    let overrides = ::mongo::Overrides {
        password: config.password.clone(),
        is_url_secret: config.is_url_secret,
        ca_file: tls.ca_file.clone(),
        cert_file: tls.cert_file.clone(),
        key_file: tls.key_file.clone(),
        is_insecure: tls.insecure,
    };
    let target = ::mongo::ConnectionString::parse(url, &overrides);
    let target = target.map_err(|reason| Error::invalid(URL_CONTEXT, reason))?;
    target.warnings.iter().for_each(cli::warn);
    Mongo::open(config, &target, stop)
}

/// Returns the URL of a store that does not speak HTTP.
fn require_url<'a>(config: &'a SinkConfig, args: &Args, store: &str, example: &str) -> cli::Result<&'a str> {
    if args.aws.proxy.is_given() && !matches!(args.aws.proxy.proxy()?, connection::Proxy::Direct) {
        return Err(Error::invalid(
            "reading arguments",
            format!("{store} cannot be reached through --proxy"),
        ));
    }
    let missing_url =
        || Error::invalid(URL_CONTEXT, format!("{store} URL missing")).hint(format!("--url {example}"));
    config.url.as_deref().ok_or_else(missing_url)
}
