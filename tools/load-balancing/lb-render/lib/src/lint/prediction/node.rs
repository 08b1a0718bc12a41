//! A load balancer's part in the VRRP election: its timers, priority and health checks.

use std::net::IpAddr;

use conf::keepalived::{Node as Statement, split_command};

use super::probe::{HostInfo, Probe, ProbeResult, split_words};
use super::shell;
use crate::lint::keepalived::{Instance, Track};
use crate::lint::script::{self, SHELLS, base_name};
use crate::lint::{ParsedFiles, SourceFile};
use crate::{Timing, VrrpVersion};

pub(super) struct VrrpNode {
    pub(super) name: String,
    pub(super) version: VrrpVersion,
    pub(super) advert_ms: u32,
    /// The number of missed adverts after which the node takes the address over.
    pub(super) down_timer_adverts: u32,
    /// The effective priority while all checks pass, including their positive weights.
    pub(super) priority: i32,
    pub(super) source_address: Option<IpAddr>,
    pub(super) preempts: bool,
    pub(super) preempt_delay_ms: u32,
    pub(super) startup_delay_ms: u32,
    /// The longest skew time and master-down interval in the node's sync group, or zeros without a group. A
    /// group moves only when all its members are ready (keepalived 2.2.7, `vrrp_sync_can_goto_master`).
    group_timers_ms: (f64, f64),
    /// Whether BFD may detect a silent peer before the VRRP timers do.
    pub(super) tracks_bfd: bool,
    pub(super) checks: Vec<Check>,
}

/// A tracked script, process or file through which keepalived can detect a failed haproxy.
pub(super) struct Check {
    pub(super) name: String,
    /// A failure lowers the priority by the absolute value of this weight. With weight 0, it puts the
    /// instance into FAULT.
    pub(super) weight: i32,
    pub(super) when_killed: DetectionTime,
    pub(super) when_hung: DetectionTime,
    pub(super) when_api_down: ProbeResult,
}

/// The time that a check needs to report a failure to keepalived, in milliseconds.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum DetectionTime {
    Within { min: f64, max: f64, formula: String, explanation: String },
    Never(String),
    Unknown(String),
}

impl VrrpNode {
    pub(super) fn new(name: &str, instance: &Instance, host: &HostInfo, parsed_files: &ParsedFiles) -> Self {
        let global_setting = |name: &str| instance.config.global(name);
        let parse_ms = |node: Option<&Statement>| {
            node.and_then(|node| node.word(1).parse::<f64>().ok())
                .map_or(0, |s| crate::timing::round_ms(s.max(0.0) * 1000.0))
        };
        let node = instance.node;
        let is_owner = instance.priority == 255;
        let down_timer_setting =
            node.get("down_timer_adverts").or_else(|| global_setting("vrrp_down_timer_adverts"));

        let tracks = Track::all_of(instance);
        let checks: Vec<_> = tracks
            .iter()
            // The address owner ignores every check that has a weight.
            .filter(|track| track.kind != "track_bfd" && (!is_owner || track.weight == 0))
            .map(|track| evaluate_track(track, host, parsed_files))
            .collect();

        // A positive weight is added while the check passes (keepalived.conf(5), vrrp_script).
        let priority_bonus: i32 = checks.iter().map(|check| check.weight.max(0)).sum();
        let priority = i32::from(instance.priority);
        Self {
            name: name.to_owned(),
            version: instance.version,
            advert_ms: instance.effective_advert_ms(),
            down_timer_adverts: down_timer_setting.and_then(|node| node.word(1).parse().ok()).unwrap_or(3),
            priority: if is_owner { priority } else { (priority + priority_bonus).clamp(1, 254) },
            source_address: instance.source_address(),
            preempts: instance.preempts(),
            // `state MASTER` disables `preempt_delay` (keepalived 2.2.7 logs this at startup).
            preempt_delay_ms: if instance.starts_as_master() {
                0
            } else {
                parse_ms(node.get("preempt_delay"))
            },
            startup_delay_ms: parse_ms(global_setting("vrrp_startup_delay")),
            group_timers_ms: sync_group_timers(instance),
            tracks_bfd: tracks.iter().any(|track| track.kind == "track_bfd"),
            checks,
        }
    }

