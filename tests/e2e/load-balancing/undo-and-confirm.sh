#!/bin/bash
# On a lab balancer, lb-apply applies a change once, undoes it on request, and rolls it back if it is not confirmed in
# time or fails verification.
# Weight: 0.5
# Needs: root, need_lab
# Shares: lab
. "$(dirname "$0")/../lib.sh"
lab_ready lb-render lb-apply
spare=$(other_balancer "$(vip_holder)")
sum() { on "$spare" sh -c 'sha256sum /etc/haproxy/*.cfg /etc/keepalived/*.conf' | sha256sum; }
before=$(sum)
daemons=(--haproxy-master "$MASTER" --keepalived-pid /run/keepalived.pid --min-up 2)
sed 's/^load_balancing: {/&health_port: 8405, /' "$STATE/platform.yaml" | lb-render --node "$spare" --json >"$WORK/new"

expect 1 on "$spare" lb-apply plan <"$WORK/new"
assert_records 'map(select(.record == "change")) | length >= 1 and all(.diff != null)'
[ "$(sum)" = "$before" ] || fail "plan changed something"
expect 0 on "$spare" lb-apply apply "${daemons[@]}" <"$WORK/new"
assert_records 'map(select(.record == "step")) | all(.ok) and any(.step == "reload") and any(.step == "verify")'
[ "$(sum)" != "$before" ] || fail "apply changed nothing"
expect 0 on "$spare" lb-apply apply "${daemons[@]}" <"$WORK/new"
[ ! -s "$OUT" ] || fail "the second apply printed records"
proved "planned, applied, and the second apply had nothing to do"

expect 0 on "$spare" lb-apply undo "${daemons[@]}"
[ "$(sum)" = "$before" ] || fail "undo did not restore"
proved "undo restored every file byte for byte"

expect 0 on "$spare" lb-apply apply "${daemons[@]}" <"$WORK/new"
on "$spare" sh -c 'echo "# by hand" >>/etc/haproxy/haproxy.cfg'
expect 1 on "$spare" lb-apply undo "${daemons[@]}"
assert_records 'any(.error == "changed-since")'
on "$spare" sed -i '$d' /etc/haproxy/haproxy.cfg
expect 0 on "$spare" lb-apply undo "${daemons[@]}"
proved "undo refuses a file that was changed after the apply"

expect 0 on "$spare" lb-apply apply "${daemons[@]}" --confirm-within 2s <"$WORK/new"
# Check the records instead of the files, because the rollback may already have happened.
assert_records 'any(.record == "change")'
restored() { [ "$(sum)" = "$before" ]; }
within 10 restored
within 15 not_running "$spare" lb-apply
proved "an unconfirmed change was rolled back automatically"

expect 0 on "$spare" lb-apply apply "${daemons[@]}" --confirm-within 10s <"$WORK/new"
expect 0 on "$spare" lb-apply confirm
sleep 11
[ "$(sum)" != "$before" ] || fail "a confirmed change was taken back"
proved "a confirmed change stayed"
expect 0 on "$spare" lb-apply undo "${daemons[@]}"

# haproxy accepts this configuration, but its backends are unreachable. Only the verification step can detect that.
lb-render "$STATE/platform.yaml" --node "$spare" --json | jq -r 'select(.record == "file" and (.path | endswith("haproxy.cfg"))).content' |
  sed -E 's/:6443( |$)/:6444\1/' >"$WORK/dead.cfg"
jq -c --rawfile content "$WORK/dead.cfg" --arg sum "$(sha256sum <"$WORK/dead.cfg" | cut -d' ' -f1)" \
  'if .record == "file" and (.path | endswith("haproxy.cfg")) then .content = $content | .sha256 = $sum else . end' "$WORK/new" >"$WORK/dead"
expect 1 on "$spare" lb-apply apply "${daemons[@]}" --verify-timeout 5s <"$WORK/dead"
assert_records 'any(.error == "rolled-back")'
[ "$(sum)" = "$before" ] || fail "not rolled back"
proved "a configuration without a reachable backend was rolled back"
heal_lab
