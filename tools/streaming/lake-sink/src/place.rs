//! Where the lake is, and who we are there.

use std::env;
use std::sync::Arc;

use aws_options::AwsConnection;
use cli::Context;
use lake::{Lake, S3Options, Store};
use process::StopSignal;

use crate::Place;

/// Opens the lake of a URL; a damaged one only to look at it.
pub(crate) fn open(url: &str, place: &Place, stop: &Arc<StopSignal>, damaged: bool) -> cli::Result<Lake> {
    let doing = format!("opening the lake {url}");
    let access = url.starts_with("s3://").then(|| place.aws.connection("S3")).transpose()?;
    let store = Store::from_url(url, access.map(|access| options(access, place, stop))).context(&doing)?;
    if damaged { Lake::open_skipping_corrupt(store) } else { Lake::open(store) }.context(doing)
}

fn options(access: AwsConnection, place: &Place, stop: &Arc<StopSignal>) -> S3Options {
    let AwsConnection { credentials, region, endpoint, trust, request_timeout, max_attempts } = access;
    let spool = place.spool.clone().unwrap_or_else(env::temp_dir);
    S3Options {
        credentials,
        region,
        endpoint,
        trust,
        spool_dir: spool,
        request_timeout,
        max_attempts,
        stop: Arc::clone(stop),
    }
}
