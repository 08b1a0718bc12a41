apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: local-path
  annotations:
    storageclass.kubernetes.io/is-default-class: "{{ .Values.storageClass.defaultClass }}"
    defaultVolumeType: "{{ .Values.storageClass.defaultVolumeType }}"
provisioner: rancher.io/local-path
volumeBindingMode: WaitForFirstConsumer
---
apiVersion: v1
kind: ConfigMap
metadata: {name: local-path-config}
data:
  config.json: '{"nodePathMap": [{"node": "DEFAULT_PATH_FOR_NON_LISTED_NODES", "paths": ["/opt/local-path-provisioner"]}]}'
  setup: mkdir -pm 777 "$VOL_DIR"
  teardown: rm -r "$VOL_DIR"
  helperPod.yaml: |
    {apiVersion: v1, kind: Pod, metadata: {name: helper}, spec: {containers: [{name: helper,
      image: "{{ .Values.helperImage.repository }}:{{ .Values.helperImage.tag }}"}]}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: provisioner}
spec:
  selector: {matchLabels: {app: provisioner}}
  template:
    metadata: {labels: {app: provisioner}}
    spec:
      containers:
        - name: provisioner
          image: docker.io/rancher/local-path-provisioner:lab
          resources: {{ .Values.resources | default dict | toJson }}
          args: [start, --namespace, {{ .Release.Namespace }}, --service-account-name, default]
