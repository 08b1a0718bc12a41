//! Starts, stops and inspects an installed flow.

use std::time::{Duration, Instant};

use cli::{Answer, Context, Out, StepReporter};
use nifi::{Api, Bulletin, Component, ConnectionStatusSnapshot, ProcessorEntity, RunAction, Violation};
use records::{Finding, Severity, Status};

use crate::server::ServerArgs;
use crate::source::reader::SNAPSHOT_READER;

const STALL_TIMEOUT: Duration = Duration::from_mins(1);

/// The queue usage from which back pressure is imminent, in percent.
const FULL_QUEUE_PERCENT: i64 = 80;

/// Whether a queue leads to the failure funnel, where `FlowFile`s wait for an operator.
fn is_failure_queue(queue: &ConnectionStatusSnapshot) -> bool {
    queue.destination_name == "Funnel"
}

/// Whether a processor brings rows into the flow.
pub(crate) fn is_reader(processor: &ProcessorEntity) -> bool {
    processor.is_source()
        || processor.component.as_ref().is_some_and(|component| component.name == SNAPSHOT_READER)
}

pub(crate) fn is_busy(processor: &ProcessorEntity) -> bool {
    processor.active_threads() > Some(0)
}

fn processor_components(api: &Api, group_id: &str) -> nifi::Result<impl Iterator<Item = Component>> {
    Ok(api.processor_statuses(group_id)?.into_iter().filter_map(|processor| processor.component))
}

fn service_components(api: &Api, group_id: &str) -> nifi::Result<impl Iterator<Item = Component>> {
    Ok(api.service_statuses(group_id)?.into_iter().filter_map(|service| service.component))
}

/// Waits until the queues, except those of failed `FlowFile`s, are empty and no processor is busy. Gives up if they
/// stand still, and there is an error among the bulletins after `last_bulletin_id`.
pub(crate) fn wait_until_drained(
    api: &Api,
    group_id: &str,
    last_bulletin_id: Option<i64>,
) -> nifi::Result<()> {
    let mut idle_polls = 0;
    let mut last_queued = Vec::new();
    let mut changed_at = Instant::now();

    api.wait_until("rows are still on their way", || {
        let mut queues = api.queues(group_id)?;
        queues.retain(|queue| !is_failure_queue(queue) && queue.flow_files_queued > 0);
        let queued: Vec<_> = queues.iter().map(describe_queue).collect();

        if queued != last_queued {
            last_queued = queued;
            changed_at = Instant::now();
        } else if changed_at.elapsed() > STALL_TIMEOUT && last_bulletin_id.is_some() {
            let bulletins = api.bulletins(group_id, last_bulletin_id)?;
            if bulletins.iter().any(Bulletin::is_error) {
                return Err(nifi::Error::Deadline(format!("the queues do not drain: {}", queued.join(", "))));
            }
        }

        let is_active = !queues.is_empty() || api.processor_statuses(group_id)?.iter().any(is_busy);
        // Require two idle polls, because a `FlowFile` may be in transit between two queues.
        idle_polls = if is_active { 0 } else { idle_polls + 1 };
        Ok(idle_polls > 1)
    })
}

fn describe_queue(queue: &ConnectionStatusSnapshot) -> String {
    format!("{} before {}", queue.flow_files_queued, queue.destination_name)
}

/// Returns the name and the validation errors of each invalid component.
fn invalid_components(api: &Api, group_id: &str) -> nifi::Result<Vec<(String, String)>> {
    let processors = processor_components(api, group_id)?;
    let services = service_components(api, group_id)?;

    let mut invalid = Vec::new();
    for component in processors.chain(services).filter(Component::is_invalid) {
        let errors = component.validation_errors.unwrap_or_default().join("; ");
        invalid.push((component.name, errors));
    }
    Ok(invalid)
}

/// Enables the services and starts the processors. The result is negative if a component is invalid.
pub(crate) fn start(server: &ServerArgs, name: &str, out: &mut Out) -> cli::Result {
    let (api, group_id) = server.connect_to_group(name)?;
    let context = format!("starting {name}");
    if !enable_and_validate(&api, &group_id, &group_id, &context)? {
        return Ok(Answer::No);
    }
    api.schedule_processors(&group_id, RunAction::Start).context(&context)?;
    StepReporter::new(out).done(&format!("start {name}"))?;
    Ok(Answer::Yes)
}

/// Starts the processors that a change has added to running sources. NiFi leaves them stopped. `before` has the
/// processors from before the change.
pub(crate) fn start_added_processors(
    api: &Api,
    flow_id: &str,
    before: &[ProcessorEntity],
) -> nifi::Result<()> {
    let running_readers =
        before.iter().filter(|processor| is_reader(processor) && processor.has_state("RUNNING"));
    let running_groups: Vec<_> = running_readers.filter_map(ProcessorEntity::group_id).collect();
    if running_groups.is_empty() {
        return Ok(());
    }

    let mut added = Vec::new();
    api.wait_until("processors are being validated", || {
        added = api.processor_statuses(flow_id)?;
        added.retain(|processor| {
            let is_new = before.iter().all(|earlier| earlier.id != processor.id);
            let is_in_running_source = processor.group_id().is_some_and(|id| running_groups.contains(&id));
            is_new && is_in_running_source && processor.has_state("STOPPED")
        });
        Ok(!added.iter().filter_map(|processor| processor.component.as_ref()).any(Component::is_validating))
    })?;

    for processor in &added {
        api.set_run_status(processor, "RUNNING")?;
    }
    Ok(())
}

