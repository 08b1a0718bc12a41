#!/bin/bash
# cluster-verify against real API servers: a cluster that matches the platform document passes, and each kind of fault
# fails its check.
# Weight: 0.5
# Needs: root, need haproxy=haproxy socat=socat, need_kubernetes, need etcd=etcd-server
. "$(dirname "$0")/../lib.sh"
uses oracles controlplane objects
if [ -z "${IN_NAMESPACE:-}" ]; then
  can_namespace || skip "network namespaces need root"
  need_kubernetes || skip "Kubernetes is missing"
  need etcd=etcd-server haproxy=haproxy socat=socat jq=jq curl=curl openssl=openssl || skip "etcd, haproxy, socat or jq is missing"
  rm -rf "$WORK"
  # Run in a private network namespace, so that the addresses cannot conflict with other tests.
  IN_NAMESPACE=1 exec unshare --net "$BASH" "$0"
fi
API_DIR=$WORK/api API_PORT=26443
trap 'status=$?; down; end_test $status' EXIT
down() {
  control_plane_down "$API_DIR"
  local file
  for file in "$WORK"/*.pid; do [ ! -e "$file" ] || end_pid "$(cat "$file")"; done
}

ip link set lo up
for n in 21 22 23 100; do ip addr add "10.77.0.$n/32" dev lo; done
CONTROL_PLANE_SANS=10.77.0.21,10.77.0.22,10.77.0.23,10.77.0.100
# No kubelet runs here, so keep the controller manager from marking the nodes as unreachable.
CONTROL_PLANE_MANAGER_FLAGS=(--node-monitor-grace-period=1h)
control_plane_up "$API_DIR" "$API_PORT" || fail "the control plane does not come up"
for n in 2 3; do control_plane_api "$API_DIR" "$API_PORT" "kube-apiserver-cp$n" "10.77.0.2$n" 6443; done
socat TCP-LISTEN:6443,bind=10.77.0.21,fork,reuseaddr TCP:127.0.0.1:26443 2>/dev/null &
echo $! >"$WORK/socat.pid"
cat >"$WORK/haproxy.cfg" <<END
defaults
  mode tcp
  timeout connect 1s
  timeout client 1m
  timeout server 1m
listen api
  bind 10.77.0.100:6443
  option httpchk GET /readyz
  default-server check check-ssl verify none inter 200 fall 1 rise 1
$(for n in 1 2 3; do echo "  server cp$n 10.77.0.2$n:6443"; done)
END
start_balancer() { haproxy -D -f "$WORK/haproxy.cfg" -p "$WORK/haproxy.pid"; }
start_balancer

# Create the objects that kubeadm and Calico would create.
api_certificate
names=(cp1 cp2 cp3 w1 w2)
for n in 1 2 3; do create_node "cp$n" "10.77.0.2$n" control; done
for n in 1 2; do create_node "w$n" "10.77.0.3$n"; done
workload Deployment kube-system coredns 2 '{"k8s-app":"kube-dns"}'
workload DaemonSet kube-system calico-node 0 '{"k8s-app":"calico-node"}'
api POST /api/v1/namespaces/kube-system/services '{"metadata":{"name":"kube-dns"},"spec":{"clusterIP":"10.96.0.10","selector":{"k8s-app":"kube-dns"},"ports":[{"name":"dns","port":53,"protocol":"UDP"}]}}' >/dev/null
api POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions '{"metadata":{"name":"ippools.crd.projectcalico.org"},"spec":{"group":"crd.projectcalico.org",
  "names":{"kind":"IPPool","plural":"ippools"},"scope":"Cluster","versions":[{"name":"v1","served":true,"storage":true,
  "schema":{"openAPIV3Schema":{"type":"object","x-kubernetes-preserve-unknown-fields":true}}}]}}' >/dev/null
create_pool() { api POST /apis/crd.projectcalico.org/v1/ippools '{"apiVersion":"crd.projectcalico.org/v1","kind":"IPPool","metadata":{"name":"default-ipv4-ippool"},"spec":{"cidr":"10.244.0.0/16"}}' >/dev/null; }
wait_for 10 create_pool || fail "no IPPool can be made"
has_all_pods() { [ "$(api GET /api/v1/pods | jq '.items | length')" = 7 ]; }
wait_for 20 has_all_pods || fail "the controllers make no pods"
mark_pods_running

write_platform() { sed "s/kubernetes: \"[0-9.]*\"/kubernetes: \"$KUBERNETES_VERSION\"/" "$ROOT/tests/fixtures/examples/platform.yaml" >"$WORK/platform.yaml"; }
write_platform
write_kubeconfig() { sed "s|server: .*|server: $1|" "$API_DIR/super-admin.conf" >"$WORK/admin.conf"; }
write_kubeconfig https://10.77.0.100:6443
verify() {
  local name
  for name in "${names[@]}"; do renew_node_lease "$name" 2>/dev/null || true; done
  cluster-verify run --kubeconfig "$WORK/admin.conf" "$@" "$WORK/platform.yaml"
}
# assert_failed_checks CHECK…: exactly these checks failed.
assert_failed_checks() { assert_records "map(select(.status == \"fail\").check) | unique == (\"$*\" | split(\" \") | sort)"; }
is_healthy() { verify "$@" >"$WORK/health" 2>&1; }

wait_for 30 is_healthy || true
expect 0 verify
assert_records 'length > 50 and all(.status == "pass" or .status == "not_applicable")'
assert_records 'map(select(.status == "not_applicable").check) | sort == ["etcd-quorum", "vip-holder"]'
assert_records 'map(select(.check == "api-ready").target) == ["cp1", "cp2", "cp3"]'
proved "a cluster that matches the platform document passes all checks"

# Records as vip-status would print them on two balancers, collected by ssh-fan.
for n in 1 2; do
  jq -nc --arg host "lb$n" --argjson local "$([ $n = 1 ] && echo true || echo false)" '{record: "vip", host: $host, vip: "10.77.0.100", verdict: "one", local: $local, holders: []}'
done >"$WORK/vip"
etcd-check check --ca "$API_DIR/pki/etcd/ca.crt" --cert "$API_DIR/pki/etcd/healthcheck-client.crt" --key "$API_DIR/pki/etcd/healthcheck-client.key" \
  --endpoints "https://127.0.0.1:$((API_PORT + 1))" >"$WORK/etcd" || true
expect 0 verify --vip "$WORK/vip" --etcd "$WORK/etcd" --checks vip,etcd
assert_records 'any(.check == "vip-holder" and .status == "pass" and .current == "lb1")'
assert_records 'any(.check == "etcd-quorum" and .status == "warn" or .status == "pass")'
sed -i 's/"local":false/"local":true/' "$WORK/vip"
expect 1 verify --vip "$WORK/vip" --checks vip
assert_failed_checks vip-holder
proved "records of vip-status and etcd-check are included in the verdict"

"$KUBERNETES/bin/kubectl" --kubeconfig "$API_DIR/super-admin.conf" get -A nodes,deployments,services,endpointslices,daemonsets,ippools -o json >"$WORK/cluster.json"
expect 0 cluster-verify run --objects "$WORK/cluster.json" "$WORK/platform.yaml"
assert_records 'length > 30'
proved "kubectl's JSON output is verified offline"

patch_node_status w1 '.conditions[0].status = "False" | .conditions[0].reason = "KubeletNotReady" | .conditions[0].message = "container runtime is down"'
expect 1 verify
assert_failed_checks node-ready
assert_records 'any(.check == "node-ready" and .target == "w1" and .current == "KubeletNotReady: container runtime is down")'
assert_records 'any(.check == "node-clock" and .target == "w1" and .status == "unknown")'
(sleep 2 && patch_node_status w1 '.conditions[0].status = "True"') &
expect 0 verify --wait 60s
proved "a node that is not ready is reported with its reason, and --wait waits for it"

patch_node_status w1 '.nodeInfo.kubeletVersion = "v'"${KUBERNETES_VERSION%.*}.1"'"'
expect 1 verify
assert_failed_checks kubelet-version
patch_node_status w1 '.nodeInfo.kubeletVersion = "v1.30.0"'
expect 1 verify
assert_failed_checks kubelet-skew kubelet-version
patch_node_status w1 ".nodeInfo.kubeletVersion = \"v$KUBERNETES_VERSION\""
proved "a kubelet with another version, or outside the supported skew, is reported"

patch_node_status w1 '.addresses[0].address = "10.77.0.39"'
expect 1 verify
assert_failed_checks node-address
patch_node_status w1 '.addresses[0].address = "10.77.0.100"'
expect 1 verify
assert_failed_checks node-address vip-internal-ip
patch_node_status w1 '.addresses[0].address = "10.77.0.31"'
proved "a node address that differs from the document, or is the VIP, is reported (calico#5094)"

names=(cp1 cp2 cp3 w1 w2 w9)
create_node w9 10.77.0.39
sed -i '/name: w2/d' "$WORK/platform.yaml"
expect 1 verify --checks nodes
assert_records 'map(select(.check == "node-extra").target) | sort == ["w2", "w9"]'
api DELETE /api/v1/nodes/w9 >/dev/null
names=(cp1 cp2 cp3 w1 w2)
write_platform
proved "nodes that are missing from the document are reported"

mark_pods_running k8s-app=kube-dns False
unready() { ! verify --checks coredns >"$WORK/dns" 2>&1 && grep -q '"current":"0 ready"' "$WORK/dns"; }
wait_for 10 unready || true
expect 1 verify --checks coredns
assert_failed_checks coredns-ready dns-endpoints
mark_pods_running k8s-app=kube-dns
proved "CoreDNS without a ready endpoint is reported"

wait_for 20 is_healthy || { cat "$WORK/health"; fail "the cluster does not settle"; }
renew_node_lease w2 60
expect 1 cluster-verify run --kubeconfig "$WORK/admin.conf" --checks time "$WORK/platform.yaml"
assert_records 'map(select(.status == "fail")) | map([.check, .target]) == [["node-clock", "w2"]]'
proved "a slow node clock is detected from the node's lease"

kill -STOP "$(cat "$API_DIR/kube-apiserver-cp3.pid")"
expect 1 verify --timeout 6s --checks nodes,api
assert_failed_checks api-ready
assert_records 'any(.check == "api-ready" and .target == "cp3" and (.current | contains("no answer in time")))'
proved "a hung API server times out and is reported, and the other checks still run"

control_plane_kill "$API_DIR" kube-apiserver-cp3
# The balancer is round-robin, so three successes in a row mean that it has removed the dead server.
serves() { for _ in 1 2 3; do curl -fsS --max-time 2 --cacert "$API_DIR/pki/ca.crt" https://10.77.0.100:6443/readyz || return 1; done; }
within 20 serves
expect 1 verify
assert_failed_checks api-ready
assert_records 'any(.check == "api-ready" and .target == "cp3" and (.current | contains("connection refused")))'
assert_records 'any(.check == "vip-api" and .status == "pass")'
proved "a dead API server is reported, and the VIP still serves"

end_pid "$(cat "$WORK/haproxy.pid")"
expect 1 verify
assert_failed_checks api-ready vip-api
assert_stderr 'asking cp1 instead'
assert_records 'any(.check == "node-ready" and .status == "pass")'
proved "if the balancer is dead, a control plane is queried directly"

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=other -keyout "$WORK/other.key" -out "$WORK/other.crt" 2>/dev/null
write_kubeconfig https://10.77.0.21:6443
sed -i "s|certificate-authority-data: .*|certificate-authority-data: $(base64 -w0 "$WORK/other.crt")|" "$WORK/admin.conf"
expect 2 verify
assert_stderr 'did not sign it'
proved "a server certificate from another CA is not trusted"

# use_client_cert SUBJECT DAYS: writes a kubeconfig with a client certificate signed by the cluster's CA.
use_client_cert() {
  openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "$1" -keyout "$WORK/user.key" -out "$WORK/user.csr" 2>/dev/null
  openssl x509 -req -in "$WORK/user.csr" -CA "$API_DIR/pki/ca.crt" -CAkey "$API_DIR/pki/ca.key" -CAcreateserial -days "$2" \
    -extfile <(echo extendedKeyUsage=clientAuth) -out "$WORK/user.crt" 2>/dev/null
  write_kubeconfig https://10.77.0.21:6443
  sed -i "s|client-certificate-data: .*|client-certificate-data: $(base64 -w0 "$WORK/user.crt")|; s|client-key-data: .*|client-key-data: $(base64 -w0 "$WORK/user.key")|" "$WORK/admin.conf"
}
use_client_cert /CN=nobody 2
expect 2 verify
assert_stderr 'nodes is forbidden'
use_client_cert /O=system:masters/CN=admin 0
sleep 1.1
expect 2 verify
assert_stderr 'answered 401'
assert_stderr 'expired at'
proved "expired or unauthorized credentials give status 2"

write_kubeconfig https://10.77.0.21:6443
control_plane_kill "$API_DIR" etcd
expect 1 cluster-verify run --kubeconfig "$WORK/admin.conf" "$WORK/platform.yaml"
assert_records 'any(.check == "etcd-reached" and .target == "cp1" and .status == "fail" and (.current | contains("etcd")))'
assert_records 'any(.check == "api-ready" and .target == "cp2" and .status == "fail" and (.current | contains("etcd")))'
proved "without etcd, each API server's failed check names etcd"

control_plane_kill "$API_DIR" kube-apiserver kube-apiserver-cp2
end_pid "$(cat "$WORK/socat.pid")"
expect 3 cluster-verify run --kubeconfig "$WORK/admin.conf" "$WORK/platform.yaml"
assert_stderr 'connection refused'
proved "no reachable API server gives status 3"
