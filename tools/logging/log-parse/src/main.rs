//! Parses log lines into events, one JSON object per line.
//!
//! It reads the output of log-tail or any log, and detects these formats:
//!
//! - container runtimes; split lines are joined
//! - JSON
//! - access logs of nginx and Apache
//! - syslog, from the network and from files
//! - stack traces of Java, Python and Go: all lines are one event
//!
//! Any other line becomes an event with the line as its message. Nothing is refused or dropped.
//!
//! To parse a container log, a stack trace, and an access log:
//!
//! ```console
//! $ echo '2026-01-31T12:00:00.123456789Z stdout F {"level":"warn","msg":"slow","ms":812}' | log-parse
//! {"@timestamp":"2026-01-31T12:00:00.123456789Z","message":"slow","log.level":"warning","app":{"level":"warn","msg":"slow","ms":812},"stream":"stdout"}
//! $ printf '2026-01-31 12:00:00,5 ERROR no order\njava.lang.IllegalStateException: closed\n\tat a.B.c(B.java:1)\n' | log-parse
//! {"@timestamp":"2026-01-31T12:00:00.5Z","log.level":"error","message":"2026-01-31 12:00:00,5 ERROR no order\njava.lang.IllegalStateException: closed\n\tat a.B.c(B.java:1)"}
//! $ echo '10.0.0.7 - - [31/Jan/2026:12:00:00 +0100] "GET /a HTTP/1.1" 200 612 "-" "curl/8"' | log-parse | jq -c '[."url.original", ."@timestamp"]'
//! ["/a","2026-01-31T11:00:00Z"]
//! ```
//!
//! # Own formats
//! `--rule` is a regular expression with named groups or grok patterns. The groups `time`, `level` and
//! `message` become fields of the event, all others fields of `app`. To test a rule:
//!
//! ```console
//! $ printf '2026-01-31 12:00:00 WARN [pay] slow\n2026-01-31 12:00:00 WARN pay: slow\n' | log-parse --test --rule '^%{TIMESTAMP_ISO8601:time} %{LOGLEVEL:level} \[%{WORD:part}\] %{GREEDYDATA:message}' || echo "status $?"
//! {"record":"log-match","line":1,"like":"rule 1"}
//! {"record":"log-match","line":2,"like":"text"}
//! status 1
//! ```
//!
//! `--multiline-start` describes the first line of an event, for multi-line formats that are not detected.
//! All other lines belong to the event before them.
//!
//! # Fields
//! `_id` is unique, and the same when a line is read again; it needs the output of log-tail.
//! `@timestamp` has all digits of the log, or is the time of reading. Names follow the Elastic Common
//! Schema: `message`, `log.level`, `stream`, `host.name`, `log.file.path`; for pods
//! `kubernetes.namespace`, `kubernetes.pod.name`, `kubernetes.pod.uid`, `kubernetes.container.name`;
//! for requests `http.…`, `url.original`, `source.address`, `user_agent.original`; for syslog
//! `process.…`, `log.syslog.…`. JSON that a program logs is in `app`, unchanged.
//!
//! `log.level` is one of `debug`, `info`, `notice`, `warning`, `error`, `critical`, `alert` and `emergency`, as
//! in journal-tail(1); an unknown name is only put in lower case. A line of text has a level if it starts, after
//! its time, with klog's letter, `level=…`, or the level in capitals or brackets.
//!
//! # Batches
//! Under `log-tail --into` each run gets one batch. `--checkpoint FILE` saves an unfinished event for
//! the next batch. If a batch is sent again, parsing starts from the same point:
//!
//! ```sh
//! log-tail --state s --into 'log-parse --checkpoint parsed | efk-ship …' '/var/log/pods/*/*/*.log'
//! ```
//!
//! An event ends with the next line, or when log-tail reports that the log is quiet.
//!
//! # Exit status
//! 0 all lines are in events; 1 (`--test`) a line has no known format; 2 invalid arguments or
//! checkpoint, or another command between log-tail and log-parse changed the data; 3 reading or writing
//! failed.

// `blocks::BlockReader` splits the input into blocks of lines, each with the `log-lines` record that names
// its source. `run` passes the blocks to the parser of the `log_lines` crate, writes the events, and saves
// the checkpoint.
mod blocks;
mod run;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use cli::{Input, Out};
use log_lines::Rule;
use regex::Regex;

#[derive(Debug, Parser)]
struct Args {
    /// File with log lines; `-` is standard input
    #[arg(value_name = "FILE", default_value = "-")]
    lines: Input,
    /// Pattern of your own log format, such as '%{IP:client} %{GREEDYDATA:message}'; can be repeated
    #[arg(long = "rule", value_name = "REGEX")]
    rules: Vec<Rule>,
    /// Pattern of the first line of an event [default: any line that is not part of a stack trace]
    #[arg(long, visible_alias = "begins", value_name = "REGEX")]
    multiline_start: Option<Regex>,
    /// Print the detected format of each line; exit with status 1 if one is unknown
    #[arg(long, conflicts_with = "checkpoint")]
    test: bool,
    /// Save an unfinished event in FILE for the next batch
    #[arg(long, value_name = "FILE")]
    checkpoint: Option<PathBuf>,
    #[command(flatten)]
    clock: cli::ClockArgs,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    if args.test { run::test(args, out) } else { run::run(args, out) }
}
