# shellcheck shell=bash
# An application in a cluster lab of the size small+ or ha+ (requires cluster.sh): two replicas that take 20 s to start,
# without a disruption budget, behind the balancers' listener.

WEB_IMAGE=images.test/web:1

# Gives busybox a second name on each node, which a test may remove.
import_web_image() {
  local name
  for name in $(lab_hosts control-plane) $(lab_hosts worker); do
    hosts exec "$name" ctr -n k8s.io images tag --force "$BUSYBOX_IMAGE" $WEB_IMAGE >/dev/null
  done
}

# Starts the application with a replica on each worker, and makes `observed` request it. Like any server behind a
# Service, it goes on for a moment when it is evicted, until kube-proxy has removed it on all nodes.
deploy_application() {
  import_web_image
  kubectl delete deployment web --ignore-not-found --cascade=foreground >/dev/null
  kubectl apply -f - >/dev/null <<END
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - {weight: 100, podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: web}}}}
      containers:
        - name: web
          image: $WEB_IMAGE
          command: [sh, -c, 'trap exit TERM; echo \$HOSTNAME >/srv/index.html; { sleep 20 && httpd -f -p 8080 -h /srv; } & wait']
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1, timeoutSeconds: 5}
          lifecycle: {preStop: {exec: {command: [sleep, "3"]}}}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, targetPort: 8080, nodePort: 30080}]}
END
  kubectl rollout status --timeout 5m deployment/web >/dev/null
  wait_for 60 is_application_balanced || die 3 "the balancers do not reach the application"
  OBSERVED_URL=http://$LAB_VIP/
}

is_application_balanced() {
  local name
  for name in $(lab_hosts lb); do
    hosts exec "$name" /opt/bareplane/lb-stats --socket /run/haproxy/admin.sock | jq_check -s 'all(.status == "up")' >/dev/null || return 1
  done
}
