# Older rack power strips of APC: the rPDU tree of PowerNet-MIB. Newer ones have it too, but tell more elsewhere.
version: 1
below: 1.3.6.1.4.1.318.1.1.12
unless: 1.3.6.1.4.1.318.1.1.26
groups:
  unit:
    at: 1.3.6.1.4.1.318.1.1.12.1
    optional: true
    metrics:
      voltage_volts: {oid: 15, unit: volts, none: [-1]}
      power_watts: {oid: 16, unit: watts, none: [-1]}
  load:
    table: 1.3.6.1.4.1.318.1.1.12.2.3.1.1
    labels: {phase: 4, bank: 5}
    part: phase
    metrics:
      part_health: {oid: 3, enum_values: {1: ok, 2: ok, 3: warning, 4: critical}}
      current_amperes: {oid: 2, unit: amperes, scale: 0.1, none: [-1]}
  outlet:
    table: 1.3.6.1.4.1.318.1.1.12.3.5.1.1
    labels: {name: 2}
    optional: true
    metrics:
      power_on: {oid: 4, enum_values: {1: 1, 2: 0}}
