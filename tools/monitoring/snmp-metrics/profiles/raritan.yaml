# Rack power strips of Raritan and Legrand: PDU2-MIB. A row is one sensor of an inlet, breaker or outlet; its
# unit and decimal places are in a configuration table. An open contact (0) is a fault only for a breaker.
version: 1
below: 1.3.6.1.4.1.13742.6
groups:
  unit:
    table: 1.3.6.1.4.1.13742.6.3.2.1.1
    part: pdu
    info: {manufacturer: 2, model: 3, serial_number: 4}
  board:
    table: 1.3.6.1.4.1.13742.6.3.2.3.1
    part: board
    info: {firmware: 6}
  inlet:
    table: 1.3.6.1.4.1.13742.6.5.2.3.1
    labels: {name: 1.3.6.1.4.1.13742.6.3.3.3.1.2}
    part: inlet
    optional: true
    metrics:
      part_health: {oid: 3, enum_values: {-1: unavailable, 0: other, 1: ok, 2: critical, 3: warning, 4: ok, 5: warning, 6: critical, 7: ok, 8: "off", 9: critical, 10: ok, 11: critical, 12: ok, 14: critical, 15: ok, 16: ok, 17: standby, 20: ok, 21: warning, 26: critical, 27: warning, 28: critical, 29: testing, 30: warning}}
      voltage_volts: {oid: 4, unit: volts, only: {oid: 1.3.6.1.4.1.13742.6.3.3.4.1.6, is: [1]}, decimals: 1.3.6.1.4.1.13742.6.3.3.4.1.7}
      current_amperes: {oid: 4, unit: amperes, only: {oid: 1.3.6.1.4.1.13742.6.3.3.4.1.6, is: [2]}, decimals: 1.3.6.1.4.1.13742.6.3.3.4.1.7}
      power_watts: {oid: 4, unit: watts, only: {oid: 1.3.6.1.4.1.13742.6.3.3.4.1.6, is: [3]}, decimals: 1.3.6.1.4.1.13742.6.3.3.4.1.7}
      energy_kilowatt_hours: {oid: 4, unit: kilowatt_hours, only: {oid: 1.3.6.1.4.1.13742.6.3.3.4.1.6, is: [5]}, decimals: 1.3.6.1.4.1.13742.6.3.3.4.1.7, scale: 0.001}
      frequency_hertz: {oid: 4, unit: hertz, only: {oid: 1.3.6.1.4.1.13742.6.3.3.4.1.6, is: [8]}, decimals: 1.3.6.1.4.1.13742.6.3.3.4.1.7}
  breaker:
    table: 1.3.6.1.4.1.13742.6.5.3.3.1
    labels: {name: 1.3.6.1.4.1.13742.6.3.4.3.1.2}
    part: breaker
    optional: true
    metrics:
      part_health: {oid: 3, enum_values: {-1: unavailable, 0: critical, 1: ok, 2: critical, 3: warning, 4: ok, 5: warning, 6: critical, 7: ok, 8: "off", 9: critical, 10: ok, 11: critical, 12: ok, 14: critical, 15: ok, 16: ok, 17: standby, 20: ok, 21: warning, 26: critical, 27: warning, 28: critical, 29: testing, 30: warning}}
      current_amperes: {oid: 4, unit: amperes, only: {oid: 1.3.6.1.4.1.13742.6.3.4.4.1.6, is: [2]}, decimals: 1.3.6.1.4.1.13742.6.3.4.4.1.7}
  outlet:
    table: 1.3.6.1.4.1.13742.6.5.4.3.1
    labels: {name: 1.3.6.1.4.1.13742.6.3.5.3.1.2}
    part: outlet
    optional: true
    metrics:
      part_health: {oid: 3, enum_values: {-1: unavailable, 0: other, 1: ok, 2: critical, 3: warning, 4: ok, 5: warning, 6: critical, 7: ok, 8: "off", 9: critical, 10: ok, 11: critical, 12: ok, 14: critical, 15: ok, 16: ok, 17: standby, 20: ok, 21: warning, 26: critical, 27: warning, 28: critical, 29: testing, 30: warning}}
      voltage_volts: {oid: 4, unit: volts, only: {oid: 1.3.6.1.4.1.13742.6.3.5.4.1.6, is: [1]}, decimals: 1.3.6.1.4.1.13742.6.3.5.4.1.7}
      current_amperes: {oid: 4, unit: amperes, only: {oid: 1.3.6.1.4.1.13742.6.3.5.4.1.6, is: [2]}, decimals: 1.3.6.1.4.1.13742.6.3.5.4.1.7}
      power_watts: {oid: 4, unit: watts, only: {oid: 1.3.6.1.4.1.13742.6.3.5.4.1.6, is: [3]}, decimals: 1.3.6.1.4.1.13742.6.3.5.4.1.7}
      energy_kilowatt_hours: {oid: 4, unit: kilowatt_hours, only: {oid: 1.3.6.1.4.1.13742.6.3.5.4.1.6, is: [5]}, decimals: 1.3.6.1.4.1.13742.6.3.5.4.1.7, scale: 0.001}
  sensor:
    table: 1.3.6.1.4.1.13742.6.5.5.3.1
    labels: {name: 1.3.6.1.4.1.13742.6.3.6.3.1.4}
    part: sensor
    optional: true
    metrics:
      part_health: {oid: 3, enum_values: {-1: unavailable, 0: other, 1: ok, 2: critical, 3: warning, 4: ok, 5: warning, 6: critical, 7: ok, 8: "off", 9: critical, 10: ok, 11: critical, 12: ok, 14: critical, 15: ok, 16: ok, 17: standby, 20: ok, 21: warning, 26: critical, 27: warning, 28: critical, 29: testing, 30: warning}}
      temperature_celsius: {oid: 4, unit: celsius, only: {oid: 1.3.6.1.4.1.13742.6.3.6.3.1.16, is: [7, 14]}, decimals: 1.3.6.1.4.1.13742.6.3.6.3.1.17, fahrenheit: {oid: 1.3.6.1.4.1.13742.6.3.6.3.1.16, is: [14]}}
      humidity_percent: {oid: 4, unit: percent, only: {oid: 1.3.6.1.4.1.13742.6.3.6.3.1.16, is: [9]}, decimals: 1.3.6.1.4.1.13742.6.3.6.3.1.17}
