//! Retries a command while it exits with status 3.
//!
//! Status 3 means that trying again may help: something was refused, timed out or throttled. The pauses
//! are random and about double each time, so that many clients do not return at once. Any other status
//! is passed on.
//!
//! Only the output of the last attempt is printed, unless you use `--stream`. Standard error is always
//! printed at once. With `--stdin` every attempt gets the whole standard input, otherwise none.
//!
//! Status 3 is retried, any other status ends the run:
//!
//! ```console
//! $ retry --attempts 3 --delay 1ms -- sh -c 'exit 3'; echo "status $?"
//! retry: running sh: status 3 after 3 attempts
//! status 3
//! $ retry -- sh -c 'echo "no such host"; exit 1'; echo "status $?"
//! no such host
//! status 1
//! ```
//!
//! # Exit status
//! That of the command; 3 also if a time limit is over (`--timeout`, `--attempt-timeout`); 126 the
//! command cannot be executed; 127 there is no such command; 128+N it was ended by signal N; 2 invalid
//! arguments.

// `run` is the retry loop with exponential backoff. `Attempt` runs the command once and enforces its
// deadline.
mod attempt;

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::fd::AsFd;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

use attempt::{Attempt, Outcome};
use clap::Parser;
use cli::{Answer, Context};
use process::{InterruptibleReader, Retry, RetryEnd, StopSignal};

#[derive(Parser)]
struct Args {
    /// Maximum number of attempts
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    attempts: u32,
    /// Pause after the first attempt; it doubles each time
    #[arg(long, value_name = "TIME", default_value = "1s")]
    delay: cli::Duration,
    /// Maximum pause
    #[arg(long, value_name = "TIME", default_value = "30s")]
    max_delay: cli::Duration,
    /// Time limit for the whole run
    #[arg(long, value_name = "TIME", default_value = "5m")]
    timeout: cli::Duration,
    /// Time limit for each attempt; a longer one is ended and counts as status 3
    #[arg(long, value_name = "TIME")]
    attempt_timeout: Option<cli::Duration>,
    /// Status to retry on; can be repeated
    #[arg(long, value_name = "STATUS", default_values_t = [3])]
    on: Vec<u8>,
    /// Read all standard input first and give it to every attempt
    #[arg(long)]
    stdin: bool,
    /// Print output as it comes, also that of failed attempts
    #[arg(long)]
    stream: bool,
    /// Command to run, with its arguments
    #[arg(required = true, trailing_var_arg = true, value_name = "COMMAND")]
    command: Vec<String>,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut cli::Out) -> cli::Result {
    let stop = StopSignal::on_signals().unavailable("catching signals")?;
    let deadline = Instant::now() + *args.timeout;
    let program = &args.command[0];
    let mut stdin_file = if args.stdin { Some(spool(&io::stdin(), deadline)?) } else { None };
    let mut retry = Retry::new(*args.delay, *args.max_delay).max_attempts(args.attempts).deadline(deadline);

    loop {
        if let Some(file) = &mut stdin_file {
            file.seek(SeekFrom::Start(0)).unavailable("rereading standard input")?;
        }

        let attempt_deadline =
            args.attempt_timeout.map_or(deadline, |timeout| deadline.min(Instant::now() + *timeout));
        let (outcome, output) = Attempt {
            command: &args.command,
            stdin_file: stdin_file.as_ref(),
            should_stream: args.stream,
            deadline: attempt_deadline,
        }
        .run(&stop)?;

        let status = outcome.status();
        let should_retry = args.on.contains(&status) && !stop.is_requested();
        let next_delay = retry.next_delay(None);
        if should_retry && let Ok(pause) = next_delay {
            cli::verbose(format!("running {program}: {outcome}, next attempt in {} ms", pause.as_millis()));
            let is_interrupted = stop.sleep(pause);
            if !is_interrupted {
                continue;
            }
        }

        if let Some(mut output) = output {
            copy_output(&mut output, out)?;
        }
        if should_retry || outcome == Outcome::TimedOut {
            let attempt_number = retry.failures();
            let is_out_of_time = next_delay == Err(RetryEnd::NoTimeLeft) || Instant::now() >= deadline;
            let noun = if attempt_number == 1 { "attempt" } else { "attempts" };
            let suffix = if is_out_of_time { ", time limit reached" } else { "" };
            cli::warn(format!("running {program}: {outcome} after {attempt_number} {noun}{suffix}"));
        }

        return Ok(Answer::ChildStatus(status));
    }
}

/// Copies standard input into an unnamed temporary file. Gives up at `deadline` or on a signal.
fn spool(input: &impl AsFd, deadline: Instant) -> cli::Result<File> {
    let context = "keeping standard input";
    let stop = StopSignal::on_signals()
        .and_then(|stop| stop.with_deadline(Some(deadline)))
        .unavailable("catching signals")?;
    let stdin_file = File::from(input.as_fd().try_clone_to_owned().unavailable(context)?);
    let mut file = tempfile::tempfile().unavailable("making a temporary file")?;
    io::copy(&mut InterruptibleReader::new(stdin_file, &Arc::new(stop)), &mut file).unavailable(context)?;
    Ok(file)
}

fn copy_output(file: &mut File, out: &mut cli::Out) -> cli::Result<()> {
    let mut buffer = vec![0; 64 << 10];
    file.seek(SeekFrom::Start(0)).unavailable("rereading output")?;
    loop {
        match file.read(&mut buffer).unavailable("rereading output")? {
            0 => return Ok(()),
            length => out.write(&buffer[..length])?,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn spooling_endless_input_times_out() {
        let (reader, _writer) = io::pipe().unwrap();
        let error = spool(&reader, Instant::now() + Duration::from_millis(50)).unwrap_err();
        assert_eq!(error.status(), 3);
    }
}
