#!/bin/bash
# bmc-control boots an image through each vendor's stand-in, switches a machine through OpenIPMI's simulator, and changes
# no machine that is not the document's. A boot that fails leaves the machine as it was. node-replace asks it before it
# removes a node by force.
# Weight: 1
# Needs: root, need ipmi_sim=openipmi ipmitool=ipmitool, need_kubernetes, need etcd=etcd-server
[ -n "${IS_ISOLATED:-}" ] || [ "$EUID" != 0 ] || IS_ISOLATED=yes exec unshare --net "$0"
. "$(dirname "$0")/../lib.sh"
uses oracles controlplane objects
{ is_root && need ipmi_sim=openipmi ipmitool=ipmitool && need_kubernetes; } || skip "root, OpenIPMI or Kubernetes is missing"
API_DIR=$WORK/api API_PORT=26443
trap 'status=$?; control_plane_down "$API_DIR"; jobs -p | xargs -r kill; end_test $status' EXIT
cd "$WORK" && ip link set lo up
export PATH=$BAREPLANE_BIN:$PATH PASSWORD=adminpw
WORKING=(standard idrac9 idrac10 ilo x11 x12 ami lenovo openbmc blades idrac8 cisco irmc dgx split unrepeated volatile)
IMAGE=https://files.lan/new.iso
VENDORS=("${WORKING[@]}" stuck forgetful unlicensed failed-task unattached off-only weak-supply placeholder)

openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=bmc -keyout bmc.key -out bmc.pem 2>/dev/null
fingerprint=$(openssl x509 -in bmc.pem -outform DER | sha256sum | cut -c-64) number=0
declare -A ADDRESSES
cat >platform.yaml <<END
version: 1
cluster: {name: lab, kubernetes: "1.34.3"}
network: {node_cidrs: [10.77.0.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16, api_endpoint: 10.77.0.200}
logins: {bmc: {user: admin, password: "env:PASSWORD"}}
hosts:
  - {name: cp1, roles: [control-plane], ip: 10.77.0.200}
  - {name: ipmi, roles: [worker], ip: 10.77.0.100, bmc: {address: 10.78.0.100, kind: ipmi}}
END
for vendor in "${VENDORS[@]}"; do
  ADDRESSES[$vendor]=10.78.0.$((++number))
  echo "  - {name: $vendor, roles: [worker], ip: 10.77.0.$number, bmc: {address: ${ADDRESSES[$vendor]}, fingerprint: '$fingerprint'}}" >>platform.yaml
done
for address in "${ADDRESSES[@]}" 10.78.0.100; do ip address add "$address/32" dev lo; done
mapfile -t pairs < <(for vendor in "${VENDORS[@]}"; do echo "$vendor=${ADDRESSES[$vendor]}"; done)
PYTHONPATH=$ROOT/tests/standins python3 -B "$ROOT/tests/standins/bmc_vendors.py" bmc "${pairs[@]}" &
# state VENDOR JQ_CONDITION
state() { curl -fsSk --noproxy '*' "https://${ADDRESSES[$1]}/state" | jq_check "$2" >/dev/null; }
assert_state() { state "$@" || fail "$1: not $2"; }
within 60 state placeholder true

mkdir -p sim/state && python3 "$ROOT/tests/standins/ipmi_machine.py" sim 623
sed -i "s/addr 127.0.0.1/addr 10.78.0.100/; s|^  endlan|&\n  chassis_control \"$PWD/chassis\"|" sim/lan.conf
echo 'mc_set_guid 0x20 a123456789abcdefa123456789abcdef' >>sim/machine.emu
# shellcheck disable=SC2016 # for that script
printf '#!/bin/sh\ncd %q && if [ "$1" = get ]; then echo "power:$(cat power)"; else echo "$3" >power; fi\n' "$PWD" >chassis
chmod +x chassis && echo 0 >power
ipmi_sim -c sim/lan.conf -f sim/machine.emu -s sim/state -n >sim/log 2>&1 </dev/null &
ipmi() { IPMI_PASSWORD=$PASSWORD ipmitool -I lanplus -C 3 -H 10.78.0.100 -U admin -E "$@"; }
within 60 ipmi chassis power status

expect 1 bmc-control apply on --host standard
assert_records 'all(.check == "uuid")'
expect 1 bmc-control apply pin
assert_records 'map(select(.record == "finding").target) == ["blades", "placeholder"]'
sed -i 's/name: blades,/& uuid: 44454c4c-4200-1035-8052-00000000000a,/' platform.yaml
expect 0 bmc-control apply pin --host blades
sed 's/10.78.0.1,/10.78.0.X,/; s/10.78.0.2,/10.78.0.1,/; s/10.78.0.X,/10.78.0.2,/' platform.yaml >swapped.yaml
for action in on off eject boot; do
  expect 1 bmc-control apply $action --host standard --image $IMAGE --reboot standard swapped.yaml
  assert_records 'all(.check == "uuid")'
done
for vendor in "${VENDORS[@]}"; do assert_state "$vendor" '.writes == 0'; done
proved "no machine changes before it is pinned, or through another host's address"

boot_and_reboot() {
  local OUT=$WORK/$1.out ERR=$WORK/$1.err boot=(boot --host "$1" --image "$IMAGE")
  expect 1 bmc-control plan "${boot[@]}"
  assert_state "$1" '.writes == 0'
  expect 0 bmc-control apply on --host "$1"
  expect 1 bmc-control apply "${boot[@]}"
  assert_state "$1" '.booted == "disk"'
  timeout -s KILL 1 bmc-control apply "${boot[@]}" --reboot "$1" >/dev/null || true
  expect 0 bmc-control apply "${boot[@]}" --reboot "$1"
  assert_state "$1" ".booted == \"$IMAGE\""
  expect 0 bmc-control plan "${boot[@]}"
  expect 0 bmc-control apply eject --host "$1"
  expect 0 bmc-control plan eject --host "$1"
  expect 0 bmc-control apply off --host "$1"
  assert_state "$1" '.is_on == false'
}
children=()
for vendor in "${WORKING[@]}"; do boot_and_reboot "$vendor" & children+=($!); done
for child in "${children[@]}"; do wait_child 120 "$child" || fail "$(cat ./*.err)"; done
proved "each vendor's machine boots the image, also after an interruption, but not while it is on unless it is named"

expect 3 bmc-control apply on --host stuck --timeout 3s
expect 3 bmc-control apply boot --host forgetful --image $IMAGE
expect 2 bmc-control apply boot --host unlicensed --image $IMAGE
assert_stderr LicenseKeyRequired
assert_state forgetful '.is_on == false'
proved "a request that is accepted without effect is a failure"

settings() { curl -fsSk --noproxy '*' "https://${ADDRESSES[$1]}/state" | jq -c .settings; }
# assert_failed_boot VENDOR STATUS MESSAGE CUTS [WRAPPER…]
assert_failed_boot() {
  local before
  expect 0 bmc-control apply on --host "$1"
  before=$(settings "$1")
  expect "$2" "${@:5}" bmc-control apply boot --host "$1" --image $IMAGE --reboot "$1" --timeout "${LIMIT:-5m}"
  assert_stderr "$3"
  [ ! -s "$OUT" ] || fail "$1: changes were printed: $(cat "$OUT")"
  assert_state "$1" ".is_on and .booted == \"disk\" and .cuts == $4 and .settings == $before"
}
# terminate_after_ejection COMMAND…
terminate_after_ejection() {
  "$@" &
  local child=$!
  within 60 state unattached '.settings.images == {}'
  kill -TERM $child
  wait_child 120 $child
}
assert_failed_boot unlicensed 2 LicenseKeyRequired 0
assert_failed_boot failed-task 2 'The share has no such file' 0
assert_failed_boot forgetful 3 'accepted the boot device' 0
LIMIT=4s assert_failed_boot unattached 3 'after --timeout' 0
assert_failed_boot unattached 3 interrupted 0 terminate_after_ejection
proved "a running machine keeps its power, its image and its boot device after a refusal, a timeout and a signal"

assert_failed_boot weak-supply 2 'it is on again' 1
expect 2 bmc-control apply boot --host off-only --image $IMAGE
assert_state off-only '.writes == 0'
proved "a machine whose power was cut boots its disk again, and one that cannot be switched on is not touched"

# node-replace asks the BMC only of a node that does not answer.
CONTROL_PLANE_MANAGER_FLAGS=(--node-monitor-grace-period=1h)
control_plane_up "$API_DIR" "$API_PORT" || fail "the control plane does not come up"
api_certificate
create_node cp1 10.77.0.200 control
create_node ipmi 10.77.0.100
patch_node_status ipmi '.conditions[0].status = "Unknown"'
plan_removal() { node-replace plan --node ipmi --force --journal journal --kubeconfig "$API_DIR/super-admin.conf" platform.yaml; }

expect 0 bmc-control apply on --host ipmi
[[ $(ipmi chassis power status) = *on ]] || fail "ipmitool says that it is off"
expect 1 plan_removal
assert_stderr "still on"
expect 0 bmc-control apply off --host ipmi
[[ $(ipmi chassis power status) = *off ]] || fail "ipmitool says that it is on"
expect 1 plan_removal
assert_records 'all(.record == "change") and any(.action == "delete")'
proved "IPMI switches the power, and node-replace stops while the machine is on"
