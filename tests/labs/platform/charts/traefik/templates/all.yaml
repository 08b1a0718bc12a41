apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: traefik, annotations: {ingressclass.kubernetes.io/is-default-class: "true"}}
spec: {controller: traefik.io/ingress-controller}
---
apiVersion: v1
kind: Service
metadata: {name: traefik}
spec:
  type: {{ .Values.service.spec.type }}
  selector: {app: traefik}
  ports:
    - {name: web, port: 80, targetPort: 8000, nodePort: {{ .Values.ports.web.nodePort }}}
    - {name: websecure, port: 443, targetPort: 8443, nodePort: {{ .Values.ports.websecure.nodePort }}}
---
apiVersion: apps/v1
kind: {{ .Values.deployment.kind }}
metadata: {name: traefik}
spec:
  selector: {matchLabels: {app: traefik}}
  updateStrategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  template:
    metadata: {labels: {app: traefik}}
    spec:
      containers:
        - name: traefik
          image: docker.io/traefik:lab
          resources: {{ toJson .Values.resources }}
          readinessProbe: {httpGet: {path: /ping, port: 8080}, timeoutSeconds: 5}
          args:
            - --entryPoints.web.address=:8000/tcp
            - --entryPoints.websecure.address=:8443/tcp
            - --entryPoints.websecure.http.tls=true
            {{- range $name, $port := .Values.ports }}
            - --entryPoints.{{ $name }}.transport.lifeCycle.requestAcceptGraceTimeout={{ $port.transport.lifeCycle.requestAcceptGraceTimeout }}
            {{- end }}
            - --global.checkNewVersion={{ .Values.global.checkNewVersion }}
            - --ping=true
            - --providers.kubernetesingress
            {{- if dig "publishedService" "enabled" true .Values.providers.kubernetesIngress }}
            - --providers.kubernetesingress.ingressendpoint.publishedservice={{ .Release.Namespace }}/traefik
            {{- end }}
            - --providers.kubernetesingress.ingressendpoint.ip={{ .Values.providers.kubernetesIngress.ingressEndpoint.ip }}
