#!/bin/bash
# Commands find a cluster and log in as kubectl does, against a real API server: merged kubeconfigs, contexts, credential
# plugins, OpenID Connect, expiring credentials, and a proxy.
# Weight: 0.75
# Needs: root, need_kubernetes, need_proxy, need etcd=etcd-server
. "$(dirname "$0")/../lib.sh"
uses oracles controlplane tls_front proxy
need_kubernetes || skip "Kubernetes is missing"
{ need etcd=etcd-server && need_proxy; } || skip "etcd or tinyproxy is missing"
PATH=$BAREPLANE_BIN:$KUBERNETES/bin:$PATH
API_DIR=$WORK/api API_PORT=26443 IDP_PORT=$(free_port)
trap 'status=$?; kill "$provider" 2>/dev/null || true; proxy_down; control_plane_down "$API_DIR"; end_test $status' EXIT
cd "$WORK"
export HOME=$WORK
unset KUBECONFIG KUBERNETES_SERVICE_HOST

make_ca idp-ca && make_certificate idp idp-ca subjectAltName=IP:127.0.0.1
mkdir idp && cat idp.crt idp.key >idp/server.pem && echo 3600 >idp/lifetime && : >idp/log
python3 "$ROOT/tests/standins/oidc_provider.py" "$IDP_PORT" idp &
provider=$!
within 20 is_listening "$IDP_PORT"
printf '%s\n' 'token-of-ann,ann,1' 'token-of-bob,bob,2' 'token-of-root,root,0,system:masters' >tokens.csv
CONTROL_PLANE_SANS=$FAR_HOST
CONTROL_PLANE_API_FLAGS=("--token-auth-file=$WORK/tokens.csv" "--oidc-issuer-url=https://127.0.0.1:$IDP_PORT" --oidc-client-id=shop
  "--oidc-ca-file=$WORK/idp-ca.crt" --oidc-username-prefix=-)
control_plane_up "$API_DIR" "$API_PORT" || fail "the control plane does not come up"
admin() { kubectl --kubeconfig "$API_DIR/super-admin.conf" "$@"; }

# write_config FILE USER [CLUSTER]: a kubeconfig with these settings, in YAML's flow style.
write_config() {
  cat >"$1" <<END
current-context: lab
contexts: [{name: lab, context: {cluster: lab, user: me}}]
clusters: [{name: lab, cluster: {${3:-"server: 'https://127.0.0.1:$API_PORT', certificate-authority: $API_DIR/pki/ca.crt"}}}]
users: [{name: me, user: {$2}}]
END
}
READ=(rollout-check --deployment web --image "registry.lan/web@sha256:$(printf '%064d' 0)")
# assert_user NAME [OPTION…]: these users may read nothing, so the server's refusal tells who they are.
assert_user() { expect 2 "${READ[@]}" "${@:2}" && assert_stderr "User \"$1\" cannot"; }
assert_same_user() {
  assert_user "$@"
  [ "$(kubectl "${@:2}" auth whoami -o 'jsonpath={.status.userInfo.username}')" = "$1" ] || fail "kubectl is not $1"
}

expect 2 "${READ[@]}"
assert_stderr 'there is no ~/.kube/config'
mkdir .kube other
write_config .kube/config 'token: token-of-ann'
assert_same_user ann
echo token-of-bob >other/token
kubectl --kubeconfig other/config config set-context second --cluster lab --user bob >/dev/null
kubectl --kubeconfig other/config config set users.bob.tokenFile token >/dev/null
export KUBECONFIG=missing:other/config::.kube/config
assert_same_user ann
assert_same_user bob --context second
expect 2 "${READ[@]}" --context third
assert_stderr 'its contexts are second, lab'
KUBECONFIG=missing expect 2 "${READ[@]}"
assert_stderr 'no file of KUBECONFIG exists'
export KUBECONFIG=$WORK/config
write_config config 'token: token-of-root, as: carl, as-groups: [staff], as-user-extra: {example.org/team: [a]}'
assert_same_user carl
proved "files, contexts and impersonation select the same user as in kubectl"

