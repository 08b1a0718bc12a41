//! `lb-render lint`: checks existing configurations and predicts their behaviour in each failure.

use cli::{Answer, Error, Input, Out};
use failover::lint::{SourceFile, lint_files, predict};
use records::Status;

use crate::{diagram, include};

const MAX_FILE_BYTES: u64 = 4 << 20;

/// Arguments of `lint`.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// haproxy.cfg, keepalived.conf, check scripts and ha-vipcheck units, of one or more nodes
    #[arg(value_name = "FILE", required = true)]
    files: Vec<Input>,
    /// Fail (status 1) for warnings too
    #[arg(long)]
    strict: bool,
}

pub(crate) fn run(args: &Args, out: &mut Out) -> cli::Result {
    let files = args.files.iter().map(read_source_file).collect::<cli::Result<Vec<_>>>()?;
    let findings = lint_files("lb-render", &files).map_err(|errors| Error::invalid_all("reading", errors))?;
    let has_warnings = findings.iter().any(|finding| finding.status == Status::Warn);
    let answer = out.emit_findings(findings)?;
    let predictions = predict(&files).map_err(|errors| Error::invalid_all("reading", errors))?;
    if out.is_json() {
        for prediction in &predictions {
            out.emit(prediction)?;
        }
    } else {
        // Flush the buffered findings table, so that it precedes the diagram.
        out.flush()?;
        out.write(diagram::draw(&predictions).as_bytes())?;
    }

    if predictions.is_empty() && files.iter().any(SourceFile::is_keepalived) {
        let message = "no two nodes in these files share an address, so no failover is predicted";
        if out.is_json() {
            cli::verbose(message);
        } else {
            cli::warn_with_hint(message, "give the keepalived.conf of every node");
        }
    }
    Ok(if args.strict && has_warnings { Answer::No } else { answer })
}

/// Reads a file unchanged, as the daemons would, and expands keepalived's includes.
fn read_source_file(input: &Input) -> cli::Result<SourceFile> {
    let context = format!("reading {input}");
    // The daemons accept comments in any encoding.
    let file_text = String::from_utf8_lossy(&input.read(MAX_FILE_BYTES)?).into_owned();
    if file_text.starts_with('\u{feff}') {
        let message = "it begins with a byte order mark, which hides a first keyword or #!";
        return Err(Error::invalid(context, message).hint("sed -i '1s/^\\xef\\xbb\\xbf//' FILE"));
    }
    let file = SourceFile::new(&input.to_string(), &file_text);
    Ok(if file.is_keepalived() { include::expand_includes(&file) } else { file })
}
