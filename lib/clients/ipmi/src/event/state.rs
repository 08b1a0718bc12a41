//! Names and severities of sensor states.
//!
//! The codes come from tables 42-2 and 42-3 of the IPMI 2.0 specification. It defines no severities, so this
//! crate assigns them. A state is critical if it stops the host, loses data or removes a reserve that is
//! needed immediately. It is a warning if an operator should fix it during working hours.

use monitoring_records::Health::{self, Critical as C, Ok as K, Warning as W};

/// A discrete or threshold state of a sensor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SensorState {
    /// The name of the state, in snake case.
    pub name: &'static str,
    /// The severity, or `None` if it depends on the purpose of the sensor.
    pub health: Option<Health>,
}

type StateTable = &'static [(&'static str, Health)];

/// The table entry for a reserved offset.
const RESERVED: (&str, Health) = ("", K);

/// The event type whose states are defined per sensor type.
const SENSOR_SPECIFIC: u8 = 0x6f;

/// Looks up a state by sensor type, event type and offset. Returns `None` for a reserved or OEM code.
pub fn lookup_state(sensor_type: u8, event_type: u8, offset: u8) -> Option<SensorState> {
    let states = if event_type == SENSOR_SPECIFIC {
        sensor_specific_states(sensor_type)
    } else {
        generic_states(event_type)
    };
    let &(name, health) = states.get(usize::from(offset)).filter(|state| **state != RESERVED)?;
    // "State asserted" is a warning for sensor types 0x01 to 0x0d, which measure something. For other types
    // its severity is unknown.
    let is_severity_unknown = event_type == 0x03 && !(0x01..=0x0d).contains(&sensor_type);
    Some(SensorState { name, health: if is_severity_unknown { None } else { Some(health) } })
}

fn generic_states(event_type: u8) -> StateTable {
    match event_type {
        0x01 => &[
            ("lower_caution_going_low", W),
            ("lower_caution_going_high", K),
            ("lower_critical_going_low", C),
            ("lower_critical_going_high", K),
            ("lower_fatal_going_low", C),
            ("lower_fatal_going_high", K),
            ("upper_caution_going_low", K),
            ("upper_caution_going_high", W),
            ("upper_critical_going_low", K),
            ("upper_critical_going_high", C),
            ("upper_fatal_going_low", K),
            ("upper_fatal_going_high", C),
        ],
        0x02 => &[("idle", K), ("active", K), ("busy", K)],
        0x03 => &[("state_deasserted", K), ("state_asserted", W)],
        0x04 => &[("no_failure_predicted", K), ("failure_predicted", W)],
        0x05 => &[("limit_not_exceeded", K), ("limit_exceeded", C)],
        0x06 => &[("performance_met", K), ("performance_lags", W)],
        0x07 => &[
            ("ok", K),
            ("caution_from_ok", W),
            ("critical_from_less_severe", C),
            ("fatal_from_less_severe", C),
            ("caution_from_more_severe", W),
            ("critical_from_fatal", C),
            ("fatal", C),
            ("monitor", K),
            ("informational", K),
        ],
        0x08 => &[("absent", K), ("present", K)],
        0x09 => &[("disabled", K), ("enabled", K)],
        0x0a => &[
            ("running", K),
            ("in_test", K),
            ("power_off", K),
            ("on_line", K),
            ("off_line", W),
            ("off_duty", K),
            ("degraded", W),
            ("power_save", K),
            ("install_error", C),
        ],
        0x0b => &[
            ("fully_redundant", K),
            ("redundancy_lost", W),
            ("redundancy_degraded", W),
            ("not_redundant_from_redundant", W),
            ("not_redundant_from_insufficient", W),
            ("insufficient_resources", C),
            ("redundancy_degraded_from_full", W),
            ("redundancy_degraded_from_none", W),
        ],
        0x0c => &[("d0_power", K), ("d1_power", K), ("d2_power", K), ("d3_power", K)],
        _ => &[],
    }
}

