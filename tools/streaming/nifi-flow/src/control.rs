//! Starts, stops, runs and inspects an installed flow.

use std::sync::Arc;
use std::time::Duration;

use cli::{Answer, Context, Error, Out, StepReporter};
use nifi::{Api, Component, ConnectionStatusSnapshot, ProcessorEntity, RunAction, Violation};
use process::StopSignal;
use records::{Finding, Severity, Status};
use serde_json::Value;

use crate::server::ServerArgs;

/// The part of the time limit that `run` reserves for stopping the flow. After a termination signal, the
/// process has ten seconds to exit.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);

/// The queue usage from which back pressure is imminent, in percent.
const FULL_QUEUE_PERCENT: i64 = 80;

/// Returns a field of a bulletin. NiFi omits them all if the user may not read the bulletin's source.
fn bulletin_field<'a>(bulletin: &'a Value, name: &str) -> &'a str {
    bulletin[name].as_str().unwrap_or_default()
}

/// Whether a queue leads to the failure funnel, where `FlowFile`s wait for an operator.
fn is_failure_queue(queue: &ConnectionStatusSnapshot) -> bool {
    queue.destination_name == "Funnel"
}

fn is_busy(processor: &ProcessorEntity) -> bool {
    processor.active_threads() > Some(0)
}

fn processor_components(api: &Api, group_id: &str) -> nifi::Result<impl Iterator<Item = Component>> {
    Ok(api.processor_statuses(group_id)?.into_iter().filter_map(|processor| processor.component))
}

fn service_components(api: &Api, group_id: &str) -> nifi::Result<impl Iterator<Item = Component>> {
    Ok(api.service_statuses(group_id)?.into_iter().filter_map(|service| service.component))
}

/// Waits until the queues, except those of failed `FlowFile`s, are empty and no processor is busy.
fn wait_until_drained(api: &Api, group_id: &str) -> nifi::Result<()> {
    let mut idle_polls = 0;
    api.wait_until("rows are still on their way", || {
        let queues = api.queues(group_id)?;
        let has_queued = queues.iter().any(|queue| !is_failure_queue(queue) && queue.flow_files_queued > 0);
        let is_active = has_queued || api.processor_statuses(group_id)?.iter().any(is_busy);
        // Require two idle polls, because a `FlowFile` may be in transit between two queues.
        idle_polls = if is_active { 0 } else { idle_polls + 1 };
        Ok(idle_polls > 1)
    })
}

/// Returns the name and the validation errors of each invalid component.
fn invalid_components(api: &Api, group_id: &str) -> nifi::Result<Vec<(String, String)>> {
    let components = processor_components(api, group_id)?.chain(service_components(api, group_id)?);
    let with_errors =
        |component: Component| (component.name, component.validation_errors.unwrap_or_default().join("; "));
    Ok(components.filter(Component::is_invalid).map(with_errors).collect())
}

/// Enables the services and starts the processors. The result is negative if a component is invalid.
pub(crate) fn start(server: &ServerArgs, name: &str, out: &mut Out) -> cli::Result {
    let (api, group_id) = server.connect_to_group(name)?;
    let context = format!("starting {name}");
    if !enable_and_validate(&api, &group_id, &context)? {
        return Ok(Answer::No);
    }
    api.schedule_processors(&group_id, RunAction::Start).context(&context)?;
    StepReporter::new(out).done(&format!("start {name}"))?;
    Ok(Answer::Yes)
}

/// Enables the controller services, and warns about each invalid component. Returns whether all are valid.
fn enable_and_validate(api: &Api, group_id: &str, context: &str) -> cli::Result<bool> {
    api.activate_services(group_id, RunAction::Start).context(context)?;
    let mut validation_errors = Vec::new();
    let has_invalid_service =
        service_components(api, group_id).context(context)?.any(|service| service.is_invalid());
    // NiFi revalidates processors shortly after their services are enabled.
    let wait_result = api.wait_until("components are invalid", || {
        validation_errors = invalid_components(api, group_id)?;
        let is_validating = processor_components(api, group_id)?
            .any(|processor| processor.validation_status.as_deref() == Some("VALIDATING"));
        let waits_for_service = validation_errors
            .iter()
            .any(|(_, reason)| reason.contains("is not enabled") || reason.contains("is disabled"));
        // A service that is invalid itself never becomes enabled, so waiting is pointless.
        Ok(!is_validating && (has_invalid_service || !waits_for_service))
    });
    for (component, reason) in &validation_errors {
        cli::warn(format!("{context}: {component}: {reason}"));
    }
    if validation_errors.is_empty() {
        wait_result.context(context)?;
    }
    Ok(validation_errors.is_empty())
}

