//! The `observe` subcommand: runs a command, or waits, while clients use the Kubernetes API and applications.

pub(crate) mod application;
mod connection;
mod register;
mod retry_after;
mod tally;

use std::io::ErrorKind;
use std::os::unix::process::ExitStatusExt;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use cli::{Answer, Context, Error, Out};
use cluster_records::DrillObservation;
use kube_options::KubeconfigArgs;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use process::StopSignal;

use crate::measure::duration_ms;
use application::{Application, UrlArgs};
use connection::{Connection, Reuse};
use register::Register;
use retry_after::RetryAfter;
use tally::{Clock, Tally};

/// The interval at which the command is checked for its end.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The time for removing a `ConfigMap`, since the API may be unavailable when the command ends.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(30);
/// The same after a signal.
const INTERRUPTED_CLEANUP_TIMEOUT: Duration = Duration::from_secs(3);
const CLEANUP_RETRY_DELAY: Duration = Duration::from_millis(500);

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Options {
    #[command(flatten)]
    cluster: KubeconfigArgs,
    /// The namespace of the objects that the clients write
    #[arg(long, value_name = "NAME", default_value = "default", value_parser = parse_namespace)]
    namespace: String,
    #[command(flatten)]
    applications: UrlArgs,
    /// Requests per second of each client
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=50))]
    rate: u32,
    /// Time limit for each request
    #[arg(long, value_name = "TIME", default_value = "5s")]
    deadline: cli::Duration,
    /// Observe for TIME instead of running a command
    #[arg(long, value_name = "TIME", required_unless_present = "command", conflicts_with = "command")]
    duration: Option<cli::Duration>,
    /// The command to run, and its arguments
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

fn parse_namespace(text: &str) -> Result<String, &'static str> {
    let is_label = (1..=63).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
    is_label.then(|| text.to_owned()).ok_or("expected up to 63 lower-case letters, digits and hyphens")
}

/// A client with its own connection and its own `ConfigMap`.
struct Observer {
    connection: Connection,
    register: Register,
    retry_after: RetryAfter,
}

impl Observer {
    /// Sends requests at `--rate` until `is_over`, and then reads the last write back.
    fn run(&mut self, clock: Clock, options: &Options, is_over: &AtomicBool, stop: &StopSignal) -> Tally {
        let interval = Duration::from_secs(1) / options.rate;
        let mut tally = Tally::new(self.connection.reuse().name(), clock);
        loop {
            let is_last = is_over.load(Ordering::SeqCst);
            if is_last && (!self.register.has_unread_write() || stop.is_requested()) {
                return tally;
            }

            let started_at = Instant::now();
            let operation = self.register.next_operation();
            let result = self.request(started_at + *options.deadline);
            tally.add(operation, started_at, Instant::now(), result);
            tally.add_retries(self.retry_after.take_retries());
            if is_last {
                return tally;
            }
            self.connection.idle_until(started_at + interval);
        }
    }

    fn request(&mut self, deadline: Instant) -> Result<register::Success, register::Failure> {
        let result = self.register.request(&self.connection.client()?, &mut self.retry_after, deadline);
        if matches!(result, Err(register::Failure::Request(kubernetes::Error::Http(_)))) {
            self.connection.close();
        }
        result
    }

    /// Tries each kind of request once, so that missing permissions show before the command runs.
    fn prepare(&mut self, timeout: Duration) -> cli::Result<()> {
        let context = format!("trying {} at {}", self.register.path(), self.connection.server());
        // Create, read, update, read.
        for _ in 0..4 {
            match self.request(Instant::now() + timeout) {
                Ok(_) => {}
                Err(register::Failure::Request(error)) if error.is_denied() => {
                    return Err(Error::invalid(context, error).hint(
                        "the user must be allowed to create, get, patch and delete ConfigMaps in --namespace",
                    ));
                }
                Err(register::Failure::Request(error)) => return Err(error).context(context),
                Err(failure) => return Err(Error::unavailable(context, failure)),
            }
        }

        Ok(())
    }

    /// Removes the `ConfigMap`; returns false after a warning if it may still exist.
    fn clean_up(&mut self, request_timeout: Duration, stop: &StopSignal) -> bool {
        let started_at = Instant::now();
        let deadline =
            || started_at + if stop.is_requested() { INTERRUPTED_CLEANUP_TIMEOUT } else { CLEANUP_TIMEOUT };

        loop {
            let request_deadline = deadline().min(Instant::now() + request_timeout);
            self.connection.close();
            match self.connection.client().and_then(|client| self.register.remove(&client, request_deadline))
            {
                Ok(()) => return true,
                Err(error) if error.is_denied() || Instant::now() + CLEANUP_RETRY_DELAY * 2 >= deadline() => {
                    let message = format!("removing {}: {error}", self.register.path());
                    cli::warn_with_hint(message, self.register.removal_command());
                    return false;
                }
                Err(_) => thread::sleep(CLEANUP_RETRY_DELAY),
            }
        }
    }
}

