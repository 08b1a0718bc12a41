# Rendered by fluentd-render: change the platform document or the options instead.
{% if own_namespace %}
apiVersion: v1
kind: Namespace
metadata:
  name: {{ namespace }}
  labels:
    # The shipper mounts directories of the nodes.
    pod-security.kubernetes.io/enforce: privileged
---
{% endif %}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: node-logs
  namespace: {{ namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: node-logs
rules:
  - apiGroups: [""]
    resources: [pods, namespaces]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: node-logs
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: node-logs
subjects:
  - kind: ServiceAccount
    name: node-logs
    namespace: {{ namespace }}
---
{% if files %}
apiVersion: v1
kind: ConfigMap
metadata:
  name: node-logs
  namespace: {{ namespace }}
data:
{% for file in files %}
  {{ file.name }}: |
    {{ file.content | trim | indent(4) }}
{% endfor %}
---
{% endif %}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: node-logs
  namespace: {{ namespace }}
  labels: {app.kubernetes.io/name: node-logs}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: node-logs}
  template:
    metadata:
      labels: {app.kubernetes.io/name: node-logs}
{% if files %}
      annotations:
        # A changed configuration restarts the pods, which read it only at their start.
        bareplane/configuration: "{{ sum }}"
{% endif %}
    spec:
      serviceAccountName: node-logs
      # A node that is short of memory evicts other pods first.
      priorityClassName: system-node-critical
      tolerations:
        # Run on every node, whatever its taints.
        - {operator: Exists}
      terminationGracePeriodSeconds: 30
      containers:
{% include engine ~ ".yaml" %}
      volumes:
        - name: logs
          hostPath: {path: /var/log, type: Directory}
{% if journal %}
        - name: volatile-logs
          hostPath: {path: /run/log, type: DirectoryOrCreate}
{% endif %}
        # The read positions and unsent events outlive the pod.
        - name: state
          hostPath: {path: /var/lib/node-logs, type: DirectoryOrCreate}
{% if secret and engine == "bareplane" %}
        - name: login
          secret: {secretName: {{ secret }}, defaultMode: 256}
{% endif %}
{% if files %}
        - name: configuration
          configMap: {name: node-logs}
{% endif %}