/// Stops the source processors, waits until all rows are published, and stops the rest. `immediately` skips
/// the wait.
pub(crate) fn stop(server: &ServerArgs, name: &str, immediately: bool, out: &mut Out) -> cli::Result {
    let (api, group_id) = server.connect_to_group(name)?;
    let context = format!("stopping {name}");
    let mut steps = StepReporter::new(out);
    if !immediately {
        let is_running = |processor: &&ProcessorEntity| processor.has_state("RUNNING");
        let processors = api.processor_statuses(&group_id).context(&context)?;
        for processor in processors.iter().filter(is_running).filter(|processor| processor.is_source()) {
            api.set_run_status(processor, "STOPPED").context(&context)?;
        }
        if processors.iter().any(|processor| is_running(&processor)) {
            wait_until_drained(&api, &group_id).context(&context)?;
            steps.done("drain")?;
        }
    }
    api.schedule_processors(&group_id, RunAction::Stop).context(&context)?;
    api.activate_services(&group_id, RunAction::Stop).context(&context)?;
    steps.done(&format!("stop {name}"))?;
    Ok(Answer::Yes)
}

/// Runs the flow once, from the tables to the topics, and stops it.
pub(crate) fn run(server: &ServerArgs, name: &str, out: &mut Out) -> cli::Result {
    let (api, group_id) = server.connect_to_group(name)?;
    let context = format!("running {name}");
    let processors = api.processor_statuses(&group_id).context(&context)?;
    if processors.iter().any(|processor| processor.has_state("RUNNING")) {
        return Err(Error::invalid(context, "it is already running").hint("run nifi-flow stop first"));
    }
    if !enable_and_validate(&api, &group_id, &context)? {
        return Ok(Answer::No);
    }
    // Bulletins that exist already do not belong to this run.
    let old_bulletins = api.bulletins(&group_id, None).context(&context)?;
    let last_bulletin_id =
        old_bulletins.iter().filter_map(|bulletin| bulletin["id"].as_i64()).max().unwrap_or(-1);
    let mut steps = StepReporter::new(out);
    let stop = Arc::new(StopSignal::on_signals().unavailable(&context)?);
    run_once_and_stop(&api, &group_id, &processors, &stop).context(&context)?;
    steps.done(&format!("run {name}"))?;
    let findings = collect_findings(&api, &group_id, name, Some(last_bulletin_id)).context(&context)?;
    steps.out.emit_findings(
        findings.iter().filter(|finding| finding.check == "bulletin" || finding.check == "stuck"),
    )
}

/// Runs the flow once, and then stops it, even after an error or a signal.
fn run_once_and_stop(
    api: &Api,
    group_id: &str,
    processors: &[ProcessorEntity],
    stop: &Arc<StopSignal>,
) -> nifi::Result<()> {
    let run_result = run_once(&api.with_time_reserved(STOP_TIMEOUT).stopped_by(stop), group_id, processors);
    let shutdown_api = api.with_timeout(STOP_TIMEOUT);
    let api = if stop.is_requested() { &shutdown_api } else { api };
    let stop_result = api
        .schedule_processors(group_id, RunAction::Stop)
        .and_then(|()| api.activate_services(group_id, RunAction::Stop));
    run_result.and(stop_result)
}

/// Runs the source processors once, and the others until the flow is drained.
fn run_once(api: &Api, group_id: &str, processors: &[ProcessorEntity]) -> nifi::Result<()> {
    // A processor that was stopped may still have active threads.
    api.wait_until("processors are still at work", || {
        Ok(!api.processor_statuses(group_id)?.iter().any(is_busy))
    })?;
    let (sources, downstream_processors): (Vec<_>, Vec<_>) =
        processors.iter().partition(|processor| processor.is_source());
    downstream_processors.into_iter().try_for_each(|processor| api.set_run_status(processor, "RUNNING"))?;
    sources.into_iter().try_for_each(|processor| api.set_run_status(processor, "RUN_ONCE"))?;
    api.wait_until("tables are still being read", || {
        let statuses = api.processor_statuses(group_id)?;
        let is_done = |processor: &ProcessorEntity| processor.has_state("STOPPED") && !is_busy(processor);
        Ok(statuses.iter().filter(|processor| processor.is_source()).all(is_done))
    })?;
    wait_until_drained(api, group_id)
}

