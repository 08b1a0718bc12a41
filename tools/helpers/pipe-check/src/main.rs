//! Tells whether what a shell script pipes from command to command fits.
//!
//! Each command says which records it reads and writes (`--schema`). This looks at pipelines and scripts
//! before they run: what one command writes must be something the next one reads, and every option must exist.
//!
//! ```console
//! $ echo 'inventory nodes platform.yaml | lb-apply plan' | pipe-check | jq -r 'select(.status == "fail") | .current, .want'
//! inventory writes host, difference
//! file
//! $ echo 'lb-render --nod lb1 platform.yaml' | pipe-check | jq -r '.check, .current'
//! option
//! --nod
//! ```
//!
//! ```sh
//! $ pipe-check jobs/*.sh && echo "they fit"
//! ```
//!
//! # Checks
//! `records`: the next command does not read what this one writes. What `--into` runs, and what stands behind
//! `retry --`, is judged as well.
//!
//! `option`: the command, or this verb of it, has no such option.
//!
//! `pipefail`: where `set -o pipefail` is missing, a pipeline has the status of its last command, and the
//! failure of an earlier one is lost. This is a warning.
//!
//! `syntax`: from this line on the script could not be read. This never passes.
//!
//! `not-judged`: a command that is not Bareplane's stands beside one that is. What it reads and writes is not
//! known; only `cat`, `grep`, `head`, `sort`, `tail`, `tee` and `uniq` are known to pass records on as they are.
//!
//! # Notes
//! Nothing is run. A word that hangs on a variable may be anything. Rows of a user's own fit every command.
//!
//! # Exit status
//! 0 all that was judged fits; 1 something does not, or could not be read; 2 a file is no text.

mod catalog;
mod judge;

use std::process::ExitCode;

use clap::Parser;
use cli::{Input, Out};

use catalog::Catalog;

/// No script is longer.
const LIMIT_BYTES: u64 = 1 << 20;

/// Tell whether what a script pipes between commands fits
#[derive(Parser)]
struct Args {
    /// Shell scripts; standard input if `-`
    #[arg(value_name = "FILE", default_value = "-")]
    files: Vec<Input>,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let catalog = Catalog::new();
    let mut findings = Vec::new();
    for file in &args.files {
        let text = file.read_text(LIMIT_BYTES)?;
        let mut found = judge::script(&catalog, &file.to_string(), &text);
        if let Input::File(path) = file {
            for finding in &mut found {
                finding.file(path.display().to_string());
            }
        }
        findings.append(&mut found);
    }
    out.emit_findings(&findings)
}
