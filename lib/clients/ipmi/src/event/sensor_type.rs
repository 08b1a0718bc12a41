//! Names of the IPMI sensor types.

/// The sensor types in table 42-3 of the IPMI 2.0 specification, starting at code 1.
const SENSOR_TYPE_NAMES: [&str; 44] = [
    "temperature",
    "voltage",
    "current",
    "fan",
    "physical_security",
    "platform_security",
    "processor",
    "power_supply",
    "power_unit",
    "cooling",
    "sensor",
    "memory",
    "drive",
    "memory_resize",
    "system_firmware",
    "event_log",
    "watchdog",
    "system_event",
    "critical_interrupt",
    "button",
    "board",
    "microcontroller",
    "add_in_card",
    "chassis",
    "chip_set",
    "part",
    "cable",
    "terminator",
    "system_boot",
    "boot_error",
    "os_boot",
    "os_stop",
    "slot",
    "acpi_power_state",
    "watchdog",
    "platform_alert",
    "presence",
    "monitor_chip",
    "lan",
    "manager",
    "battery",
    "session_audit",
    "version_change",
    "part_state",
];

/// Returns the name of a sensor type, or `None` for a reserved or OEM code.
pub fn sensor_type_name(sensor_type: u8) -> Option<&'static str> {
    SENSOR_TYPE_NAMES.get(usize::from(sensor_type).checked_sub(1)?).copied()
}
