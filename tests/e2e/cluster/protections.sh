#!/bin/bash
# A running cluster adopts the firewall, hardening and verified kubelets. A change that cuts a host off is undone.
# Weight: 2
# Needs: root, need_cluster_hosts, need socat=socat
# shellcheck disable=SC2016 # for jq and the hosts' shells
. "$(dirname "$0")/../lib.sh"
uses cluster settings application
cluster_lab small+
cd "$WORK"
up() { flow cluster-up "$1" --part "$2" "${@:3}" "$WORK/platform.yaml"; }
set_section() { sed -i "/^${1%%:*}:/d" platform.yaml && echo "$1" >>platform.yaml; }
connects() { client timeout 2 bash -c ': </dev/tcp/$0/$1' "$(host_address "$1")" "$2"; }
has_firewall() { hosts exec "$1" nft list table inet bareplane_host &>/dev/null; }
deploy_application
hosts exec w1 systemd-run --quiet socat TCP-LISTEN:9100,fork /dev/null
hosts exec w1 sh -c 'printf "Port 22\nPort 2222\n" >/etc/ssh/sshd_config.d/ports.conf && systemctl restart ssh'
cp "$LAB_SSH_CONFIG" ssh_config

set_section 'firewall: {}'
expect 1 up plan nodes
assert_records 'any(.check == "closed-port" and .host == "w1" and .status == "fail" and .current == "9100/tcp")'
expect 1 up apply nodes
! has_firewall w1 || fail "the firewall has closed a port in use"
set_section 'accept: [ports.9100/tcp, ports.2222/tcp]'
printf 'Host w1 %s\n  ProxyCommand socat - TCP:%%h:2222\n' "$(host_address w1)" | cat - ssh_config >"$LAB_SSH_CONFIG"
expect 1 up apply nodes
assert_records 'any(.check == "lockout") and all(.host == "w1")'
connects w1 2222 || fail "the operator stays locked out"
cp ssh_config "$LAB_SSH_CONFIG"
proved "the plan names the ports that close, and a lockout is undone before it reaches a second host"

hosts exec w1 /opt/bareplane/node-step --document - firewall apply --confirm-within 15s <platform.yaml
! connects w1 2222 || fail "the firewall is open"
within 60 connects w1 2222
proved "without a confirmation, the host goes back by itself"

# The operator's agent offers five other keys first, which no file on the host shows.
for index in 1 2 3 4 5; do ssh-keygen -q -t ed25519 -N '' -f other$index && echo "IdentityFile $WORK/other$index"; done | cat - ssh_config >"$LAB_SSH_CONFIG"
set_section 'hardening: {}'
expect 1 up apply hardening
assert_records 'any(.check == "lockout") and all(.host == "w1")'
client ssh -F "$LAB_SSH_CONFIG" w1 true || fail "the operator stays locked out"
proved "hardening that refuses the operator's login is undone"

set_section 'hardening: {skip: [sshd-tries]}'
set_section 'firewall: {open: [{port: 2379/tcp}]}' # for the observer of the quorum
expect 0 observed up apply nodes,hardening
assert_no_failed_request
{ ! connects w1 9100 && ! connects cp1 2380; } || fail "a port is open"
hosts exec lb1 sshd -T | grep -x 'passwordauthentication no' || fail "sshd accepts passwords"
proved "the firewall and the hardening fail no request: $(observation_text)"

tracked() { hosts exec lb1 cat /proc/sys/net/netfilter/nf_conntrack_count; }
before=$(tracked)
client curl -fsS --noproxy '*' -H 'Connection: close' "http://$LAB_VIP/?[1-500]" >/dev/null
added=$(($(tracked) - before))
[ $added -lt 50 ] || fail "500 connections through haproxy leave $added entries in the conntrack table"
set_section "firewall: {open: [{port: 9000-9200/tcp}, {port: 9100/tcp}, {port: 6443/tcp, allow: [10.99.0.0/16]}]}"
sed -i 's|node_cidrs: .*|node_cidrs: [10.79.3.0/25]|' platform.yaml
expect 2 up apply nodes
assert_stderr '9100/tcp has no effect beside firewall.open.0.'
expect 0 up apply nodes --accept firewall.open.1
connects w1 9100 || fail "a port of the range is closed"
{ ! connects lb1 6443 && ! connects cp1 6443; } || fail "the API is open to all"
set_section 'firewall: {open: [{port: 2379/tcp}]}'
expect 0 up apply nodes
proved "500 connections leave $added entries in the balancer's conntrack table; a range opens, and the API can be limited"

add_cluster_setting 'kubelet_certificates: verified'
sed -i "s|node_port: 30080|&, allow: [10.99.0.0/16]|" platform.yaml
expect 0 up apply nodes,reconfigure,hardening --allow-downtime
{ ! connects w1 30080 && is_application_balanced; } || fail "the node port of a limited listener is not limited to the balancers"
has_flag cp1 kube-apiserver --kubelet-certificate-authority=/etc/kubernetes/pki/ca.crt || fail "the API server does not verify"
kubelet_responds() { kubectl get --raw "/api/v1/nodes/$1/proxy/healthz"; }
for name in cp1 w1 w2; do expect 0 kubelet_responds $name; done
expect 0 up plan nodes,reconfigure,hardening
proved "the API server verifies each kubelet, and the next plan is empty"

# request NAME NODE ALTERNATIVE-NAMES
request() {
  openssl req -new -newkey ed25519 -nodes -keyout /dev/null -subj "/O=system:nodes/CN=system:node:$2" -addext "subjectAltName=$3" |
    jq -Rs --arg name "$1" '{apiVersion: "certificates.k8s.io/v1", kind: "CertificateSigningRequest", metadata: {$name},
      spec: {request: @base64, signerName: "kubernetes.io/kubelet-serving", usages: ["digital signature", "server auth"]}}' |
    kubectl create --as "system:node:$2" --as-group system:nodes -f -
}
request stranger w9 DNS:w9
request foreign w1 "DNS:w1,IP:$LAB_VIP"
request own w1 "DNS:w1,IP:$(host_address w1)"
expect 0 kubectl wait --timeout 1m --for condition=Approved csr/own
expect 0 kubectl get csr stranger foreign -o json
assert_records '.[0].items | all(.status == {})'
proved "the requests of a stranger, and for a foreign address, stay pending"

hosts exec w2 sh -c 'rm /var/lib/kubelet/pki/kubelet-server-*'
sed 's/^firewall:.*/firewall: off/' platform.yaml | hosts exec w2 /opt/bareplane/node-step --document - firewall apply
! has_firewall w2 || fail "the firewall was not removed"
hosts reboot w2
within 60 has_firewall w2
within 120 kubelet_responds w2
hosts reboot lb1
has_firewall lb1 || fail "the firewall does not survive a reboot"
proved "a boot undoes an unconfirmed change, and a kubelet gets its next certificate without a run"

hosts exec w1 nft delete table inet bareplane_host
expect 1 client bareplane status --ssh-config "$LAB_SSH_CONFIG" --commands /opt/bareplane --timeout 30s platform.yaml
assert_records 'map(select(.check == "firewall").target) == ["w1"]'
set_section 'firewall: off'
set_section 'accept: [load_balancing.listeners.0.allow]'
expect 1 up apply nodes
expect 0 up apply nodes --accept firewall
connects cp1 2380 || fail "the firewall stays although it is off"
proved "the status names a firewall that is gone, and the firewall leaves only when the run names it"
