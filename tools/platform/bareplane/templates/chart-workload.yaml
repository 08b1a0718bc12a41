apiVersion: apps/v1
kind: Deployment
metadata: {name: @name@}
spec:
  replicas: {{ .Values.replicas }}
  # An old pod stops only when its successor is ready, so a bad release leaves the old one up.
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  selector: {matchLabels: {app: @name@}}
  template:
    metadata: {labels: {app: @name@}}
    spec:
      # A Service's variables, such as SERVER_PORT for one named `server`, would override the application's settings.
      enableServiceLinks: false
      # The pods of a release spread over the nodes that can take them.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector: {matchLabels: {app: @name@}}
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: @name@
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag }}"
          # The restricted Pod Security Standard.
          securityContext:
            runAsNonRoot: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          resources: {{ toJson .Values.resources }}
          readinessProbe: {tcpSocket: {port: {{ .Values.port }} }, periodSeconds: 3, timeoutSeconds: 5}
          # It serves until the ingress controller has noticed that it stops.
          lifecycle: {preStop: {sleep: {seconds: 10}}}
          {{- with .Values.args }}
          args: {{ toStrings . | toJson }}
          {{- end }}
          {{- with .Values.env }}
          env:
            {{- range $name, $value := . }}
            {{- /* toString would print a long number with an exponent. */}}
            - {name: {{ toJson $name }}, value: {{ if kindIs "string" $value }}{{ toJson $value }}{{ else }}{{ toJson $value | toJson }}{{ end }} }
            {{- end }}
          {{- end }}
          {{- with .Values.envFromSecrets }}
          envFrom:
            {{- range . }}
            - secretRef: {name: {{ toJson . }} }
            {{- end }}
          {{- end }}
      {{- with .Values.writableDirectories }}
          volumeMounts:
            {{- range $index, $path := . }}
            - {name: writable-{{ $index }}, mountPath: {{ toJson $path }} }
            {{- end }}
      volumes:
        {{- range $index, $path := . }}
        - {name: writable-{{ $index }}, emptyDir: {} }
        {{- end }}
      {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: @name@}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: @name@}}}
---
apiVersion: v1
kind: Service
metadata: {name: @name@}
spec: {selector: {app: @name@}, ports: [{port: 80, targetPort: {{ .Values.port }} }]}
