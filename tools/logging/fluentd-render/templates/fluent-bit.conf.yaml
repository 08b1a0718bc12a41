service:
  log_level: info
  http_server: on
  http_listen: 0.0.0.0
  http_port: 2020
  storage.path: /state/storage
  # A chunk in memory has no valid checksum yet, so after a kill it would be discarded as corrupt.
  storage.checksum: off
  # The number of 2 MB chunks in memory, at which reading pauses.
  storage.max_chunks_up: 128
  # Keep the chunks whose retries are used up.
  storage.keep.rejected: on
  storage.rejected.path: rejected
  scheduler.base: 1
  scheduler.cap: 60

pipeline:
  inputs:
    - name: tail
      tag: kube.*
      path: /var/log/containers/*.log
      # Shipping its own warnings would cause more of them.
      exclude_path: /var/log/containers/node-logs-*.log{% for name in excluded_namespaces %},/var/log/containers/*_{{ name }}_*.log{% endfor %}

      # Also joins the lines that the runtime cuts at 16 KiB.
      multiline.parser: cri
      db: /state/pods.db
      db.locking: on
      read_from_head: on
      # The default of a minute would miss short-lived pods.
      refresh_interval: 5
      rotate_wait: 60
      # Without skip_long_lines, a longer line would end the reading of its file.
      buffer_max_size: 1MB
      skip_long_lines: on
      # Pause when full; storage.total_limit_size would drop the oldest events instead.
      storage.type: filesystem
      storage.pause_on_chunks_overlimit: on

  filters:
    - name: kubernetes
      match: kube.*
      kube_tag_prefix: kube.var.log.containers.
      # With a limit, pods with large manifests would get no labels.
      buffer_size: 0
      # At the top level, the fields of two programs could conflict in type.
      merge_log: on
      merge_log_key: app
      merge_log_trim: off
      annotations: off
{% if exclude_annotated %}
      k8s-logging.exclude: on
{% endif %}

    # The fields of log-parse, which the dashboards use.
    - name: lua
      match: kube.*
      call: add_fields
      enable_flb_null: on
      code: |
        {% filter indent(8, true) %}
{% include "fields.lua" %}
        {% endfilter %}


  outputs:
    # This output works with Elasticsearch too. The output `es` takes a request for delivered if one event was
    # stored, and silently drops the others.
    - name: opensearch
      match: kube.*
      host: {{ host }}
      port: {{ port }}
{% if path %}
      path: {{ path }}
{% endif %}
{% if scheme == "https" %}
      tls: on
      tls.verify: on
      tls.verify_hostname: on
{% endif %}
{% if ca %}
      tls.ca_file: {{ etc }}/ca.crt
{% endif %}
{% if secret %}
      http_user: ${LOGS_USER}
      http_passwd: ${LOGS_PASSWORD}
{% endif %}
      index: {{ index }}
      write_operation: create
      # An event that is sent again is the same document.
      generate_id: on
      suppress_type_name: on
      time_key_nanos: on
      # A response that does not fit counts as a failure.
      buffer_size: 16M
      # Log why an event is refused.
      trace_error: on
      # About four hours. One refused event makes its whole chunk be sent again, without a limit for ever.
      retry_limit: 240
