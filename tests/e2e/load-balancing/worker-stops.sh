#!/bin/bash
# With fast failover, the balancers leave a worker whose Traefik is stopping, while that still serves.
# Weight: 0.5
# Needs: root, need_lab, need_forge TRAEFIK traefik=3.7.1
LAB=${LAB:-bpe2e}
export LAB=t${LAB#?}
. "$(dirname "$0")/../lib.sh"
uses oracles
is_root || skip "network namespaces need root"
requires haproxy keepalived ip jq curl lb-render lb-apply lb-stats
need_forge TRAEFIK traefik=3.7.1 || skip "Traefik is missing"
lab up

# write_routes NODE ROUTERS: the page /shop has the status 418, and all other paths have 503.
write_routes() {
  jq -n --argjson routers "$2" '{http: {services: {empty: {loadBalancer: {servers: []}}}, routers: ($routers + {
    shop: {rule: "Path(`/shop`)", priority: 2, service: "noop@internal"},
    rest: {rule: "PathPrefix(`/`)", priority: 1, service: "empty"}})}}' >"$STATE/$1/routes.yml"
}
write_routes cp1 "$(jq '{ping: .}' "$ROOT/tools/cluster/cluster-flow/src/flows/up/traefik-ping-router.json")"
write_routes cp2 '{}'
for node in cp1 cp2; do
  # shellcheck disable=SC2016 # for the node's shell
  daemon $node traefik sh -c 'echo $$ >/run/traefik.pid && exec "$@"' sh "$TRAEFIK/bin/traefik" --global.checkNewVersion=false --ping \
    --providers.file.filename="$STATE/$node/routes.yml" --entryPoints.web.address=:30080 --entryPoints.websecure.address=:30443 \
    --entryPoints.websecure.http.tls=true --entryPoints.web.http.redirections.entryPoint.to=:443 \
    --entryPoints.{web,websecure}.transport.lifeCycle.requestAcceptGraceTimeout=10m
done
status_at() { on "$1" curl -ks --max-time 20 -o /dev/null -w '%{http_code}' "$2"; }
serves() { [ "$(status_at "$1" https://127.0.0.1:30443/shop)" = 418 ]; }
for node in cp1 cp2; do within 60 serves $node; done

sed -i -E '/name: cp[12],/s/roles: \[/&worker, /; s/^cluster: \{/&failover: fast, /; $a addons: [{name: traefik}]' "$STATE/platform.yaml"
for node in lb1 lb2; do expect 0 reapply $node --verify-timeout 60s; done
holder=$(vip_holder)

# has_status NODE STATUS CODE: of both listeners, with the response to their last check.
has_status() {
  on "$holder" lb-stats --socket "$STATS" >"$WORK/servers"
  [ "$(jq -r --arg node "$1" 'select(.server == $node and (.backend | startswith("workers-"))) | "\(.status) \(.code)"' "$WORK/servers" | xargs)" = "$2 $3 $2 $3" ]
}
within 20 has_status cp1 up 200
within 20 has_status cp2 up 404
[ "$(status_at cl "http://$VIP4/shop")" = 301 ] || fail "HTTP is not redirected"
proved "the check meets neither the redirection nor an application, and passes without its router"

on cp1 sh -c 'kill -TERM "$(cat /run/traefik.pid)"'
within 20 has_status cp1 down 503
serves cp1 || fail "Traefik has stopped already"
[ "$(status_at cl "https://$VIP4/shop")" = 418 ] || fail "the other worker does not serve"
proved "a worker is out of both listeners before its Traefik closes its ports"

lb-render "$STATE/platform.yaml" --out "$WORK/rendered"
expect 0 lb-render lint --strict "$WORK"/rendered/lb[12]/etc/{haproxy/haproxy.cfg,keepalived/keepalived.conf}
lab down