#[expect(clippy::too_many_lines, reason = "a table")]
fn sensor_specific_states(sensor_type: u8) -> StateTable {
    match sensor_type {
        0x05 => &[
            ("chassis_intrusion", W),
            ("drive_bay_intrusion", W),
            ("card_area_intrusion", W),
            ("processor_area_intrusion", W),
            ("lan_leash_lost", W),
            ("unauthorized_dock", W),
            ("fan_area_intrusion", W),
        ],
        0x06 => &[
            ("secure_mode_violation", W),
            ("wrong_user_password", W),
            ("wrong_setup_password", W),
            ("wrong_network_boot_password", W),
            ("wrong_boot_password", W),
            ("wrong_remote_password", W),
        ],
        0x07 => &[
            ("internal_error", C),
            ("thermal_trip", C),
            ("self_test_failed", C),
            ("hung_in_post", C),
            ("did_not_start", C),
            ("configuration_error", C),
            ("uncorrectable_error", C),
            ("present", K),
            ("disabled", W),
            ("terminator_present", K),
            ("throttled", W),
            ("machine_check", C),
            ("corrected_machine_check", W),
        ],
        0x08 => &[
            ("present", K),
            ("failed", C),
            ("failure_predicted", W),
            ("input_lost", C),
            ("input_lost_or_out_of_range", C),
            ("input_out_of_range", W),
            ("configuration_error", W),
            ("standby", K),
        ],
        0x09 => &[
            ("power_off", K),
            ("power_cycle", K),
            ("power_down_240va", C),
            ("power_down_interlock", W),
            ("input_lost", C),
            ("power_control_failed", C),
            ("failed", C),
            ("failure_predicted", W),
        ],
        0x0c => &[
            ("corrected_error", W),
            ("uncorrectable_error", C),
            ("parity_error", C),
            ("scrub_failed", C),
            ("disabled", W),
            ("corrected_error_limit_reached", C),
            ("present", K),
            ("configuration_error", C),
            ("spare", K),
            ("throttled", W),
            ("overheated", C),
        ],
        0x0d => &[
            ("present", K),
            ("failed", C),
            ("failure_predicted", W),
            ("hot_spare", K),
            ("consistency_check", K),
            ("in_critical_array", C),
            ("in_failed_array", C),
            ("rebuilding", W),
            ("rebuild_aborted", C),
        ],
        0x0f => &[("error", C), ("hang", C), ("progress", K)],
        0x10 => &[
            ("corrected_memory_errors_not_logged", W),
            ("event_type_not_logged", W),
            ("cleared", K),
            ("nothing_logged", W),
            ("full", W),
            ("almost_full", W),
            ("corrected_machine_checks_not_logged", W),
        ],
        0x11 => &[
            ("firmware_reset", C),
            ("os_reset", C),
            ("os_shut_down", C),
            ("os_power_down", C),
            ("os_power_cycle", C),
            ("os_interrupt", C),
            ("os_expired", W),
            ("os_about_to_expire", W),
        ],
        0x12 => &[
            ("reconfigured", K),
            ("oem_boot", K),
            ("unknown_hardware_failure", C),
            ("auxiliary_log_entry", K),
            ("event_filter_action", K),
            ("clock_set", K),
        ],
        0x13 => &[
            ("front_panel_interrupt", W),
            ("bus_timeout", C),
            ("io_check", C),
            ("software_interrupt", W),
            ("pci_parity_error", C),
            ("pci_system_error", C),
            ("eisa_timeout", C),
            ("bus_corrected_error", W),
            ("bus_uncorrectable_error", C),
            ("fatal_interrupt", C),
            ("bus_fatal_error", C),
            ("bus_degraded", W),
        ],
        0x14 => &[
            ("power_button", K),
            ("sleep_button", K),
            ("reset_button", K),
            ("latch_open", W),
            ("service_requested", W),
        ],
        0x19 => &[("power_control_failed", C), ("thermal_trip", C)],
        0x1b => &[("connected", K), ("wrongly_connected", W)],
        0x1d => &[
            ("power_up", K),
            ("hard_reset", K),
            ("warm_reset", K),
            ("network_boot_requested", K),
            ("diagnostic_boot", K),
            ("os_hard_reset", K),
            ("os_warm_reset", K),
            ("restart", K),
        ],
        0x1e => &[
            ("no_bootable_medium", C),
            ("diskette_not_bootable", C),
            ("network_boot_server_not_found", C),
            ("invalid_boot_sector", C),
            ("boot_source_not_chosen", W),
        ],
        0x1f => &[
            ("booted_from_diskette", K),
            ("booted_from_disk", K),
            ("booted_from_network", K),
            ("booted_diagnostics", K),
            ("booted_from_cd", K),
            ("booted_from_rom", K),
            ("booted", K),
            ("installation_started", K),
            ("installation_done", K),
            ("installation_aborted", W),
            ("installation_failed", W),
        ],
        0x20 => &[
            ("stopped_while_loading", C),
            ("crashed", C),
            ("stopped", K),
            ("shut_down", K),
            ("shut_down_by_event_filter", W),
            ("agent_not_responding", W),
        ],
        0x21 => &[
            ("fault", C),
            ("identified", K),
            ("occupied", K),
            ("ready_for_installation", K),
            ("ready_for_removal", K),
            ("power_off", K),
            ("removal_requested", K),
            ("interlock", K),
            ("disabled", K),
            ("spare", K),
        ],
        0x22 => &[
            ("s0_working", K),
            ("s1_sleeping", K),
            ("s2_sleeping", K),
            ("s3_sleeping", K),
            ("s4_suspended_to_disk", K),
            ("s5_soft_off", K),
            ("s4_or_s5_off", K),
            ("g3_mechanical_off", K),
            ("sleeping", K),
            ("g1_sleeping", K),
            ("s5_by_override", K),
            ("legacy_on", K),
            ("legacy_off", K),
            RESERVED,
            ("unknown", K),
        ],
        0x23 => &[
            ("expired", W),
            ("hard_reset", C),
            ("power_down", C),
            ("power_cycle", C),
            RESERVED,
            RESERVED,
            RESERVED,
            RESERVED,
            ("about_to_expire", W),
        ],
        0x24 => &[("page", K), ("lan_alert", K), ("event_trap", K), ("oem_trap", K)],
        0x25 => &[("present", K), ("absent", K), ("disabled", K)],
        0x27 => &[("heartbeat_lost", W), ("heartbeat", K)],
        0x28 => &[
            ("sensors_degraded", W),
            ("controller_degraded", W),
            ("controller_off_line", W),
            ("controller_unavailable", C),
            ("sensor_failed", W),
            ("part_failed", W),
        ],
        0x29 => &[("low", W), ("failed", C), ("present", K)],
        0x2a => &[("activated", K), ("deactivated", K), ("wrong_login", W), ("locked_out", W)],
        0x2b => &[
            ("hardware_changed", K),
            ("firmware_changed", K),
            ("hardware_incompatible", C),
            ("firmware_incompatible", C),
            ("hardware_unsupported", C),
            ("firmware_unsupported", C),
            ("hardware_change_done", K),
            ("firmware_change_done", K),
        ],
        0x2c => &[
            ("absent", K),
            ("inactive", K),
            ("activation_requested", K),
            ("activating", K),
            ("active", K),
            ("deactivation_requested", K),
            ("deactivating", K),
            ("communication_lost", W),
        ],
        _ => &[],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_redundancy_is_a_warning() {
        let redundancy_lost = lookup_state(0x08, 0x0b, 1).unwrap();
        assert_eq!((redundancy_lost.name, redundancy_lost.health), ("redundancy_lost", Some(W)));
    }

    #[test]
    fn asserted_state_is_a_warning_only_for_measuring_sensors() {
        assert_eq!(lookup_state(0x07, 0x03, 1).unwrap().health, Some(W), "a processor that is too hot");
        assert_eq!(lookup_state(0x14, 0x03, 1).unwrap().health, None, "a button, or a jumper");
    }

    #[test]
    fn oem_and_reserved_states_are_unknown() {
        for (sensor_type, event_type, offset) in [
            (0xc1, SENSOR_SPECIFIC, 0),
            (0x08, 0x70, 1),
            (0x23, SENSOR_SPECIFIC, 4),
            (0x08, SENSOR_SPECIFIC, 14),
        ] {
            assert_eq!(lookup_state(sensor_type, event_type, offset), None);
        }
    }
}
