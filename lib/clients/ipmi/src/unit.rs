//! Maps sensor units to the metric names and units that all Bareplane tools use.

use crate::sdr::Sensor;

/// A metric name and unit, with the linear conversion from the sensor's own unit.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct MetricUnit {
    pub(crate) name: &'static str,
    pub(crate) unit: &'static str,
    scale: f64,
    offset: f64,
}

/// The sensor type of fans (table 42-3).
const FAN_SENSOR_TYPE: u8 = 0x04;

pub(crate) fn metric_unit(sensor: &Sensor) -> MetricUnit {
    let [flags, base_unit, modifier_unit] = sensor.unit;
    let metric = |name, unit| MetricUnit { name, unit, scale: 1.0, offset: 0.0 };
    if flags & 1 != 0 {
        return if sensor.sensor_type == FAN_SENSOR_TYPE {
            metric("fan_speed_percent", "percent")
        } else {
            metric("level_percent", "percent")
        };
    }

    // Rates and compound units have no metric name of their own.
    if flags & 0x3e != 0 || modifier_unit != 0 && flags & 0x06 != 0 {
        return metric("reading", "compound");
    }

    match base_unit {
        1 => metric("temperature_celsius", "celsius"),
        2 => {
            MetricUnit { scale: 5.0 / 9.0, offset: -160.0 / 9.0, ..metric("temperature_celsius", "celsius") }
        }
        3 => MetricUnit { offset: -273.15, ..metric("temperature_celsius", "celsius") },
        4 => metric("voltage_volts", "volts"),
        5 => metric("current_amperes", "amperes"),
        6 => metric("power_watts", "watts"),
        7 => metric("energy_joules", "joules"),
        14 => metric("pressure_kilopascals", "kilopascals"),
        17 => MetricUnit {
            scale: 0.028_316_846_592,
            ..metric("flow_cubic_metres_per_minute", "cubic_metres_per_minute")
        },
        18 => metric("fan_speed_rpm", "rpm"),
        19 => metric("frequency_hertz", "hertz"),
        _ => metric("reading", unit_name(base_unit)),
    }
}

impl MetricUnit {
    /// Converts a value from the sensor's own unit to this one.
    pub(crate) fn convert(self, value: f64) -> f64 {
        value * self.scale + self.offset
    }
}

/// Names the units that have no dedicated metric (table 43-15).
fn unit_name(base: u8) -> &'static str {
    match base {
        8 => "coulombs",
        9 => "volt_amperes",
        15 => "pounds_per_square_inch",
        20 => "microseconds",
        21 => "milliseconds",
        22 => "seconds",
        23 => "minutes",
        24 => "hours",
        25 => "days",
        37 => "litres",
        70 => "bits",
        72 => "bytes",
        _ => "unknown",
    }
}