/// Prints a finding for each problem of a flow, or a passing finding if it has none.
pub(crate) fn status(server: &ServerArgs, name: &str, out: &mut Out) -> cli::Result {
    let (api, group_id) = server.connect_to_group(name)?;
    let mut findings = collect_findings(&api, &group_id, name, None).context(server.error_context())?;
    let processors = api.processor_statuses(&group_id).context(server.error_context())?;
    let stopped_processors: Vec<_> =
        processors.iter().filter(|processor| !processor.has_state("RUNNING")).collect();
    if !stopped_processors.is_empty() {
        let mut stopped_finding =
            finding(name, "stopped", Status::Fail, Severity::High, "stopped components pass on no rows");
        stopped_finding
            .current(format!("{} of {} processors", stopped_processors.len(), processors.len()))
            .want("0")
            .fix("nifi-flow start");
        findings.push(stopped_finding);
    }
    if !findings.iter().any(Finding::is_failing) {
        let mut running_finding =
            finding(name, "running", Status::Pass, Severity::Info, "all processors run without errors");
        running_finding.current(format!("{} processors", processors.len()));
        findings.push(running_finding);
    }
    out.emit_findings(findings)
}

fn finding(target: &str, check: &str, status: Status, severity: Severity, reason: &str) -> Finding {
    Finding {
        tool: "nifi-flow".into(),
        target: target.into(),
        check: check.into(),
        status,
        severity,
        file: None,
        line: None,
        current: None,
        want: None,
        why: reason.into(),
        fix: None,
        reference: None,
    }
}

/// Converts the problems of the offline check into findings; one passing finding if there are none.
pub(crate) fn problem_findings(problem_findings: &[Violation], component_count: usize) -> Vec<Finding> {
    if problem_findings.is_empty() {
        let mut pass_finding =
            finding("flow", "extensions", Status::Pass, Severity::Info, "NiFi accepts all components");
        pass_finding.current(format!("{component_count} components"));
        return vec![pass_finding];
    }
    let to_finding = |problem: &Violation| Finding {
        current: problem.actual.clone(),
        want: problem.expected.clone(),
        ..finding(&problem.component, problem.check, Status::Fail, Severity::High, &problem.message)
    };
    problem_findings.iter().map(to_finding).collect()
}

/// Returns findings for invalid components, failed `FlowFile`s, full queues and bulletins.
fn collect_findings(
    api: &Api,
    group_id: &str,
    name: &str,
    after_bulletin_id: Option<i64>,
) -> nifi::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    let target_of = |component: &str| format!("{name}/{component}");
    for (component, reason) in invalid_components(api, group_id)? {
        findings.push(finding(&target_of(&component), "invalid", Status::Fail, Severity::High, &reason));
    }
    for queue in api.queues(group_id)? {
        let target = target_of(&format!("{} > {}", queue.source_name, queue.destination_name));
        let queued_count = queue.flow_files_queued;
        if is_failure_queue(&queue) && queued_count > 0 {
            let reason = "these files failed ten times";
            let mut queue_finding = finding(&target, "stuck", Status::Fail, Severity::High, reason);
            queue_finding
                .current(format!("{queued_count} files"))
                .want("0")
                .fix("look at the queue in NiFi, and at the bulletins");
            findings.push(queue_finding);
        } else if queue.percent_use_count.max(queue.percent_use_bytes) >= Some(FULL_QUEUE_PERCENT) {
            let reason = "a full queue blocks the processors before it";
            let mut queue_finding = finding(&target, "full", Status::Warn, Severity::Medium, reason);
            queue_finding.current(format!("{queued_count} files"));
            findings.push(queue_finding);
        }
    }
    for bulletin in api.bulletins(group_id, after_bulletin_id)? {
        let is_error = bulletin_field(&bulletin, "level") == "ERROR";
        let (status, severity) =
            if is_error { (Status::Fail, Severity::High) } else { (Status::Warn, Severity::Low) };
        let message: String =
            bulletin_field(&bulletin, "message").split_whitespace().collect::<Vec<_>>().join(" ");
        let mut bulletin_finding = finding(
            &target_of(bulletin_field(&bulletin, "sourceName")),
            "bulletin",
            status,
            severity,
            &message,
        );
        bulletin_finding.current(bulletin_field(&bulletin, "timestamp"));
        findings.push(bulletin_finding);
    }
    Ok(findings)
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
            let (mut line, mut content_length) = (String::new(), 0);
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
            let response = json!({"processors": [{"id": "p", "status": status}]}).to_string();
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
        let run_result = run_once_and_stop(&api, "g", &[], &Arc::new(stop));
        assert!(
            matches!(run_result, Err(nifi::Error::Http(http_client::Error::Stopped(_)))),
            "{run_result:?}"
        );
        let bodies: Vec<_> = bodies.try_iter().collect();
        assert_eq!(bodies, [r#"{"id":"g","state":"STOPPED"}"#, r#"{"id":"g","state":"DISABLED"}"#]);
    }
}
