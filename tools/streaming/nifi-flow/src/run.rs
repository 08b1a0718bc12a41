//! Runs an installed flow, or one of its sources, once.

use std::sync::Arc;
use std::time::Duration;

use cli::{Answer, Context, Error, Out, StepReporter};
use nifi::{Api, ProcessorEntity, RunAction};
use process::StopSignal;

use crate::control::{collect_findings, enable_and_validate, is_busy, is_reader, wait_until_drained};
use crate::server::ServerArgs;

/// The part of the time limit that `run` reserves for stopping the flow. After a termination signal, the
/// process has ten seconds to exit.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);

/// Runs the flow once, from the tables to the topics, and stops it. With `step`, the shared services stay enabled.
pub(crate) fn run(server: &ServerArgs, name: &str, step: Option<&str>, out: &mut Out) -> cli::Result {
    let (api, flow_id) = server.connect_to_group(name)?;
    let name = match step {
        Some(step) => format!("{name}/{step}"),
        None => name.to_owned(),
    };
    let context = format!("running {name}");
    let group_id = match step {
        Some(step) => find_source(&api, &flow_id, step, &context)?,
        None => flow_id.clone(),
    };

    let processors = api.processor_statuses(&group_id).context(&context)?;
    // The other processors still run after an interrupted run.
    if processors.iter().any(|processor| is_reader(processor) && processor.has_state("RUNNING")) {
        return Err(Error::invalid(context, "it is already running").hint("run nifi-flow stop first"));
    }
    if !enable_and_validate(&api, &flow_id, &group_id, &context)? {
        return Ok(Answer::No);
    }

    // Bulletins that exist already do not belong to this run.
    let old_bulletins = api.bulletins(&group_id, None).context(&context)?;
    let last_bulletin_id = old_bulletins.iter().filter_map(|bulletin| bulletin.id).max().unwrap_or(-1);

    let mut steps = StepReporter::new(out);
    let stop = Arc::new(StopSignal::on_signals().unavailable(&context)?);
    let result = run_once_and_stop(&api, &group_id, &processors, last_bulletin_id, &stop).context(&context);
    if result.is_ok() {
        steps.done(&format!("run {name}"))?;
    }

    // The findings may explain a failure, so they are printed in any case.
    let answer = report_problems(&api.stopped_by(&stop), &group_id, &name, last_bulletin_id, &context, out);
    result.and(answer)
}

/// Returns the ID of a source's group.
fn find_source(api: &Api, flow_id: &str, source: &str, context: &str) -> cli::Result<String> {
    let (_, group_id) = api.find_group(Some(flow_id), source).context(context)?;
    group_id.ok_or_else(|| Error::invalid(context, "no such source").hint("nifi-flow apply creates it"))
}

/// Prints the bulletins of the run, and the queues of failed rows.
fn report_problems(
    api: &Api,
    group_id: &str,
    name: &str,
    last_bulletin_id: i64,
    context: &str,
    out: &mut Out,
) -> cli::Result {
    let mut findings = collect_findings(api, group_id, name, Some(last_bulletin_id)).context(context)?;
    findings.retain(|finding| finding.check == "bulletin" || finding.check == "stuck");
    out.emit_findings(findings)
}

/// Runs the flow once, and then stops it, even after an error or a signal.
fn run_once_and_stop(
    api: &Api,
    group_id: &str,
    processors: &[ProcessorEntity],
    last_bulletin_id: i64,
    stop: &Arc<StopSignal>,
) -> nifi::Result<()> {
    let run_api = api.with_time_reserved(STOP_TIMEOUT).stopped_by(stop);
    let run_result = read_tables(&run_api, group_id, processors, last_bulletin_id)
        .and_then(|()| wait_until_drained(&run_api, group_id, Some(last_bulletin_id)));

    let shutdown_api = api.with_timeout(STOP_TIMEOUT);
    let api = if stop.is_requested() { &shutdown_api } else { api };
    let stop_result = api
        .schedule_processors(group_id, RunAction::Stop)
        .and_then(|()| api.activate_services(group_id, RunAction::Stop));
    run_result.and(stop_result)
}

