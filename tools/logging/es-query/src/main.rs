//! Searches documents in Elasticsearch or `OpenSearch`.
//!
//! It prints them oldest first, one JSON object per line with its `_id`, in the format that efk-ship
//! reads.
//!
//! To print recent errors, or wait until 20000 documents have arrived:
//!
//! ```sh
//! $ es-query --url https://es.lan:9200 --index 'logs-*' --since 15m 'log.level:error AND kubernetes.namespace:shop' | jq -r .message
//! $ es-query --url https://es.lan:9200 --index logs-app-default --expect '>=20000' --timeout 1m
//! ```
//!
//! The query has the Lucene syntax of the server: words, `field:value`, `AND`, `OR`, `NOT`.
//!
//! A range of numbers, such as `app.ms:>500`, compares numbers even if the field is indexed as text, like those of `app`.
//! Elasticsearch then reads each document that the rest of the query matches, so add `--since`. `OpenSearch` cannot, and
//! the status is 2: give the field a type with es-setup(1). To compare text, quote the bounds: `version:["1.10" TO "1.9"]`.
//!
//! `--expect` only checks the number of documents. It asks again until the number is right or
//! `--timeout` is over: new documents are found after about a second.
//!
//! # Exit status
//! 0 documents found, or the expected number; 1 none found, or another number; 2 invalid arguments or
//! query, or no such index; 3 the server does not answer, or a shard does not: what was printed is then incomplete.

// `print_documents` pages through the results with the scroll API. With `--expect`, `wait_for_count` polls
// `_count` until the result satisfies an `expect::ExpectedCount`.
mod coverage;
mod expect;
mod ranges;

use std::process::ExitCode;
use std::time::{Duration as Span, Instant, SystemTime};

use clap::Parser;
use cli::{Answer, Context, Duration, Error, Out, RunContext};
use fault::FaultKind;
use http_options::{ApiClient, Request, ServerArgs, percent_encode};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::coverage::Coverage;
use crate::expect::ExpectedCount;
use crate::ranges::UntypedFields;

/// Number of documents in each page of a scroll.
const PAGE_SIZE: u64 = 1000;
/// Interval between counts with `--expect`.
const POLL_INTERVAL: Span = Span::from_millis(500);
/// If the time limit interrupts a request, the previous count is used, provided it is at most this old.
const MAX_COUNT_AGE: Span = Span::from_secs(10);

#[derive(Parser)]
struct Args {
    /// Search query, such as 'log.level:error AND timeout'; '' matches all [default: all documents]
    #[arg(value_name = "QUERY")]
    query: Option<String>,
    /// Index or data stream; * matches any part of a name
    #[arg(long, value_name = "NAME")]
    index: String,
    /// Only documents newer than this, such as 15m
    #[arg(long, value_name = "TIME")]
    since: Option<Duration>,
    /// Maximum number of documents to print
    #[arg(long, value_name = "N", default_value_t = 10_000)]
    limit: u64,
    /// Only check the number of documents, such as 20000 or '>=1'
    #[arg(long, value_name = "COUNT")]
    expect: Option<ExpectedCount>,
    /// Time limit for the whole run
    #[arg(long, value_name = "TIME", default_value = "30s")]
    timeout: Duration,
    #[command(flatten)]
    server: ServerArgs,
}

#[derive(Deserialize)]
struct CountResponse {
    count: u64,
    #[serde(flatten)]
    coverage: Coverage,
}

/// The response to a search that only counts.
#[derive(Deserialize)]
struct TotalResponse {
    hits: Hits,
    #[serde(flatten)]
    coverage: Coverage,
}

#[derive(Deserialize)]
struct SearchResponse {
    #[serde(rename = "_scroll_id")]
    scroll_id: String,
    hits: Hits,
}

#[derive(Deserialize)]
struct Hits {
    total: TotalHits,
    hits: Vec<Hit>,
}

#[derive(Deserialize)]
struct TotalHits {
    value: u64,
}

#[derive(Deserialize)]
struct Hit {
    #[serde(rename = "_id")]
    id: String,
    #[serde(rename = "_source")]
    source: Option<Box<RawValue>>,
}

