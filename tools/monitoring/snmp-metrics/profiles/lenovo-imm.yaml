# Older servers of Lenovo and IBM, at their Integrated Management Module: IMM-MIB. Healths are text.
version: 1
below: 1.3.6.1.4.1.2.3.51.3.1
groups:
  system:
    at: 1.3.6.1.4.1.2.3.51.3.1.4
    part: system
    optional: true
    metrics:
      part_health: {oid: 1, enum_values: {0: critical, 2: critical, 4: warning, 255: ok}}
  machine:
    at: 1.3.6.1.4.1.2.3.51.3.1.5.2.1
    part: system
    info: {model: 5, serial_number: 3}
  firmware:
    table: 1.3.6.1.4.1.2.3.51.3.1.5.1.1
    labels: {name: 2}
    part: firmware
    info: {firmware: 3}
  temperature:
    table: 1.3.6.1.4.1.2.3.51.3.1.1.2.1
    labels: {name: 2}
    part: temperature_sensor
    optional: true
    metrics:
      part_health: {oid: 11, enum_values: {Unknown: unknown, N/A: unknown}}
      temperature_celsius: {oid: 3, unit: celsius, limits: {upper_fatal: 5, upper_critical: 6, upper_caution: 7, lower_fatal: 8, lower_critical: 9, lower_caution: 10}}
  voltage:
    table: 1.3.6.1.4.1.2.3.51.3.1.2.2.1
    labels: {name: 2}
    part: sensor
    optional: true
    metrics:
      part_health: {oid: 11, enum_values: {Unknown: unknown, N/A: unknown}}
      voltage_volts: {oid: 3, unit: volts, scale: 0.001, limits: {upper_fatal: 5, upper_critical: 6, upper_caution: 7, lower_fatal: 8, lower_critical: 9, lower_caution: 10}}
  # The limits are in rpm, and do not apply to the percentage.
  fan:
    table: 1.3.6.1.4.1.2.3.51.3.1.3.2.1
    labels: {name: 2}
    part: fan
    optional: true
    metrics:
      part_health: {oid: 10, enum_values: {Unknown: unknown, N/A: unknown}}
      fan_speed_percent: {oid: 3, unit: percent}
  processor:
    table: 1.3.6.1.4.1.2.3.51.3.1.5.20.1
    labels: {name: 2}
    part: processor
    optional: true
    metrics:
      part_health: {oid: 11, enum_values: {Unknown: unknown, N/A: unknown}}
  memory:
    table: 1.3.6.1.4.1.2.3.51.3.1.5.21.1
    labels: {name: 2}
    part: memory
    optional: true
    metrics:
      part_health: {oid: 8, enum_values: {Unknown: unknown, N/A: unknown}}
  power_supply:
    table: 1.3.6.1.4.1.2.3.51.3.1.11.2.1
    labels: {name: 2}
    part: power_supply
    optional: true
    metrics:
      part_health: {oid: 6, enum_values: {Unknown: unknown, N/A: unknown}}
  drive:
    table: 1.3.6.1.4.1.2.3.51.3.1.12.2.1
    labels: {name: 2}
    part: drive
    optional: true
    metrics:
      part_health: {oid: 3, enum_values: {Unknown: unknown, N/A: unknown}}
  volume:
    table: 1.3.6.1.4.1.2.3.51.3.1.13.1.7.1
    labels: {name: 2}
    part: volume
    optional: true
    metrics:
      part_health: {oid: 4, enum_values: {Unknown: unknown, N/A: unknown, Partially Degraded: warning, Offline: critical}}
