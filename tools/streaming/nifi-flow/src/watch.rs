//! Starting, stopping and watching a flow that is there.

use std::sync::Arc;
use std::time::Duration;

use cli::{Answer, Context, Error, Out, StepReporter};
use nifi::{Api, Component, ConnectionStatusSnapshot, ProcessorEntity, RunAction, Violation};
use process::StopSignal;
use records::{Finding, Severity, Status};
use serde_json::Value;

use crate::server::Server;

/// How much of the time for a run is for stopping it. Who is told to end has ten seconds.
const STOPPING: Duration = Duration::from_secs(8);

/// A queue that is fuller holds up who fills it soon, per cent.
const FULL: i64 = 80;

/// Returns a field of a bulletin. NiFi omits them all if the user may not read the bulletin's source.
fn text<'a>(value: &'a Value, name: &str) -> &'a str {
    value[name].as_str().unwrap_or_default()
}

/// Whether files wait there for somebody to look.
fn is_stuck(queue: &ConnectionStatusSnapshot) -> bool {
    queue.destination_name == "Funnel"
}

fn is_busy(processor: &ProcessorEntity) -> bool {
    processor.active_threads() > Some(0)
}

/// Returns the readable processors of a group.
fn processor_components(api: &Api, group: &str) -> nifi::Result<impl Iterator<Item = Component>> {
    Ok(api.processor_statuses(group)?.into_iter().filter_map(|processor| processor.component))
}

/// Returns the readable controller services of a group.
fn service_components(api: &Api, group: &str) -> nifi::Result<impl Iterator<Item = Component>> {
    Ok(api.service_statuses(group)?.into_iter().filter_map(|service| service.component))
}

/// Waits until nothing is on its way.
fn drained(api: &Api, group: &str) -> nifi::Result<()> {
    let mut quiet = 0;
    api.wait_until("rows are still on their way", || {
        let queues = api.queues(group)?;
        let waiting = queues.iter().any(|queue| !is_stuck(queue) && queue.flow_files_queued > 0);
        let busy = waiting || api.processor_statuses(group)?.iter().any(is_busy);
        // A processor may be between its queue and the next one.
        quiet = if busy { 0 } else { quiet + 1 };
        Ok(quiet > 1)
    })
}

/// What is invalid, with NiFi's reasons.
fn invalid(api: &Api, group: &str) -> nifi::Result<Vec<(String, String)>> {
    let components = processor_components(api, group)?.chain(service_components(api, group)?);
    let with_errors =
        |component: Component| (component.name, component.validation_errors.unwrap_or_default().join("; "));
    Ok(components.filter(Component::is_invalid).map(with_errors).collect())
}

/// Enables services and starts processors; no if one cannot be.
pub(crate) fn start(server: &Server, name: &str, out: &mut Out) -> cli::Result {
    let (api, group) = server.group(name)?;
    let doing = format!("starting {name}");
    if !ready(&api, &group, &doing)? {
        return Ok(Answer::No);
    }
    api.schedule_processors(&group, RunAction::Start).context(&doing)?;
    StepReporter::new(out).done(&format!("start {name}"))?;
    Ok(Answer::Yes)
}

/// Enables the services; tells what is invalid then.
fn ready(api: &Api, group: &str, doing: &str) -> cli::Result<bool> {
    api.activate_services(group, RunAction::Start).context(doing)?;
    let mut wrong = Vec::new();
    let broken = service_components(api, group).context(doing)?.any(|service| service.is_invalid());
    // Processors are judged anew a moment after their services are there.
    let settled = api.wait_until("components are invalid", || {
        wrong = invalid(api, group)?;
        let judging = processor_components(api, group)?
            .any(|processor| processor.validation_status.as_deref() == Some("VALIDATING"));
        let waits_for_service =
            wrong.iter().any(|(_, why)| why.contains("is not enabled") || why.contains("is disabled"));
        // Nobody need wait for a service that is invalid itself.
        Ok(!judging && (broken || !waits_for_service))
    });
    for (component, why) in &wrong {
        cli::warn(format!("{doing}: {component}: {why}"));
    }
    if wrong.is_empty() {
        settled.context(doing)?;
    }
    Ok(wrong.is_empty())
}

