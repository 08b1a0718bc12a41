#!/bin/bash
# A component that does not start with new settings gets its previous ones, and the roll stops there. An image
# repository is used only once it has the images.
# Weight: 1
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
uses cluster settings
cluster_lab small
cd "$WORK"
cp platform.yaml original.yaml
up() { flow cluster-up --allow-downtime --part reconfigure "$@" platform.yaml; }
manifests() { hosts exec cp1 sh -c 'cksum /etc/kubernetes/manifests/* /var/lib/kubelet/kubeadm-flags.env'; }
before=$(manifests)

add_cluster_setting 'api_server: {flags: {no-such-flag: 1}}'
expect 1 up
assert_records 'any(.step == "kube-apiserver" and .error == "rolled-back") and any(.why // "" | contains("unknown flag: --no-such-flag"))'
within 60 kubectl get --raw /readyz
{ [ "$(manifests)" = "$before" ] && [[ $(uploaded kubeadm-config) != *no-such-flag* ]]; } || fail "the flag has left a trace"
proved "an API server that does not start is rolled back, and its error is named"

cp original.yaml platform.yaml
add_cluster_setting 'kubelet: {flags: {no-such-flag: 1}}'
expect 1 up
assert_records 'any(.step == "kubelet" and .error == "rolled-back") and all(.host != "w1" or .step != "run")'
{ [ "$(manifests)" = "$before" ] && hosts exec cp1 systemctl -q is-active kubelet; } || fail "the kubelet is not as before"
proved "so is a kubelet, and the roll does not reach the next node"

cp original.yaml platform.yaml
printf '%s\n' 'apiVersion: kubeproxy.config.k8s.io/v1alpha1' 'kind: KubeProxyConfiguration' 'mode: no-such-mode' >proxy.yaml
expect 1 up --extra proxy.yaml
assert_records 'any(.step == "kube-proxy" and .error == "rolled-back")'
expect 0 kubectl -n kube-system rollout status --timeout 5m daemonset/kube-proxy
expect 0 up plan
proved "so is kube-proxy"

# Nothing listens on this port of the hosts, so only imported images are available.
add_cluster_setting 'image_repository: localhost:5999/k8s'
expect 1 up
assert_records 'any(.step == "pull-images" and .error == "image-missing")'
[ "$(manifests)" = "$before" ] || fail "a manifest names a missing image"
for image in $("$KUBERNETES/bin/kubeadm" config images list --kubernetes-version "v$KUBERNETES_VERSION") "$BUSYBOX_IMAGE"; do
  for name in cp1 w1; do hosts exec $name ctr -n k8s.io images tag "$image" "localhost:5999/k8s/${image##*/}" >/dev/null; done
done
expect 0 up
uses_repository() {
  kubectl -n kube-system get pods -o json | jq_check '[.items[] | select(.status.phase == "Running").spec.containers[].image]
    | length >= 8 and all(startswith("localhost:5999/k8s/"))'
}
within 120 uses_repository
expect 0 up plan
proved "the static pods, kube-proxy and CoreDNS move to another image repository once it has their images"
