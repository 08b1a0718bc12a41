//! Keeps the state of a cluster flow, and makes its decisions.
//!
//! cluster-up(1) and the other cluster flows only put steps in order. They ask this
//! command which hosts a step is for, whether it is due, and what its output means.
//! It starts no program and contacts no host. Its verbs serve the flows of the same
//! release, and may change.
//!
//! To start a run, and name the nodes that it may change:
//!
//! ```console
//! $ cluster-flow --dir run start cluster-up -- plan --select role=worker platform.yaml
//! $ cluster-flow --dir run names selected,nodes
//! w1
//! w2
//! $ cluster-flow --dir run get parts | head -n 1
//! hosts
//! ```
//!
//! HOSTS is a list of groups, and means the hosts that are in all of them; `name=NAME`
//! is one host. Hosts that failed their login or were left out are omitted, unless
//! the list has `documented` or `seen`.
//!
//! Messages carry the name by which the command was called.
//!
//! # Files
//!
//! `DIR/state.json`, and in `DIR/files` and `DIR/addons` the files for the hosts.
//!
//! # Exit status
//!
//! 0 yes, or the flow continues; 1 no (`is`), no such hosts, or the run is refused;
//! 2 invalid arguments or document; 3 a host or the cluster is unreachable. The flow
//! ends with the status of `results`, `decide` and `end`, unless it is 0.

// `options` reads the command line, and `Run` is the state. `hosts` and `parts` choose hosts and steps, and `query` answers the scripts. `decision`
// passes a command's `Reply` to the module of its subject. `results` judges ssh-fan's output; `text` is for people.
mod calico;
mod catalog;
mod decision;
mod hosts;
mod operations;
mod options;
mod parts;
mod preflight;
mod query;
mod reply;
mod results;
mod run;
mod sections;
mod settings;
mod sources;
mod text;
mod upgrade;

#[cfg(test)]
mod tests;

use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use cli::{Answer, Context, Input, Out};

use crate::decision::Decision;
use crate::hosts::HostSet;
use crate::options::Options;
use crate::query::{Condition, Query};
use crate::reply::Reply;
use crate::results::Mode;
use crate::run::{Line, Outcome, Run, Stop};

const MAX_INPUT_BYTES: u64 = 4 << 30;

#[derive(Parser)]
struct Args {
    /// The run's private directory
    #[arg(long, value_name = "DIR")]
    dir: PathBuf,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Start a run, and write the flow's constants into DIR/variables
    Start {
        /// The flow's name
        flow: String,
        /// Its arguments
        #[arg(last = true, value_name = "ARG")]
        words: Vec<String>,
    },
    /// Print the records of these hosts
    Hosts {
        /// The groups
        hosts: HostSet,
    },
    /// Print the names of these hosts
    Names {
        /// The groups
        hosts: HostSet,
    },
    /// Print the number of these hosts
    Count {
        /// The groups
        hosts: HostSet,
    },
    /// Print an expression that selects these hosts
    Selector {
        /// The groups
        hosts: HostSet,
    },
    /// Print a value, or a list of them
    Get {
        /// The value's name
        query: Query,
        /// End each value with NUL instead of a newline
        #[arg(long)]
        null: bool,
    },
    /// Tell whether a condition holds
    Is {
        /// The condition's name
        condition: Condition,
    },
    /// Decide by a command's output, on standard input
    Decide {
        /// The decision's name
        decision: Decision,
        /// The command's exit status
        #[arg(default_value_t = 0)]
        status: u8,
        /// The part, add-on, server or path that it is about
        subject: Option<String>,
    },
    /// Pass on ssh-fan's DIR/output and DIR/messages, and leave out workers that failed
    Results {
        /// The meaning of a host's status 1
        mode: Mode,
        /// The exit status of ssh-fan
        status: u8,
    },
    /// Print the standard output in one ssh result
    Stdout,
    /// Save standard input as a private file, and print the change; a plan only prints it
    Save {
        /// The change's target
        target: String,
        /// The file
        path: PathBuf,
    },
    /// Copy standard input as text for people, with a total
    Render {
        /// The width of the terminal; 0 if it is unknown
        #[arg(default_value_t = 0)]
        columns: usize,
    },
    /// Name the workers that were left out, and exit with the flow's status
    End,
}

