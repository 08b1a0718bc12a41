#!/bin/bash
# Each key of platform.yaml and pipeline.yaml has the effect that the tables in tests/keys name.
# Weight: 1
# Needs: root, need_forge HELM kubernetes-helm, need git=git sqlite3=sqlite3 ssh=openssh-client
. "$(dirname "$0")/../lib.sh"
uses oracles
need_forge HELM kubernetes-helm
# The documents name servers that must not be reached.
[ "$(ip -o link show up | wc -l)" = 1 ] || skip "it needs a network with loopback alone"
cd "$WORK"
cp -r "$ROOT"/tests/fixtures/examples/* .
mkdir -p empty tree/etc/{selinux,ufw}
echo SELINUX=enforcing >tree/etc/selinux/config
echo ENABLED=yes >tree/etc/ufw/ufw.conf
printf '*filter\nCOMMIT\n' >tree/etc/ufw/before.rules
echo '{apiVersion: apiserver.config.k8s.io/v1, kind: EncryptionConfiguration, resources: [{resources: [secrets], providers: [identity: {}]}]}' >plain.keys
quietly openssl req -x509 -newkey ed25519 -nodes -subj /CN=registry -keyout /dev/null -out registry.crt
jq -n --rawfile ca registry.crt '{reg: {password: "p", $ca}}' >registries.json
echo '{"required": ["absent"]}' >strict.json
sqlite3 a.db "create table orders (id integer primary key, updated_at, note); insert into orders values (1, 9, 'first'), (2, 8, 'second');
  create table others (id integer primary key, updated_at); insert into others values (77, 1)"
job python3 -m http.server -d empty 8000 2>/dev/null
trap 'status=$?; end_job $JOB; end_test $status' EXIT
within 20 is_listening 8000

# written_by COMMAND…: applies doc.json to a copy of the tree, and prints its files, except for copies of the document.
written_by() { rm -rf root && cp -r tree root && { "$@" --root root doc.json | grep -v '"change"'; grep -rLZ node_cidrs root/etc | xargs -0 tail -vn +1; }; }
# traced CALLS COMMAND…: prints these system calls of the command, and its messages.
traced() { strace -f -qq -s 2000 -e "trace=$1" "${@:2}" >/dev/null; }
export -f written_by traced
export PATH=$PATH:$HELM/bin:$ROOT/scripts HOME=$WORK FIRST=11111111111111111111111111111111 SECOND=22222222222222222222222222222222
status=0
for document in platform pipeline; do python3 -B "$ROOT/tests/keys/run.py" $document || status=1; done
[ $status = 0 ] || fail "a key lacks its effect"