/// Runs the source processors once, and starts the others.
fn read_tables(
    api: &Api,
    group_id: &str,
    processors: &[ProcessorEntity],
    last_bulletin_id: i64,
) -> nifi::Result<()> {
    if processors.iter().any(|processor| processor.has_state("RUNNING")) {
        api.schedule_processors(group_id, RunAction::Stop)?;
    }

    // A processor that was stopped may still have active threads.
    api.wait_until("processors are still at work", || {
        Ok(!api.processor_statuses(group_id)?.iter().any(is_busy))
    })?;

    let (sources, downstream_processors): (Vec<_>, Vec<_>) =
        processors.iter().partition(|processor| is_reader(processor));
    for processor in downstream_processors {
        api.set_run_status(processor, "RUNNING")?;
    }

    // NiFi silently skips a reader whose queue is full, which that of an earlier run may be.
    if api.queues(group_id)?.iter().any(|queue| queue.flow_files_queued > 0) {
        wait_until_drained(api, group_id, Some(last_bulletin_id))?;
    }
    for processor in sources {
        api.set_run_status(processor, "RUN_ONCE")?;
    }

    api.wait_until("tables are still being read", || {
        let statuses = api.processor_statuses(group_id)?;
        let is_done = |processor: &ProcessorEntity| processor.has_state("STOPPED") && !is_busy(processor);
        Ok(statuses.iter().filter(|processor| is_reader(processor)).all(is_done))
    })
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Read, Write};
    use std::net::TcpListener;
    use std::sync::mpsc::{Sender, channel};
    use std::time::Instant;

    use serde_json::json;

    use super::*;

    /// A mock NiFi whose processors are busy until it receives a request with a body. It sends each body to
    /// `bodies`.
    fn serve(listener: &TcpListener, bodies: &Sender<String>) {
        let mut active_threads = 1;
        for stream in listener.incoming() {
            let mut stream = BufReader::new(stream.unwrap());
            let mut line = String::new();
            let mut content_length = 0;
            while stream.read_line(&mut line).unwrap() > 2 {
                if let Some(value) = line.to_lowercase().strip_prefix("content-length:") {
                    content_length = value.trim().parse().unwrap();
                }
                line.clear();
            }

            if content_length > 0 {
                let mut body = vec![0; content_length];
                stream.read_exact(&mut body).unwrap();
                bodies.send(String::from_utf8(body).unwrap()).unwrap();
                active_threads = 0;
            }

            let status = json!({"aggregateSnapshot": {"activeThreadCount": active_threads}});
            let response =
                json!({"processors": [{"id": "p", "status": status}], "controllerServices": []}).to_string();
            let head = format!("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}", response.len());

            // The client may have disconnected.
            let _ = write!(stream.get_mut(), "{head}\r\n\r\n{response}");
        }
    }

    #[test]
    fn a_stop_request_stops_the_processors_and_services() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (sender, bodies) = channel();
        std::thread::spawn(move || serve(&listener, &sender));

        let started_at = Instant::now();
        let client = http_client::Client::new(&http_client::Options::default()).unwrap();
        let api = Api::new(client, &url, started_at + Duration::from_mins(1));
        let stop = StopSignal::on_signals()
            .unwrap()
            .with_deadline(Some(started_at + Duration::from_millis(300)))
            .unwrap();
        let run_result = run_once_and_stop(&api, "g", &[], -1, &Arc::new(stop));
        assert!(
            matches!(run_result, Err(nifi::Error::Http(http_client::Error::Stopped(_)))),
            "{run_result:?}"
        );
        let bodies: Vec<_> = bodies.try_iter().collect();
        assert_eq!(bodies, [r#"{"id":"g","state":"STOPPED"}"#, r#"{"id":"g","state":"DISABLED"}"#]);
    }
}