    /// Returns the skew time: the node's wait after the master advertises priority 0.
    pub(super) fn skew_ms(&self, advert_ms: u32) -> f64 {
        let priority = u8::try_from(self.priority).unwrap_or(u8::MAX);
        let detection = crate::Detection::Unmonitored;
        let timing = Timing { version: self.version, advert_ms, priority, preempt: self.preempts, detection };
        timing.skew_ms().max(self.group_timers_ms.0)
    }

    /// Returns the master-down interval: the node's wait after the last advert of a master that advertises
    /// every `advert_ms`. Version 3 uses the interval in the adverts, not the node's own (RFC 5798 section
    /// 6.1).
    pub(super) fn master_down_ms(&self, advert_ms: u32) -> f64 {
        let own_ms = f64::from(self.down_timer_adverts) * f64::from(advert_ms) + self.skew_ms(advert_ms);
        own_ms.max(self.group_timers_ms.1)
    }
}

/// Returns the longest skew time and master-down interval among the members of an instance's sync group.
fn sync_group_timers(instance: &Instance) -> (f64, f64) {
    let Some(group) = instance.group else { return (0.0, 0.0) };
    let instances = Instance::all_in_config(instance.config);
    let members = instances
        .iter()
        .filter(|other| other.group.is_some_and(|other_group| other_group.line == group.line));
    members.fold((0.0, 0.0), |(skew, down), member| {
        let timing = Timing { advert_ms: member.effective_advert_ms(), ..member.timing() };
        (timing.skew_ms().max(skew), timing.master_down_ms().max(down))
    })
}

fn evaluate_track(track: &Track, host: &HostInfo, parsed_files: &ParsedFiles) -> Check {
    let name = track.node.keyword().to_owned();
    let both = |detection: DetectionTime| (detection.clone(), detection);
    let (when_killed, when_hung) = match (&track.ignored_because, track.definition) {
        (Some(reason), _) => both(DetectionTime::Never(format!("keepalived ignores its check: {reason}"))),
        (None, None) => both(DetectionTime::Unknown(format!("{name} is not defined in the files given"))),
        _ if track.is_reversed => both(DetectionTime::Unknown(format!("{name} counts in reverse"))),
        (None, Some(definition)) => match track.kind {
            "track_script" => script_detection(definition, host, parsed_files),
            "track_process" => process_detection(definition),
            "track_file" => track_file_detection(definition, track.weight, parsed_files),
            kind => both(DetectionTime::Unknown(format!("{kind} was not evaluated"))),
        },
    };

    let weight = if track.ignored_because.is_some() { 0 } else { track.weight };
    let when_api_down = result_without_api(track, host, parsed_files).unwrap_or_else(|| {
        ProbeResult::Unknown(format!("the files do not show whether {name} needs an API server"))
    });
    Check { name, weight, when_killed, when_hung, when_api_down }
}

/// Returns the result of a check while no API server responds; `None` if it is unknown.
fn result_without_api(track: &Track, host: &HostInfo, parsed_files: &ParsedFiles) -> Option<ProbeResult> {
    if track.ignored_because.is_some() {
        return Some(ProbeResult::independent_of_api());
    }
    if track.is_reversed {
        return None;
    }

    let definition = track.definition?;
    match track.kind {
        "track_script" => Some(evaluate_script(definition, host, parsed_files).when_api_down),
        "track_process" => {
            (base_name(definition.get("process")?.word(1)) == "haproxy").then(ProbeResult::independent_of_api)
        }
        "track_file" => {
            let path = definition.get("file")?.word(1);
            let watcher = parsed_files.units.iter().find_map(|file| watcher_command(file, path))?;
            Some(Probe::from_command(&watcher.join(" "), host)?.when_api_down)
        }
        _ => None,
    }
}

