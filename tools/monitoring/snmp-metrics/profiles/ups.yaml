# Uninterruptible power supplies, whoever made them: UPS-MIB (RFC 1628).
# Some cards answer −1 for what their machine does not measure.
version: 1
below: 1.3.6.1.2.1.33
groups:
  battery:
    at: 1.3.6.1.2.1.33.1.2
    part: battery
    metrics:
      part_health: {oid: 1, enum_values: {1: unknown, 2: ok, 3: warning, 4: critical}}
      on_battery_seconds: {oid: 2, unit: s, none: [-1], optional: true}
      battery_runtime_seconds: {oid: 3, unit: s, scale: 60, none: [-1], optional: true}
      battery_charge_percent: {oid: 4, unit: percent, none: [-1], optional: true}
      voltage_volts: {oid: 5, unit: volts, scale: 0.1, none: [-1], optional: true}
      current_amperes: {oid: 6, unit: amperes, scale: 0.1, optional: true}
      temperature_celsius: {oid: 7, unit: celsius, optional: true}
  input:
    table: 1.3.6.1.2.1.33.1.3.3.1
    optional: true
    metrics:
      frequency_hertz: {oid: 2, unit: hertz, scale: 0.1, none: [-1]}
      voltage_volts: {oid: 3, unit: volts, none: [-1]}
      current_amperes: {oid: 4, unit: amperes, scale: 0.1, none: [-1]}
      power_watts: {oid: 5, unit: watts, none: [-1]}
  # Where the power comes from: of a healthy one from its input.
  source:
    at: 1.3.6.1.2.1.33.1.4
    part: power_source
    metrics:
      part_health: {oid: 1, enum_values: {1: other, 2: critical, 3: ok, 4: warning, 5: warning, 6: warning, 7: warning}}
      frequency_hertz: {oid: 2, unit: hertz, scale: 0.1, none: [-1], optional: true}
  output:
    table: 1.3.6.1.2.1.33.1.4.4.1
    optional: true
    metrics:
      voltage_volts: {oid: 2, unit: volts, none: [-1]}
      current_amperes: {oid: 3, unit: amperes, scale: 0.1, none: [-1]}
      power_watts: {oid: 4, unit: watts, none: [-1]}
      load_percent: {oid: 5, unit: percent, none: [-1]}
  alarms:
    at: 1.3.6.1.2.1.33.1.6
    optional: true
    metrics:
      alarms: {oid: 1}
