# What a host has in use: HOST-RESOURCES-MIB (RFC 2790).
version: 1
below: 1.3.6.1.2.1.25
groups:
  system:
    at: 1.3.6.1.2.1.25.1
    metrics:
      uptime_seconds: {oid: 1, unit: s, scale: 0.01, optional: true}
      processes: {oid: 6, optional: true}
  storage:
    table: 1.3.6.1.2.1.25.2.3.1
    labels:
      name: 3
      kind:
        oid: 2
        enum_values:
          1.3.6.1.2.1.25.2.1.2: memory
          1.3.6.1.2.1.25.2.1.3: virtual_memory
          1.3.6.1.2.1.25.2.1.4: disk
          1.3.6.1.2.1.25.2.1.5: removable_disk
          1.3.6.1.2.1.25.2.1.9: flash_memory
          1.3.6.1.2.1.25.2.1.10: network_disk
          1.3.6.1.2.1.25.2.1.1: other
    key: name
    optional: true
    metrics:
      storage_size_bytes: {oid: 5, unit: bytes, times: 4}
      storage_used_bytes: {oid: 6, unit: bytes, times: 4}
  processor:
    table: 1.3.6.1.2.1.25.3.3.1
    optional: true
    metrics:
      processor_load_percent: {oid: 2, unit: percent}
