#!/bin/bash
# cluster-verify sends traffic through a real pod network, names the nodes between which it fails, and leaves nothing.
# Weight: 1
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
uses cluster
cluster_lab small+
cd "$WORK"
traffic() { client cluster-verify run --kubeconfig "$LAB_KUBECONFIG" --checks traffic platform.yaml; }
objects() { kubectl -n kube-system get jobs,daemonsets,services,pods -o name | grep bareplane-verify; }
has_no_objects() { ! objects; }
# assert_failures CHECK JSON: the check fails for these targets, with these texts.
assert_failures() { assert_records "map(select(.check == \"$1\" and .status == \"fail\") | {(.target): .current}) | add == $2"; }

kubectl expose -n kube-system deployment coredns --name served --type NodePort --port 53 \
  --overrides '{"spec": {"ports": [{"port": 53, "nodePort": 30080}]}}' >/dev/null
expect 0 traffic
assert_records 'all(.status == "pass") and (group_by(.check) | map({(.[0].check | rtrimstr("-traffic")): length}) | add) ==
  {pod: 3, service: 3, dns: 3, balancer: 3, listener: 1}'
has_no_objects || fail "objects are left"
proved "pods reach each other, a Service, DNS and the balancers, and are removed"

cut_pod_network w2
expect 1 flow cluster-up --part verify platform.yaml
assert_failures pod-traffic '{cp1: "no response from w2", w1: "no response from w2", w2: "no response from cp1, w1"}'
mend_pod_network w2
proved "with a node's pods cut off, cluster-up fails and names the pairs"

cut_pod_network w1 'meta length > 1400'
hosts exec lb1 iptables -A INPUT -p tcp --dport 80 -j REJECT
expect 1 traffic
assert_failures pod-traffic '{w1: "only small packets arrive from cp1, w2"}'
assert_records 'any(.check == "listener-traffic" and .status == "fail")'
hosts exec lb1 iptables -F INPUT
mend_pod_network w1
proved "a path that drops full-size packets is named, and so is a blocked listener"

job traffic
has_pods() { objects | grep ^pod/; }
within 60 has_pods
kill -KILL -- "-$JOB"
kubectl -n kube-system patch "$(objects | grep ^job)" --patch '{"spec": {"activeDeadlineSeconds": 1}}' >/dev/null
within 90 has_no_objects
proved "after kill -9, the cluster removes everything at the job's deadline"

add_cluster_setting 'image_repository: 127.0.0.1:1/none'
expect 1 flow cluster-up --part verify platform.yaml
assert_records 'any(.check == "traffic-not-checked" and .status == "unknown")'
assert_stderr 'traffic is not checked from cp1, w1, w2: 127.0.0.1:1/none/busybox:.* cannot be pulled'
proved "a site without the image does not pass, and gets a message that names it"
