//! Turns a task into the command of a service, which shows its progress by touching a file.

use crate::steps::{Argv, Cadence, Step, argv};

/// The commands that take `--metrics`. Those that never end write it every ten seconds.
const WITH_METRICS: [&str; 7] =
    ["db-capture", "db-extract", "record-clean", "stream-agg", "lake-sink", "kafka-relay", "warehouse-load"];

/// Arguments: the file, the command.
const RUN: &str = r#"rm -f "$0"; exec "$@""#;
/// Arguments: the file, the pause, the command. A failure ends it, so that the supervisor shows it and backs off.
const REPEAT: &str = r#"rm -f "$0"; trap 'kill $!; wait; exit 0' TERM; while :; do "${@:2}" & wait $! || exit; touch "$0"; sleep "$1" & wait $!; done"#;

/// Whether the service touches its file at least once in each pause.
pub(crate) fn shows_progress(step: &Step) -> bool {
    step.cadence != Cadence::Always || WITH_METRICS.contains(&&*step.command()[0])
}

pub(crate) fn command(step: &Step, metrics_file: &str) -> Argv {
    let mut command = step.command();
    let supervisor = match step.cadence {
        Cadence::Daily => return command,
        Cadence::Always => argv("sh -c", [RUN, metrics_file]),
        Cadence::Every(pause) => {
            argv("bash -c", [REPEAT, metrics_file, &pause.ms.div_ceil(1000).to_string()])
        }
    };

    if WITH_METRICS.contains(&&*command[0]) {
        command.extend(argv("--metrics", [metrics_file]));
    }
    [supervisor, command].concat()
}
