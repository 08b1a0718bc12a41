#!/bin/bash
# cluster-kubeconfig, cluster-bundle and cluster-reset on a real cluster with one control plane.
# Weight: 1
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
uses cluster
cluster_lab small
PLATFORM_FILE=$WORK/platform.yaml

as_ana() { client "$KUBERNETES/bin/kubectl" --kubeconfig "$WORK/ana.conf" "$@"; }
issue() { flow cluster-kubeconfig --user 'Ana Lima' --out "$WORK/ana.conf" "$@" "$PLATFORM_FILE"; }
expect 1 issue plan --role view --namespace default
assert_records 'map(.path) | length == 2 and .[0] == "rolebinding/default/bareplane:Ana Lima:view"'
[ ! -e "$WORK/ana.conf" ] || fail "the plan wrote the file"
expect 2 issue --role viewer
expect 2 issue --group system:masters
expect 2 issue --valid-for 31d
expect 0 issue --role view --namespace default --group oncall --valid-for 90m
[ "$(stat -c %a "$WORK/ana.conf")" = 600 ] || fail "other users can read the kubeconfig"
as_ana auth whoami -o json | jq_check '.status.userInfo | .username == "Ana Lima" and (.groups | index("oncall"))' >/dev/null || fail "another identity"
within 60 as_ana get pods
[ "$(as_ana config view -o 'jsonpath={.contexts[0].context.namespace}')" = default ] || fail "the context has no namespace"
! as_ana get pods --namespace kube-system 2>/dev/null || fail "the role applies to other namespaces"
sed -n 's/.*client-certificate-data: //p' "$WORK/ana.conf" | base64 -d >"$WORK/ana.crt"
! openssl x509 -in "$WORK/ana.crt" -checkend 5401 >/dev/null || fail "the certificate outlives 90 minutes"
expect 0 issue --role view --namespace default
assert_records 'length == 1 and .[0].action == "update"'
cp "$LAB_KUBECONFIG" "$WORK/other.conf"
expect 2 flow cluster-kubeconfig --user ben --out "$WORK/other.conf" "$PLATFORM_FILE"
cmp "$LAB_KUBECONFIG" "$WORK/other.conf" || fail "another kubeconfig was replaced"
proved "a person gets a short-lived kubeconfig with the rights of one role"

access() { flow cluster-kubeconfig "$@" "$PLATFORM_FILE"; }
expect 0 issue --role cluster-admin --accept 'roles.Ana Lima'
expect 1 issue --role view --namespace default
assert_records 'map(select(.check == "other-role").current) == ["clusterrolebinding/bareplane:Ana Lima:cluster-admin"]'
kubectl create clusterrolebinding oncall --clusterrole edit --group oncall >/dev/null
expect 0 access --list
assert_records 'map([.user, .group, .role]) == [["Ana Lima", null, "cluster-admin"], ["Ana Lima", null, "view"], ["Ana Lima", "oncall", "edit"]] and all(.expires_at)'
expect 1 access --withdraw 'Ana Lima' plan
as_ana get nodes >/dev/null || fail "the plan has withdrawn a role"
expect 1 access --withdraw 'Ana Lima'
assert_records 'map(.action // .check) == ["delete", "delete", "access-remains"]'
is_refused() { ! as_ana get pods; }
within 30 is_refused
kubectl delete clusterrolebinding oncall >/dev/null
expect 0 access --withdraw 'Ana Lima'
expect 1 access --withdraw 'ana lima'
expect 0 issue --role view --namespace default
proved "access is listed and withdrawn, and the roles that a user has beside the new one, or keeps, are named"

# collect STATUS: collects a bundle, and unpacks it into $BUNDLE.
BUNDLE=$WORK/bundle
collect() {
  expect "$1" flow cluster-bundle --out "$WORK/bundle.tar.gz" "$PLATFORM_FILE"
  rm -rf "$BUNDLE" && mkdir "$BUNDLE" && tar -xzf "$WORK/bundle.tar.gz" -C "$BUNDLE" --strip-components 1
}
# A program that logs a piece of the CA's key without its PEM header.
hosts exec cp1 sh -c 'systemd-run -q --wait -u bareplane-leak sh -c "echo marker; sed -n 3p /etc/kubernetes/pki/ca.key"'
hosts exec cp1 sh -c 'cd /etc/kubernetes; cat pki/*.key pki/etcd/*.key | grep -E "^[^-]{40}"; sed -n "s/.*key-data: //p" *.conf' >"$WORK/secrets"
collect 0
grep -q marker "$BUNDLE/cp1/journals/bareplane.log" || fail "the journal is missing"
! grep -rlFf "$WORK/secrets" "$BUNDLE" || fail "the bundle holds a key"
grep -q 'w1 *Ready' "$BUNDLE/cp1/api/nodes.txt" || fail "the nodes are missing"
for file in cp1/checks/{etcd-check,cert-expiry,cluster-verify} lb1/checks/{lb-stats,vip-status}; do
  grep -q '^{"record"' "$BUNDLE/$file.ndjson" || fail "$file: $(head -n 1 "$BUNDLE/$file.ndjson")"
