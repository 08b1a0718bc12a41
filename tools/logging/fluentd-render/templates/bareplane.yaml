        - name: pods
          command:
            - log-tail
            - --state=/state/pods
            - --metrics=/state/pods.prom
            - --host=$(NODE_NAME)
            - --roll-age=2s
{% if max_spool_bytes %}
            - --max-spool-bytes={{ max_spool_bytes }}
{% endif %}
            # Its own logs are deleted while it is down, which would count as a loss at every update.
            - --exclude=/var/log/pods/{{ namespace }}_node-logs-*/**
{% for name in excluded_namespaces %}
            - --exclude=/var/log/pods/{{ name }}_*/**
{% endfor %}
            - --into
            - log-parse --checkpoint /state/parsed --pods /state/known{% for _ in masks %} --mask="$MASK{{ loop.index0 }}"{% endfor %} | kube-enrich --node "$NODE_NAME" --state /state/known{{ " --exclude-annotated" if exclude_annotated else "" }} | {{ ship }} --index {{ index }} --reject /state/rejected
            - /var/log/pods/*/*/*.log
{% include "container.yaml" %}
{% include "own.yaml" %}
          # A node that shuts down stops its critical pods together, and deletes their logs. Read those to their end.
          # They have 10 s, and Traefik serves for 5 of them.
          lifecycle: {preStop: {exec: {command: [sleep, "7"]}}}
          livenessProbe:
            exec: {command: [sh, -c, 'test -n "$(find /state/pods.prom -mmin -5)"']}
            periodSeconds: 60
            timeoutSeconds: 10
            failureThreshold: 3
{% if journal %}
        # It needs no probe: waiting for the server is healthy, and if it exits it is restarted.
        - name: journal
          command:
            - journal-tail
            - --state=/state/journal
            - --metrics=/state/journal.prom
            - --directory=/var/log/journal
{% for _ in masks %}
            - --mask=$(MASK{{ loop.index0 }})
{% endfor %}
            - --roll-age=2s
{% if max_spool_bytes %}
            - --max-spool-bytes={{ max_spool_bytes }}
{% endif %}
            - --into
            - kube-enrich --node "$NODE_NAME" --state /state/known | {{ ship }} --index {{ journal }} --reject /state/rejected-journal
{% include "container.yaml" %}
{% include "own.yaml" %}
{% endif %}
        # Watches the node's pods, for the runs of each batch, and for pods that end during an outage.
        - name: metadata
          command: [kube-enrich, --watch-only, "--node=$(NODE_NAME)", --state=/state/known]
{% include "container.yaml" %}
{% include "own.yaml" %}
