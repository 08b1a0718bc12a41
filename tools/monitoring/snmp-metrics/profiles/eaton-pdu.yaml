# Rack power strips of Eaton: EATON-EPDU-MIB.
version: 1
below: 1.3.6.1.4.1.534.6.6.7
groups:
  unit:
    table: 1.3.6.1.4.1.534.6.6.7.1.2.1
    part: pdu
    info: {model: 2, serial_number: 4, firmware: 5}
    optional: true
    metrics:
      part_health: {oid: 31, enum_values: {0: ok, 1: critical}}
  input_voltage:
    table: 1.3.6.1.4.1.534.6.6.7.3.2.1
    part: phase
    optional: true
    metrics:
      part_health: {oid: 4, enum_values: {0: ok, 1: warning, 2: critical, 3: warning, 4: critical}}
      voltage_volts: {oid: 3, unit: volts, scale: 0.001}
  input_current:
    table: 1.3.6.1.4.1.534.6.6.7.3.3.1
    part: phase
    optional: true
    metrics:
      part_health: {oid: 5, enum_values: {0: ok, 1: warning, 2: critical, 3: warning, 4: critical}}
      current_amperes: {oid: 4, unit: amperes, scale: 0.001}
  input_power:
    table: 1.3.6.1.4.1.534.6.6.7.3.5.1
    optional: true
    metrics:
      power_watts: {oid: 4, unit: watts}
  breaker:
    table: 1.3.6.1.4.1.534.6.6.7.5.1.1
    labels: {name: 3}
    part: breaker
    optional: true
    metrics:
      part_health: {oid: 5, enum_values: {0: absent, 1: ok, 2: critical}}
  outlet:
    table: 1.3.6.1.4.1.534.6.6.7.6
    labels: {name: 1.1.3}
    part: outlet
    optional: true
    metrics:
      part_health: {oid: 4.1.4, enum_values: {0: ok, 1: warning, 2: critical, 3: warning, 4: critical}}
      current_amperes: {oid: 4.1.3, unit: amperes, scale: 0.001}
      power_watts: {oid: 5.1.3, unit: watts}
      power_on: {oid: 6.1.2, enum_values: {0: 0, 1: 1, 2: 1, 3: 0}}
  temperature:
    table: 1.3.6.1.4.1.534.6.6.7.7.1.1
    labels: {name: 2}
    state: {oid: 3, enum_values: {0: absent, 1: enabled}}
    part: temperature_sensor
    optional: true
    metrics:
      part_health: {oid: 5, enum_values: {0: ok, 1: warning, 2: critical, 3: warning, 4: critical}}
      temperature_celsius: {oid: 4, unit: celsius, scale: 0.1, fahrenheit: {oid: 1.3.6.1.4.1.534.6.6.7.1.2.1.9, is: [1]}}
  humidity:
    table: 1.3.6.1.4.1.534.6.6.7.7.2.1
    state: {oid: 3, enum_values: {0: absent, 1: enabled}}
    part: sensor
    optional: true
    metrics:
      part_health: {oid: 5, enum_values: {0: ok, 1: warning, 2: critical, 3: warning, 4: critical}}
      humidity_percent: {oid: 4, unit: percent, scale: 0.1}