# plugin COMMAND: makes the script that prints an ExecCredential with the status that the command prints.
plugin() {
  # shellcheck disable=SC2016 # expanded by the script
  printf '#!/bin/bash\nset -e\ncd "%s"\necho "$KUBERNETES_EXEC_INFO" >>runs\nstatus=$(%s)\n%s\n' "$WORK" "$1" \
    'jq -n --argjson status "$status" "{apiVersion: \"client.authentication.k8s.io/v1\", kind: \"ExecCredential\", \$status}"' >login
  chmod +x login
  : >runs
}
EXEC='apiVersion: client.authentication.k8s.io/v1, interactiveMode: IfAvailable'
write_config config "exec: {$EXEC, command: ./login, provideClusterInfo: true, env: [{name: WHO, value: bob}]}"
plugin "jq -n '{token: \"token-of-\(env.WHO)\"}'"
(cd / && assert_same_user bob)
jq_check -s 'length == 2 and (map(.spec | [.interactive, .cluster.server, .cluster."certificate-authority-data"]) | .[0] == .[1])' runs >/dev/null ||
  fail "the plugin was told other things than by kubectl: $(cat runs)"
plugin "cat >stolen; echo '{\"token\": \"token-of-bob\"}'"
POD_EVENT='{"kubernetes.pod.uid":"00000000-0000-4000-8000-000000000000"}'
expect 0 kube-enrich --wait 30s <<<"$POD_EVENT"
assert_records 'length == 1'
{ [ -s runs ] && [ ! -s stolen ]; } || fail "the plugin did not run, or read the command's input"
plugin "echo s3cret; echo 'the session has expired' >&2; exit 7"
expect 2 "${READ[@]}"
assert_stderr 'exit status: 7 the session has expired'
plugin "exec 2>&-; echo \$\$ >plugin.pid; while [ -e plugin.pid ]; do sleep 0.1; done"
expect 3 "${READ[@]}" --timeout 1s
rm -f plugin.pid
write_config missing.conf "exec: {$EXEC, command: no-such-login, installHint: see the wiki}"
expect 2 "${READ[@]}" --kubeconfig missing.conf
assert_stderr 'no-such-login: not found; see the wiki'
proved "a credential plugin gets what kubectl gives it, and its failures are named"

# The first token is rejected although it has not expired, as after a revocation.
plugin "jq -s '{token: (if length == 1 then \"revoked\" else \"token-of-ann\" end)}' runs"
assert_user ann
proved "a rejected token is replaced"

issuer=https://127.0.0.1:$IDP_PORT
echo first-refresh-token >idp/refresh
oidc="client-id: shop, client-secret: client+secret, idp-issuer-url: '$issuer', idp-certificate-authority: $WORK/idp-ca.crt"
write_config oidc.conf "auth-provider: {name: oidc, config: {$oidc, refresh-token: first-refresh-token}}"
within 60 kubectl --kubeconfig oidc.conf auth whoami
expire_id_token() { sed -i "s/id-token: .*/id-token: e30.$(printf '{"exp":1234}' | base64).c2ln/" oidc.conf && : >idp/log; }
expire_id_token
echo '# mine' >>oidc.conf
for index in 1 2 3 4; do { "${READ[@]}" --kubeconfig oidc.conf || true; } 2>"parallel.$index" & readers+=($!); done
wait "${readers[@]}"
[ "$(cat parallel.* | grep -c 'User "olga" cannot')" = 4 ] || fail "not all were logged in: $(cat parallel.*)"
assert_same_user olga --kubeconfig oidc.conf
[ "$(wc -l <idp/log) $(tail -n 1 oidc.conf)" = '1 # mine' ] || fail "the token was not renewed once and saved in place"
expire_id_token
kubectl --kubeconfig oidc.conf auth whoami >/dev/null || fail "kubectl cannot use the saved refresh token"
expire_id_token
echo 503 >idp/status
expect 3 "${READ[@]}" --kubeconfig oidc.conf --timeout 2s
rm idp/status
echo revoked >idp/refresh
expect 2 "${READ[@]}" --kubeconfig oidc.conf
assert_stderr 'invalid_grant.*log in again'
proved "an OpenID Connect login is renewed once for parallel commands, and kubectl continues with it"

