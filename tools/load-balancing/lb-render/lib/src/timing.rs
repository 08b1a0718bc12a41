//! Computes failover times from VRRP and health-check timers.

use cluster_records::Prediction;

/// The timers that decide how long a failover takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// The VRRP version, which decides the unit of the skew time.
    pub version: VrrpVersion,
    /// The advert interval in milliseconds.
    pub advert_ms: u32,
    /// The priority of the balancer that takes over.
    pub priority: u8,
    /// Whether a balancer with a higher priority takes the address back.
    pub preempt: bool,
    /// The health check through which keepalived detects a failed haproxy.
    pub detection: Detection,
}

/// A version of the Virtual Router Redundancy Protocol, which sets the resolution of its timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VrrpVersion {
    /// RFC 3768: adverts in whole seconds.
    V2,
    /// RFC 5798: adverts in hundredths of a second.
    V3,
}

/// The health check through which keepalived detects a failed haproxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detection {
    /// `ha-vipcheck --watch` writes a track file: immediately when haproxy exits, and after `fall` probes
    /// time out when it hangs.
    Watch {
        /// The interval between probes in milliseconds.
        interval_ms: u32,
        /// The timeout of one probe in milliseconds.
        timeout_ms: u32,
        /// The number of probes that must fail.
        fall: u32,
    },
    /// keepalived runs a script.
    Script {
        /// The interval between runs in milliseconds.
        interval_ms: u32,
        /// The time that the script waits for a response, in milliseconds.
        timeout_ms: u32,
        /// The number of runs that must fail.
        fall: u32,
        /// Whether a failure lowers the priority by a weight instead of faulting the instance. The master
        /// then sends no priority 0, and the backup waits the full master-down interval.
        weighted: bool,
    },
    /// There is no health check, so the address stays on a node whose haproxy is dead.
    Unmonitored,
}

/// The shortest and longest duration of an outage in milliseconds, with the formula behind them.
struct OutageRange {
    min_ms: f64,
    max_ms: Option<f64>,
    formula: String,
}

impl Timing {
    /// Returns the skew time in milliseconds: a backup's wait after the master advertises priority 0.
    pub fn skew_ms(&self) -> f64 {
        let unit = match self.version {
            VrrpVersion::V2 => 1000,
            VrrpVersion::V3 => self.advert_ms,
        };
        f64::from(256 - u32::from(self.priority)) / 256.0 * f64::from(unit)
    }

    /// Returns the master-down interval in milliseconds: a backup's wait after the last advert it received.
    pub fn master_down_ms(&self) -> f64 {
        3.0 * f64::from(self.advert_ms) + self.skew_ms()
    }

    /// Predicts the outage for each kind of fault.
    pub fn predictions(&self) -> Vec<Prediction> {
        let graceful_outage = self.graceful_outage();
        let silent_outage = self.silent_outage();
        let case = |case: &str, outage: &OutageRange, explanation: &str| Prediction {
            case: case.into(),
            min_ms: round_ms(outage.min_ms),
            unknown: false,
            max_ms: outage.max_ms.map(round_ms),
            formula: outage.formula.clone(),
            why: explanation.into(),
            fate: None,
        };

        let keepalived_killed_outage = OutageRange { min_ms: 0.0, ..self.silent_outage() };
        let failback = if self.preempt { f64::from(self.advert_ms) } else { 0.0 };
        let failback = OutageRange {
            min_ms: 0.0,
            max_ms: Some(failback),
            formula: "0 ... advert if preempting, else 0".into(),
        };

        let no_outage =
            |formula: &str| OutageRange { min_ms: 0.0, max_ms: Some(0.0), formula: formula.into() };
        vec![
            case("graceful", &graceful_outage, "the holder sends priority 0 and the backup waits its skew"),
            case("silent", &silent_outage, "the backup waits for adverts that do not come"),
            case("keepalived-stopped", &graceful_outage, "a keepalived told to stop sends priority 0"),
            case(
                "keepalived-killed",
                &keepalived_killed_outage,
                "the address stays on the dead holder while the backup takes it too: two holders until one is cleaned",
            ),
            case(
                "haproxy-killed",
                &self.haproxy_killed(),
                "the end of haproxy must be noticed before the address can move",
            ),
            case(
                "haproxy-hung",
                &self.haproxy_hung(),
                "only unanswered requests distinguish a hung haproxy from a slow one",
            ),
            case("carrier", &silent_outage, "a holder without carrier cannot announce that it stops"),
            case("partition", &silent_outage, "a holder that is cut off cannot announce that it stops"),
            case("failback", &failback, "a healed node takes the address back only if it preempts"),
            case("reload", &no_outage("0"), "the new worker inherits the listening sockets"),
            case("api-killed", &no_outage("0"), "a refused connection goes to another server at once"),
            case("api-silent", &no_outage("0"), "a connection that gets no answer goes to another server"),
            case("api-500", &no_outage("0"), "the others answer, and the health check removes this server"),
        ]
    }

