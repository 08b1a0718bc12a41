version: 1
cluster: {name: lab, kubernetes: "1.36.3", max_pods: 60, kubelet_certificates: off}
network: {node_cidrs: [10.77.0.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16}
hosts:
  - {name: cp1, roles: [control-plane], ip: 10.77.0.21}
  - {name: w1, roles: [worker], ip: 10.77.0.31}
