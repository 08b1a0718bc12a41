//! Reads what `dbt build` has left in `run_results.json`.

use std::path::Path;
use std::process::ExitStatus;

use capture_stream::{DbtBuild, DbtProblem, now_ms};
use cli::Context;
use serde::Deserialize;

const MAX_RESULTS_BYTES: u64 = 1 << 30;
const MAX_PROBLEMS: usize = 200;

#[derive(Default, Deserialize)]
struct RunResults {
    results: Vec<NodeResult>,
}

/// Its `message` is left out, since an error of the database may quote a row.
#[derive(Deserialize)]
struct NodeResult {
    unique_id: String,
    status: String,
    failures: Option<u64>,
}

pub(super) fn read(directory: &Path, status: ExitStatus) -> cli::Result<DbtBuild> {
    let context = "reading the results of dbt";
    let path = directory.join("run_results.json");
    let mut run = RunResults::default();
    if path.exists() {
        run = serde_json::from_slice(&files::read(&path, MAX_RESULTS_BYTES).context(context)?)
            .invalid(context)?;
    }

    let mut build = DbtBuild { at_ms: now_ms(), ..DbtBuild::default() };
    for NodeResult { unique_id, status, failures } in run.results {
        match status.as_str() {
            "success" | "pass" | "no-op" => build.passed += 1,
            // The failure before it is a problem already.
            "skipped" => {}
            _ => {
                let outcome =
                    failures.map_or_else(|| status.clone(), |count| format!("{status}: {count} rows"));
                build.problems.push(DbtProblem { node: unique_id, is_warning: status == "warn", outcome });
            }
        }
    }

    build.problems.sort_by_key(|problem| problem.is_warning);
    build.problems.truncate(MAX_PROBLEMS);

    if !status.success() && build.problems.iter().all(|problem| problem.is_warning) {
        build.failure = Some(format!("dbt has ended with {status}"));
    }
    Ok(build)
}
