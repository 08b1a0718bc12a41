#!/bin/bash
# No request fails while lb-apply reloads haproxy under 100 new connections per second.
# Weight: all
# Needs: root, need_lab
# Shares: lab
. "$(dirname "$0")/../lib.sh"
lab_ready lb-render lb-apply ha-drill
node=$(vip_holder)
lb-render "$STATE/platform.yaml" --node "$node" --json >"$WORK/old"
sed 's/^load_balancing: {/&health_port: 8405, /' "$STATE/platform.yaml" | lb-render --node "$node" --json >"$WORK/new"
cat >"$WORK/change" <<EOF
#!/bin/sh
exec $(lab via "$node") lb-apply apply --haproxy-master $MASTER --keepalived-pid /run/keepalived.pid <$WORK/\$1
EOF
chmod +x "$WORK/change"

expect 0 ip netns exec "$LAB-cl" ha-drill run custom --target "https://$VIP4:6443/livez" --cacert "$STATE/pki/ca.crt" \
  --rate 100 --deadline 1s --duration 5s --at 1500ms --runs 1 --inject "$WORK/change new" --heal "$WORK/change old"
assert_records 'map(select(.record == "drill-run"))[0] | .failed == 0 and .requests >= 400'
proved "$(jq -s 'map(select(.record == "drill-run"))[0].requests' "$OUT") requests, none failed"
[ "$(vip_holder)" = "$node" ] || fail "the reload moved the VIP"
proved "the VIP stayed on $node"
heal_lab
