//! `lb-render lint`: judges configurations that others wrote, and tells what they do when
//! something breaks.

use cli::{Answer, Context, Error, Input, Out};
use failover::lint::{SourceFile, lint_files, predict};
use records::Status;

use crate::{drawing, include};

/// The longest file that is read: 4 MiB.
const FILE_BYTES: u64 = 4 << 20;

/// What to judge.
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
    let files = args.files.iter().map(read).collect::<cli::Result<Vec<_>>>()?;
    let findings = lint_files("lb-render", &files).map_err(|wrong| Error::invalid_all("reading", wrong))?;
    let warned = findings.iter().any(|finding| finding.status == Status::Warn);
    let answer = out.emit_findings(findings)?;
    let predictions = predict(&files).map_err(|wrong| Error::invalid_all("reading", wrong))?;
    if out.is_json() {
        predictions.iter().try_for_each(|prediction| out.emit(prediction))?;
    } else {
        // What the table still holds comes first.
        out.flush()?;
        out.write(drawing::of(&predictions).as_bytes())?;
    }
    if predictions.is_empty() && files.iter().any(SourceFile::is_keepalived) {
        let alone = "no two nodes in these files share an address, so no failover is predicted";
        if out.is_json() {
            cli::verbose(alone);
        } else {
            cli::warn_with_hint(alone, "give the keepalived.conf of every node");
        }
    }
    Ok(if args.strict && warned { Answer::No } else { answer })
}

/// A file as the daemons read it, byte for byte.
fn read(input: &Input) -> cli::Result<SourceFile> {
    let doing = format!("reading {input}");
    let text = String::from_utf8(input.read(FILE_BYTES)?).invalid(&doing)?;
    if text.starts_with('\u{feff}') {
        let why = "it begins with a byte order mark, which haproxy and keepalived reject";
        return Err(Error::invalid(doing, why).hint("sed -i '1s/^\\xef\\xbb\\xbf//' FILE"));
    }
    let file = SourceFile::new(&input.to_string(), &text);
    Ok(if file.is_keepalived() { include::followed(&file) } else { file })
}
