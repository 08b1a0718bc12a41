# Sensors of Cisco devices: CISCO-ENTITY-SENSOR-MIB, the predecessor of RFC 3433.
# Column 5 rates the sensor, not its reading. ±1000000000 is a reading out of range.
version: 1
below: 1.3.6.1.4.1.9.9.91.1.1.1.1
groups:
  sensor:
    table: 1.3.6.1.4.1.9.9.91.1.1.1.1
    labels: {name: 1.3.6.1.2.1.47.1.1.1.1.7, description: 1.3.6.1.2.1.47.1.1.1.1.2}
    part: sensor
    optional: true
    metrics:
      part_health: {oid: 5, enum_values: {1: ok, 2: unavailable, 3: warning}}
      voltage_volts: {oid: 4, unit: volts, only: {oid: 1, is: [3, 4]}, si_prefix: 2, decimals: 3, none: [1000000000, -1000000000]}
      current_amperes: {oid: 4, unit: amperes, only: {oid: 1, is: [5]}, si_prefix: 2, decimals: 3, none: [1000000000, -1000000000]}
      power_watts: {oid: 4, unit: watts, only: {oid: 1, is: [6]}, si_prefix: 2, decimals: 3, none: [1000000000, -1000000000]}
      frequency_hertz: {oid: 4, unit: hertz, only: {oid: 1, is: [7]}, si_prefix: 2, decimals: 3, none: [1000000000, -1000000000]}
      temperature_celsius: {oid: 4, unit: celsius, only: {oid: 1, is: [8]}, si_prefix: 2, decimals: 3, none: [1000000000, -1000000000]}
      humidity_percent: {oid: 4, unit: percent, only: {oid: 1, is: [9]}, si_prefix: 2, decimals: 3, none: [1000000000, -1000000000]}
      fan_speed_rpm: {oid: 4, unit: rpm, only: {oid: 1, is: [10]}, si_prefix: 2, decimals: 3, none: [1000000000, -1000000000]}
