//! Findings and failover timing for a platform document.

use failover::Timing;
use records::{Finding, Severity, Status};

use crate::setup::BalancerSetup;

const RECOMMENDED_ADVERT_INTERVALS: &str = "100 ms; 50 ms on hardware of their own, 30 ms if they share a switch as well; \
                       300 ms and more where machines are paused";

/// Returns the timers of the slowest possible failover: that to the balancer with the lowest priority.
/// `setups` must not be empty.
pub(crate) fn worst_case_timing(setups: &[BalancerSetup]) -> Timing {
    let lowest_priority = setups.iter().map(|setup| setup.priority).min();
    setups[0].timing(lowest_priority.unwrap_or(u8::MAX))
}

/// Returns findings about settings that slow down a failover.
pub(crate) fn findings(document: &str, setups: &[BalancerSetup]) -> Vec<Finding> {
    let timing = worst_case_timing(setups);
    let is_unusual = !(30..=300).contains(&timing.advert_ms);
    let advert_finding = Finding {
        tool: "lb-render".into(),
        target: document.into(),
        check: "advert-interval".into(),
        status: if is_unusual { Status::Warn } else { Status::Pass },
        severity: Severity::Info,
        file: Some(document.into()),
        line: None,
        current: Some(format!("{} ms", timing.advert_ms)),
        want: Some(RECOMMENDED_ADVERT_INTERVALS.into()),
        why: format!("a silent holder is missed for {}", format_detection_times(&timing)),
        fix: if is_unusual { Some("set load_balancing.advert_ms".into()) } else { None },
        reference: Some("RFC 5798 section 6.1".into()),
    };

    if setups[0].watch {
        return vec![advert_finding];
    }

    let script_finding = Finding {
        check: "check-mode".into(),
        status: Status::Warn,
        severity: Severity::Medium,
        current: Some("script".into()),
        want: Some("track-file".into()),
        why: "keepalived runs a script at most once a second, so it notices a dead haproxy late".into(),
        fix: Some("set load_balancing.check.mode to track-file".into()),
        reference: Some("keepalived.conf(5), vrrp_script".into()),
        ..advert_finding.clone()
    };
    vec![advert_finding, script_finding]
}

/// Formats the time to detect a silent VIP holder, for the configured and the recommended intervals.
fn format_detection_times(timing: &Timing) -> String {
    let mut intervals = vec![timing.advert_ms, 100, 50, 30];
    intervals.sort_unstable_by(|a, b| b.cmp(a));
    intervals.dedup();

    let format_range = |advert_ms: u32| {
        let timing = Timing { advert_ms, ..*timing };
        format!(
            "{:.0}-{:.0} ms at {advert_ms}",
            timing.master_down_ms() - f64::from(advert_ms),
            timing.master_down_ms()
        )
    };
    intervals.into_iter().map(format_range).collect::<Vec<_>>().join(", ")
}
