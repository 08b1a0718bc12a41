//! Predicts how load balancers (keepalived and haproxy) fail over, and lints their configuration.
//!
//! [`Timing`] computes outage durations from timer settings. [`lint`] does so from configuration files, and
//! reports settings that do not survive a fault. The crate does no I/O.
//!
//! VRRP moves a virtual address in one of two ways, and every fault leads to one of them:
//!
//! ```text
//! graceful   the master sends priority 0   → the backup waits skew
//! silent     the master stops advertising  → the backup waits 3 × advert + skew
//!            from the last advert, which was 0 … advert ago
//! skew     = (256 - the backup's priority) / 256 × (advert in version 3, 1 s in version 2)
//! ```
//!
//! See RFC 5798 section 6.1. A fault that keepalived must find by a health check adds the detection time,
//! which is most of an outage. [`Detection`] describes the health check.
//!
//! ```
//! use failover::{Detection, Timing, VrrpVersion};
//! let watched = Detection::Watch { interval_ms: 100, timeout_ms: 100, fall: 3 };
//! let timing = Timing { version: VrrpVersion::V3, advert_ms: 100, priority: 253, preempt: false, detection: watched };
//! let cable = timing.predictions().into_iter().find(|p| p.case == "carrier");
//! assert_eq!(cable.map(|p| (p.min_ms, p.max_ms)), Some((201, Some(301))));
//! ```

pub mod lint;
mod timing;

pub use timing::{Detection, Timing, VrrpVersion, address_stays_without_api};
