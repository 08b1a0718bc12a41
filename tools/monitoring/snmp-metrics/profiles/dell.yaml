# Servers of Dell, asked at their iDRAC: IDRAC-MIB.
version: 1
below: 1.3.6.1.4.1.674.10892.5
groups:
  system:
    at: 1.3.6.1.4.1.674.10892.5.2
    part: system
    metrics:
      part_health: {oid: 1, enum_values: {1: other, 2: unknown, 3: ok, 4: warning, 5: critical, 6: critical}}
  temperature:
    table: 1.3.6.1.4.1.674.10892.5.4.700.20.1
    labels: {name: 8}
    part: temperature_sensor
    state: {oid: 4, enum_values: {1: unknown, 2: enabled, 4: not_ready, 6: enabled}}
    optional: true
    metrics:
      part_health: {oid: 5, enum_values: {1: other, 2: unknown, 3: ok, 4: warning, 5: critical, 6: critical, 7: warning, 8: critical, 9: critical, 10: critical}}
      temperature_celsius: {oid: 6, unit: celsius, scale: 0.1, limits: {lower_critical: 13, lower_caution: 12, upper_caution: 11, upper_critical: 10}}
  fan:
    table: 1.3.6.1.4.1.674.10892.5.4.700.12.1
    labels: {name: 8}
    part: fan
    state: {oid: 4, enum_values: {1: unknown, 2: enabled, 4: not_ready, 6: enabled}}
    optional: true
    metrics:
      part_health: {oid: 5, enum_values: {1: other, 2: unknown, 3: ok, 4: warning, 5: critical, 6: critical, 7: warning, 8: critical, 9: critical, 10: critical}}
      fan_speed_rpm: {oid: 6, unit: rpm, limits: {lower_critical: 13, lower_caution: 12, upper_caution: 11, upper_critical: 10}}
  power_supply:
    table: 1.3.6.1.4.1.674.10892.5.4.600.12.1
    labels: {name: 8}
    part: power_supply
    optional: true
    metrics:
      part_health: {oid: 5, enum_values: {1: other, 2: unknown, 3: ok, 4: warning, 5: critical, 6: critical}}
  # What comes into the power supplies; iDRAC 10 tells nothing else of them.
  power_input:
    table: 1.3.6.1.4.1.674.10892.5.4.600.20.1
    labels: {name: 8}
    part: power_input
    only: {oid: 8, is: ["PS*"]}
    state: {oid: 4, enum_values: {1: unknown, 2: enabled, 4: not_ready, 6: enabled}}
    optional: true
    metrics:
      part_health: {oid: 5, enum_values: {1: other, 2: unknown, 3: ok, 4: warning, 5: critical, 6: critical, 7: warning, 8: critical, 9: critical, 10: critical}}
      voltage_volts: {oid: 6, unit: volts, scale: 0.001}
  # One table has amperes and watts; column 7 says which.
  power:
    table: 1.3.6.1.4.1.674.10892.5.4.600.30.1
    labels: {name: 8}
    only: {oid: 7, is: [24, 26]}
    state: {oid: 4, enum_values: {1: unknown, 2: enabled, 4: not_ready, 6: enabled}}
    optional: true
    metrics:
      power_watts: {oid: 6, unit: watts, limits: {lower_critical: 13, lower_caution: 12, upper_caution: 11, upper_critical: 10}}
  current:
    table: 1.3.6.1.4.1.674.10892.5.4.600.30.1
    labels: {name: 8}
    only: {oid: 7, is: [23, 25]}
    state: {oid: 4, enum_values: {1: unknown, 2: enabled, 4: not_ready, 6: enabled}}
    optional: true
    metrics:
      current_amperes: {oid: 6, unit: amperes, scale: 0.1, limits: {lower_critical: 13, lower_caution: 12, upper_caution: 11, upper_critical: 10}}
  drive:
    table: 1.3.6.1.4.1.674.10892.5.5.1.20.130.4.1
    labels: {name: 2}
    part: drive
    optional: true
    metrics:
      part_health: {oid: 24, enum_values: {1: other, 2: unknown, 3: ok, 4: warning, 5: critical, 6: critical}}
      drive_failure_predicted: {oid: 31, enum_values: {0: 0, 1: 1}}
  volume:
    table: 1.3.6.1.4.1.674.10892.5.5.1.20.140.1.1
    labels: {name: 2}
    part: volume
    optional: true
    metrics:
      part_health: {oid: 20, enum_values: {1: other, 2: unknown, 3: ok, 4: warning, 5: critical, 6: critical}}
  controller:
    table: 1.3.6.1.4.1.674.10892.5.5.1.20.130.1.1
    labels: {name: 2}
    part: storage_controller
    info: {firmware: 8}
    optional: true
    metrics:
      part_health: {oid: 38, enum_values: {1: other, 2: unknown, 3: ok, 4: warning, 5: critical, 6: critical}}
  controller_battery:
    table: 1.3.6.1.4.1.674.10892.5.5.1.20.130.15.1
    labels: {name: 21}
    part: battery
    optional: true
    metrics:
      part_health: {oid: 6, enum_values: {1: other, 2: unknown, 3: ok, 4: warning, 5: critical, 6: critical}}
  enclosure:
    table: 1.3.6.1.4.1.674.10892.5.5.1.20.130.3.1
    labels: {name: 2}
    part: enclosure
    optional: true
    metrics:
      part_health: {oid: 24, enum_values: {1: other, 2: unknown, 3: ok, 4: warning, 5: critical, 6: critical}}
  memory:
    table: 1.3.6.1.4.1.674.10892.5.4.1100.50.1
    labels: {name: 8}
    part: memory
    optional: true
    metrics:
      part_health: {oid: 5, enum_values: {1: other, 2: unknown, 3: ok, 4: warning, 5: critical, 6: critical}}
  processor:
    table: 1.3.6.1.4.1.674.10892.5.4.1100.30.1
    labels: {name: 26}
    part: processor
    optional: true
    metrics:
      part_health: {oid: 5, enum_values: {1: other, 2: unknown, 3: ok, 4: warning, 5: critical, 6: critical}}
  battery:
    table: 1.3.6.1.4.1.674.10892.5.4.600.50.1
    labels: {name: 7}
    part: battery
    optional: true
    metrics:
      part_health: {oid: 5, enum_values: {1: other, 2: unknown, 3: ok, 4: warning, 5: critical, 6: critical}}
  network:
    table: 1.3.6.1.4.1.674.10892.5.4.1100.90.1
    labels: {name: 30}
    part: network_interface
    optional: true
    metrics:
      part_health: {oid: 3, enum_values: {1: other, 2: unknown, 3: ok, 4: warning, 5: critical, 6: critical}}
  intrusion:
    table: 1.3.6.1.4.1.674.10892.5.4.300.70.1
    labels: {name: 8}
    part: chassis
    optional: true
    metrics:
      part_health: {oid: 5, enum_values: {1: other, 2: unknown, 3: ok, 4: warning, 5: critical, 6: critical}}
  power_redundancy:
    table: 1.3.6.1.4.1.674.10892.5.4.600.10.1
    labels: {name: 7}
    part: redundancy
    optional: true
    metrics:
      part_health: {oid: 5, enum_values: {1: other, 2: unknown, 3: ok, 4: warning, 5: critical, 6: disabled, 7: disabled}}
  fan_redundancy:
    table: 1.3.6.1.4.1.674.10892.5.4.700.10.1
    labels: {name: 7}
    part: redundancy
    optional: true
    metrics:
      part_health: {oid: 5, enum_values: {1: other, 2: unknown, 3: ok, 4: warning, 5: critical, 6: disabled, 7: disabled}}
  machine:
    at: 1.3.6.1.4.1.674.10892.5.1
    part: system
    info: {model: 3.12, serial_number: 3.2}
  bios:
    table: 1.3.6.1.4.1.674.10892.5.4.300.50.1
    part: firmware
    info: {firmware: 8}
  firmware:
    table: 1.3.6.1.4.1.674.10892.5.4.300.60.1
    labels: {name: 8}
    part: firmware
    info: {firmware: 11}
