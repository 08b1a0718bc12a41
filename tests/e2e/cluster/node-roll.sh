#!/bin/bash
# node-roll and cluster-reboot on one control plane, one balancer and a worker: budgets, cordons, the lock, interrupted
# steps, and updates.
# Weight: 1
# Needs: root, need_cluster_hosts
# shellcheck source=tests/e2e/lib.sh
. "$(dirname "$0")/../lib.sh"
uses cluster
cluster_lab small

# roll VERB ARG…
roll() { client node-roll "$1" --ssh-config "$LAB_SSH_CONFIG" --commands /opt/bareplane "$WORK/platform.yaml" "${@:2}"; }
on_worker() { roll "$1" --select name=w1 "${@:2}"; }
is_cordoned() { [ "$(kubectl get node w1 -o 'jsonpath={.spec.unschedulable}')" = true ]; }
boot_id() { hosts exec "$1" cat /proc/sys/kernel/random/boot_id; }

expect 1 roll guard
assert_records 'length == 1 and (.[0] | .status == "fail" and (.fix | test("--allow-downtime")))'
expect 0 roll guard --allow-downtime
expect 0 on_worker guard
expect 0 roll status
assert_records '.[0].state == "none"'
proved "the only control plane is refused without --allow-downtime, and a worker is not"

kubectl run bare --image registry.k8s.io/pause:3.10.1 --labels app=shop --overrides '{"spec": {"nodeName": "w1"}}' >/dev/null
kubectl create poddisruptionbudget shop-budget --selector app=shop --min-available 1 >/dev/null
kubectl wait --for condition=Ready --timeout 3m pod/bare >/dev/null
expect 1 on_worker apply --drain -- touch /root/stepped
assert_stderr 'nothing would recreate these pods: default/bare'
expect 1 on_worker apply --drain --force --drain-timeout 3s -- touch /root/stepped
assert_records 'any(.step == "drain" and .error == "budget") and .[-1].step == "uncordon"'
assert_stderr shop-budget
! is_cordoned || fail "w1 stays cordoned after the drain was given up"
! hosts exec w1 test -e /root/stepped || fail "the step ran on a node with pods"
proved "a pod without a controller is refused; a budget is named, and the node is uncordoned"

kubectl delete poddisruptionbudget shop-budget >/dev/null
kubectl cordon w1 >/dev/null
expect 0 on_worker apply --drain --force -- echo '{{"record":"greeting","to":"{name} at {ip}; it'\''s $HOME"}'
assert_records 'any(. == {record: "greeting", host: "w1", to: "w1 at 10.79.3.31; it\u0027s $HOME"})'
! kubectl get pod bare 2>/dev/null || fail "the pod was not evicted"
is_cordoned || fail "an administrator's cordon was lifted"
kubectl uncordon w1 >/dev/null
proved "the step's arguments and records pass unchanged, and an administrator's cordon stays"

# The step notes its start and end, and waits for a file in between.
gated=(--name gated --drain -- sh -c 'echo start >>/root/log; until [ -e /root/gate ]; do sleep 0.2; done; echo end >>/root/log')
log_is() { [ "$(hosts exec w1 cat /root/log | xargs)" = "$1" ]; }
is_running() { [ "$(roll status | jq -r .state)" = running ]; }
job on_worker apply "${gated[@]}" >/dev/null
within 120 log_is start
expect 3 on_worker apply "${gated[@]}"
assert_records 'map([.step, .error]) == [["lock", "locked"]]'
assert_stderr "another roll is running: root@.*, pid"
kill -KILL -- "-$JOB"
wait_child 10 "$JOB" 2>/dev/null || true
expect 1 roll status
assert_records '.[0] | .state == "unfinished" and .name == "gated" and .out_of_service == ["w1"] and .holder == null'
expect 1 flow cluster-reboot --allow-downtime "$WORK/platform.yaml"
assert_stderr 'the roll .gated. of .* is unfinished, with w1 out of service'
proved "a second operator is locked out; after a kill the lock is free, and another operation is refused"

job on_worker apply "${gated[@]}" >"$WORK/resumed"
within 60 is_running
log_is start || fail "the step was started while it still ran"
hosts exec w1 touch /root/gate
wait_child 300 "$JOB" || fail "the roll did not continue: $(cat "$WORK/resumed")"
log_is "start end start end" || fail "the steps overlapped: $(hosts exec w1 cat /root/log | xargs)"
! is_cordoned || fail "w1 stays cordoned"
proved "the next run waits for the step that is still running, and finishes the host"

expect 2 on_worker apply --drain -- no-such-program
is_cordoned || fail "w1 serves after a failed step"
expect 0 roll abort
! is_cordoned || fail "abort left w1 cordoned"
expect 0 roll status
proved "a host stays out of service after a failed step, until abort"

# offer_update HOST POSTINST: installs version 1 of a package, and offers version 2 in a repository.
offer_update() {
  # shellcheck disable=SC2016 # for the host's shell
  hosts exec "$1" sh -ec 'mkdir -p /srv/updates /root/demo/DEBIAN && cd /srv/updates
    build() {
      printf "Package: demo\nVersion: $1\nArchitecture: all\nMaintainer: lab\nDescription: demo\n" >/root/demo/DEBIAN/control
      dpkg-deb --build /root/demo "demo_$1.deb"
    }
    build 1 && dpkg -i demo_1.deb
    printf "#!/bin/sh\n%s\n" "$0" >/root/demo/DEBIAN/postinst && chmod +x /root/demo/DEBIAN/postinst && build 2
    { dpkg-deb --field demo_2.deb && echo "Filename: ./demo_2.deb" && echo "Size: $(stat -c %s demo_2.deb)" &&
      echo "SHA256: $(sha256sum <demo_2.deb | cut -d" " -f1)"; } >Packages
    echo "deb [trusted=yes] file:/srv/updates ./" >/etc/apt/sources.list.d/updates.list' "$2" >/dev/null
}
offer_update w1 true
offer_update lb1 'touch /run/reboot-required'
before=$(boot_id cp1 && boot_id w1) balancer_before=$(boot_id lb1)
update() { flow cluster-reboot --upgrade all --if-needed --allow-downtime "$@" "$WORK/platform.yaml"; }
expect 0 update
assert_records 'map(select(.record == "change" and (.diff | test("\\+demo 2"))).host) == ["w1", "lb1"] and all(.host != "cp1")'
for name in w1 lb1; do
  [ "$(hosts exec $name dpkg-query --show demo | xargs)" = "demo 2" ] || fail "$name was not updated"
done
[ "$(boot_id cp1 && boot_id w1)" = "$before" ] || fail "a host rebooted without need"
[ "$(boot_id lb1)" != "$balancer_before" ] || fail "lb1 did not reboot"
kubectl get nodes >/dev/null || fail "the API does not answer through the balancer"
expect 0 update
[ ! -s "$OUT" ] || fail "a second run printed records"
expect 0 update plan
proved "cluster-reboot installs updates, and reboots only the host that needs it"
