//! The clock: somebody has to keep it right.
//!
//! Certificates, leases and etcd go by it.

use file_transaction::DesiredEntry;

use crate::Machine;
use crate::firewall::runs;
use crate::machine::UNITS;
use file_transaction::InspectionReport;

/// Services that keep the clock; the same daemon goes by several names.
const SERVICES: [&str; 8] = [
    "chronyd.service",
    "chrony.service",
    "ntpd.service",
    "ntp.service",
    "ntpsec.service",
    "openntpd.service",
    "ntpd-rs.service",
    TIMESYNCD,
];
const TIMESYNCD: &str = "systemd-timesyncd.service";
const BUS: &str = "dbus-org.freedesktop.timesync1.service";

pub(crate) fn look(machine: &Machine, report: &mut InspectionReport) {
    if machine.is_container() {
        report.not_applicable("time", "a container uses the clock of its host");
        return;
    }
    if let Some(service) = SERVICES.iter().find(|service| machine.is_enabled(service)) {
        // A daemon's control group may be named after another of its aliases.
        let is_stopped = machine.kernel_has("/sys/fs/cgroup/system.slice")
            && !SERVICES.iter().any(|service| runs(machine, service));
        if is_stopped {
            let why = "the service that synchronizes the clock is enabled, but not running";
            report.fail("time", why).current(*service).fix(format!("`systemctl start {service}`"));
            return;
        }
        report.pass("time", "a service synchronizes the clock").current(*service);
        synchronised(machine, report);
        return;
    }
    let installed = machine.unit(TIMESYNCD).filter(|_| !machine.is_masked(TIMESYNCD));
    let Some(unit) = installed else {
        if !machine.is_running() && machine.unit("sysinit.target").is_none() {
            let why = "no service synchronizes the clock, but this tree has no systemd";
            report.unknown("time", why).want("chrony, systemd-timesyncd or another");
            return;
        }
        report
            .fail("time", "no service synchronizes the clock, which certificates and etcd depend on")
            .want("chrony, systemd-timesyncd or another")
            .fix("install chrony");
        return;
    };
    report
        .fail_fixable("time", "no service synchronizes the clock, but systemd-timesyncd is installed")
        .want(TIMESYNCD);
    for link in [format!("{UNITS}/sysinit.target.wants/{TIMESYNCD}"), format!("{UNITS}/{BUS}")] {
        report.desired.push(DesiredEntry::link(link, &unit));
    }
    if machine.kernel_has("/run/systemd/system") {
        report.desired.push(DesiredEntry::setting(format!("service {TIMESYNCD}"), Some("active")));
    }
}

/// systemd-timesyncd leaves a file once it has the time; others are not asked:
/// that would start a program.
fn synchronised(machine: &Machine, report: &mut InspectionReport) {
    if !machine.kernel_has("/run/systemd/timesync") {
        return;
    }
    if machine.kernel_has("/run/systemd/timesync/synchronized") {
        report.pass("time-synchronised", "the clock was set by a server");
    } else {
        report
            .warn("time-synchronised", "no server has set the clock since boot")
            .fix("see `timedatectl timesync-status`");
    }
}