done
proved "the bundle has logs, objects and checks, and none of the cluster's keys"

reset() { flow cluster-reset "$@" "$PLATFORM_FILE"; }
proxy_rules() { hosts exec w1 iptables-save | grep -c KUBE- || true; }
hosts exec w1 iptables -A INPUT -p tcp --dport 9 -j DROP
[ "$(proxy_rules)" -gt 0 ] || fail "kube-proxy has no rules"
expect 2 reset
expect 2 reset --select name=cp1
expect 2 reset --destroy production
expect 1 reset plan --select name=w1
assert_records 'any(.path == "/etc/kubernetes") and any(.path == "iptables")'
kubectl get node w1 >/dev/null || fail "the plan removed the node"
hosts exec w1 sh -c 'cp /etc/kubernetes/pki/ca.crt /root/ca.crt && echo other >/etc/kubernetes/pki/ca.crt'
expect 1 reset --select name=w1
assert_records 'length == 1 and .[0].check == "membership"'
hosts exec w1 mv /root/ca.crt /etc/kubernetes/pki/ca.crt
proved "a reset is refused for the last control plane, another cluster's name and another cluster's host"

kubectl delete node w1 >/dev/null
expect 0 flow cluster-up "$PLATFORM_FILE"
kubectl get node w1 >/dev/null || fail "a deleted Node does not come back"
sed '/name: w1/d' "$PLATFORM_FILE" >"$WORK/without.yaml"
expect 1 flow cluster-up "$WORK/without.yaml"
assert_records 'map(.check) == ["host-remains"]'
proved "a Node that was deleted comes back, and a node cannot just leave the document"

expect 0 reset --select name=w1
! kubectl get node w1 2>/dev/null || fail "the node is still registered"
[ "$(proxy_rules) $(hosts exec w1 ctr -n k8s.io tasks list -q | wc -l)" = "0 0" ] || fail "rules or containers remain"
hosts exec w1 iptables -C INPUT -p tcp --dport 9 -j DROP || fail "the host's own rule is gone"
expect 0 reset --select name=w1
[ ! -s "$OUT" ] || fail "the second reset changed something"
expect 0 flow cluster-up "$PLATFORM_FILE"
kubectl get node w1 >/dev/null || fail "the worker did not join again"
proved "a worker is reset, and joins again"

hosts exec cp1 systemctl start bareplane-backup.service
stop_etcd_member cp1
hosts exec w1 systemctl stop ssh
collect 1
assert_records 'any(.record == "finding" and .target == "w1")'
grep -q '^api/readyz.txt' "$BUNDLE/cp1/incomplete.txt" || fail "the missing API is not named"
grep -q . "$BUNDLE"/cp1/files/var/log/pods/kube-system_kube-apiserver*/*/*.log || fail "the API server's log is missing"
hosts exec w1 systemctl start ssh
proved "the bundle works without the API, and names a host that does not answer"

cluster=$(inventory get cluster.name "$PLATFORM_FILE")
old_ca=$(hosts exec cp1 cat /etc/kubernetes/pki/ca.crt)
expect 0 reset --destroy "$cluster"
hosts exec cp1 test ! -e /var/lib/etcd/member || fail "etcd's data remains"
expect 0 reset --destroy "$cluster"
assert_records 'map(.check) == ["backups-remain"]'
expect 0 flow cluster-up "$PLATFORM_FILE"
[ "$(hosts exec lb1 cat /etc/kubernetes/pki/ca.crt)" != "$old_ca" ] || fail "the balancer trusts the old CA"
! as_ana get pods 2>/dev/null || fail "the old cluster's certificate still works"
proved "a broken cluster is destroyed, and the same hosts become a new one"
