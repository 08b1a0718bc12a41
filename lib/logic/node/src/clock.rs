//! Checks that a service synchronizes the clock.
//!
//! Certificates, leases and etcd depend on the correct time.

use file_transaction::DesiredEntry;

use crate::Machine;
use crate::firewall::is_service_running;
use crate::machine::ADMIN_UNIT_DIR;
use file_transaction::InspectionReport;

/// Time synchronization services. Some daemons have several unit names.
const TIME_SERVICES: [&str; 8] = [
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
const TIMESYNCD_DBUS_ALIAS: &str = "dbus-org.freedesktop.timesync1.service";

pub(crate) fn check(machine: &Machine, report: &mut InspectionReport) {
    if machine.is_container() {
        report.not_applicable("time", "a container uses the clock of its host");
        return;
    }

    if let Some(service) = TIME_SERVICES.iter().find(|service| machine.is_enabled(service)) {
        // A daemon's control group may be named after another of its aliases.
        let is_stopped = machine.exists_live("/sys/fs/cgroup/system.slice")
            && !TIME_SERVICES.iter().any(|service| is_service_running(machine, service));
        if is_stopped {
            let message = "the service that synchronizes the clock is enabled, but not running";
            report.fail("time", message).current(*service).fix(format!("`systemctl start {service}`"));
            return;
        }
        report.pass("time", "a service synchronizes the clock").current(*service);
        check_synchronized(machine, report);
        return;
    }

    let timesyncd_unit = if machine.is_masked(TIMESYNCD) { None } else { machine.unit_path(TIMESYNCD) };
    let Some(unit) = timesyncd_unit else {
        if !machine.is_running() && machine.unit_path("sysinit.target").is_none() {
            let message = "no service synchronizes the clock, but this tree has no systemd";
            report.unknown("time", message).want("chrony, systemd-timesyncd or another");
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
    for link in [
        format!("{ADMIN_UNIT_DIR}/sysinit.target.wants/{TIMESYNCD}"),
        format!("{ADMIN_UNIT_DIR}/{TIMESYNCD_DBUS_ALIAS}"),
    ] {
        report.desired_entries.push(DesiredEntry::link(link, &unit));
    }

    if machine.exists_live("/run/systemd/system") {
        report.desired_entries.push(DesiredEntry::setting(format!("service {TIMESYNCD}"), Some("active")));
    }
}

/// Checks the file that systemd-timesyncd creates once it has set the clock. Other daemons are not checked,
/// because that would require running a program.
fn check_synchronized(machine: &Machine, report: &mut InspectionReport) {
    if !machine.exists_live("/run/systemd/timesync") {
        return;
    }
    if machine.exists_live("/run/systemd/timesync/synchronized") {
        report.pass("time-synchronised", "the clock was set by a server");
    } else {
        report
            .warn("time-synchronised", "no server has set the clock since boot")
            .fix("see `timedatectl timesync-status`");
    }
}