    fn graceful_outage(&self) -> OutageRange {
        let skew = self.skew_ms();
        OutageRange { min_ms: skew, max_ms: Some(skew), formula: format!("skew = {}", self.skew_formula()) }
    }

    fn silent_outage(&self) -> OutageRange {
        let advert = self.advert_ms;
        let formula = format!("3 x {advert} + skew - (0 ... {advert}), skew = {}", self.skew_formula());
        OutageRange {
            min_ms: self.master_down_ms() - f64::from(advert),
            max_ms: Some(self.master_down_ms()),
            formula,
        }
    }

    fn haproxy_killed(&self) -> OutageRange {
        match self.detection {
            Detection::Watch { interval_ms, .. } => {
                let skew = self.skew_ms();
                let formula = format!("(0 ... interval {interval_ms}) + skew {skew:.0}");
                OutageRange { min_ms: skew, max_ms: Some(skew + f64::from(interval_ms)), formula }
            }
            Detection::Script { interval_ms, fall, .. } => self.detected_by_script(interval_ms, 0, fall),
            Detection::Unmonitored => Self::undetected_outage(),
        }
    }

    fn haproxy_hung(&self) -> OutageRange {
        match self.detection {
            Detection::Watch { interval_ms, timeout_ms, fall } => {
                let detection_ms = hang_detection_ms(interval_ms, timeout_ms, fall);
                let skew = self.skew_ms();
                let formula = format!(
                    "(0 ... interval {interval_ms}) + (fall {fall} - 1) x interval / 2 + timeout {timeout_ms} + skew {skew:.0}"
                );
                OutageRange {
                    min_ms: detection_ms + skew,
                    max_ms: Some(detection_ms + skew + f64::from(interval_ms)),
                    formula,
                }
            }
            Detection::Script { interval_ms, timeout_ms, fall, .. } => {
                self.detected_by_script(interval_ms, timeout_ms, fall)
            }
            Detection::Unmonitored => Self::undetected_outage(),
        }
    }

    /// Returns the outage when a keepalived script detects the fault.
    fn detected_by_script(&self, interval_ms: u32, timeout_ms: u32, fall: u32) -> OutageRange {
        let weighted = matches!(self.detection, Detection::Script { weighted: true, .. });
        let (takeover_ms, name) =
            if weighted { (self.master_down_ms(), "3 x advert + skew") } else { (self.skew_ms(), "skew") };
        let fixed_ms = f64::from(timeout_ms) + takeover_ms;
        let interval = f64::from(interval_ms);

        OutageRange {
            min_ms: f64::from(fall.saturating_sub(1)) * interval + fixed_ms,
            max_ms: Some(f64::from(fall) * interval + fixed_ms),
            formula: format!(
                "({} ... {fall}) x interval {interval_ms} + timeout {timeout_ms} + {name} {takeover_ms:.0}",
                fall.saturating_sub(1)
            ),
        }
    }

    fn undetected_outage() -> OutageRange {
        OutageRange { min_ms: 0.0, max_ms: None, formula: "no health check of haproxy".into() }
    }

    fn skew_formula(&self) -> String {
        let unit = match self.version {
            VrrpVersion::V2 => "1000".into(),
            VrrpVersion::V3 => format!("advert {}", self.advert_ms),
        };
        format!("(256 - {}) / 256 x {unit}", self.priority)
    }
}

/// Returns the prediction for the applications behind balancers that keep the address without any API server.
pub fn address_stays_without_api() -> Prediction {
    Prediction {
        case: "api-down".into(),
        min_ms: 0,
        max_ms: Some(0),
        unknown: false,
        formula: "0".into(),
        why: "no API server responds, and the address stays for the applications".into(),
        fate: None,
    }
}