fn main() -> ExitCode {
    let mut tool = cli::tool!();
    if let Some(name) = std::env::args_os().next().as_ref().map(Path::new).and_then(Path::file_name) {
        tool.name = name.to_string_lossy().into_owned().leak();
    }
    cli::main(&tool, run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    if let Command::Start { flow, words } = &args.command {
        let default_document = std::env::var("BAREPLANE_PLATFORM").ok().filter(|path| !path.is_empty());
        let mut options = Options::parse(flow, words, default_document)?;
        if !options.has("format") && std::io::stdout().is_terminal() {
            options.add("format", "text");
        }
        return Run::start(options, &args.dir)?.store().map(|()| Answer::Yes);
    }
    let mut run = Run::load(&args.dir)?;
    let outcome = execute(&args.command, &mut run, out);
    if matches!(args.command, Command::Decide { .. } | Command::Results { .. } | Command::Save { .. }) {
        run.store()?;
    }
    for line in &run.output {
        match line {
            Line::Output(text) => out.write(text.as_bytes())?,
            Line::Message(text) => {
                out.flush()?;
                // If standard error is closed, there is nowhere to report that.
                let _ = writeln!(std::io::stderr(), "{text}");
            }
        }
    }
    match outcome {
        Ok(()) => Ok(Answer::Yes),
        Err(Stop::Status(status)) => Ok(Answer::ChildStatus(status)),
        Err(Stop::Error(error)) => Err(error),
    }
}

fn execute(command: &Command, run: &mut Run, out: &mut Out) -> Outcome {
    let read =
        |input: Input| input.read(MAX_INPUT_BYTES).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    let answer = |is_yes: bool| if is_yes { Ok(()) } else { Err(Stop::Status(1)) };
    match command {
        Command::Start { .. } => {}
        Command::Hosts { hosts } => {
            run.members(hosts).try_for_each(|host| out.emit(&host.entry))?;
            answer(run.members(hosts).next().is_some())?;
        }
        Command::Names { hosts } => run.names(hosts).iter().for_each(|name| run.print(name)),
        Command::Count { hosts } => run.print(&text::plural(run.members(hosts).count(), "host")),
        Command::Selector { hosts } => run.print(&run.selector(hosts)),
        Command::Get { query, null } => {
            let end = if *null { '\0' } else { '\n' };
            run.get(*query)?.iter().try_for_each(|value| out.write(format!("{value}{end}").as_bytes()))?;
        }
        Command::Is { condition } => answer(run.is(*condition)?)?,
        Command::Decide { decision, status, subject } => {
            let subject = subject.clone().unwrap_or_default();
            run.decide(*decision, &Reply { text: read(Input::Stdin)?, status: *status, subject })?;
        }
        Command::Results { mode, status } => {
            run.print_messages(&read(Input::File(run.dir.join("messages")))?);
            let text = read(Input::File(run.dir.join("output")))?;
            run.judge_results(*mode, &Reply { text, status: *status, subject: String::new() })?;
        }
        Command::Stdout => run.print_stdout(&Reply { text: read(Input::Stdin)?, ..Reply::default() }, 3)?,
        Command::Save { target, path } => {
            run.save_file(None, target, path, &Input::Stdin.read(MAX_INPUT_BYTES)?)?;
        }
        Command::Render { columns } => {
            text::render(run, *columns, std::io::stdin().lock(), out).unavailable("printing the records")?;
        }
        Command::End => run.end()?,
    }
    Ok(())
}