/// Returns the detection times of a `vrrp_script` for a killed and for a hung haproxy.
///
/// The script runs every `interval` and must fail `fall` times. A run that hangs is killed after `timeout`,
/// by default the interval, and counts as failed (keepalived 2.2.7).
fn script_detection(
    definition: &Statement,
    host: &HostInfo,
    parsed_files: &ParsedFiles,
) -> (DetectionTime, DetectionTime) {
    let integer_setting =
        |name: &str| definition.get(name).and_then(|value| value.word(1).parse::<u32>().ok());
    let interval = integer_setting("interval").unwrap_or(1).max(1).saturating_mul(1000);
    let timeout_ms =
        integer_setting("timeout").map_or(interval, |timeout| timeout.max(1).saturating_mul(1000));
    let fall = integer_setting("fall").unwrap_or(1).max(1);
    let check_name = definition.word(1);
    let probe = evaluate_script(definition, host, parsed_files);

    let detection = |result: &ProbeResult| match result {
        ProbeResult::Passes(explanation) => {
            DetectionTime::Never(format!("{check_name} does not notice it: {explanation}"))
        }
        ProbeResult::Unknown(explanation) => {
            DetectionTime::Unknown(format!("the result of {check_name} is unknown: {explanation}"))
        }
        ProbeResult::Fails(run_ms) => {
            let run_ms = run_ms.unwrap_or(timeout_ms).min(timeout_ms);
            let timeout_term = if run_ms == 0 { String::new() } else { format!(" + timeout {run_ms}") };
            let min_intervals = fall - 1;
            let interval_ms = f64::from(interval);
            let run_ms = f64::from(run_ms);

            DetectionTime::Within {
                min: f64::from(min_intervals) * interval_ms + run_ms,
                max: f64::from(fall) * interval_ms + run_ms,
                formula: format!("({min_intervals} ... {fall}) x interval {interval}{timeout_term}"),
                explanation: format!(
                    "{check_name}, run every {} s, has to fail {}",
                    interval / 1000,
                    format_times(fall)
                ),
            }
        }
    };
    (detection(&probe.when_killed), detection(&probe.when_hung))
}

fn format_times(count: u32) -> String {
    if count == 1 { "once".into() } else { format!("{count} times") }
}

/// Predicts the results of a `vrrp_script`'s command for a killed and for a hung haproxy.
fn evaluate_script(definition: &Statement, host: &HostInfo, parsed_files: &ParsedFiles) -> Probe {
    let unknown_probe = |explanation: String| Probe::same_for_all_faults(&ProbeResult::Unknown(explanation));
    let Some(statement) = definition.get("script") else { return unknown_probe("it has no `script`".into()) };
    if let Some(problem) = script::invocation_problem(statement) {
        return unknown_probe(format!("keepalived starts it without a shell, and {problem}"));
    }

    let command = statement.word(1);
    let args = split_command(command);
    let is_shell = |program: &str| SHELLS.contains(&base_name(program));
    if let [shell, option, text, ..] = &args[..]
        && is_shell(shell)
        && option == "-c"
    {
        return shell::evaluate(text, host);
    }

    if let Some(probe) = Probe::from_command(command, host) {
        return probe;
    }

    let Some(script_name) = args.iter().find(|word| !is_shell(word) && !word.starts_with('-')) else {
        return unknown_probe("its command is empty".into());
    };
    let script_name = base_name(script_name);
    let Some(file) = parsed_files.scripts.iter().find(|file| base_name(&file.name) == script_name) else {
        return unknown_probe(format!("{script_name} is not among the files"));
    };

    let names_shell = file.text.lines().next().unwrap_or_default().split([' ', '!']).any(is_shell);
    match script::interpreter_problem(&file.text) {
        _ if is_shell(&args[0]) => shell::evaluate(&file.text, host),
        Some(problem) => {
            let reason = format!("{script_name} cannot be started, which counts as passed: {problem}");
            Probe::same_for_all_faults(&ProbeResult::Passes(reason))
        }
        None if names_shell => shell::evaluate(&file.text, host),
        None => unknown_probe(format!("{script_name} is not a shell script")),
    }
}

