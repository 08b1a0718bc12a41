        - name: fluentd
{% include "container.yaml" %}
          resources:
            requests: {cpu: 100m, memory: 256Mi}
            limits: {memory: 1Gi}
          # Probe the process, not the delivery: a restart does not help while the server is down.
          livenessProbe:
            httpGet: {path: /api/plugins.json, port: 24220}
            initialDelaySeconds: 60
            periodSeconds: 60
            timeoutSeconds: 10
            failureThreshold: 5