/// Stops what begins the flow, waits until all rows are out, and stops the rest.
pub(crate) fn stop(server: &Server, name: &str, now: bool, out: &mut Out) -> cli::Result {
    let (api, group) = server.group(name)?;
    let doing = format!("stopping {name}");
    let mut steps = StepReporter::new(out);
    if !now {
        let runs = |one: &&ProcessorEntity| one.has_state("RUNNING");
        let processors = api.processor_statuses(&group).context(&doing)?;
        for one in processors.iter().filter(runs).filter(|one| one.is_source()) {
            api.set_run_status(one, "STOPPED").context(&doing)?;
        }
        if processors.iter().any(|one| runs(&one)) {
            drained(&api, &group).context(&doing)?;
            steps.done("drain")?;
        }
    }
    api.schedule_processors(&group, RunAction::Stop).context(&doing)?;
    api.activate_services(&group, RunAction::Stop).context(&doing)?;
    steps.done(&format!("stop {name}"))?;
    Ok(Answer::Yes)
}

/// Lets everything run once, from the tables to the topics, and stops it.
pub(crate) fn run(server: &Server, name: &str, out: &mut Out) -> cli::Result {
    let (api, group) = server.group(name)?;
    let doing = format!("running {name}");
    let processors = api.processor_statuses(&group).context(&doing)?;
    if processors.iter().any(|one| one.has_state("RUNNING")) {
        return Err(Error::invalid(doing, "it is already running").hint("run nifi-flow stop first"));
    }
    if !ready(&api, &group, &doing)? {
        return Ok(Answer::No);
    }
    // Older complaints are not about this run.
    let complaints = api.bulletins(&group, None).context(&doing)?;
    let last = complaints.iter().filter_map(|one| one["id"].as_i64()).max().unwrap_or(-1);
    let mut steps = StepReporter::new(out);
    let stop = Arc::new(StopSignal::on_signals().unavailable(&doing)?);
    once_and_stop(&api, &group, &processors, &stop).context(&doing)?;
    steps.done(&format!("run {name}"))?;
    let findings = findings(&api, &group, name, Some(last)).context(&doing)?;
    steps.out.emit_findings(findings.iter().filter(|one| one.check == "bulletin" || one.check == "stuck"))
}

/// Lets the flow run once; whatever comes of it, a signal included, nothing runs on.
fn once_and_stop(
    api: &Api,
    group: &str,
    processors: &[ProcessorEntity],
    stop: &Arc<StopSignal>,
) -> nifi::Result<()> {
    let ran = once(&api.with_time_reserved(STOPPING).stopped_by(stop), group, processors);
    let soon = api.with_timeout(STOPPING);
    let api = if stop.is_requested() { &soon } else { api };
    let stopped = api
        .schedule_processors(group, RunAction::Stop)
        .and_then(|()| api.activate_services(group, RunAction::Stop));
    ran.and(stopped)
}

/// Lets what begins the flow run once, and the rest until nothing is on its way.
fn once(api: &Api, group: &str, processors: &[ProcessorEntity]) -> nifi::Result<()> {
    // One that was stopped may still have something in hand.
    api.wait_until("processors are still at work", || {
        Ok(!api.processor_statuses(group)?.iter().any(is_busy))
    })?;
    let (first, rest): (Vec<_>, Vec<_>) = processors.iter().partition(|one| one.is_source());
    rest.into_iter().try_for_each(|one| api.set_run_status(one, "RUNNING"))?;
    first.into_iter().try_for_each(|one| api.set_run_status(one, "RUN_ONCE"))?;
    api.wait_until("tables are still being read", || {
        let now = api.processor_statuses(group)?;
        let done = |one: &ProcessorEntity| one.has_state("STOPPED") && !is_busy(one);
        Ok(now.iter().filter(|one| one.is_source()).all(done))
    })?;
    drained(api, group)
}

/// What is wrong with a flow, one finding each; one that passes if nothing is.
pub(crate) fn status(server: &Server, name: &str, out: &mut Out) -> cli::Result {
    let (api, group) = server.group(name)?;
    let mut findings = findings(&api, &group, name, None).context(server.asking())?;
    let processors = api.processor_statuses(&group).context(server.asking())?;
    let stopped: Vec<_> = processors.iter().filter(|processor| !processor.has_state("RUNNING")).collect();
    if !stopped.is_empty() {
        let mut it =
            finding(name, "stopped", Status::Fail, Severity::High, "stopped components pass on no rows");
        it.current(format!("{} of {} processors", stopped.len(), processors.len()))
            .want("0")
            .fix("nifi-flow start");
        findings.push(it);
    }
    if !findings.iter().any(Finding::is_failing) {
        let mut it =
            finding(name, "running", Status::Pass, Severity::Info, "all processors run without errors");
        it.current(format!("{} processors", processors.len()));
        findings.push(it);
    }
    out.emit_findings(findings)
}

