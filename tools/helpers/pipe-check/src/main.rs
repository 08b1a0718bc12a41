//! Checks that the commands in the pipelines of a shell script are compatible.
//!
//! Each command declares which records it reads and writes (`--schema`). pipe-check examines pipelines and
//! scripts before they run: the next command must read the records that a command writes, and every option
//! must exist.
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
//! `records`: the next command does not read what this one writes. This also applies to the commands that
//! `--into` and `retry --` run.
//!
//! `option`: the command, this subcommand or the flow has no such option.
//!
//! `usage`: a subcommand or a required option is missing. An address is not required if `BAREPLANE_PLATFORM`
//! could give it.
//!
//! `pipefail`: where `set -o pipefail` is missing, a pipeline has the status of its last command, and the
//! failure of an earlier one is lost. This is a warning.
//!
//! `syntax`: from this line on the script could not be read. This never passes.
//!
//! `not-judged`: a command that is not Bareplane's is next to one that is. Its input and output are unknown;
//! only `cat`, `grep`, `head`, `sort`, `tail`, `tee` and `uniq` are known to pass records on unchanged.
//!
//! # Notes
//! Nothing is run. An argument that depends on a variable may have any value. User-defined rows are accepted
//! by every command.
//!
//! # Exit status
//! 0 no problems found; 1 a check failed, or a script could not be parsed; 2 a file is not text.

// `build.rs` embeds the records and options of every command, which `Catalog` loads. `check` walks the parsed
// script and tracks the records that flow through each pipe.
mod catalog;
mod check;

use std::process::ExitCode;

use clap::Parser;
use cli::{Input, Out};

use catalog::Catalog;

const MAX_SCRIPT_BYTES: u64 = 1 << 20;

/// Check that the commands in a script's pipelines are compatible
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
        let script_text = file.read_text(MAX_SCRIPT_BYTES)?;
        let mut file_findings = check::script(&catalog, &file.to_string(), &script_text);
        if let Input::File(path) = file {
            for finding in &mut file_findings {
                finding.file(path.display().to_string());
            }
        }
        findings.append(&mut file_findings);
    }

    out.emit_findings(&findings)
}
