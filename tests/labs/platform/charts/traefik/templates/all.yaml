apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: traefik, annotations: {ingressclass.kubernetes.io/is-default-class: "true"}}
spec: {controller: traefik.io/ingress-controller}
---
apiVersion: v1
kind: Service
metadata: {name: traefik}
spec:
  {{- toYaml .Values.service.spec | nindent 2 }}
  selector: {app: traefik}
  ports:
    - {name: web, port: 80, targetPort: 8000, nodePort: {{ .Values.ports.web.nodePort }}}
    - {name: websecure, port: 443, targetPort: 8443, nodePort: {{ .Values.ports.websecure.nodePort }}}
---
{{- $file := .Values.providers.file | default dict }}
{{- if $file.enabled }}
apiVersion: v1
kind: ConfigMap
metadata: {name: traefik-file-provider}
data: {config.yml: {{ toYaml $file.content | quote }}}
{{- end }}
---
apiVersion: apps/v1
kind: {{ .Values.deployment.kind }}
metadata: {name: traefik}
spec:
  selector: {matchLabels: {app: traefik}}
  updateStrategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  template:
    metadata: {labels: {app: traefik}, annotations: {{ toJson .Values.deployment.podAnnotations }}}
    spec:
      tolerations: {{ toJson .Values.tolerations }}
      priorityClassName: "{{ .Values.priorityClassName }}"
      {{- if $file.enabled }}
      volumes:
        - {name: dynamic, configMap: {name: traefik-file-provider}}
        {{- range .Values.volumes }}
        - {name: {{ .name }}, secret: {secretName: {{ .name }}}}
        {{- end }}
      {{- end }}
      containers:
        - name: traefik
          image: docker.io/traefik:lab
          env: {{ toJson .Values.env }}
          resources: {{ toJson .Values.resources }}
          readinessProbe:
            httpGet: {path: {{ .Values.deployment.readinessPath | default "/ping" }}, port: 8080}
            {{- .Values.readinessProbe | default (dict "timeoutSeconds" 5) | toYaml | nindent 12 }}
          {{- if $file.enabled }}
          volumeMounts:
            - {name: dynamic, mountPath: /etc/traefik/dynamic}
            {{- range .Values.volumes }}
            - {name: {{ .name }}, mountPath: {{ .mountPath }}}
            {{- end }}
          {{- end }}
          args:
            - --entryPoints.web.address=:8000/tcp
            - --entryPoints.websecure.address=:8443/tcp
            - --entryPoints.websecure.http.tls=true
            {{- range $name, $port := .Values.ports }}
            - --entryPoints.{{ $name }}.transport.lifeCycle.requestAcceptGraceTimeout={{ $port.transport.lifeCycle.requestAcceptGraceTimeout }}
            {{- with dig "http" "middlewares" list $port }}
            - --entryPoints.{{ $name }}.http.middlewares={{ join "," . }}
            {{- end }}
            {{- with dig "http" "redirections" "entryPoint" dict $port }}
            - --entryPoints.{{ $name }}.http.redirections.entryPoint.to=:443
            - --entryPoints.{{ $name }}.http.redirections.entryPoint.scheme={{ .scheme }}
            {{- end }}
            {{- with $port.proxyProtocol }}
            - --entryPoints.{{ $name }}.proxyProtocol.trustedIPs={{ join "," .trustedIPs }}
            {{- end }}
            {{- end }}
            {{- if $file.enabled }}
            - --providers.file.directory=/etc/traefik/dynamic
            {{- end }}
            {{- range .Values.additionalArguments }}
            - {{ quote . }}
            {{- end }}
            - --global.checkNewVersion={{ .Values.global.checkNewVersion }}
            - --ping=true
            - --providers.kubernetesingress
            - --providers.kubernetesingress.allowEmptyServices={{ dig "allowEmptyServices" true .Values.providers.kubernetesIngress }}
            {{- if dig "publishedService" "enabled" true .Values.providers.kubernetesIngress }}
            - --providers.kubernetesingress.ingressendpoint.publishedservice={{ .Release.Namespace }}/traefik
            {{- end }}
            - --providers.kubernetesingress.ingressendpoint.ip={{ .Values.providers.kubernetesIngress.ingressEndpoint.ip }}
{{- range .Values.extraObjects }}
---
{{ toYaml . }}
{{- end }}
