#!/bin/bash
# cluster-up rolls audit logging, OIDC, a certificate name and the settings of the kubelet and kube-proxy out to a running
# cluster, and takes them back. Each is checked by its effect.
# Weight: 1
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
uses cluster settings
cluster_lab small
cd "$WORK"
cp platform.yaml original.yaml
up() { flow cluster-up --allow-downtime --part reconfigure "$@" platform.yaml; }

add_cluster_setting 'max_pods: 70'
before=$(cluster_fingerprint)
sed -i 's/^network:/&\n  dns_domain: other.local/' platform.yaml
expect 1 flow cluster-up --allow-downtime platform.yaml
assert_records 'any(.severity == "critical" and .want == "other.local")'
[ "$(cluster_fingerprint)" = "$before" ] || fail "a refused change has changed a host"
sed -i /dns_domain/d platform.yaml
proved "another DNS domain is refused before any host changes"

# The issuer is a directory of two files, served on the operator's address in the lab.
ISSUER=https://10.79.3.254:8443
base64url() { basenc --base64url -w0 | tr -d =; }
mkdir -p issuer/.well-known
openssl req -x509 -newkey rsa:2048 -nodes -keyout issuer.key -out issuer.crt -subj /CN=issuer -addext subjectAltName=IP:10.79.3.254 2>/dev/null
modulus=$(openssl rsa -in issuer.key -noout -modulus | cut -d= -f2 | basenc --base16 -d | base64url)
jq -n --arg n "$modulus" '{keys: [{kty: "RSA", alg: "RS256", use: "sig", $n, e: "AQAB"}]}' >issuer/keys
jq -n --arg issuer $ISSUER '{$issuer, jwks_uri: "\($issuer)/keys"}' >issuer/.well-known/openid-configuration
serve_issuer() { cd issuer && client openssl s_server -quiet -WWW -accept 10.79.3.254:8443 -cert ../issuer.crt -key ../issuer.key; }
job serve_issuer >issuer.log 2>&1
issuer_job=$JOB
# whoami AUDIENCE: prints the user and groups that the API server finds in a token for this client.
whoami() {
  local token
  token=$(printf '{"alg":"RS256"}' | base64url).$(jq -ncj --arg iss $ISSUER --arg aud "$1" \
    '{$iss, $aud, sub: "ada", groups: ["ops"], exp: (now + 600 | floor)}' | base64url)
  token+=.$(printf %s "$token" | openssl dgst -sha256 -sign issuer.key | base64url)
  client "$KUBERNETES/bin/kubectl" --kubeconfig /dev/null --server "https://$LAB_VIP:6443" --certificate-authority "$CLUSTER_STATE/ca.crt" \
    --token "$token" auth whoami -o 'jsonpath={.status.userInfo.username} {.status.userInfo.groups[0]}' 2>/dev/null
}
is_token_accepted() { [ "$(whoami kubernetes)" = "sso:ada sso:ops" ]; }
serves_name() { client curl -fs --noproxy '*' --cacert "$CLUSTER_STATE/ca.crt" --resolve "api.example:6443:$LAB_VIP" https://api.example:6443/livez >/dev/null; }
node_is() { [ "$(kubectl get node w1 -o 'jsonpath={.status.capacity.pods} {.metadata.labels.rack}')" = "$1" ]; }
proxy_listens() { client curl -fs --noproxy '*' --max-time 5 http://10.79.3.31:10249/proxyMode >/dev/null; }

add_cluster_setting 'audit: {level: request}'
add_cluster_setting "oidc: {issuer_url: \"$ISSUER\", client_id: kubernetes, ca: $(jq -Rs . issuer.crt), username_prefix: \"sso:\", groups_claim: groups, groups_prefix: \"sso:\"}"
add_cluster_setting 'api_server: {extra_names: [api.example]}'
add_cluster_setting 'kubelet: {flags: {node-labels: rack=r7}}'
printf '%s\n' 'apiVersion: kubeproxy.config.k8s.io/v1alpha1' 'kind: KubeProxyConfiguration' 'metricsBindAddress: 0.0.0.0:10249' >proxy.yaml
{ ! serves_name && ! proxy_listens; } || fail "the settings are in effect before the change"
kubectl -n kube-system get configmap kubeadm-config -o json | jq '.data[] |= sub("certSANs:"; "certSANs:\n  - by-hand.test")' | kubectl replace -f -
expect 1 up plan --extra proxy.yaml
assert_records 'any(.check == "kubeadm-config" and (.why | contains("by-hand.test")))'
kubectl -n kube-system get configmap kubeadm-config -o json | jq '.data[] |= sub("\n  - by-hand.test"; "")' | kubectl replace -f -
expect 1 up plan --extra proxy.yaml
assert_records 'all(.record | IN("change", "change-summary")) and any(.host == "w1" and .diff == "-maxPods: 110\n+maxPods: 70\n") and any(.target == "daemonset/kube-proxy")'
[ "$(cluster_fingerprint)" = "$before" ] || fail "the plan has changed a host"
etcd=$(process_id cp1 etcd)
expect 0 up --extra proxy.yaml
[ "$(process_id cp1 etcd)" = "$etcd" ] || fail "etcd was restarted"
assert_records 'all(.step != "kube-scheduler" and .step != "kube-controller-manager")'
within 60 serves_name
create_secret audited
within 60 hosts exec cp1 grep -q '"verb":"create".*"name":"audited"' /var/log/kubernetes/audit/audit.log
! hosts exec cp1 grep -q "$(printf audited-in-clear | base64)" /var/log/kubernetes/audit/audit.log || fail "the audit log has a Secret's value"
within 60 is_token_accepted
! whoami other-client || fail "a token for another client is accepted"
within 60 node_is "70 r7"
within 60 proxy_listens
[[ $(uploaded kubeadm-config) == *api.example*audit-policy-file* && $(uploaded kubelet-config) == *"maxPods: 70"* ]] || fail "the settings are not uploaded"
expect 0 up --extra proxy.yaml
assert_records 'length == 0'
proved "a request is audited, a token accepted and the name served; kubelets and kube-proxy follow; a second run changes nothing"

cp original.yaml platform.yaml
expect 0 up --accept cluster.audit
within 60 node_is "110 "
{ ! serves_name && ! is_token_accepted && ! proxy_listens; } || fail "a removed setting is still in effect"
hosts exec cp1 test ! -e /etc/kubernetes/audit/policy.yaml || fail "the audit policy is left"
[[ $(uploaded kubeadm-config) != *api.example* && $(uploaded kubeadm-config) != *audit* ]] || fail "removed settings are still uploaded"
expect 0 up plan
end_job "$issuer_job"
proved "removed settings are taken back"
