//! Runs a job on a sample, in a Spark on this machine.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use cli::{Context, Error};
use process::{ProcessExit, RunOptions};

/// The size limit of the sample file.
pub(crate) const MAX_SAMPLE_BYTES: u64 = 256 << 20;
/// The size limit of the job's output.
const MAX_OUTPUT_BYTES: usize = 256 << 20;

/// Returns the job's output.
pub(crate) fn run(job: &str, python: &Path, sample: &Path, timeout: Duration) -> cli::Result<Vec<u8>> {
    let dir = tempfile::tempdir().context("creating a folder")?;
    let job_path = dir.path().join("job.py");
    std::fs::write(&job_path, job).context(format!("writing {}", job_path.display()))?;

    let context = format!("running the job with {}", python.display());
    let mut command = Command::new(python);
    command.arg(&job_path).arg("--sample").arg(sample).env("PYSPARK_PYTHON", python);

    let run_options = RunOptions { max_output_bytes: MAX_OUTPUT_BYTES, ..RunOptions::with_timeout(timeout) };
    let output = process::run(&mut command, &run_options).context(&context)?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    match output.exit {
        ProcessExit::Code(0) if !output.is_truncated => {}
        ProcessExit::Code(0) => {
            return Err(Error::invalid(context, "it prints too much: take a smaller sample"));
        }
        ProcessExit::TimedOut => {
            return Err(Error::unavailable(context, format!("not finished within {timeout:?}")));
        }
        _ if stderr.contains("No module named 'pyspark'") => {
            return Err(
                Error::invalid(context, "it has no PySpark").hint("--python names a Python that has it")
            );
        }
        _ => {
            let last_line = stderr.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("it failed");
            return Err(Error::unavailable(context, last_line.trim()));
        }
    }

    Ok(output.stdout)
}
