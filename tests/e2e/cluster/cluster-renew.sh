#!/bin/bash
# cluster-renew restarts pods that were renewed by hand, brings back a cluster whose certificates have all expired, and
# renews the kubelets' certificates.
# Weight: 1
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
uses cluster recovery
cluster_lab small
renew() { flow cluster-renew "$@" "$WORK/platform.yaml"; }
scan() { hosts exec cp1 /opt/bareplane/cert-expiry scan; }
changed_paths() { jq -r --arg host "$1" 'select(.record == "change" and .host == $host).path' "$OUT" | sed 's|.*/||' | LC_ALL=C sort -u | xargs; }

expect 0 scan
expect 0 renew --within 30d
assert_records 'length == 0'
expect 2 renew --within '30d; true'
proved "nothing is due on a new cluster"

read -r etcd _ controller scheduler < <(pod_pids cp1)
hosts exec cp1 kubeadm certs renew scheduler.conf >/dev/null
expect 1 scan
assert_records 'map(select(.record == "finding")) | length == 1 and .[0].check == "not-restarted" and (.[0].why | test("kube-scheduler"))'
expect 1 renew --within 30d plan --allow-downtime
expect 1 renew --within 30d
[ "$(pod_pids cp1 | cut -d' ' -f4)" = "$scheduler" ] || fail "a plan or a refused run restarted the scheduler"
expect 0 renew --within 30d --allow-downtime
[ "$(changed_paths cp1)" = kube-scheduler.yaml ] || fail "changed: $(changed_paths cp1)"
read -r etcd_now _ controller_now scheduler_now < <(pod_pids cp1)
[[ $etcd_now == "$etcd" && $controller_now == "$controller" && $scheduler_now != "$scheduler" ]] || fail "restarted: $(pod_pids cp1)"
expect 0 scan
proved "after a renewal by hand, cert-expiry names the one pod that is outdated, and cluster-renew restarts it"

# Each kubelet's client certificate expires too. The worker's kubelet.conf embeds it, as old releases of kubeadm wrote it.
reissue cp1 1s
for node in cp1 w1; do
  hosts exec cp1 kubeadm kubeconfig user --org system:nodes --client-name "system:node:$node" --validity-period 1s \
    --config /root/short.yaml 2>/dev/null | sed "s|server: .*|server: https://$LAB_VIP:6443|" >"$WORK/$node.conf"
  sed -n 's/^ *client-\(certificate\|key\)-data: //p' "$WORK/$node.conf" | base64 -d |
    hosts exec "$node" sh -c 'cat >/var/lib/kubelet/pki/kubelet-client-current.pem'
done
hosts exec w1 sh -c 'cat >/etc/kubernetes/kubelet.conf && systemctl restart kubelet' <"$WORK/w1.conf"
hosts reboot cp1
! kubectl --request-timeout 3s get nodes >/dev/null 2>&1 || fail "the cluster works with expired certificates"
expect 1 renew --within 30d plan
assert_records 'any(.check == "kubelet-locked-out" and .host == "w1") and any(.path == "/etc/kubernetes/pki/etcd/peer.crt")'
since=$(date +%s)
expect 0 renew --within 30d --allow-downtime
! grep -q 'PRIVATE KEY' "$OUT" "$ERR" || fail "a key was printed"
for port in 6443 2379 2380; do is_served_for cp1 $port 300 || fail "port $port has an old certificate"; done
hosts exec cp1 cat /etc/kubernetes/pki/apiserver.crt | openssl x509 -noout -text | grep -q prime256v1 || fail "the key algorithm changed"
hosts exec w1 grep -q 'client-certificate: /var/lib/kubelet/pki/kubelet-client-current.pem' /etc/kubernetes/kubelet.conf || fail "w1 embeds a certificate"
for node in cp1 w1; do within 60 has_new_lease $node "$since"; done
assert_deployment_runs after-expiry
expect 0 renew --within 30d
assert_records 'length == 0'
proved "a cluster whose certificates have all expired works again, with both kubelets; a second run changes nothing"

expect 2 hosts exec cp1 /opt/bareplane/kubeadm-renew issue --for w1 --node-name cp1 --host cp1 - <"$WORK/platform.yaml"
[ ! -s "$OUT" ] || fail "a worker got the identity of another node"
hosts exec cp1 mv /etc/kubernetes/pki/ca.key /root
before=$(cluster_fingerprint)
expect 1 renew --allow-downtime
assert_records 'any(.check == "external-ca" and .target == "/etc/kubernetes/pki/apiserver.crt")'
[ "$(cluster_fingerprint)" = "$before" ] || fail "a refused run changed the cluster"
hosts exec cp1 mv /root/ca.key /etc/kubernetes/pki
proved "without the CA's key the run is refused before any change"

serving=$(hosts exec w1 cat /var/lib/kubelet/pki/kubelet.crt)
expect 0 renew --allow-downtime
[ "$(changed_paths cp1 | wc -w)" = 17 ] || fail "expected 11 certificates, 4 pods, the kubelet and its certificate: $(changed_paths cp1)"
[ "$(hosts exec w1 cat /var/lib/kubelet/pki/kubelet.crt)" != "$serving" ] || fail "the worker's serving certificate is the old one"
within 60 is_served_for w1 10250 300
expect 0 scan
proved "without --within everything is renewed, also the kubelets' serving certificates"
