# Rack power strips of Server Technology, up to firmware 7: Sentry3-MIB.
version: 1
below: 1.3.6.1.4.1.1718.3
groups:
  system:
    at: 1.3.6.1.4.1.1718.3.1
    part: pdu
    info: {firmware: 1}
  tower:
    table: 1.3.6.1.4.1.1718.3.2.1.1
    labels: {name: 3}
    part: pdu
    info: {model: 7, serial_number: 6}
    optional: true
    metrics:
      part_health: {oid: 4, enum_values: {0: ok, 1: critical, 2: critical, 3: critical, 4: warning, 5: warning}}
  infeed:
    table: 1.3.6.1.4.1.1718.3.2.2.1
    labels: {name: 3}
    part: inlet
    optional: true
    metrics:
      part_health: {oid: 5, enum_values: {0: "off", 1: ok, 2: "off", 3: ok, 4: critical, 5: critical, 6: critical, 7: not_ready, 8: critical, 9: critical}}
  load:
    table: 1.3.6.1.4.1.1718.3.2.2.1
    labels: {name: 3}
    part: phase
    optional: true
    metrics:
      part_health: {oid: 6, enum_values: {0: ok, 1: "off", 2: not_ready, 3: ok, 4: warning, 5: critical, 6: warning, 7: critical}}
      current_amperes: {oid: 7, unit: amperes, scale: 0.01}
      voltage_volts: {oid: 11, unit: volts, scale: 0.1}
      power_watts: {oid: 12, unit: watts}
  outlet:
    table: 1.3.6.1.4.1.1718.3.2.3.1
    labels: {name: 3}
    part: outlet
    optional: true
    metrics:
      part_health: {oid: 5, enum_values: {0: "off", 1: ok, 2: "off", 3: ok, 4: critical, 5: critical, 6: critical, 7: not_ready, 8: critical, 9: critical}}
      power_on: {oid: 5, enum_values: {0: 0, 1: 1, 2: 0, 3: 1, 4: 0, 5: 1, 6: unknown, 7: unknown, 8: 0, 9: 1}}
      current_amperes: {oid: 7, unit: amperes, scale: 0.01}
  temperature:
    table: 1.3.6.1.4.1.1718.3.2.5.1
    labels: {name: 3}
    part: temperature_sensor
    optional: true
    metrics:
      part_health: {oid: 5, enum_values: {0: ok, 1: absent, 2: not_ready, 3: warning, 4: critical, 5: warning, 6: warning, 7: warning}}
      temperature_celsius: {oid: 6, unit: celsius, scale: 0.1, fahrenheit: {oid: 13, is: [1]}}
  humidity:
    table: 1.3.6.1.4.1.1718.3.2.5.1
    labels: {name: 3}
    part: sensor
    optional: true
    metrics:
      part_health: {oid: 9, enum_values: {0: ok, 1: absent, 2: not_ready, 3: warning, 4: critical, 5: warning, 6: warning, 7: warning}}
      humidity_percent: {oid: 10, unit: percent}
