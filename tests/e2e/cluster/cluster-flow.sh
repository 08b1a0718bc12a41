#!/bin/bash
# Each run of a flow is by itself: its document, its directory on the hosts, and the cluster's lock. The hosts are
# directories behind a stand-in for ssh.
# Weight: 0.5
# Needs: root, need haproxy=haproxy keepalived=keepalived
# Suite: smoke
. "$(dirname "$0")/../lib.sh"
is_root || skip "mount namespaces need root"
cd "$WORK"
mkdir client commands
export WORK PATH=$WORK/client:$BAREPLANE_BIN:$PATH
ln -s "$ROOT"/scripts/cluster-* client
cat >client/ssh <<'END'
#!/bin/bash
name=${*: -2:1}
[[ ${*: -1} != *cluster.lock* ]] || { [ ! -e "$WORK/partitioned-$PPID" ] && echo $$ >"$WORK/lock-session-$name"; } || exit 255
exec unshare --mount --uts bash -ec 'hostname "$0"
  for directory in etc run var/lib; do mount --bind "$WORK/hosts/$0/$directory" "/$directory"; done
  exec sh -c "$1"' "$name" "${*: -1}"
END
# While the file `hold` exists, an apply of the document with the domain "held" waits in its step.
cat >commands/hosts-render <<END
#!/bin/bash
document=\$(cat)
echo "\$document" >>/run/received
[[ \$1 != apply || \$document != *held.example* ]] || while [ -e "$WORK/hold" ]; do touch "$WORK/waiting" && sleep 0.1; done
exec "$BAREPLANE_BIN/hosts-render" "\$@" <<<"\$document"
END
printf '#!/bin/sh\ncat >/etc/prepared-with\n' >commands/node-prep
printf '#!/bin/sh\n' | tee commands/systemctl >commands/sysctl
chmod +x client/ssh commands/*
ln -s "$BAREPLANE_BIN"/{node-step,vip-status,lb-{render,apply},ha-{vipcheck,notify}} commands
for name in lb1 cp1 w1; do
  mkdir -p hosts/$name/{etc,run,var/lib}
  cp -a /etc/{passwd,group,alternatives} hosts/$name/etc
done

# write_document FILE DOMAIN
write_document() {
  cat >"$1" <<END
version: 1
cluster: {name: lab, kubernetes: "1.36.3", backup: {offsite: off}, certificate_renewal: off, kubelet_certificates: off}
firewall: off
network: {domain: $2.example, node_cidrs: [192.0.2.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16, vips: [192.0.2.100]}
load_balancing: {vrid: 51, interface: eth0, ca_file: /etc/haproxy/api/ca.pem}
defaults: {commands: $WORK/commands}
addons: [{name: board, namespace: board, chart: ./board, values: {password: marker-of-a-value}}]
hosts:
  - {name: lb1, roles: [lb], ip: 192.0.2.11, ssh: {host: lb1}}
  - {name: cp1, roles: [control-plane, etcd], ip: 192.0.2.21, ssh: {host: cp1}}
  - {name: w1, roles: [worker], ip: 192.0.2.31, ssh: {host: w1}}
END
}
# Starts an apply under nohup, as the process and group $run, and returns while it is in its first part.
start_apply() {
  write_document platform.yaml held
  rm -f waiting hosts/*/etc/{hosts,prepared-with}
  touch hold
  TMPDIR=$WORK setsid nohup cluster-up apply --part hosts,nodes platform.yaml >held.out 2>held.err &
  run=$!
  within 60 test -e waiting
}
# finish_apply STATUS
finish_apply() {
  local status=0
  rm -f hold
  wait_child 60 $run || status=$?
  [ $status = "$1" ] || fail "the apply ended with $status, not $1: $(cat held.err)"
  within 30 has_no_step
}
has_no_step() { ! pgrep -f "$WORK/commands/hosts-render"; }
run_dirs() { find hosts -name 'run-*' -printf '%m\n' | xargs; }
has_no_run_dirs() { [ -z "$(run_dirs)" ]; }
write_document draft.yaml draft

start_apply
[ "$(run_dirs)" = "700 700 700" ] || fail "the run has no private directories"
expect 1 cluster-up plan --part hosts draft.yaml
assert_records 'length == 3 and all(.diff | contains("draft.example"))'
for flow in "cluster-up --part hosts --select name=w1" "cluster-reset --destroy lab"; do
  # shellcheck disable=SC2086 # several words
  expect 3 $flow draft.yaml
  assert_stderr "another run is changing the cluster: cluster-up by root@.*, pid $run,"