/// Returns the time that `ha-vipcheck --watch` needs to detect a hang. While one probe is pending, the next
/// starts half an interval later.
pub(crate) fn hang_detection_ms(interval_ms: u32, timeout_ms: u32, fall: u32) -> f64 {
    f64::from(fall.saturating_sub(1) * interval_ms) / 2.0 + f64::from(timeout_ms)
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "sums of timers, never negative")]
pub(crate) fn round_ms(ms: f64) -> u32 {
    ms.round() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    // The three configurations whose failovers were measured.
    const KUBEADM_GUIDE_TIMING: Timing = Timing {
        version: VrrpVersion::V2,
        advert_ms: 1000,
        priority: 100,
        preempt: true,
        detection: Detection::Script { interval_ms: 3000, timeout_ms: 2000, fall: 10, weighted: true },
    };
    const TUNED_SCRIPT_TIMING: Timing = Timing {
        version: VrrpVersion::V3,
        advert_ms: 200,
        priority: 100,
        preempt: false,
        detection: Detection::Script { interval_ms: 1000, timeout_ms: 800, fall: 2, weighted: false },
    };
    const TRACK_FILE_TIMING: Timing = Timing {
        advert_ms: 100,
        detection: Detection::Watch { interval_ms: 100, timeout_ms: 300, fall: 2 },
        ..TUNED_SCRIPT_TIMING
    };

    fn outage(timing: Timing, case: &str) -> (u32, Option<u32>) {
        let case_prediction = timing.predictions().into_iter().find(|prediction| prediction.case == case);
        case_prediction.map(|prediction| (prediction.min_ms, prediction.max_ms)).unwrap()
    }

    #[test]
    fn a_graceful_stop_costs_the_skew() {
        assert_eq!(outage(KUBEADM_GUIDE_TIMING, "keepalived-stopped"), (609, Some(609)));
        assert_eq!(outage(TUNED_SCRIPT_TIMING, "keepalived-stopped"), (122, Some(122)));
        assert_eq!(outage(TRACK_FILE_TIMING, "keepalived-stopped"), (61, Some(61)));
    }

    #[test]
    fn a_silent_failure_costs_the_master_down_interval_minus_the_advert_age() {
        for case in ["silent", "carrier", "partition"] {
            assert_eq!(outage(KUBEADM_GUIDE_TIMING, case), (2609, Some(3609)));
            assert_eq!(outage(TUNED_SCRIPT_TIMING, case), (522, Some(722)));
            assert_eq!(outage(TRACK_FILE_TIMING, case), (261, Some(361)));
        }
    }

    #[test]
    fn a_dead_haproxy_adds_the_detection_time() {
        assert_eq!(outage(KUBEADM_GUIDE_TIMING, "haproxy-killed"), (27000 + 3609, Some(30000 + 3609)));
        assert_eq!(outage(TUNED_SCRIPT_TIMING, "haproxy-killed"), (1122, Some(2122)));
        assert_eq!(outage(TRACK_FILE_TIMING, "haproxy-killed"), (61, Some(161)));
    }

    #[test]
    fn a_hung_haproxy_adds_the_probe_timeout() {
        assert_eq!(outage(TUNED_SCRIPT_TIMING, "haproxy-hung"), (1922, Some(2922)));
        assert_eq!(outage(TRACK_FILE_TIMING, "haproxy-hung"), (411, Some(511)));
        let three_probes = Detection::Watch { interval_ms: 100, timeout_ms: 100, fall: 3 };
        assert_eq!(
            outage(Timing { priority: 253, detection: three_probes, ..TRACK_FILE_TIMING }, "haproxy-hung"),
            (201, Some(301))
        );
    }

    #[test]
    fn an_outage_without_a_health_check_is_endless() {
        assert_eq!(
            outage(Timing { detection: Detection::Unmonitored, ..TUNED_SCRIPT_TIMING }, "haproxy-hung"),
            (0, None)
        );
    }

    #[test]
    fn priorities_near_the_top_leave_almost_no_skew() {
        let high_priority_timing = |advert_ms| Timing { priority: 253, advert_ms, ..TRACK_FILE_TIMING };
        assert_eq!(outage(high_priority_timing(100), "silent"), (201, Some(301)));
        assert_eq!(outage(high_priority_timing(50), "silent"), (101, Some(151)));
        assert_eq!(outage(high_priority_timing(30), "silent"), (60, Some(90)));
    }
}
