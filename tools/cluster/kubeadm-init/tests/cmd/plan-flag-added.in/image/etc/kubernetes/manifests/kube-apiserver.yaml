spec:
  containers:
  - name: kube-apiserver
    image: registry.k8s.io/kube-apiserver:v1.36.3
    command:
    - kube-apiserver
    - --advertise-address=10.77.0.21
    - --secure-port=6443
    - --service-cluster-ip-range=10.96.0.0/16
