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
//! `--expect` only checks the number of documents. It asks again until the number is right or
//! `--timeout` is over: new documents are found after about a second.
//!
//! # Exit status
//! 0 documents found, or the expected number; 1 none found, or another number; 2 invalid arguments or
//! query, or no such index; 3 the server does not answer.

mod expect;

use std::process::ExitCode;
use std::time::{Duration as Span, Instant, SystemTime};

use clap::Parser;
use cli::{Answer, Duration, Out, RunContext};
use fault::FaultKind;
use http_options::{Request, Server, Site, percent_encode};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::expect::Expect;

/// So many are asked for at a time.
const PAGE: u64 = 1000;
/// How often somebody who expects documents asks.
const TICK: Span = Span::from_millis(500);
/// So long a number stands for the answer to a later question that the time limit cuts short.
const FRESH: Span = Span::from_secs(10);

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
    expect: Option<Expect>,
    /// Time limit for the whole run
    #[arg(long, value_name = "TIME", default_value = "30s")]
    timeout: Duration,
    #[command(flatten)]
    server: Server,
}

#[derive(Deserialize)]
struct Count {
    count: u64,
}

#[derive(Deserialize)]
struct Page {
    #[serde(rename = "_scroll_id")]
    scroll: String,
    hits: Hits,
}

#[derive(Deserialize)]
struct Hits {
    total: Total,
    hits: Vec<Hit>,
}

#[derive(Deserialize)]
struct Total {
    value: u64,
}

#[derive(Deserialize)]
struct Hit {
    #[serde(rename = "_id")]
    id: String,
    #[serde(rename = "_source")]
    source: Box<RawValue>,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let look = RunContext::with_timeout(*args.timeout)?;
    let site = args.server.site(&look)?;
    match args.expect {
        Some(expect) => expected(args, expect, &site, &look),
        None => print(args, &site, out),
    }
}

/// What is asked for.
fn asked(args: &Args) -> Value {
    let mut filter = Vec::new();
    if let Some(query) = &args.query {
        filter.push(json!({"query_string": {"query": query, "default_operator": "AND"}}));
    }
    if let Some(since) = args.since {
        let from = cli::rfc3339(SystemTime::now() - *since).to_string();
        filter.push(json!({"range": {"@timestamp": {"gte": from}}}));
    }
    json!({"bool": {"filter": filter}})
}

fn expected(args: &Args, expect: Expect, site: &Site, look: &RunContext) -> cli::Result {
    let url = site.at(&format!("/{}/_count", percent_encode(&args.index, "*,")));
    let ask = || -> cli::Result<(u64, Instant)> {
        let question = json!({"query": asked(args)}).to_string();
        let Count { count } = site.ask(&Request::post_json(&url, question))?;
        Ok((count, Instant::now()))
    };
    let is_over = || Instant::now() + TICK >= look.deadline;
    let (mut count, mut told) = ask()?;
    while !expect.holds(count) && !is_over() && !look.stop.sleep(TICK) {
        match ask() {
            Ok(now) => (count, told) = now,
            Err(error)
                if error.kind() == FaultKind::Unavailable && is_over() && told + FRESH >= look.deadline => {}
            Err(error) => return Err(error),
        }
    }
    if !expect.holds(count) {
        cli::warn(format!("found {count} documents, expected {expect}"));
    }
    Ok(Answer::from(expect.holds(count)))
}

fn print(args: &Args, site: &Site, out: &mut Out) -> cli::Result {
    let question = json!({
        "query": asked(args),
        "size": args.limit.min(PAGE),
        "sort": [{"@timestamp": {"order": "asc", "unmapped_type": "date"}}],
        "track_total_hits": true,
    });
    let url = site.at(&format!("/{}/_search?scroll=1m", percent_encode(&args.index, "*,")));
    let mut page: Page = site.ask(&Request::post_json(&url, question.to_string()))?;
    let (total, mut printed) = (page.hits.total.value, 0);
    loop {
        let left = usize::try_from(args.limit - printed).unwrap_or(usize::MAX);
        for Hit { id, source } in page.hits.hits.iter().take(left) {
            let fields = source.get().trim_start().strip_prefix('{').unwrap_or_default();
            let comma = if fields.trim_start().starts_with('}') { "" } else { "," };
            out.write(format!("{{\"_id\":{}{comma}{fields}\n", json!(id)).as_bytes())?;
            printed += 1;
        }
        if printed == total.min(args.limit) || page.hits.hits.is_empty() || out.is_closed() {
            break;
        }
        let next = json!({"scroll": "1m", "scroll_id": page.scroll}).to_string();
        page = site.ask(&Request::post_json(&site.at("/_search/scroll"), next))?;
    }
    // It would end by itself, after a minute.
    let over = Request::new("DELETE", &site.at("/_search/scroll")).header("content-type", "application/json");
    let _ = site.send(&over.body(json!({"scroll_id": page.scroll}).to_string()));
    if printed < total && !out.is_closed() {
        cli::warn_with_hint(format!("{} more documents match", total - printed), "print more with --limit N");
    }
    Ok(Answer::from(total > 0))
}
