# The values that kubeadm 1.30 to 1.34 gives its static pods and add-ons, and those that the API server fills in.
# `container` is the main container. `|` separates the values of different versions, and `*` is any value.
static-pod:
  metadata: {labels: {component: "*", tier: control-plane}}
  spec: {hostNetwork: true, priority: 2000001000, priorityClassName: system-node-critical,
    securityContext: {seccompProfile: {type: RuntimeDefault}}}
  container:
    imagePullPolicy: IfNotPresent
    ports: [{name: probe-port, containerPort: "*", protocol: TCP}]
    livenessProbe: {httpGet: {host: "*", port: "*", scheme: "*"},
      initialDelaySeconds: 10, periodSeconds: 10, timeoutSeconds: 15, failureThreshold: 8}
    startupProbe: {httpGet: {host: "*", port: "*", scheme: "*"},
      initialDelaySeconds: 10, periodSeconds: 10, timeoutSeconds: 15, failureThreshold: 24}
    readinessProbe: {httpGet: {host: "*", port: "*", scheme: "*", path: /readyz},
      periodSeconds: 1, timeoutSeconds: 15, failureThreshold: 3}
kube-apiserver:
  container: {resources: {requests: {cpu: 250m}},
    livenessProbe: {httpGet: {path: /livez}}, startupProbe: {httpGet: {path: /livez}}}
kube-controller-manager:
  container: {resources: {requests: {cpu: 200m}},
    livenessProbe: {httpGet: {path: /healthz}}, startupProbe: {httpGet: {path: /healthz}}}
kube-scheduler:
  container: {resources: {requests: {cpu: 100m}},
    livenessProbe: {httpGet: {path: /livez|/healthz}}, startupProbe: {httpGet: {path: /livez|/healthz}}}
etcd:
  container: {resources: {requests: {cpu: 100m, memory: 100Mi}},
    livenessProbe: {httpGet: {path: "/livez|/health?exclude=NOSPACE&serializable=true"}},
    startupProbe: {httpGet: {path: "/readyz|/health?serializable=false"}}}

workload:
  spec:
    revisionHistoryLimit: 10
    template: {spec: {nodeSelector: {kubernetes.io/os: linux}, restartPolicy: Always, schedulerName: default-scheduler,
      terminationGracePeriodSeconds: 30}}
  container: {imagePullPolicy: IfNotPresent, terminationMessagePath: /dev/termination-log, terminationMessagePolicy: File}
DaemonSet:
  metadata: {labels: {k8s-app: kube-proxy}}
  spec:
    selector: {matchLabels: {k8s-app: kube-proxy}}
    updateStrategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}
    template:
      metadata: {labels: {k8s-app: kube-proxy}}
      spec: {dnsPolicy: ClusterFirst, hostNetwork: true, priorityClassName: system-node-critical,
        serviceAccount: kube-proxy, serviceAccountName: kube-proxy, tolerations: [{operator: Exists}],
        volumes: [{name: kube-proxy, configMap: {name: kube-proxy, defaultMode: 420}},
          {name: lib-modules, hostPath: {path: /lib/modules}},
          {name: xtables-lock, hostPath: {path: /run/xtables.lock, type: FileOrCreate}}]}
  container:
    command: [/usr/local/bin/kube-proxy, --config=/var/lib/kube-proxy/config.conf, "--hostname-override=$(NODE_NAME)"]
    env: [{name: NODE_NAME, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}}]
    securityContext: {privileged: true}
    volumeMounts: [{name: kube-proxy, mountPath: /var/lib/kube-proxy},
      {name: lib-modules, mountPath: /lib/modules, readOnly: true}, {name: xtables-lock, mountPath: /run/xtables.lock}]
Deployment:
  metadata: {labels: {k8s-app: kube-dns}}
  spec:
    progressDeadlineSeconds: 600
    selector: {matchLabels: {k8s-app: kube-dns}}
    strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 25%, maxUnavailable: 1}}
    template:
      metadata: {labels: {k8s-app: kube-dns}}
      spec: {dnsPolicy: Default, priorityClassName: system-cluster-critical, serviceAccount: coredns, serviceAccountName: coredns,
        affinity: {podAntiAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {
          topologyKey: kubernetes.io/hostname, labelSelector: {matchExpressions: [{key: k8s-app, operator: In, values: [kube-dns]}]}}}]}},
        tolerations: [{key: CriticalAddonsOnly, operator: Exists}, {key: node-role.kubernetes.io/control-plane, effect: NoSchedule}],
        volumes: [{name: config-volume, configMap: {name: coredns, defaultMode: 420,
          items: [{key: Corefile, path: Corefile}, {key: Corefile-backup, path: Corefile}]}}]}
  container:
    args: [-conf, /etc/coredns/Corefile]
    resources: {limits: {memory: 170Mi}, requests: {cpu: 100m, memory: 70Mi}}
    securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true,
      capabilities: {add: [NET_BIND_SERVICE], drop: [ALL|all]}}
    volumeMounts: [{name: config-volume, mountPath: /etc/coredns, readOnly: true}]
    ports: [{name: dns, containerPort: 53, protocol: UDP}, {name: dns-tcp, containerPort: 53, protocol: TCP},
      {name: metrics, containerPort: 9153, protocol: TCP}, {name: liveness-probe, containerPort: 8080, protocol: TCP},
      {name: readiness-probe, containerPort: 8181, protocol: TCP}]
    livenessProbe: {httpGet: {path: /health, port: 8080|liveness-probe, scheme: HTTP},
      initialDelaySeconds: 60, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 5, successThreshold: 1}
    readinessProbe: {httpGet: {path: /ready, port: 8181|readiness-probe, scheme: HTTP},
      periodSeconds: 10, timeoutSeconds: 1, failureThreshold: 3, successThreshold: 1}
Service:
  metadata:
    labels: {k8s-app: kube-dns, kubernetes.io/cluster-service: "true", kubernetes.io/name: CoreDNS}
    annotations: {prometheus.io/port: "9153", prometheus.io/scrape: "true"}
  spec: {type: ClusterIP, selector: {k8s-app: kube-dns}, sessionAffinity: None, internalTrafficPolicy: Cluster,
    ports: [{name: dns, port: 53, targetPort: 53, protocol: UDP}, {name: dns-tcp, port: 53, targetPort: 53, protocol: TCP},
      {name: metrics, port: 9153, targetPort: 9153, protocol: TCP}]}
