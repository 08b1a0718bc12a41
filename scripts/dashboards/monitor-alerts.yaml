# Prometheus alert rules for the pages of redfish-metrics, ipmi-metrics and snmp-metrics. Add the file to
# `rule_files`. The delays assume that each machine is read at least every two minutes.
groups:
- name: bareplane-hardware
  rules:
  - alert: HardwareCritical
    expr: bareplane_part_health == 2
    labels: {severity: critical}
    annotations:
      summary: '{{ $labels.target }}: {{ $labels.name }} is in a critical state'
      runbook: man bareplane-alarms

  - alert: HardwareWarning
    expr: bareplane_part_health == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.target }}: {{ $labels.name }} reports a fault'
      runbook: man bareplane-alarms

  - alert: DriveFailurePredicted
    expr: bareplane_drive_failure_predicted == 1
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.target }}: {{ $labels.name }} expects to fail'
      runbook: man bareplane-alarms

  # Some machines give limits but no health. A sensor that is already critical raises no second alert.
  - alert: SensorAboveLimit
    expr: >-
      label_replace({__name__=~"bareplane_.+_(celsius|percent|rpm|volts|amperes|watts)"}, "metric", "$1", "__name__", "bareplane_(.+)")
      > min without (limit) (bareplane_sensor_limit{limit=~"upper_(critical|fatal)"})
      unless on (target, id) bareplane_part_health == 2
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: '{{ $labels.target }}: {{ $labels.name }} is at {{ $value }}, above its critical limit'
      runbook: man bareplane-alarms

  - alert: SensorBelowLimit
    expr: >-
      label_replace({__name__=~"bareplane_.+_(celsius|percent|rpm|volts|amperes|watts)"}, "metric", "$1", "__name__", "bareplane_(.+)")
      < max without (limit) (bareplane_sensor_limit{limit=~"lower_(critical|fatal)"})
      unless on (target, id) bareplane_part_health == 2
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: '{{ $labels.target }}: {{ $labels.name }} is at {{ $value }}, below its critical limit'
      runbook: man bareplane-alarms

  - alert: SensorUnreadable
    expr: bareplane_sensor_state{state="unreadable"}
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.target }}: {{ $labels.name }} has no value'
      runbook: man bareplane-alarms

- name: bareplane-collection
  rules:
  # Every reading has the label `id`.
  - alert: MachineUnreachable
    expr: bareplane_scrape_complete == 0 unless on (target) count by (target) ({__name__=~"bareplane_.+", id!=""})
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: '{{ $labels.target }} cannot be read over {{ $labels.source }}'
      runbook: man bareplane-alarms

  - alert: ScrapeIncomplete
    expr: bareplane_scrape_complete == 0 and on (target) count by (target) ({__name__=~"bareplane_.+", id!=""})
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.target }}: some values cannot be read over {{ $labels.source }}'
      runbook: man bareplane-alarms

  # A page in a file outlives the job that wrote it.
  - alert: ScrapeStale
    expr: time() - bareplane_scrape_timestamp_seconds > 600
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.target }} has not been read over {{ $labels.source }} for 10 minutes'
      runbook: man bareplane-alarms