/// Returns the detection times of a `vrrp_track_process`. The kernel reports a process exit immediately.
fn process_detection(definition: &Statement) -> (DetectionTime, DetectionTime) {
    let check_name = definition.word(1);
    let tracked_process = definition.get("process").map_or("", |process| base_name(process.word(1)));
    if tracked_process != "haproxy" {
        let explanation = format!("{check_name} follows `{tracked_process}`, not haproxy");
        return (DetectionTime::Never(explanation.clone()), DetectionTime::Never(explanation));
    }

    let delay = definition.get("terminate_delay").or_else(|| definition.get("delay"));
    let delay = delay.and_then(|delay| delay.word(1).parse::<f64>().ok()).unwrap_or(0.0) * 1000.0;
    let when_killed = DetectionTime::Within {
        min: delay,
        max: delay,
        formula: format!("delay {delay:.0}"),
        explanation: format!("{check_name} sees the process end"),
    };
    (
        when_killed,
        DetectionTime::Never(format!("{check_name} does not notice it: a hung haproxy is still a process")),
    )
}

/// Returns the detection times of a track file. They are known only if the unit of the `ha-vipcheck --watch`
/// that writes the file was given.
fn track_file_detection(
    definition: &Statement,
    weight: i32,
    parsed_files: &ParsedFiles,
) -> (DetectionTime, DetectionTime) {
    let check_name = definition.word(1);
    let path = definition.get("file").map_or("", |file| file.word(1));
    let unknown_detection = |explanation: String| {
        (DetectionTime::Unknown(explanation.clone()), DetectionTime::Unknown(explanation))
    };
    if weight != 0 {
        return unknown_detection(format!("the value in {path} times {weight} counts for {check_name}"));
    }

    let Some(watcher) = parsed_files.units.iter().find_map(|file| watcher_command(file, path)) else {
        return unknown_detection(format!("unknown what writes {path}: also give the unit that starts it"));
    };
    let option_ms = |option: &str, default: u32| {
        let option_text = watcher.iter().skip_while(|word| *word != option).nth(1);
        option_text.and_then(|option_text| option_text.strip_suffix("ms")?.parse().ok()).unwrap_or(default)
    };
    let fall = watcher.iter().skip_while(|word| *word != "--fall").nth(1).and_then(|fall| fall.parse().ok());

    let interval_ms = option_ms("--interval", 100);
    let timeout_ms = option_ms("--timeout", 800);
    let hang_detection_ms = crate::timing::hang_detection_ms(interval_ms, timeout_ms, fall.unwrap_or(2));
    let detected_after = |delay_ms: f64, explanation: &str| DetectionTime::Within {
        min: delay_ms,
        max: delay_ms + f64::from(interval_ms),
        formula: format!("{delay_ms:.0} + (0 ... interval {interval_ms})"),
        explanation: format!("ha-vipcheck {explanation}, and writes it for {check_name}"),
    };
    (detected_after(0.0, "sees haproxy end"), detected_after(hang_detection_ms, "gets no answers"))
}

/// Returns the unit's `ha-vipcheck --watch` command line, if it writes the track file at `path`.
fn watcher_command(unit: &SourceFile, path: &str) -> Option<Vec<String>> {
    let exec_starts = unit.text.lines().filter_map(|line| line.trim().strip_prefix("ExecStart="));
    let mut commands = exec_starts.map(split_words);
    commands.find(|words| {
        let watches = words.iter().any(|word| word == "--watch");
        watches && words.array_windows().any(|[option, value]| *option == "--track-file" && *value == path)
    })
}
