# The inventory of a network device: ENTITY-MIB (RFC 6933).
version: 1
below: 1.3.6.1.2.1.47.1.1.1.1
groups:
  # Chassis, power supplies, fans and modules.
  part:
    table: 1.3.6.1.2.1.47.1.1.1.1
    labels: {name: 7, description: 2}
    only: {oid: 5, is: [3, 6, 7, 9]}
    info: {manufacturer: 12, model: 13, serial_number: 11, firmware: 9, software: 10}