done
cp draft.yaml platform.yaml
kill -HUP -- -$run
finish_apply 0
[ "$(grep -l held.example hosts/*/etc/{hosts,prepared-with} | wc -l)" = 6 ] || fail "a host lacks the applied document"
! grep -r marker-of-a-value hosts || fail "a host got an add-on's values"
has_no_run_dirs || fail "a directory is left: $(find hosts -name 'run-*' && cat held.err && pgrep -af bareplane/run-)"
proved "a plan, a second apply, an edit of the document and a hangup leave a run alone"

start_apply
kill -TERM $run
within 60 has_exited $run
finish_apply 143
within 30 has_no_run_dirs
start_apply
kill -KILL -- -$run
finish_apply 137
! has_no_run_dirs || fail "the kill has left nothing to clean up"
expect 0 cluster-up --part hosts draft.yaml
has_no_run_dirs || fail "the next run has left the killed run's directories"
proved "a terminated run cleans up; after kill -9 the lock is free, and the next run does"

end_lock_session() { kill -- "-$(cat "lock-session-$1")"; }
start_apply
rm hosts/cp1/run/bareplane/cluster.lock
end_lock_session cp1
within 60 grep -q "pid $run," hosts/cp1/run/bareplane/cluster.lock
touch partitioned-$run
end_lock_session cp1 && end_lock_session lb1
expect 0 cluster-up --part hosts draft.yaml
rm partitioned-$run
finish_apply 3
grep -q 'another run has taken it' held.err || fail "the loss of the lock is not named: $(cat held.err)"
[ ! -e hosts/w1/etc/prepared-with ] || fail "the run continued without its lock"
proved "the lock is taken again after a host's reboot, and a run that has lost it to another stops"

rm hosts/*/etc/hosts
expect 1 cluster-up plan -v --part hosts --select name=w1 draft.yaml
cp "$OUT" planned
expect 1 bash -c "$(sed -n '/hosts-render plan/s/^cluster-up: running: //p' "$ERR")"
grep -v ssh-result "$OUT" | cmp - planned || fail "the printed line does something else"
proved "a line of -v can be repeated after the run"

# The terminal gets Ctrl-C as soon as the flow has announced its delay.
rm hosts/*/run/received
BAREPLANE_PLATFORM=draft.yaml expect 130 python3 -c '
import os, pty, sys
def read(terminal):
    text = os.read(terminal, 4096)
    if b"Ctrl-C" in text:
        os.write(terminal, b"\3")
    return text
sys.exit(os.waitstatus_to_exitcode(pty.spawn(["cluster-up"], read)))' </dev/null
{ grep -q 'about to set up.* lab' "$OUT" && ! grep -q preflight "$OUT"; } || fail "the bare command did not wait"
proved "a flow without arguments on a terminal says what it will change, and can be cancelled"

new_ca() {
  rm -rf hosts/*/etc/kubernetes
  mkdir -p hosts/cp1/etc/kubernetes/pki
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca -keyout ca.key -out ca.crt 2>/dev/null
  cp ca.crt hosts/cp1/etc/kubernetes/pki
}
ca_file=hosts/lb1/etc/haproxy/api/ca.pem
ip link add eth0 type veth peer name eth1 && ip link set eth0 up && ip link set eth1 up
for number in 11 21 31; do ip address add 192.0.2.$number/24 dev eth0; done
for _ in first second; do
  new_ca
  expect 0 cluster-up --part balancers draft.yaml
  cmp ca.crt $ca_file || fail "load_balancing.ca_file is not the cluster's CA"
done
cp "$ROOT/tests/fixtures/examples/ca.crt" $ca_file
expect 1 cluster-up --part balancers draft.yaml
assert_records 'any(.check == "ca-file" and .status == "fail")'
echo 'accept: [load_balancing.ca_file]' >>draft.yaml
expect 0 cluster-up --part balancers draft.yaml
assert_records 'map([.check, .status]) == [["ca-file", "warn"]]'
cmp "$ROOT/tests/fixtures/examples/ca.crt" $ca_file || fail "the user's own file was replaced"
proved "ca_file follows a new CA, unless it is the user's"

rm commands/node-step
printf '#!/bin/sh\necho node-step 0.1.0\n' | install /dev/stdin commands/node-step
expect 1 cluster-up --part balancers draft.yaml
assert_records 'length == 3 and all(.check == "commands" and .status == "fail")'
proved "a host with the commands of another release is refused"
