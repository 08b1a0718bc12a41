//! Renders records as an HTML page.
//!
//! The page starts with the verdict and an overview, and has a table for each type of record and for each list of objects
//! in them. Rows with `status` and `why` are shown as problems, with their `fix` and the command of `next`; the IDs of
//! advisories are links. It is a single file without scripts or external content, which you can mail or archive, or read on a
//! phone. Text in records is escaped.
//!
//! To render a record:
//!
//! ```console
//! $ echo '{"record":"finding","target":"lb1","status":"fail"}' | page-render --title Balancers --out page.html
//! $ grep '<td' page.html
//! <tr><td>lb1<td class="fail">fail
//! ```
//!
//! # Parts
//! A `page-part` record starts a part with a title, a sentence and a chart of the rows after it, which
//! can be any JSON objects:
//!
//! ```sh
//! { echo '{"record":"page-part","title":"Orders an hour","draw":"line"}'
//!   lake-query --lake file:lake --sql "SELECT date_trunc('hour', window_start) AS hour, country, sum(n) AS orders FROM p GROUP BY 1, 2"
//! } | page-render --title Shop >shop.html
//! ```
//!
//! - `line`, `bar`: the x axis is the first time, or else the first text; numbers are the heights, and
//!   further texts separate the lines
//! - `heat`: a colour for each pair of the first two fields
//! - `span`: a bar from the first time to the second
//! - `tiles`: a box for each row; `flow` puts each behind the rows whose `writes` it `reads`
//!
//! Lines whose values span orders of magnitude get a logarithmic axis, and bars that are too low to read get
//! their value as a label.
//!
//! # Colours
//! Good and bad words in the fields `status`, `state`, `severity`, `result`, `ok` and `pass` are coloured.
//! Times are UTC, to the second.
//!
//! # Exit status
//! 0 the page is written; 1 there were no records, and the page is empty; 2 invalid arguments or
//! records, or a chart does not fit its rows; 3 the file could not be written.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use cli::{Answer, Context, Input, Out};
use files::Attributes;

#[derive(Parser)]
struct Args {
    /// File with records; `-` is standard input
    #[arg(value_name = "FILE", default_value = "-")]
    records: Input,
    /// Title of the page; may be ''
    #[arg(long, value_name = "TEXT", default_value = "Records")]
    title: String,
    /// Write to FILE instead of standard output
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

const MAX_INPUT_BYTES: u64 = 64 << 20;

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let context = format!("reading {}", args.records);
    let parts = page::Page::read(&args.records.read_rows(MAX_INPUT_BYTES)?)
        .map_err(|error| cli::Error::invalid(&context, error))?;
    let page = parts.render(&args.title).map_err(|error| cli::Error::invalid("drawing", error))?;
    match &args.out {
        Some(path) => {
            let context = format!("writing {}", path.display());
            files::replace(path, page.as_bytes(), &Attributes::mode(0o644)).context(context)?;
        }
        None => out.write(page.as_bytes())?,
    }

    Ok(Answer::from(!parts.is_empty()))
}
