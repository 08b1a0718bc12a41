# The pod network of a lab without Calico: a bridge on each node, and a route to each other node's bridge.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: pod-network, namespace: kube-system}
spec:
  selector: {matchLabels: {app: pod-network}}
  template:
    metadata: {labels: {app: pod-network}}
    spec:
      hostNetwork: true
      tolerations: [{operator: Exists}]
      volumes: [{name: config, hostPath: {path: /etc/cni/net.d}}]
      containers:
        - name: routes
          image: registry.lan/pod-network:lab
          securityContext: {capabilities: {add: [NET_ADMIN]}}
          volumeMounts: [{name: config, mountPath: /config}]
          env: [{name: ADDRESS, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}]
          args:
            - -ec
            - |
              own=${ADDRESS##*.}
              for host in 21 22 23 31 32; do [ $host = $own ] || ip route replace 10.244.$host.0/24 via 10.77.0.$host; done
              iptables -t nat -A POSTROUTING -s 10.244.0.0/16 ! -d 10.244.0.0/16 -j MASQUERADE
              echo '{"cniVersion": "1.0.0", "name": "lab", "plugins": [{"type": "bridge", "isDefaultGateway": true,
                "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "10.244.'$own'.0/24"}}]}' >/config/10-lab.conflist
              exec pause
