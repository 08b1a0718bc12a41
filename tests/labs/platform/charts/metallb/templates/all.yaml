{{- if dig "frr" "enabled" true .Values.speaker }}{{ fail "the lab has no image of FRR" }}{{ end }}
{{- range $name, $kind := dict "controller" "Deployment" "speaker" "DaemonSet" }}
---
apiVersion: apps/v1
kind: {{ $kind }}
metadata: {name: {{ $name }}}
spec:
  selector: {matchLabels: {app: {{ $name }}}}
  template:
    metadata: {labels: {app: {{ $name }}}}
    spec:
      {{- if eq $name "speaker" }}
      hostNetwork: true
      {{- end }}
      containers:
        - name: main
          resources: {{ dig $name "resources" dict $.Values.AsMap | toJson }}
          image: quay.io/metallb/{{ $name }}:lab
          args: [--namespace, {{ $.Release.Namespace }}{{ if eq $name "controller" }}, --webhook-mode=disabled, --disable-cert-rotation{{ end }}]
          env:
            - {name: METALLB_NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: METALLB_POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: METALLB_HOST, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
{{- end }}
