//! Runs the commands of a plan side by side, so that the flow needs only one request for this host.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::thread;

use clap::Args as Group;
use cli::{Answer, Context, Error, Input, Out};
use files::{Attributes, Durability};
use node::version_query;
use process::{ProcessExit, RunOptions};
use serde::{Deserialize, Serialize};

use crate::step::MAX_DURATION;

const SEPARATOR: &str = ";";
const MAX_REQUEST_BYTES: u64 = 64 << 20;
const MAX_OUTPUT_BYTES: usize = 64 << 20;

#[derive(Group)]
#[group(skip)]
pub(crate) struct Args {
    /// The commands, with a word `;` between two
    #[arg(last = true, required = true, value_name = "WORD")]
    words: Vec<String>,
}

/// The standard input.
#[derive(Deserialize)]
struct Request {
    /// The input of each command.
    document: String,
    /// The files that the commands need in the run's directory, in base64 by name.
    files: BTreeMap<String, String>,
}

#[derive(Debug, PartialEq, Serialize)]
struct Output {
    status: i32,
    stdout: String,
    stderr: String,
}

/// Prints one line: a JSON array with the output of each command, or null for one that has no complete output.
pub(crate) fn run(args: &Args, run_dir: &Path, out: &mut Out) -> cli::Result {
    let text = Input::Stdin.read_text(MAX_REQUEST_BYTES)?;
    // The parser's message could quote a secret.
    let request: Request = serde_json::from_str(&text).map_err(|_| {
        Error::invalid("reading standard input", "expected a JSON object with document and files")
    })?;

    let outputs = execute(&request, &args.words, run_dir)?;
    let line = serde_json::to_string(&outputs).invalid("printing the outputs")? + "\n";
    out.write(line.as_bytes())?;
    Ok(Answer::Yes)
}

fn execute(request: &Request, words: &[String], run_dir: &Path) -> cli::Result<Vec<Option<Output>>> {
    for (name, base64) in &request.files {
        write_file(run_dir, name, base64)?;
    }

    let cache = tempfile::tempdir_in(run_dir).context(format!("writing to {}", run_dir.display()))?;
    let version_cache = cache.path();

    Ok(thread::scope(|scope| {
        let commands = words.split(|word| word == SEPARATOR);
        let threads: Vec<_> = commands
            .map(|words| scope.spawn(move || run_command(words, &request.document, version_cache)))
            .collect();
        threads.into_iter().map(|thread| thread.join().unwrap_or_default()).collect()
    }))
}

fn write_file(run_dir: &Path, name: &str, base64: &str) -> cli::Result<()> {
    let context = format!("writing {name}");
    if name.contains('/') {
        return Err(Error::invalid(context, "expected a name without a directory"));
    }

    let content = data_encoding::BASE64.decode(base64.as_bytes()).invalid(&context)?;
    files::replace_with(&run_dir.join(name), &content, &Attributes::mode(0o600), Durability::ProcessCrash)
        .context(context)
}

fn run_command(words: &[String], input: &str, version_cache: &Path) -> Option<Output> {
    let (program, args) = words.split_first()?;
    let mut command = Command::new(program);
    command.args(args).env(version_query::CACHE_VARIABLE, version_cache);

    let options = RunOptions {
        input: input.into(),
        max_output_bytes: MAX_OUTPUT_BYTES,
        ..RunOptions::with_timeout(MAX_DURATION)
    };
    let output = process::run(&mut command, &options).ok()?;
    let ProcessExit::Code(status) = output.exit else { return None };
    if output.is_truncated {
        return None;
    }

    let stdout = String::from_utf8(output.stdout).ok()?;
    let stderr = String::from_utf8(output.stderr).ok()?;
    Some(Output { status, stdout, stderr })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(file_name: &str) -> Request {
        Request { document: "the document".into(), files: [(file_name.into(), "a2V5".into())].into() }
    }

    fn output(status: i32, stdout: &str, stderr: &str) -> Output {
        Output { status, stdout: stdout.into(), stderr: stderr.into() }
    }

    #[test]
    fn each_command_gets_the_document_and_the_files_and_has_its_own_output() {
        let run_dir = tempfile::tempdir().unwrap();
        let file = run_dir.path().join("site.key").display().to_string();
        let words = ["cat", ";", "/absent", ";", "cat", &file, ";", "sh", "-c", "cat >&2; exit 3"];

        let outputs = execute(&request("site.key"), &words.map(str::to_owned), run_dir.path()).unwrap();
        let expected = [
            Some(output(0, "the document", "")),
            None,
            Some(output(0, "key", "")),
            Some(output(3, "", "the document")),
        ];
        assert_eq!(outputs, expected);
        assert_eq!(run_dir.path().read_dir().unwrap().count(), 1, "the cache is left");
    }

    #[test]
    fn no_file_leaves_the_runs_directory() {
        let parent = tempfile::tempdir().unwrap();
        let run_dir = tempfile::tempdir_in(&parent).unwrap();
        assert!(execute(&request("../site.key"), &[], run_dir.path()).is_err());
    }
}