pub(crate) fn run(options: &Options, out: &mut Out) -> cli::Result {
    if options.deadline.is_zero() {
        return Err(Error::invalid("reading arguments", "--deadline must be above 0"));
    }

    // 40 random bits, which are the ten hexadecimal digits in the names of the objects.
    let id = getrandom::u64().expect("the system has random numbers") >> 24;
    let source = options.cluster.source()?;
    let mut observers = Vec::new();
    for reuse in [Reuse::Never, Reuse::Always] {
        let connection = Connection::open(source.clone(), options.cluster.overrides(), reuse)
            .context("reading the kubeconfig")?;
        let register = Register::new(&options.namespace, format!("ha-drill-{id:010x}-{}", reuse.name()));
        observers.push(Observer {
            connection,
            register,
            retry_after: RetryAfter::new(reuse == Reuse::Always),
        });
    }

    let applications = Application::prepare_all(&options.applications, *options.deadline)?;
    let stop = StopSignal::on_signals().unavailable("watching for signals")?;
    let prepared = observers.iter_mut().try_for_each(|observer| observer.prepare(*options.deadline));
    if prepared.is_err() || stop.is_requested() {
        for observer in &mut observers {
            observer.clean_up(*options.deadline, &stop);
        }
        prepared?;
        return Err(Error::unavailable("starting the clients", stop.reason()));
    }

    let clock = Clock::start();
    let is_over = &AtomicBool::new(false);
    let stop = &stop;
    let server = observers[0].connection.server().to_owned();
    let (command_status, duration, results, application_tallies) = thread::scope(|scope| {
        let application_threads: Vec<_> = applications
            .iter()
            .map(|application| scope.spawn(move || application.run(clock, options, is_over)))
            .collect();
        let threads: Vec<_> = observers
            .iter_mut()
            .map(|observer| {
                scope.spawn(move || {
                    let tally = observer.run(clock, options, is_over, stop);
                    (tally, observer.clean_up(*options.deadline, stop))
                })
            })
            .collect();

        let command_status =
            options.command.split_first().map(|(program, args)| run_command(program, args, stop));
        if let Some(duration) = options.duration {
            stop.sleep(*duration);
        }

        let duration = clock.elapsed();
        is_over.store(true, Ordering::SeqCst);
        (command_status, duration, join_all(threads), join_all(application_threads))
    });

    // The command shares standard output, so records are printed only after its end.
    let mut failures: Vec<_> = results
        .iter()
        .map(|(tally, _)| tally)
        .chain(&application_tallies)
        .flat_map(Tally::failures)
        .collect();
    failures.sort_by(|a, b| a.begun_ms.total_cmp(&b.begun_ms));
    for failure in failures {
        out.emit(failure)?;
    }

    let clients: Vec<_> = results.iter().map(|(tally, _)| tally.summary()).collect();
    let failed = clients.iter().map(|client| client.failed).sum();
    let applications: Vec<_> = application_tallies.iter().map(Tally::summary).collect();
    let errors = [
        (failed > 0 || applications.iter().any(|application| application.failed > 0), "failed-requests"),
        (stop.is_requested(), "interrupted"),
        (command_status.is_some_and(|status| status != 0), "command-failed"),
        (results.iter().any(|(_, is_clean)| !is_clean), "not-cleaned"),
    ];

    let error = errors
        .into_iter()
        .find_map(|(has_occurred, code)| if has_occurred { Some(code.to_owned()) } else { None });
    let answer = match command_status {
        Some(status) if status != 0 => Answer::ChildStatus(status),
        _ => Answer::from(error.is_none()),
    };
    out.emit(&DrillObservation {
        server,
        elapsed_ms: duration_ms(duration),
        requests: clients.iter().map(|client| client.requests).sum(),
        failed,
        longest_gap_ms: clients.iter().map(|client| client.longest_gap_ms).fold(0.0, f64::max),
        clients,
        command_status,
        error,
        applications,
    })?;
    Ok(answer)
}

pub(crate) fn join_all<T>(threads: Vec<thread::ScopedJoinHandle<'_, T>>) -> Vec<T> {
    let results = threads.into_iter().map(thread::ScopedJoinHandle::join);
    results.map(|result| result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
}

/// Runs the command on this process's terminal, and returns its status as a shell would. The command is never
/// killed: it may be in the middle of a change.
fn run_command(program: &str, args: &[String], stop: &StopSignal) -> u8 {
    let mut child = match Command::new(program).args(args).spawn() {
        Ok(child) => child,
        Err(error) => {
            cli::warn(format!("starting {program}: {error}"));
            return if error.kind() == ErrorKind::NotFound { 127 } else { 126 };
        }
    };
    while !stop.is_requested() && matches!(child.try_wait(), Ok(None)) {
        stop.sleep(POLL_INTERVAL);
    }

    // A terminal sends SIGINT to the command too.
    if matches!(child.try_wait(), Ok(None)) && stop.signal() != Some(Signal::SIGINT as i32) {
        let _ = kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGTERM);
    }

    let code =
        child.wait().ok().and_then(|status| status.code().or(status.signal().map(|signal| 128 + signal)));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX)
}
