{{- range $name, $data := dict "argocd-cm" dict "argocd-rbac-cm" dict "argocd-tls-certs-cm" .Values.configs.tls.certificates }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ $name }}, labels: {app.kubernetes.io/part-of: argocd}}
{{- with $data }}
data: {{ toJson . }}
{{- end }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata: {name: argocd-secret, labels: {app.kubernetes.io/part-of: argocd}}
{{- range $name, $repository := .Values.configs.repositories }}
---
apiVersion: v1
kind: Secret
metadata: {name: argocd-repo-{{ $name }}, labels: {argocd.argoproj.io/secret-type: repository}}
data:
  {{- range $key, $value := $repository }}
  {{ $key }}: {{ b64enc $value }}
  {{- end }}
{{- end }}
{{- range $name, $port := dict "redis" 6379 "repo-server" 8081 "server" 8080 "application-controller" 8082 }}
{{- $key := get (dict "repo-server" "repoServer" "application-controller" "controller") $name | default $name }}
{{- $values := get $.Values $key | default dict }}
---
apiVersion: v1
kind: Service
metadata: {name: argocd-{{ $name }}}
spec: {selector: {app: {{ $name }}}, ports: [{port: {{ $port }}}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: argocd-{{ $name }}}
spec:
  replicas: {{ $values.replicas | default 1 }}
  selector: {matchLabels: {app: {{ $name }}}}
  template:
    metadata: {labels: {app: {{ $name }}}}
    spec:
      enableServiceLinks: false
      terminationGracePeriodSeconds: 5
      {{- range $values.topologySpreadConstraints }}
      topologySpreadConstraints: [{{ merge (dict "labelSelector" (dict "matchLabels" (dict "app" $name))) . | toJson }}]
      {{- end }}
      containers:
        - name: main
          image: quay.io/argoproj/argocd:lab
          resources: {{ $values.resources | default dict | toJson }}
          {{- if eq $name "redis" }}
          command: [redis-server, --protected-mode, "no", --save, ""]
          {{- end }}
          env:
            - {name: ARGOCD_BINARY_NAME, value: argocd-{{ $name }}}
            - {name: REDIS_SERVER, value: "argocd-redis:6379"}
            - {name: ARGOCD_GPG_ENABLED, value: "false"}
            - {name: HOME, value: /tmp}
            # In place of a webhook.
            - {name: ARGOCD_RECONCILIATION_TIMEOUT, value: 20s}
            - {name: ARGOCD_RECONCILIATION_JITTER, value: 0s}
          readinessProbe: {tcpSocket: {port: {{ $port }}}, periodSeconds: 5, timeoutSeconds: 5}
          volumeMounts: [{name: tls, mountPath: /app/config/tls}]
      volumes: [{name: tls, configMap: {name: argocd-tls-certs-cm}}]
{{- end }}
