# UPSes of APC: PowerNet-MIB.
version: 1
below: 1.3.6.1.4.1.318.1.1.1
groups:
  unit:
    at: 1.3.6.1.4.1.318.1.1.1.1
    part: ups
    info: {model: 1.1, serial_number: 2.3, firmware: 2.1}
  battery:
    at: 1.3.6.1.4.1.318.1.1.1.2
    part: battery
    optional: true
    metrics:
      part_health: {oid: 1.1, enum_values: {1: unknown, 2: ok, 3: warning, 4: critical, 5: critical}}
      on_battery_seconds: {oid: 1.2, unit: s, scale: 0.01}
      battery_charge_percent: {oid: 2.1, unit: percent}
      temperature_celsius: {oid: 2.2, unit: celsius}
      battery_runtime_seconds: {oid: 2.3, unit: s, scale: 0.01, none: [4294967295]}
  battery_replacement:
    at: 1.3.6.1.4.1.318.1.1.1.2.2
    part: battery
    optional: true
    metrics:
      part_health: {oid: 4, enum_values: {1: ok, 2: warning}}
  input:
    at: 1.3.6.1.4.1.318.1.1.1.3.2
    optional: true
    metrics:
      voltage_volts: {oid: 1, unit: volts}
      frequency_hertz: {oid: 4, unit: hertz}
  output:
    at: 1.3.6.1.4.1.318.1.1.1.4
    part: power_source
    optional: true
    metrics:
      part_health: {oid: 1.1, enum_values: {1: unknown, 2: ok, 3: warning, 4: ok, 5: warning, 6: warning, 7: critical, 8: warning, 9: warning, 10: critical, 11: critical, 12: ok, 13: ok, 14: standby, 15: testing, 16: critical, 17: standby, 18: ok, 19: testing, 20: ok, 21: testing, 22: testing, 23: testing, 24: testing, 25: standby, 26: warning, 27: ok, 28: testing}}
      voltage_volts: {oid: 2.1, unit: volts}
      load_percent: {oid: 2.3, unit: percent}
      current_amperes: {oid: 2.4, unit: amperes}
      power_watts: {oid: 2.8, unit: watts}
