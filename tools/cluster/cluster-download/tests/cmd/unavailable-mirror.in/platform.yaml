version: 1
cluster: {name: lab, kubernetes: "1.36.3", cni: {calico: v3.32.1}}
network: {node_cidrs: [10.77.0.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16}
hosts: [{name: cp1, roles: [control-plane], ip: 10.77.0.21, os: debian-12}]
