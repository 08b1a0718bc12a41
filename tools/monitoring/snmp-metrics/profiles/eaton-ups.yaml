# UPSes of Eaton and Powerware: XUPS-MIB.
version: 1
below: 1.3.6.1.4.1.534.1.2
groups:
  unit:
    at: 1.3.6.1.4.1.534.1.1
    part: ups
    info: {model: 2, firmware: 3, serial_number: 6}
  battery:
    at: 1.3.6.1.4.1.534.1.2
    part: battery
    optional: true
    metrics:
      part_health: {oid: 5, enum_values: {0: unknown, 1: ok, 2: warning, 3: ok, 4: ok, 5: unknown, 6: critical, 7: testing, 8: warning}}
      battery_runtime_seconds: {oid: 1, unit: s, none: [-1]}
      voltage_volts: {oid: 2, unit: volts}
      battery_charge_percent: {oid: 4, unit: percent}
  battery_failure:
    at: 1.3.6.1.4.1.534.1.2
    part: battery
    optional: true
    metrics:
      part_health: {oid: 7, enum_values: {1: critical, 2: ok}}
  battery_age:
    at: 1.3.6.1.4.1.534.1.2
    part: battery
    optional: true
    metrics:
      part_health: {oid: 9, enum_values: {1: warning, 2: ok}}
  input:
    table: 1.3.6.1.4.1.534.1.3.4.1
    optional: true
    metrics:
      voltage_volts: {oid: 2, unit: volts}
  source:
    at: 1.3.6.1.4.1.534.1.4
    part: power_source
    optional: true
    metrics:
      part_health: {oid: 5, enum_values: {1: other, 2: critical, 3: ok, 4: warning, 5: warning, 6: ok, 7: ok, 8: ok, 9: ok, 10: ok, 11: warning, 12: ok}}
      load_percent: {oid: 1, unit: percent}
  output:
    table: 1.3.6.1.4.1.534.1.4.4.1
    optional: true
    metrics:
      voltage_volts: {oid: 2, unit: volts}
      current_amperes: {oid: 3, unit: amperes}
      power_watts: {oid: 4, unit: watts}
  ambient:
    at: 1.3.6.1.4.1.534.1.6
    optional: true
    metrics:
      temperature_celsius: {oid: 1, unit: celsius}
  alarms:
    at: 1.3.6.1.4.1.534.1.7
    optional: true
    metrics:
      alarms: {oid: 1}