/// Enables the flow's services, and warns about each invalid component of the group. Returns whether all are valid.
pub(crate) fn enable_and_validate(
    api: &Api,
    flow_id: &str,
    group_id: &str,
    context: &str,
) -> cli::Result<bool> {
    // The run of another source may be enabling them at the same time.
    let retry = process::Retry::new(Duration::from_secs(1), Duration::from_secs(2)).max_attempts(3);
    retry
        .run_if(|_| flow_id != group_id, || api.activate_services(flow_id, RunAction::Start))
        .context(context)?;

    let mut validation_errors = Vec::new();
    let has_invalid_service =
        service_components(api, flow_id).context(context)?.any(|service| service.is_invalid());

    // NiFi revalidates processors shortly after their services are enabled.
    let wait_result = api.wait_until("components are invalid", || {
        validation_errors = invalid_components(api, group_id)?;
        let is_validating = processor_components(api, group_id)?.any(|processor| processor.is_validating());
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
        let mut running = api.processor_statuses(&group_id).context(&context)?;
        running.retain(|processor| processor.has_state("RUNNING"));
        for reader in running.iter().filter(|processor| is_reader(processor)) {
            api.set_run_status(reader, "STOPPED").context(&context)?;
        }

        if !running.is_empty() {
            wait_until_drained(&api, &group_id, None).context(&context)?;
            steps.done("drain")?;
        }
    }

    api.schedule_processors(&group_id, RunAction::Stop).context(&context)?;
    api.activate_services(&group_id, RunAction::Stop).context(&context)?;
    steps.done(&format!("stop {name}"))?;
    Ok(Answer::Yes)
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
pub(crate) fn problem_findings(violations: &[Violation], component_count: usize) -> Vec<Finding> {
    if violations.is_empty() {
        let mut pass_finding =
            finding("flow", "extensions", Status::Pass, Severity::Info, "NiFi accepts all components");
        pass_finding.current(format!("{component_count} components"));
        return vec![pass_finding];
    }

    violations.iter().map(violation_finding).collect()
}

fn violation_finding(violation: &Violation) -> Finding {
    Finding {
        current: violation.actual.clone(),
        want: violation.expected.clone(),
        ..finding(&violation.component, violation.check, Status::Fail, Severity::High, &violation.message)
    }
}

/// Returns findings for invalid components, failed `FlowFile`s, full queues and bulletins.
pub(crate) fn collect_findings(
    api: &Api,
    group_id: &str,
    name: &str,
    after_bulletin_id: Option<i64>,
) -> nifi::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    for (component, reason) in invalid_components(api, group_id)? {
        let target = format!("{name}/{component}");
        findings.push(finding(&target, "invalid", Status::Fail, Severity::High, &reason));
    }

    let queues = api.queues(group_id)?;
    findings.extend(queues.iter().filter_map(|queue| queue_finding(name, queue)));

    let bulletins = api.bulletins(group_id, after_bulletin_id)?;
    findings.extend(bulletins.into_iter().map(|bulletin| bulletin_finding(name, bulletin)));
    Ok(findings)
}

/// Returns a finding if a queue holds failed `FlowFile`s, or is nearly full.
fn queue_finding(flow_name: &str, queue: &ConnectionStatusSnapshot) -> Option<Finding> {
    let target = format!("{flow_name}/{} > {}", queue.source_name, queue.destination_name);
    let count = queue.flow_files_queued;

    if is_failure_queue(queue) && count > 0 {
        let mut stuck =
            finding(&target, "stuck", Status::Fail, Severity::High, "these files failed ten times");
        stuck
            .current(format!("{count} files"))
            .want("0")
            .fix("look at the queue in NiFi, and at the bulletins");
        return Some(stuck);
    }

    let percent_used = queue.percent_use_count.max(queue.percent_use_bytes);
    // The queue of a whole snapshot has room for only one.
    if count > 1 && percent_used >= Some(FULL_QUEUE_PERCENT) {
        let reason = "a full queue blocks the processors before it";
        let full = finding(&target, "full", Status::Warn, Severity::Medium, reason);
        return Some(full.with_current(format!("{count} files")));
    }
    None
}

fn bulletin_finding(flow_name: &str, bulletin: Bulletin) -> Finding {
    let (status, severity) =
        if bulletin.is_error() { (Status::Fail, Severity::High) } else { (Status::Warn, Severity::Low) };
    let target = format!("{flow_name}/{}", bulletin.source_name.unwrap_or_default());
    let message = bulletin.message.unwrap_or_default();
    let one_line = message.split_whitespace().collect::<Vec<_>>().join(" ");

    finding(&target, "bulletin", status, severity, &one_line)
        .with_current(bulletin.timestamp.unwrap_or_default())
}