fn finding(target: &str, check: &str, status: Status, severity: Severity, why: &str) -> Finding {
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
        why: why.into(),
        fix: None,
        reference: None,
    }
}

/// What extensions would not take, one finding each; one that passes if there is nothing.
pub(crate) fn flaws(flaws: &[Violation], components: usize) -> Vec<Finding> {
    if flaws.is_empty() {
        let mut it =
            finding("flow", "extensions", Status::Pass, Severity::Info, "NiFi accepts all components");
        it.current(format!("{components} components"));
        return vec![it];
    }
    let one = |flaw: &Violation| Finding {
        current: flaw.actual.clone(),
        want: flaw.expected.clone(),
        ..finding(&flaw.component, flaw.check, Status::Fail, Severity::High, &flaw.message)
    };
    flaws.iter().map(one).collect()
}

fn findings(api: &Api, group: &str, name: &str, after: Option<i64>) -> nifi::Result<Vec<Finding>> {
    let mut all = Vec::new();
    let at = |component: &str| format!("{name}/{component}");
    for (component, why) in invalid(api, group)? {
        all.push(finding(&at(&component), "invalid", Status::Fail, Severity::High, &why));
    }
    for queue in api.queues(group)? {
        let target = at(&format!("{} > {}", queue.source_name, queue.destination_name));
        let count = queue.flow_files_queued;
        if is_stuck(&queue) && count > 0 {
            let why = "these files failed ten times";
            let mut it = finding(&target, "stuck", Status::Fail, Severity::High, why);
            it.current(format!("{count} files"))
                .want("0")
                .fix("look at the queue in NiFi, and at the bulletins");
            all.push(it);
        } else if queue.percent_use_count.max(queue.percent_use_bytes) >= Some(FULL) {
            let why = "a full queue blocks the processors before it";
            let mut it = finding(&target, "full", Status::Warn, Severity::Medium, why);
            it.current(format!("{count} files"));
            all.push(it);
        }
    }
    for bulletin in api.bulletins(group, after)? {
        let error = text(&bulletin, "level") == "ERROR";
        let (status, severity) =
            if error { (Status::Fail, Severity::High) } else { (Status::Warn, Severity::Low) };
        let message: String = text(&bulletin, "message").split_whitespace().collect::<Vec<_>>().join(" ");
        let mut it = finding(&at(text(&bulletin, "sourceName")), "bulletin", status, severity, &message);
        it.current(text(&bulletin, "timestamp"));
        all.push(it);
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Read, Write};
    use std::net::TcpListener;
    use std::sync::mpsc::{Sender, channel};
    use std::time::Instant;

    use serde_json::json;

    use super::*;

    /// A NiFi whose processors are at work until they are told to stop; hands on what it is told.
    fn serve(listener: &TcpListener, told: &Sender<String>) {
        let mut busy = 1;
        for call in listener.incoming() {
            let mut call = BufReader::new(call.unwrap());
            let (mut line, mut length) = (String::new(), 0);
            while call.read_line(&mut line).unwrap() > 2 {
                if let Some(value) = line.to_lowercase().strip_prefix("content-length:") {
                    length = value.trim().parse().unwrap();
                }
                line.clear();
            }
            if length > 0 {
                let mut body = vec![0; length];
                call.read_exact(&mut body).unwrap();
                told.send(String::from_utf8(body).unwrap()).unwrap();
                busy = 0;
            }
            let status = json!({"aggregateSnapshot": {"activeThreadCount": busy}});
            let answer = json!({"processors": [{"id": "p", "status": status}]}).to_string();
            let head = format!("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}", answer.len());
            // Who asked may have gone.
            let _ = write!(call.get_mut(), "{head}\r\n\r\n{answer}");
        }
    }

    #[test]
    fn who_is_told_to_end_stops_what_runs() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (told, heard) = channel();
        std::thread::spawn(move || serve(&listener, &told));
        let begun = Instant::now();
        let client = http_client::Client::new(&http_client::Options::default()).unwrap();
        let api = Api::new(client, &url, begun + Duration::from_mins(1));
        let stop = StopSignal::on_signals()
            .unwrap()
            .with_deadline(Some(begun + Duration::from_millis(300)))
            .unwrap();
        let ended = once_and_stop(&api, "g", &[], &Arc::new(stop));
        assert!(matches!(ended, Err(nifi::Error::Http(http_client::Error::Stopped(_)))), "{ended:?}");
        let heard: Vec<_> = heard.try_iter().collect();
        assert_eq!(heard, [r#"{"id":"g","state":"STOPPED"}"#, r#"{"id":"g","state":"DISABLED"}"#]);
    }
}
