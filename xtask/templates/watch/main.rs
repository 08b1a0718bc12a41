//! Prints what happens on a server, each event once.
//!
//! Asks it for `/events` behind the last one it has seen. Replace this with
//! what the command is for: its summary, the idea, and examples, which are
//! run as tests.
//!
//! ```console
//! $ {{tool}} --url http://127.0.0.1:1 --tries 1 || echo "status $?"
//! {{tool}}: asking http://127.0.0.1:1/events?after=0: connection refused
//! status 3
//! ```
//!
//! With `--state` the next run goes on behind the last event that was printed:
//!
//! ```sh
//! $ {{tool}} --url https://host.lan:8443 --state events.state --every 5s
//! ```

use std::process::ExitCode;

use clap::Parser;
use cli::{Answer, Out, State, Watch};
use http_options::Server;
use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Parser)]
struct Args {
    #[command(flatten)]
    state: State,
    #[command(flatten)]
    watch: Watch,
    #[command(flatten)]
    server: Server,
}

/// The form of the state that is written now.
const VERSION: u32 = 1;

/// How far the events were printed.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Seen {
    /// The number of the last one; 0 if there was none.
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
    let mut seen: Seen = args.state.load(VERSION)?.unwrap_or_default();
    args.watch.run(out, |look, out| {
        let events: Vec<Event> = args.server.site(look)?.get(&format!("/events?after={}", seen.last))?;
        for event in fresh(&events, seen.last) {
            out.emit(&event.rest)?;
            seen.last = event.id;
        }
        args.state.commit(out, VERSION, &seen)?;
        Ok(Answer::Yes)
    })
}

/// Those that were not printed yet: a server may answer with more than was asked for.
fn fresh(events: &[Event], last: u64) -> impl Iterator<Item = &Event> {
    events.iter().filter(move |event| event.id > last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_that_was_printed_is_not_printed_again() {
        let events = [1, 2, 3].map(|id| Event { id, rest: Value::Null });
        assert_eq!(fresh(&events, 2).map(|event| event.id).collect::<Vec<_>>(), [3]);
    }
}
