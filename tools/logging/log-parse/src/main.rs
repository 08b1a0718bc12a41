//! Parses log lines into events, one JSON object per line.
//!
//! It reads the output of log-tail or any log, and finds the time, the level and the message of each line:
//!
//! - CRI runtimes and Docker's json-file; lines that the runtime split are joined
//! - JSON, as zap, pino, Logback, Serilog and others write it; logfmt; klog
//! - access and error logs of nginx, ingress-nginx and Apache; haproxy
//! - syslog (RFC 3164 and 5424), from the network and from files
//! - Spring Boot, Python and `PostgreSQL`
//! - stack traces of Java, Python, Go, .NET, Ruby, PHP and Node: all lines are one event
//!
//! Any other line becomes an event with the line as its message, and with the time and level of its header, as in
//! the logs of etcd, `CoreDNS`, keepalived and Log4j. No line is refused. Colour codes are removed.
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
//! `message` become fields of the event, all others text fields of `app`; `[client][ip]` nests. Logstash's names of
//! the base, httpd, syslog, Java and haproxy patterns are built in, and `--patterns` adds yours. To test a rule:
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
//! # Formats of single pods
//! With `--pods`, a pod's annotations apply to its own lines, before the options:
//!
//! - `bareplane/log-parser`: a rule, or the name of a pattern. `fluentbit.io/parser` works too.
//! - `bareplane/log-multiline-start`: as `--multiline-start`
//!
//! A name that ends in `.CONTAINER` (Fluent Bit's in `-CONTAINER`) is for one container. These patterns cannot use
//! look-around. If one is invalid, the pod's events say why in `log.parse_error`.
//!
//! # Times
//! The time of a container runtime wins over the program's. A time without a zone is in `--time-zone`; without a
//! year, it is the latest such date. A date whose order is a matter of locale needs `--time-format`:
//!
//! ```console
//! $ echo '02.01.2026 13:00:00 ERROR no order' | log-parse --time-format '%d.%m.%Y %H:%M:%S' --time-zone Europe/Berlin | jq -r '."@timestamp"'
//! 2026-01-02T12:00:00Z
//! ```
//!
//! An event whose time cannot be read has the time of reading. It keeps its own as text, and a warning counts it.
//!
//! # Dropping and masking
//! `--drop` and `--min-level` drop whole events, which are counted. `--mask` replaces text with `***` before the line
//! is parsed, so no field has it; of a pattern with a group, only the first group is replaced:
//!
//! ```console
//! $ printf 'DEBUG cache hit\nGET /healthz\nINFO paid card=4111 token=s3cret\n' | log-parse --min-level info --drop /healthz --mask 'card=(\w+)' | jq -r .message
//! INFO paid card=*** token=***
//! ```
//!
//! These are always masked:
//!
//! - the password in a URL
//! - the value after a name that ends in `password`, `passwd`, `passphrase`, `token`, `secret`, `api_key`, `access_key`,
//!   `secret_key` or `private_key`, as in `DB_PASSWORD=x`, `?token=x` or `"apiKey":"x"`
//! - `Authorization: Basic`; and from 16 characters, a bearer token or the value of a header such as `X-Api-Key`
//!
//! # Fields
//! `_id` is unique, and the same when a line is read again; it needs the output of log-tail. Names follow the
//! Elastic Common Schema: `@timestamp`, `message`, `log.level`, `log.logger`, `log.origin.…`, `process.…`,
//! `stream`, `host.name`, `log.file.path`; for pods `kubernetes.namespace`, `kubernetes.pod.name`,
//! `kubernetes.pod.uid`, `kubernetes.container.name`; for requests `http.…`, `url.original`, `source.address`,
//! `user_agent.original`; for syslog `log.syslog.…`. A program's own fields are in `app`. JSON that a search server
//! would refuse, with a key twice or more than 20 levels, is text in `event.original` instead.
//!
//! `log.level` is one of `debug`, `info`, `notice`, `warning`, `error`, `critical`, `alert` and `emergency`, as
//! in journal-tail(1); an unknown name is only put in lower case. A word in a sentence is never a level. Where a
//! format has none, it is `error` for a stack trace, a status of 500 or more, a server that is down and keepalived's
//! fault state, and `warning` for a status from 400.
//!
//! # Batches
//! Under `log-tail --into` each run gets one batch. `--checkpoint FILE` saves an unfinished event for
//! the next batch. If a batch is sent again, parsing starts from the same point:
//!
//! ```sh
//! log-tail --state s --into 'log-parse --checkpoint parsed | efk-ship …' '/var/log/pods/*/*/*.log'
//! ```
//!
//! An event ends with the next line, or when its log has been quiet for three seconds.
//!
//! # Exit status
//! 0 all lines are in events; 1 (`--test`) a line has no known format; 2 invalid arguments or
//! checkpoint, or another command between log-tail and log-parse changed the data; 3 reading or writing
//! failed.

// `blocks::BlockReader` splits the input into blocks of lines, each with the `log-lines` record that names
// its source. `run` passes the blocks to the parser of the `log_lines` crate, writes the events, and saves
// the checkpoint.
mod blocks;
mod options;
mod run;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use cli::{Input, Out};

#[derive(Debug, Parser)]
struct Args {
    /// File with log lines; `-` is standard input
    #[arg(value_name = "FILE", default_value = "-")]
    lines: Input,
    #[command(flatten)]
    formats: options::FormatArgs,
    /// Print the grok patterns, and read nothing
    #[arg(long, conflicts_with_all = ["test", "checkpoint"])]
    list_patterns: bool,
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
    if args.list_patterns {
        let patterns = args.formats.patterns()?;
        out.write(
            patterns
                .iter()
                .map(|(name, pattern)| format!("{name} {pattern}\n"))
                .collect::<String>()
                .as_bytes(),
        )?;
        return Ok(cli::Answer::Yes);
    }

    if args.test { run::test(args, out) } else { run::run(args, out) }
}