fn main() -> ExitCode {
    platform_options::main(&cli::tool!(), platform_options::Service::Elasticsearch, run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let limits = RunContext::with_timeout(*args.timeout)?;
    let client = args.server.client(&limits)?;
    warn_about_level(args.query.as_deref().unwrap_or_default());
    match args.expect {
        Some(expect) => wait_for_count(args, expect, &client, &limits),
        None => print_documents(args, &client, out),
    }
}

/// Warns about a search for a level in a spelling that log-parse replaces.
fn warn_about_level(query: &str) {
    for level in query.split([' ', '(', ')']).filter_map(|term| term.strip_prefix("log.level:")) {
        let level = level.trim_matches('"');
        let name = match level.to_lowercase().as_str() {
            "warn" => "warning".to_owned(),
            "err" => "error".to_owned(),
            "fatal" | "crit" | "panic" => "critical".to_owned(),
            "trace" => "debug".to_owned(),
            lowercase => lowercase.to_owned(),
        };
        if name != level && !query.contains(&format!("log.level:{name}")) {
            let message = format!("log-parse writes the level {level} as {name}");
            cli::warn_with_hint(message, format!("search for log.level:({level} OR {name})"));
        }
    }
}

fn build_query(args: &Args) -> Value {
    let mut filter = Vec::new();
    // For Elasticsearch, an empty query matches nothing.
    if let Some(query) = &args.query
        && !query.trim().is_empty()
    {
        filter.push(json!({"query_string": {"query": query, "default_operator": "AND"}}));
    }
    if let Some(since) = args.since {
        let from = cli::rfc3339(SystemTime::now() - *since).to_string();
        filter.push(json!({"range": {"@timestamp": {"gte": from}}}));
    }
    json!({"bool": {"filter": filter}})
}

fn find_untyped_fields(args: &Args, client: &ApiClient) -> cli::Result<UntypedFields> {
    UntypedFields::find(args.query.as_deref().unwrap_or_default(), &args.index, client)
}

fn count_documents(args: &Args, client: &ApiClient) -> cli::Result<CountResponse> {
    let index_url = client.url_of(&format!("/{}", percent_encode(&args.index, "*,")));
    let untyped_fields = find_untyped_fields(args, client)?;
    if untyped_fields.is_empty() {
        let body = json!({"query": build_query(args)});
        return client.query(&Request::post_json(&format!("{index_url}/_count"), body.to_string()));
    }

    // `_count` takes no runtime fields.
    let mut body = json!({"query": build_query(args), "size": 0, "track_total_hits": true});
    untyped_fields.add_to(&mut body);
    let request = Request::post_json(&format!("{index_url}/_search"), body.to_string());
    let response: TotalResponse = client.query(&request).map_err(|error| untyped_fields.explain(error))?;
    Ok(CountResponse { count: response.hits.total.value, coverage: response.coverage })
}

fn wait_for_count(
    args: &Args,
    expect: ExpectedCount,
    client: &ApiClient,
    limits: &RunContext,
) -> cli::Result {
    let fetch_count = || count_documents(args, client).map(|response| (response, Instant::now()));
    let is_timed_out = || Instant::now() + POLL_INTERVAL >= limits.deadline;
    let is_settled =
        |response: &CountResponse| expect.matches(response.count) && response.coverage.gap().is_none();

    let (mut response, mut counted_at) = fetch_count()?;
    while !is_settled(&response) && !is_timed_out() && !limits.stop.sleep(POLL_INTERVAL) {
        match fetch_count() {
            Ok(latest) => (response, counted_at) = latest,
            Err(error)
                if error.kind() == FaultKind::Unavailable
                    && is_timed_out()
                    && counted_at + MAX_COUNT_AGE >= limits.deadline => {}
            Err(error) => return Err(error),
        }
    }

    let count = response.count;
    if let Some(gap) = response.coverage.gap() {
        return Err(Error::unavailable(format!("counting in {}", args.index), gap));
    }
    if !expect.matches(count) {
        cli::warn(format!("found {count} documents, expected {expect}"));
    }
    Ok(Answer::from(expect.matches(count)))
}

fn print_documents(args: &Args, client: &ApiClient, out: &mut Out) -> cli::Result {
    let mut body = json!({
        "query": build_query(args),
        "size": args.limit.min(PAGE_SIZE),
        "sort": [{"@timestamp": {"order": "asc", "unmapped_type": "date", "numeric_type": "date_nanos"}}],
        "track_total_hits": true,
    });
    let untyped_fields = find_untyped_fields(args, client)?;
    untyped_fields.add_to(&mut body);

    let url = client.url_of(&format!("/{}/_search?scroll=1m", percent_encode(&args.index, "*,")));
    let mut gap = None;
    let mut read_page = |body: Box<RawValue>| -> cli::Result<SearchResponse> {
        let context = format!("reading the response of {url}");
        gap = gap.take().or(serde_json::from_str::<Coverage>(body.get()).unavailable(&context)?.gap());
        serde_json::from_str(body.get()).unavailable(&context)
    };
    let first_page = client.query(&Request::post_json(&url, body.to_string()));
    let mut page = read_page(first_page.map_err(|error| untyped_fields.explain(error))?)?;
    let total_hits = page.hits.total.value;

    let mut printed_count = 0;
    loop {
        let remaining_hits = usize::try_from(args.limit - printed_count).unwrap_or(usize::MAX);
        for Hit { id, source } in page.hits.hits.iter().take(remaining_hits) {
            // The source is as it was sent. Its line breaks can only be between values.
            let source = source.as_deref().map_or("{}", RawValue::get).replace(['\n', '\r'], " ");
            let source_fields = source.trim_start().strip_prefix('{').unwrap_or("}");
            let comma = if source_fields.trim_start().starts_with('}') { "" } else { "," };
            out.write_rows(format!("{{\"_id\":{}{comma}{source_fields}\n", json!(id)).as_bytes())?;
            printed_count += 1;
        }

        if printed_count == total_hits.min(args.limit) || page.hits.hits.is_empty() || out.is_closed() {
            break;
        }

        let scroll_body = json!({"scroll": "1m", "scroll_id": page.scroll_id}).to_string();
        // Each request advances the scroll, so repeating one whose response was lost would skip a page.
        page = read_page(
            client.query_at_most_once(&Request::post_json(&client.url_of("/_search/scroll"), scroll_body))?,
        )?;
    }

    // Errors are ignored, because the scroll context expires after a minute anyway.
    let clear_scroll =
        Request::new("DELETE", &client.url_of("/_search/scroll")).header("content-type", "application/json");
    let _ = client.send(&clear_scroll.body(json!({"scroll_id": page.scroll_id}).to_string()));
    if let Some(gap) = gap {
        return Err(Error::unavailable(format!("searching {}", args.index), gap));
    }
    if printed_count < total_hits.min(args.limit) && !out.is_closed() {
        let reason = format!("the server returned only {printed_count} of {total_hits} documents");
        return Err(Error::unavailable(format!("searching {}", args.index), reason)
            .hint("a node may have failed during the search; run it again"));
    }

    if printed_count < total_hits && !out.is_closed() {
        cli::warn_with_hint(
            format!("{} more documents match", total_hits - printed_count),
            "print more with --limit N",
        );
    }
    Ok(Answer::from(total_hits > 0))
}
