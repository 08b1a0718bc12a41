#!/bin/bash
# cluster-up's plan for many hosts: a summary that fits a terminal, records in a pipe, and no process for each host.
# A stand-in for ssh-fan answers for all hosts at once.
# Weight: 0.5
. "$(dirname "$0")/../lib.sh"
cd "$WORK"
mkdir client
cat >client/ssh-fan <<'STAND_IN'
#!/bin/bash
# Every host lacks /etc/hosts and has the same finding. With JOINED=true all nodes have joined.
exec awk -F'"' -v args=" $* " '
  function result(rc, stdout) {
    printf "{\"record\":\"ssh-result\",\"host\":\"%s\",\"error\":%s,\"rc\":%d,\"stdout\":%s,\"stderr\":null}\n", $12, rc ? "\"host-failed\"" : "null", rc, stdout
    if (rc) status = 1
  }
  args ~ / state plan / {
    result(0, "\"Welcome\\n{\\\"record\\\":\\\"node-state\\\",\\\"joined\\\":" ENVIRON["JOINED"] ",\\\"ca\\\":\\\"\\\",\\\"uid\\\":0}\\n\"")
    next
  }
  args ~ /\/hosts-render plan / {
    printf "{\"record\":\"change\",\"host\":\"%s\",\"target\":\"%s\",\"path\":\"/etc/hosts\",\"action\":\"create\",\"diff\":null}\n", $12, $12
    result(1, "null")
    next
  }
  args ~ /\/node-prep plan / {
    printf "{\"record\":\"finding\",\"host\":\"%s\",\"target\":\"%s\",\"check\":\"cgroup\",\"status\":\"fail\",", $12, $12
    print "\"why\":\"this explanation is far too long for one line of a narrow terminal, and it tries to \\u001b[2J clear the screen\"}"
    print "ssh-fan: " $12 ": node-prep: time: no service" >"/dev/stderr"
    result(1, "null")
    next
  }
  args ~ /\/kubeadm-(init|join) plan / && ENVIRON["JOINED"] == "false" {
    print "ssh-fan: " $12 ": kubeadm-join: kubelet-version: kubelet is not installed or does not run" >"/dev/stderr"
    print "ssh-fan: " $12 ": hint: `repo-setup apply`, then install kubelet, kubeadm and kubectl" >"/dev/stderr"
  }
  { result(0, "\"\"") }
  END { exit status }' "$3"
STAND_IN
chmod +x client/ssh-fan
export PATH=$WORK/client:$BAREPLANE_BIN:$PATH JOINED=false
PLAN=("$ROOT/scripts/cluster-up" plan --commands /opt/bareplane --part "hosts,packages,nodes,runtime,init,join,network,verify" platform.yaml)

# write_platform WORKERS
write_platform() {
  cat <<END
version: 1
cluster: {name: lab, kubernetes: "1.36.3", backup: {offsite: off}}
network: {node_cidrs: [10.80.0.0/16], pod_cidr: 10.128.0.0/12, service_cidr: 10.96.0.0/16}
hosts:
  - {name: cp1, roles: [control-plane, etcd], ip: 10.80.200.1}
END
  seq "$1" | awk '{ printf "  - {name: w%d, roles: [worker], ip: 10.80.%d.%d}\n", $1, $1 / 200, $1 % 200 + 1 }'
} >platform.yaml

write_platform 99
expect 1 "${PLAN[@]}"
assert_records 'group_by(.record) | map([.[0].record, length]) == [["change", 100], ["finding", 100]]'
! grep -E '^\[|failed|repo-setup' "$ERR" || fail "a pipe got progress, a false alarm or a hint to run a step by hand"
[ "$(grep -c 'no service' "$ERR")" = 1 ] || fail "a message that all hosts share is repeated"
assert_stderr 'no --calico'
cp "$OUT" records
proved "a pipe gets the records, and each message once"

# on_terminal COLUMNS COMMAND…: prints what the command shows on a terminal of that width.
on_terminal() {
  # shellcheck disable=SC2016 # for the inner shell
  python3 -c 'import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))' \
    sh -c 'stty cols "$0" -onlcr && exec "$@"' "$@" </dev/null
}
for columns in 80 60; do
  expect 1 on_terminal $columns "${PLAN[@]}"
  [ "$(wc -L <"$OUT")" -le $columns ] || fail "a line is wider than $columns columns"
  [ "$(wc -l <"$OUT")" -le 25 ] || fail "the plan of hosts that are all alike fills more than a screen"
  ! grep -q $'[{\033]' "$OUT" || fail "the terminal got JSON, or a host's control character"
  [ "$(grep -A1 -xF '[2/9] hosts: 100 hosts' "$OUT" | grep -c '^  create /etc/hosts ')" = 1 ] || fail "the change is not below its step"
  grep -qxF '[6/9] init: 1 host' "$OUT" || fail "a step is not announced"
  [ "$(tail -n 1 "$OUT")" = "Plan: 100 changes on 100 hosts, 100 findings" ] || fail "the last line is not the total"
done
# shellcheck disable=SC2016 # for the inner shell
expect 1 on_terminal 80 sh -c '"$@" >redirected' sh "${PLAN[@]}"
cmp -s records redirected || fail "the records differ when messages go to a terminal"
{ grep -qxF '[2/9] hosts: 100 hosts' "$OUT" && grep -q '^Plan: 100 changes' "$OUT"; } || fail "no progress beside redirected records"
expect 1 on_terminal 80 "${PLAN[@]}" --format json
grep '^{' "$OUT" | cmp -s - records || fail "--format json is ignored on a terminal"
proved "a terminal gets numbered steps, each change once, and a total"

for JOINED in false true; do
  for workers in 3 1000; do
    write_platform $workers
    expect 1 strace -f -qq -e trace=execve -e status=successful -o "calls-$workers" --seccomp-bpf "${PLAN[@]}"
    assert_records "map(select(.record == \"change\")) | length == $workers + 1"
  done
  [ "$(grep -c execve calls-3)" = "$(grep -c execve calls-1000)" ] || fail "the number of processes grows with the hosts"
done
proved "a plan for 1,000 workers starts as many programs as one for 3, whether they have joined or not"

sed s/pod_cidr/podCIDR/ platform.yaml >typo.yaml
for flow in "$ROOT"/scripts/cluster-{up,reboot,renew,backup}; do expect 2 "$flow" plan typo.yaml; done
proved "an invalid document is status 2, not a pending change"

expect 0 "$ROOT/scripts/cluster-up" --version
[ "$(cat "$OUT")" = "cluster-up $(inventory --version | cut -d' ' -f2)" ] || fail "no version"
mkdir few
ln -s "$BAREPLANE_BIN"/{cluster-flow,net-plan} few
JOINED=false PATH=$WORK/client:$WORK/few:/usr/bin:/bin expect 2 "$ROOT/scripts/cluster-up" --key absent.asc --kubeconfig-out absent/admin.conf platform.yaml
for pattern in 'not in the PATH: .*hosts-render.* lb-stats' 'cannot read absent.asc' 'cannot write .*/admin.conf'; do assert_stderr "$pattern"; done
proved "missing local commands and files are all named in one run"
