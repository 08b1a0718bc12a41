//! Development tasks: generated files, workspace lints, size budgets and new commands.
//!
//! ```sh
//! $ cargo xtask man              # write man/*.1 from the built commands
//! $ cargo xtask man disk-check   # write one page
//! $ cargo xtask schemas          # write schemas/ from the record types
//! $ cargo xtask docs             # write the Markdown versions of the man pages; check all links
//! $ cargo xtask man --check      # for man, schemas and docs: exit with 1 if a file would change
//! $ cargo xtask lint             # check the dependency layers, package budgets and rules for every crate
//! $ cargo xtask new AREA TOOL [--kind check|watch|change]    # create a command whose tests pass
//! $ cargo xtask size             # compare stripped sizes with their budgets
//! ```

// `Workspace` holds the output of `cargo metadata`. Each task is a module that reads it and returns a
// `Report`.
mod budget;
mod docs;
mod generated;
mod links;
mod lint;
mod man;
mod naming;
mod new;
mod roff;
mod schemas;
mod see_also;
mod size;
mod test_targets;
mod workspace;

use std::io::Write;
use std::process::ExitCode;

use workspace::Workspace;

/// The result of a task: lines to print, and whether it succeeded.
struct Report {
    lines: Vec<String>,
    is_success: bool,
}

type Result<T> = std::result::Result<T, String>;

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    match run_task(&args) {
        Ok(report) => {
            let report_text: String = report.lines.iter().map(|line| format!("{line}\n")).collect();
            let _ = std::io::stdout().write_all(report_text.as_bytes());
            ExitCode::from(u8::from(!report.is_success))
        }
        Err(message) => {
            let _ = writeln!(std::io::stderr(), "xtask: {message}");
            ExitCode::from(2)
        }
    }
}

fn run_task(args: &[&str]) -> Result<Report> {
    let is_check_only = args.get(1) == Some(&"--check");
    let workspace = Workspace::load()?;
    match args {
        ["man"] | ["man", "--check"] => man::write(&workspace, None, is_check_only),
        ["man", tool] => man::write(&workspace, Some(tool), false),
        ["schemas"] | ["schemas", "--check"] => schemas::write(&workspace, is_check_only),
        ["docs"] | ["docs", "--check"] => docs::write(&workspace, is_check_only),
        ["lint" | "floors"] => lint::check(&workspace),
        ["size"] => size::check(&workspace),
        ["new", area, tool] => new::create(&workspace, area, tool, "text"),
        ["new", area, tool, "--kind", kind] => new::create(&workspace, area, tool, kind),
        _ => {
            Err("use: man [TOOL], man|schemas|docs [--check], lint, size, new AREA TOOL [--kind KIND]".into())
        }
    }
}
