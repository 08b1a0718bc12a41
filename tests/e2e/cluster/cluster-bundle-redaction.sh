#!/bin/bash
# The filter of cluster-bundle removes secrets in the forms that a node's files and logs have, and keeps other text.
# Weight: 0.25
# Suite: smoke
. "$(dirname "$0")/../lib.sh"
diagnostics() { bash "$ROOT/tools/cluster/cluster-flow/src/flows/collect-diagnostics.sh" "$@"; }
redact() { diagnostics redact; }

openssl genpkey -algorithm ec -pkeyopt ec_paramgen_curve:P-256 -out "$WORK/key.pem"
# Every secret that is not generated contains `s3cr3t`.
cat >"$WORK/secrets" <<END
$(cat "$WORK/key.pem")
{"msg":"loaded","pem":$(jq -Rs . "$WORK/key.pem")}
    data: $(base64 -w0 "$WORK/key.pem")
kubeadm join 192.0.2.1:6443 --token abcdef.s3cr3t0123456789 --certificate-key 00s3cr3t00
using bootstrap credential abcdef.s3cr3t0123456789 for discovery
Authorization: Bearer s3cr3t-opaque-value
    Authorization = ["Basic czNjs3cr3tcjN0"]
rejected eyJhbGciOiJSUzI1NiJ9.eyJs3cr3tIjoieCJ9.c2lnbmF0dXJl
  password = "two s3cr3t words"
  auth = 'dXNlcjps3cr3t'
  identitytoken="s3cr3t"
{"clientSecret": "s3cr3t", "other": 1}
log: "{\\"password\\":\\"s3cr3t\\"}"
    - --oidc-client-secret=s3cr3t
  password = "a \\"quoted\\" s3cr3t"
{"password": "a\\" s3cr3t"}
config="{\\"password\\":\\"a\\\\\\" s3cr3t\\"}"
    - --password=a,s3cr3t
  passphrase: two s3cr3t words
started with SECRET_KEY=s3cr3t and tls_psk=s3cr3t
    - name: AWS_SECRET_ACCESS_KEY
      value: s3cr3t
HTTPS_PROXY=http://user:p@s3cr3t@proxy.example:3128
        auth_pass s3cr3t
    stats auth admin:s3cr3t
    user admin insecure-password s3cr3t
END
redact <"$WORK/secrets" >"$OUT"
! grep -aF -e s3cr3t -e "$(sed -n 2p "$WORK/key.pem")" -e "$(base64 -w0 "$WORK/key.pem" | cut -c60-100)" "$OUT" || fail "a secret remains"
grep -q '^HTTPS_PROXY=http://user:.*@proxy.example:3128$' "$OUT" || fail "the proxy's address is gone"
grep -q '"other": 1' "$OUT" || fail "text after a secret is gone"
proved "keys, tokens and passwords are removed"

cat >"$WORK/harmless" <<'END'
    - --client-cert-auth=true
    - --enable-bootstrap-token-auth=true
    - --tls-private-key-file=/etc/kubernetes/pki/apiserver.key
    - --etcd-servers=https://127.0.0.1:2379
    - name: NO_PROXY
      value: 10.0.0.0/8
E1227 10:00:00.000000 1 authentication.go:75] "Unable to authenticate the request" err="x509: certificate has expired"
END
redact <"$WORK/harmless" >"$OUT"
diff "$WORK/harmless" "$OUT" || fail "harmless text was changed"
proved "flags, paths and error messages stay as they are"

agents=$WORK/host/etc/bareplane/agents
mkdir -p "$agents" "$WORK/host/etc/containerd"
printf 'first-s3cr3t' >"$agents/backup-secret"
printf 'second-s3cr3t"and more' >"$agents/bmc-of-w1.secret"
printf 'https://chat.example/hooks/third-s3cr3t' >"$agents/notify-webhook"
printf 'username = "registry-user"\npassword = "fourth-s3cr3t"\n' >"$WORK/host/etc/containerd/config.toml"
cat >"$WORK/log" <<'END'
signing with first-s3cr3t
{"login": "second-s3cr3t\"and more"}
POST /hooks/third-s3cr3t: 500
pulling as {registry-user fourth-s3cr3t}
https://chat.example does not answer registry-user
END
diagnostics known_secrets "$WORK/host" >"$WORK/secrets"
export WORK
diagnostics save log cat "$WORK/log"
tail -n 1 "$WORK/log" | diff - "$WORK/bundle/log" || fail "other lines than the harmless one remain"
proved "the passwords that the host has are removed, whatever a line calls them"