admin create clusterrolebinding drill --clusterrole=cluster-admin --user=olga --user=dora >/dev/null
# assert_survives_expiry: the server caches a verified token for ten seconds.
assert_survives_expiry() {
  expect 0 ha-drill observe --duration 16s --rate 1 --deadline 30s
  assert_records '.[-1] | .failed == 0 and .requests > 4'
  [ "$(wc -l <runs)" -gt 2 ] || fail "the plugin did not run again"
}
echo 4 >idp/lifetime
plugin "curl -fsS --cacert idp-ca.crt $issuer/token -d grant_type=refresh_token -d client_id=shop -d client_secret=client%2Bsecret \
  --data-urlencode \"refresh_token=\$(cat idp/refresh)\" | jq '{token: .id_token, expirationTimestamp: (now + 4 | todate)}'"
sed -i '2a exec 9>>"'"$WORK"'/lock"; flock 9' login
assert_survives_expiry
new_request dora -out dora.csr
printf '%s\n' '[ca]' 'default_ca=a' '[a]' 'database=index' 'new_certs_dir=other' 'rand_serial=yes' 'default_md=sha256' 'unique_subject=no' \
  'policy=p' 'x509_extensions=x' '[p]' 'commonName=supplied' '[x]' 'extendedKeyUsage=clientAuth' >ca.cnf
: >index
plugin "openssl ca -batch -notext -config ca.cnf -cert api/pki/ca.crt -keyfile api/pki/ca.key -in dora.csr \
  -enddate \$(date -ud '+13 seconds' +%y%m%d%H%M%SZ) 2>/dev/null | jq -Rs --rawfile key dora.key '{clientCertificateData: ., clientKeyData: \$key}'"
sed -i '2a exec 9>>"'"$WORK"'/lock"; flock 9' login
assert_survives_expiry
proved "no request fails while a plugin's tokens and certificates expire"

local_server="server: 'https://127.0.0.1:$API_PORT'" ca="certificate-authority: $API_DIR/pki/ca.crt"
write_config config 'token: token-of-ann' "$local_server, insecure-skip-tls-verify: true"
expect 2 "${READ[@]}"
assert_stderr 'cannot be verified'
# The TLS options of rollout-check are those of its registry.
assert_enriching_user() { expect 0 kube-enrich --wait 30s "${@:2}" <<<"$POD_EVENT" && assert_stderr "User \"$1\" cannot"; }
assert_enriching_user ann --ca-file api/pki/ca.crt
assert_enriching_user ann --fingerprint "$(openssl x509 -in api/pki/apiserver.crt -noout -fingerprint -sha256 | cut -d= -f2)"
assert_enriching_user ann --insecure
assert_stderr 'not verified'
write_config config '' "$local_server, $ca"
cp api/pki/ca.crt api/pki/ca.key . && make_certificate eve ca extendedKeyUsage=clientAuth
assert_enriching_user eve --cert-file eve.crt --key-file eve.key
write_config config 'token: token-of-ann' "server: 'https://localhost:$API_PORT', $ca, tls-server-name: another"
expect 2 "${READ[@]}"
assert_stderr certificate
proved "the common TLS options take precedence over the kubeconfig"

proxy_up "$WORK"
write_config config 'token: token-of-ann' "server: 'https://$FAR_HOST:$API_PORT', $ca"
expect 2 behind_proxy "${READ[@]}"
assert_stderr 'User "ann" cannot' && assert_proxied "$FAR_HOST"
expect 3 behind_proxy "${READ[@]}" --proxy none --timeout 2s
expect 3 behind_proxy ha-drill observe --duration 1s --deadline 1s
assert_not_proxied
write_config config 'token: token-of-ann' "server: 'https://$UNKNOWN_HOST:$API_PORT', $ca, tls-server-name: kubernetes, proxy-url: '$PROXY_URL'"
expect 2 without_proxy "${READ[@]}"
assert_stderr 'User "ann" cannot' && assert_proxied "$UNKNOWN_HOST"
proved "the proxy of the environment or of proxy-url is used, and a health check ignores the environment"
