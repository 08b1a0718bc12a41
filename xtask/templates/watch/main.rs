//! Prints what happens on a server, each event once.
//!
//! Requests the `/events` after the last one it printed. Replace this with
//! what the command is for: its summary, the idea, and examples, which are
//! run as tests.
//!
//! ```console
//! $ {{tool}} --url http://127.0.0.1:1 --tries 1 || echo "status $?"
//! {{tool}}: asking http://127.0.0.1:1/events?after=0: connection refused
//! status 3
//! ```
//!
//! With `--state` the next run resumes after the last event that was printed:
//!
//! ```sh
//! $ {{tool}} --url https://host.lan:8443 --state events.state --every 5s
//! ```

use std::process::ExitCode;

use clap::Parser;
use cli::{Answer, Out, StateArgs, WatchArgs};
use http_options::ServerArgs;
use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Parser)]
struct Args {
    #[command(flatten)]
    state: StateArgs,
    #[command(flatten)]
    watch: WatchArgs,
    #[command(flatten)]
    server: ServerArgs,
}

/// The format version of the state file.
const VERSION: u32 = 1;

/// The position in the server's events, saved between runs.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Cursor {
    /// The ID of the last printed event, or 0.
    last: u64,
}

#[derive(Deserialize)]
struct Event {
    id: u64,
    #[serde(flatten)]
    rest: Value,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let mut cursor: Cursor = args.state.load(VERSION)?.unwrap_or_default();
    args.watch.run(out, |ctx, out| {
        let events: Vec<Event> = args.server.client(ctx)?.get(&format!("/events?after={}", cursor.last))?;
        for event in new_events(&events, cursor.last) {
            out.emit(&event.rest)?;
            cursor.last = event.id;
        }
        args.state.commit(out, VERSION, &cursor)?;
        Ok(Answer::Yes)
    })
}

/// Returns the events after `last`, since a server may ignore the `after` parameter.
fn new_events(events: &[Event], last: u64) -> impl Iterator<Item = &Event> {
    events.iter().filter(move |event| event.id > last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skips_events_that_were_already_printed() {
        let events = [1, 2, 3].map(|id| Event { id, rest: Value::Null });
        assert_eq!(new_events(&events, 2).map(|event| event.id).collect::<Vec<_>>(), [3]);
    }
}
