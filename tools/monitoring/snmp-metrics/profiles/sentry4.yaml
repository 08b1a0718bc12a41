# Rack power strips of Server Technology, from firmware 8: Sentry4-MIB. Names are in the table 2, readings in 3.
version: 1
below: 1.3.6.1.4.1.1718.4.1
groups:
  system:
    at: 1.3.6.1.4.1.1718.4.1.1.1
    part: pdu
    info: {firmware: 3}
  unit:
    table: 1.3.6.1.4.1.1718.4.1.2
    labels: {name: 2.1.3}
    part: pdu
    info: {model: 2.1.5, serial_number: 2.1.4}
    optional: true
    metrics:
      part_health: {oid: 3.1.1, enum_values: {0: ok, 1: disabled, 2: absent, 5: not_ready, 6: not_ready, 7: absent, 8: warning, 9: warning, 10: critical, 11: critical, 12: critical, 13: critical, 14: critical, 15: warning, 16: warning, 17: critical, 18: critical, 19: warning, 20: critical, 21: warning, 22: warning, 23: warning}}
  inlet:
    table: 1.3.6.1.4.1.1718.4.1.3
    labels: {name: 2.1.3}
    part: inlet
    optional: true
    metrics:
      part_health: {oid: 3.1.2, enum_values: {0: ok, 1: disabled, 2: absent, 5: not_ready, 6: not_ready, 7: absent, 8: warning, 9: warning, 10: critical, 11: critical, 12: critical, 13: critical, 14: critical, 15: warning, 16: warning, 17: critical, 18: critical, 19: warning, 20: critical, 21: warning, 22: warning, 23: warning}}
      power_watts: {oid: 3.1.3, unit: watts}
      energy_kilowatt_hours: {oid: 3.1.10, unit: kilowatt_hours, scale: 0.1, none: [-1]}
      frequency_hertz: {oid: 3.1.11, unit: hertz, scale: 0.1, none: [-1]}
  line:
    table: 1.3.6.1.4.1.1718.4.1.4
    labels: {name: 2.1.4}
    part: line
    optional: true
    metrics:
      part_health: {oid: 3.1.4, enum_values: {0: ok, 1: disabled, 2: absent, 5: not_ready, 6: not_ready, 7: absent, 8: warning, 9: warning, 10: critical, 11: critical, 12: critical, 13: critical, 14: critical, 15: warning, 16: warning, 17: critical, 18: critical, 19: warning, 20: critical, 21: warning, 22: warning, 23: warning}}
      current_amperes: {oid: 3.1.3, unit: amperes, scale: 0.01}
  phase:
    table: 1.3.6.1.4.1.1718.4.1.5
    labels: {name: 2.1.4}
    part: phase
    optional: true
    metrics:
      part_health: {oid: 3.1.4, enum_values: {0: ok, 1: disabled, 2: absent, 5: not_ready, 6: not_ready, 7: absent, 8: warning, 9: warning, 10: critical, 11: critical, 12: critical, 13: critical, 14: critical, 15: warning, 16: warning, 17: critical, 18: critical, 19: warning, 20: critical, 21: warning, 22: warning, 23: warning}}
      voltage_volts: {oid: 3.1.3, unit: volts, scale: 0.1}
  breaker:
    table: 1.3.6.1.4.1.1718.4.1.6
    labels: {name: 2.1.4}
    part: breaker
    optional: true
    metrics:
      part_health: {oid: 3.1.1, enum_values: {0: ok, 1: disabled, 2: absent, 5: not_ready, 6: not_ready, 7: absent, 8: warning, 9: warning, 10: critical, 11: critical, 12: critical, 13: critical, 14: critical, 15: warning, 16: warning, 17: critical, 18: critical, 19: warning, 20: critical, 21: warning, 22: warning, 23: warning}}
  bank:
    table: 1.3.6.1.4.1.1718.4.1.7
    labels: {name: 2.1.4}
    part: bank
    optional: true
    metrics:
      part_health: {oid: 3.1.4, enum_values: {0: ok, 1: disabled, 2: absent, 5: not_ready, 6: not_ready, 7: absent, 8: warning, 9: warning, 10: critical, 11: critical, 12: critical, 13: critical, 14: critical, 15: warning, 16: warning, 17: critical, 18: critical, 19: warning, 20: critical, 21: warning, 22: warning, 23: warning}}
      current_amperes: {oid: 3.1.3, unit: amperes, scale: 0.01}
  outlet:
    table: 1.3.6.1.4.1.1718.4.1.8
    labels: {name: 2.1.3}
    part: outlet
    optional: true
    metrics:
      part_health: {oid: 3.1.2, enum_values: {0: ok, 1: disabled, 2: absent, 5: not_ready, 6: not_ready, 7: absent, 8: warning, 9: warning, 10: critical, 11: critical, 12: critical, 13: critical, 14: critical, 15: warning, 16: warning, 17: critical, 18: critical, 19: warning, 20: critical, 21: warning, 22: warning, 23: warning}}
      power_on: {oid: 3.1.1, enum_values: {0: unknown, 1: 1, 2: 0}}
      current_amperes: {oid: 3.1.3, unit: amperes, scale: 0.01}
      power_watts: {oid: 3.1.7, unit: watts}
  temperature:
    table: 1.3.6.1.4.1.1718.4.1.9.3.1
    labels: {name: 1.3.6.1.4.1.1718.4.1.9.2.1.3}
    part: temperature_sensor
    optional: true
    metrics:
      part_health: {oid: 2, enum_values: {0: ok, 1: disabled, 2: absent, 5: not_ready, 6: not_ready, 7: absent, 8: warning, 9: warning, 10: critical, 11: critical, 12: critical, 13: critical, 14: critical, 15: warning, 16: warning, 17: critical, 18: critical, 19: warning, 20: critical, 21: warning, 22: warning, 23: warning}}
      temperature_celsius: {oid: 1, unit: celsius, scale: 0.1, none: [-410], fahrenheit: {oid: 1.3.6.1.4.1.1718.4.1.9.1.10, is: [1]}}
  humidity:
    table: 1.3.6.1.4.1.1718.4.1.10
    labels: {name: 2.1.3}
    part: sensor
    optional: true
    metrics:
      part_health: {oid: 3.1.2, enum_values: {0: ok, 1: disabled, 2: absent, 5: not_ready, 6: not_ready, 7: absent, 8: warning, 9: warning, 10: critical, 11: critical, 12: critical, 13: critical, 14: critical, 15: warning, 16: warning, 17: critical, 18: critical, 19: warning, 20: critical, 21: warning, 22: warning, 23: warning}}
      humidity_percent: {oid: 3.1.1, unit: percent}
