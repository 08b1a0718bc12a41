//! Parses the output of `show proc` on the master socket.
//!
//! ```text
//! #<PID>          <type>          <reloads>       <uptime>        <version>
//! 20115           master          1 [failed: 0]   0d00h10m00s     2.6.12-1+deb12u4
//! # workers
//! 5282            worker          0               0d00h00m00s     2.6.12-1+deb12u4
//! # old workers
//! 20116           worker          1               0d00h10m00s     2.6.12-1+deb12u4
//! # programs
//! ```

use cluster_records::{LbWorker, WorkerRole};

use crate::haproxy::Error;
use crate::haproxy::socket::first_line;

/// Parses the response to `show proc`.
///
/// # Errors
/// Fails if the response is malformed or lists no master process.
pub fn parse(response: &str) -> Result<Vec<LbWorker>, Error> {
    let mut state = ParseState::default();
    let mut processes = Vec::new();
    for line in response.lines().map(str::trim).filter(|line| !line.is_empty()) {
        if let Some(section) = line.strip_prefix('#') {
            state.has_relative_pid |= section.contains("<relative PID>");
            state.in_old_workers = section.trim_start().starts_with("old");
            state.in_programs = section.trim_end().ends_with("programs");
        } else {
            processes.push(parse_row(line, &state).ok_or_else(|| Error::InvalidResponse(first_line(line)))?);
        }
    }

    if processes.iter().any(|process| process.role == WorkerRole::Master) {
        Ok(processes)
    } else {
        Err(Error::InvalidResponse(first_line(response)))
    }
}

/// The parser state that the header and section lines set.
#[derive(Default)]
struct ParseState {
    /// Up to haproxy 2.4, a relative PID column follows the type: a number, or `[was: 1]`.
    has_relative_pid: bool,
    in_old_workers: bool,
    in_programs: bool,
}

fn parse_row(line: &str, state: &ParseState) -> Option<LbWorker> {
    let around_old_pid =
        line.split_once("[was:").and_then(|(before, after)| Some((before, after.split_once(']')?.1)));
    let line = &around_old_pid.map_or_else(|| line.to_owned(), |(before, after)| format!("{before}0{after}"));
    let (line, failed_reloads) = match line.split_once("[failed:") {
        Some((before, after)) => {
            let (count, after) = after.split_once(']')?;
            (format!("{before}{after}"), Some(count.trim().parse().ok()?))
        }
        None => (line.to_owned(), None),
    };

    let mut columns = line.split_whitespace();
    let pid = columns.next()?.parse().ok()?;
    let role = match (columns.next()?, state.in_old_workers) {
        // A program's type column has the name of its section in haproxy.cfg.
        _ if state.in_programs => WorkerRole::Program,
        ("master", _) => WorkerRole::Master,
        ("worker", false) => WorkerRole::Worker,
        ("worker", true) => WorkerRole::OldWorker,
        _ => return None,
    };

    if state.has_relative_pid {
        columns.next()?;
    }

    let reloads = columns.next()?.parse().ok()?;
    let uptime_s = parse_uptime(columns.next()?)?;
    Some(LbWorker {
        pid,
        role,
        reloads,
        failed_reloads,
        uptime_s,
        version: columns.next().map(str::to_owned),
    })
}

/// Parses an uptime such as `1d02h03m04s` into seconds.
fn parse_uptime(text: &str) -> Option<u64> {
    let (days, rest) = text.split_once('d')?;
    let (hours, rest) = rest.split_once('h')?;
    let (minutes, rest) = rest.split_once('m')?;
    let parts = [days, hours, minutes, rest.strip_suffix('s')?];
    parts
        .iter()
        .zip([86_400, 3600, 60, 1])
        .try_fold(0_u64, |sum, (part, unit)| sum.checked_add(part.parse::<u64>().ok()?.checked_mul(unit)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use WorkerRole::{Master, OldWorker, Program, Worker};
    use proptest::prelude::*;

    const FOUR_PROCESSES: &str = "\
#<PID>          <type>          <reloads>       <uptime>        <version>
20115           master          3 [failed: 1]   1d02h03m04s     2.6.12-1+deb12u4
# workers
5282            worker          0               0d00h00m09s     2.6.12-1+deb12u4
# old workers
20116           worker          3               0d00h10m00s     2.6.12-1+deb12u4
# programs
20117           program         0               0d00h10m00s     -

";

    #[test]
    fn parses_old_workers_and_failed_reloads() {
        let processes = parse(FOUR_PROCESSES).unwrap();
        let roles: Vec<_> = processes.iter().map(|process| process.role).collect();
        assert_eq!(roles, [Master, Worker, OldWorker, Program]);
        assert_eq!((processes[0].reloads, processes[0].failed_reloads), (3, Some(1)));
        assert_eq!(processes[0].uptime_s, 93_784);
        assert_eq!(processes[1].failed_reloads, None);
    }

    #[test]
    fn parses_the_relative_pid_column_and_named_programs() {
        let response = "#<PID> <type> <relative PID> <reloads> <uptime> <version>\n7 master 0 4 0d00h00m09s 2.4.1\n\
                    # old workers\n8 worker [was: 1] 3 0d00h00m09s 2.4.1\n# programs\n9 exporter - 0 0d00h00m01s -\n";
        let parsed_processes: Vec<_> = parse(response)
            .unwrap()
            .iter()
            .map(|process| (process.pid, process.role, process.reloads))
            .collect();
        assert_eq!(parsed_processes, [(7, Master, 4), (8, OldWorker, 3), (9, Program, 0)]);
    }

    #[test]
    fn rejects_a_response_without_a_master() {
        for text in ["", "\n", "Unknown command\n", "# workers\n"] {
            assert!(parse(text).is_err(), "{text:?}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_text_does_not_panic(text: String) {
            let _ = parse(&text);
            let _ = parse(&format!("1 master 0 [failed:{text}"));
            let _ = parse_uptime(&text);
        }
    }
}
