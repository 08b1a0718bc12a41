# Network interfaces: IF-MIB (RFC 2863). Counters have 64 bits, or 32 where the agent or SNMP v1 has no others.
version: 1
below: 1.3.6.1.2.1.2
groups:
  port:
    table: 1.3.6.1.2.1.2.2.1
    labels:
      name: 1.3.6.1.2.1.31.1.1.1.1
      description: 2
      alias: 1.3.6.1.2.1.31.1.1.1.18
    # Indexes may change at a restart; names do not.
    key: name
    # An interface that is administratively down has no values.
    state: {oid: 7, enum_values: {1: enabled, 2: disabled, 3: testing}, optional: true}
    metrics:
      link_up: {oid: 8, enum_values: {1: 1, 2: 0, 3: 0, 4: unknown, 5: 0, 6: absent, 7: 0}, optional: true}
      interface_speed_bits_per_second: {oid: 1.3.6.1.2.1.31.1.1.1.15, unit: bits/s, scale: 1000000, fallback: 5, none: [0, 4294967295], optional: true}
      interface_received_bytes: {oid: 1.3.6.1.2.1.31.1.1.1.6, fallback: 10, unit: bytes, optional: true}
      interface_sent_bytes: {oid: 1.3.6.1.2.1.31.1.1.1.10, fallback: 16, unit: bytes, optional: true}
      interface_receive_errors: {oid: 14, optional: true}
      interface_send_errors: {oid: 20, optional: true}
      interface_receive_discards: {oid: 13, optional: true}
      interface_send_discards: {oid: 19, optional: true}
