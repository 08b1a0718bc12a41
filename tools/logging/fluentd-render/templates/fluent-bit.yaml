        - name: fluent-bit
          command: [/fluent-bit/bin/fluent-bit, --config={{ etc }}/fluent-bit.yaml]
{% include "container.yaml" %}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 1Gi}
          # Probe the process, not the delivery: a restart does not help while the server is down.
          livenessProbe:
            httpGet: {path: /, port: 2020}
            initialDelaySeconds: 30
            periodSeconds: 60
            timeoutSeconds: 10
            failureThreshold: 5
