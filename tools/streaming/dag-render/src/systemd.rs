//! Renders a service for each task, timers for the periodic ones, and a target that starts them.

use cli::Error;
use values::unit_file::exec_start;

use crate::service;
use crate::steps::{Cadence, Step};

pub(crate) fn render(
    document: &pipeline::Pipeline,
    steps: &[Step],
    state_dir: &str,
) -> cli::Result<Vec<(String, String)>> {
    let pipeline = &document.name;
    if !state_dir.starts_with('/')
        || !state_dir.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c))
    {
        return Err(Error::invalid(
            "reading --state",
            "a unit needs an absolute path of letters, digits, `.`, `_` and `-`",
        ));
    }

    let unit = |name: String, description: &str, body: &str| {
        let header = format!("# {name}, rendered by dag-render: change the document, not this file.");
        (
            name,
            format!("{header}\n[Unit]\nDescription={description}\nDocumentation=man:dag-render(1)\n{body}"),
        )
    };

    let target = format!("bareplane-{pipeline}.target");
    let state_directory =
        state_dir.strip_prefix("/var/lib/").map_or_default(|path| format!("StateDirectory={path}\n"));
    if !document.spark.offline && steps.iter().any(|step| document.is_spark_step(&step.owner)) {
        cli::info(format!(
            "Spark's home is {state_dir}; move an existing Ivy cache (~/.ivy2*) there, or it downloads its jars again"
        ));
    }

    let mut units = Vec::new();
    let mut wants = String::new();
    for step in steps {
        let name = format!("bareplane-{pipeline}.{}", step.id);
        let description = format!("Pipeline {pipeline}: {}", step.id);
        let timer = match step.cadence {
            Cadence::Daily => Some("OnCalendar=daily\nRandomizedDelaySec=1h\nPersistent=true"),
            _ => {
                if step.id == "check.lag" {
                    Some("OnActiveSec=1min\nOnUnitInactiveSec=1min")
                } else {
                    None
                }
            }
        };

        let commands = if timer.is_some() {
            format!("Type=oneshot\n{}", exec_start(&step.command(), false))
        } else {
            let preparations: String = step
                .preparations
                .iter()
                .map(|command| exec_start(command, false).replacen('=', "Pre=", 1))
                .collect();
            let command =
                exec_start(&service::command(step, &format!("{state_dir}/{}.prom", step.id)), false);
            // With `mixed`, a command stops its own children, after the current batch.
            format!("{preparations}{command}KillMode=mixed\nRestart=always\nRestartSec=10\n")
        };

        // Ivy keeps Spark's jars below the home directory, and a system user has none.
        let home = if document.is_spark_step(&step.owner) {
            format!("Environment=SPARK_SUBMIT_OPTS=-Duser.home={state_dir}\n")
        } else {
            String::new()
        };
        let body = format!(
            "PartOf={target}\nWants=network-online.target\nAfter=network-online.target\nStartLimitIntervalSec=0\n\n\
             [Service]\nUser=bareplane\nNoNewPrivileges=yes\nEnvironmentFile=-/etc/bareplane/{pipeline}.env\n\
             {home}{state_directory}WorkingDirectory={state_dir}\n{commands}"
        );

        units.push(unit(format!("{name}.service"), &description, &body));
        units.extend(timer.map(|times| {
            unit(format!("{name}.timer"), &description, &format!("PartOf={target}\n\n[Timer]\n{times}\n"))
        }));
        wants += &format!("Wants={name}.{}\n", if timer.is_some() { "timer" } else { "service" });
    }

    units.push(unit(
        target,
        &format!("Pipeline {pipeline}"),
        &format!("{wants}\n[Install]\nWantedBy=multi-user.target\n"),
    ));
    Ok(units)
}
