# Servers of HPE, asked at iLO or at the host's agents: CPQHLTH-MIB and CPQIDA-MIB.
version: 1
below: 1.3.6.1.4.1.232.6
groups:
  system:
    at: 1.3.6.1.4.1.232.6.1
    part: system
    metrics:
      part_health: {oid: 3, enum_values: {1: other, 2: ok, 3: warning, 4: critical}}
  temperature:
    table: 1.3.6.1.4.1.232.6.2.6.8.1
    labels:
      name: 8
      context:
        oid: 3
        enum_values: {1: other, 2: unknown, 3: system, 4: system_board, 5: io_board, 6: cpu, 7: memory, 8: storage, 9: removable_media, 10: power_supply, 11: ambient, 12: chassis, 13: bridge_card, 14: management_board, 15: backplane, 16: network_slot, 17: blade_slot, 18: virtual}
    part: temperature_sensor
    optional: true
    metrics:
      part_health: {oid: 6, enum_values: {1: other, 2: ok, 3: warning, 4: critical}}
      # -99 is a limit that does not exist.
      temperature_celsius: {oid: 4, unit: celsius, none: [-1, -99], limits: {upper_critical: 5}}
  fan:
    table: 1.3.6.1.4.1.232.6.2.6.7.1
    labels:
      context:
        oid: 3
        enum_values: {1: other, 2: unknown, 3: system, 4: system_board, 5: io_board, 6: cpu, 7: memory, 8: storage, 9: removable_media, 10: power_supply, 11: ambient, 12: chassis, 13: bridge_card, 14: management_board, 15: backplane, 16: network_slot, 17: blade_slot, 18: virtual}
    part: fan
    state: {oid: 4, enum_values: {1: other, 2: absent, 3: enabled}}
    optional: true
    metrics:
      part_health: {oid: 9, enum_values: {1: other, 2: ok, 3: warning, 4: critical}}
      fan_speed_rpm: {oid: 12, unit: rpm}
  power_supply:
    table: 1.3.6.1.4.1.232.6.2.9.3.1
    part: power_supply
    state: {oid: 3, enum_values: {1: other, 2: absent, 3: enabled}}
    optional: true
    metrics:
      part_health: {oid: 4, enum_values: {1: other, 2: ok, 3: warning, 4: critical}}
      power_watts: {oid: 7, unit: watts}
  # What the whole machine takes.
  power_meter:
    table: 1.3.6.1.4.1.232.6.2.15
    optional: true
    metrics:
      power_watts: {oid: 3, unit: watts, none: [-1]}
  drive:
    table: 1.3.6.1.4.1.232.3.2.5.1.1
    labels: {name: 64, model: 3}
    part: drive
    optional: true
    metrics:
      part_health: {oid: 37, enum_values: {1: other, 2: ok, 3: warning, 4: critical}}
      drive_failure_predicted: {oid: 57, enum_values: {1: other, 2: 0, 3: 1, 4: 1}}
      temperature_celsius: {oid: 70, unit: celsius, none: [-1]}
  volume:
    table: 1.3.6.1.4.1.232.3.2.3.1.1
    labels: {name: 14}
    part: volume
    optional: true
    metrics:
      part_health: {oid: 11, enum_values: {1: other, 2: ok, 3: warning, 4: critical}}
  controller:
    table: 1.3.6.1.4.1.232.3.2.2.1.1
    labels: {name: 20}
    part: storage_controller
    info: {firmware: 3, serial_number: 15}
    optional: true
    metrics:
      part_health: {oid: 6, enum_values: {1: other, 2: ok, 3: warning, 4: critical}}
  controller_cache:
    table: 1.3.6.1.4.1.232.3.2.2.2.1
    part: cache
    optional: true
    metrics:
      part_health: {oid: 9, enum_values: {1: other, 2: ok, 3: warning, 4: critical}}
  controller_battery:
    table: 1.3.6.1.4.1.232.3.2.2.2.1
    part: battery
    optional: true
    metrics:
      part_health: {oid: 6, enum_values: {1: other, 2: ok, 3: ok, 4: critical, 5: warning, 6: absent, 7: critical}}
  memory:
    table: 1.3.6.1.4.1.232.6.2.14.13.1
    labels: {name: 13}
    part: memory
    state: {oid: 19, enum_values: {2: absent}}
    optional: true
    metrics:
      part_health: {oid: 20, enum_values: {1: other, 2: ok, 3: warning, 4: warning}}
  processor:
    table: 1.3.6.1.4.1.232.1.2.2.1.1
    labels: {model: 3}
    part: processor
    optional: true
    metrics:
      part_health: {oid: 6, enum_values: {1: unknown, 2: ok, 3: warning, 4: critical, 5: disabled}}
  battery:
    table: 1.3.6.1.4.1.232.6.2.17.2.1
    part: battery
    state: {oid: 3, enum_values: {2: absent, 3: enabled}}
    optional: true
    metrics:
      part_health: {oid: 4, enum_values: {1: other, 2: ok, 3: warning, 4: critical}}
  machine:
    at: 1.3.6.1.4.1.232
    part: system
    info: {model: 2.2.4.2, serial_number: 2.2.2.1, firmware: 1.2.6.1}
  ilo:
    at: 1.3.6.1.4.1.232.9.2.2
    part: manager
    info: {firmware: 2}
