# Rack power strips of APC: the rPDU2 tree of PowerNet-MIB. They write -1 for what they do not measure.
version: 1
below: 1.3.6.1.4.1.318.1.1.26
groups:
  unit:
    table: 1.3.6.1.4.1.318.1.1.26.4.3.1
    labels: {name: 3}
    part: pdu
    metrics:
      part_health: {oid: 4, enum_values: {1: ok, 2: ok, 3: warning, 4: critical, 5: unknown}}
      power_watts: {oid: 5, unit: watts, scale: 10, none: [-1], optional: true}
      energy_kilowatt_hours: {oid: 9, unit: kilowatt_hours, scale: 0.1, none: [-1], optional: true}
  phase:
    table: 1.3.6.1.4.1.318.1.1.26.6.3.1
    part: phase
    optional: true
    metrics:
      part_health: {oid: 4, enum_values: {1: ok, 2: ok, 3: warning, 4: critical}}
      current_amperes: {oid: 5, unit: amperes, scale: 0.1, none: [-1]}
      voltage_volts: {oid: 6, unit: volts, none: [-1]}
      power_watts: {oid: 7, unit: watts, scale: 10, none: [-1]}
  bank:
    table: 1.3.6.1.4.1.318.1.1.26.8.3.1
    part: bank
    optional: true
    metrics:
      part_health: {oid: 4, enum_values: {1: ok, 2: ok, 3: warning, 4: critical}}
      current_amperes: {oid: 5, unit: amperes, scale: 0.1, none: [-1]}
  outlet:
    table: 1.3.6.1.4.1.318.1.1.26.9.2.3.1
    labels: {name: 3}
    optional: true
    metrics:
      power_on: {oid: 5, enum_values: {1: 0, 2: 1}}
  metered_outlet:
    table: 1.3.6.1.4.1.318.1.1.26.9.4.3.1
    labels: {name: 3}
    optional: true
    metrics:
      current_amperes: {oid: 6, unit: amperes, scale: 0.1, none: [-1]}
      power_watts: {oid: 7, unit: watts, none: [-1]}
  sensor:
    table: 1.3.6.1.4.1.318.1.1.26.10.2.2.1
    labels: {name: 3}
    part: temperature_sensor
    optional: true
    metrics:
      part_health: {oid: 9, enum_values: {1: absent, 2: critical, 3: warning, 4: ok, 5: warning, 6: critical}}
      temperature_celsius: {oid: 8, unit: celsius, scale: 0.1, none: [-1]}
      humidity_percent: {oid: 10, unit: percent, none: [-1]}
  power_supply:
    table: 1.3.6.1.4.1.318.1.1.26.4.3.1
    part: power_supply
    optional: true
    metrics:
      part_health: {oid: 12, enum_values: {1: ok, 2: critical}}
  identity:
    table: 1.3.6.1.4.1.318.1.1.26.2.1
    part: pdu
    info: {model: 8, serial_number: 9, firmware: 6}
