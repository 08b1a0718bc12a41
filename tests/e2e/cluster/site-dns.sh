#!/bin/bash
# Pods resolve names through the forwarders and zones of network.dns, and edits by hand of the Corefile stay.
# Weight: 1
# Needs: root, need_cluster_hosts, need dnsmasq=dnsmasq-base
# shellcheck disable=SC2016 # for jq
. "$(dirname "$0")/../lib.sh"
uses cluster guide-steps
need dnsmasq=dnsmasq-base || skip "dnsmasq is missing"
cluster_lab small
cd "$WORK"
up() { flow cluster-up --part network "$@" platform.yaml; }
corefile() { kubectl -n kube-system get configmap coredns -o 'jsonpath={.data.Corefile}'; }
resolves() { [ "$(kubectl exec client -- nslookup -type=a "$1." 2>/dev/null | sed -n '/^Name/,$s/^Address: //p')" = "$2" ]; }

# Each server gives every name an address of its own.
for port in 51 52 53; do
  job client dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --bind-interfaces --listen-address 10.79.3.254 \
    --port $port --address "/#/192.0.2.$port" 2>/dev/null
done
kubectl run client --image "$BUSYBOX_IMAGE" --command -- sleep 100000 >/dev/null
kubectl wait --for condition=Ready --timeout 3m pod/client >/dev/null
by_hand=$(corefile)$'\nlegacy.lan:53 {\n    forward . 10.79.3.254:51\n}\n'
kubectl -n kube-system patch configmap coredns --patch "$(jq -n --arg Corefile "$by_hand" '{data: {$Corefile}}')" >/dev/null

edit_document '.network.dns = {forwarders: ["10.79.3.254:59"]}'
expect 1 up apply
assert_records 'any(.check == "dns-server")'
[ "$(corefile)" = "${by_hand%$'\n'}" ] || fail "a server that does not answer was set up"
proved "forwarders of which none answers are refused"

edit_document '.network.dns = {forwarders: ["10.79.3.254"], zones: {"Corp.Example.": ["10.79.3.254:52"]}}'
expect 1 up plan
assert_records 'any(.diff // "" | contains("+corp.example:53 {"))'
expect 0 up apply
{ resolves www.example 192.0.2.53 && resolves git.corp.example 192.0.2.52 && resolves old.legacy.lan 192.0.2.51; } || fail "a name has the wrong server"
resolves kubernetes.default.svc.cluster.local 10.96.0.1 || fail "the cluster's own names are gone"
expect 0 up plan
proved "each zone has its servers as soon as the run ends, and a second plan is empty"

settled=$(corefile)
kubectl -n kube-system get configmap coredns -o json | jq '{data: {Corefile: (.data.Corefile | sub("10.79.3.254:52"; "10.79.3.254:51"))}}' >edit.json
kubectl -n kube-system patch configmap coredns --patch-file edit.json >/dev/null
expect 1 up plan
expect 0 up apply
hosts exec cp1 kubeadm upgrade apply phase addon coredns "v$KUBERNETES_VERSION" >"$OUT" 2>"$ERR" || fail "kubeadm does not upgrade CoreDNS"
[ "$(corefile)" = "$settled" ] || fail "kubeadm has changed the Corefile: $(corefile)"
proved "an edit of a managed zone is repaired, and kubeadm's upgrade keeps the file"

edit_document 'del(.network.dns)'
expect 0 up apply
[ "$(corefile)" = "${by_hand%$'\n'}" ] || fail "the Corefile is not the former one: $(corefile)"
proved "without the keys, the Corefile is as it was"
