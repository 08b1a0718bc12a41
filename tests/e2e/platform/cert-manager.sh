#!/bin/bash
# The add-on cert-manager issues and renews the certificate of an Ingress with Pebble, and one with the site's own CA.
# The directory CERT_MANAGER has upstream's chart as `helm pull` saves it, and its five programs.
# Weight: 1.5
# Needs: root, need_cluster_hosts, need_forge HELM kubernetes-helm, need_forge TRAEFIK traefik=3.7.1, need dnsmasq=dnsmasq-base, need_go_oracle pebble github.com/letsencrypt/pebble/v2/cmd/pebble
# Clock: real, since the programs in Go would refuse the certificates
# shellcheck disable=SC2016 # for jq
. "$(dirname "$0")/../lib.sh"
is_supplied CERT_MANAGER "cert-manager's chart and programs" || exit 0
uses cluster guide-steps platform/images
{ need_forge HELM kubernetes-helm && need_forge TRAEFIK traefik=3.7.1 && need dnsmasq=dnsmasq-base &&
  need_go_oracle pebble github.com/letsencrypt/pebble/v2/cmd/pebble; } || skip "a component is missing"
PATH=$HELM/bin:$PATH
cluster_lab safe-small
cd "$WORK"
SITE=10.79.3.254

import_programs docker.io/library/traefik:lab "$TRAEFIK/bin/traefik"
package_charts platform.downloads traefik
mv platform.downloads/{,addon-}traefik-41.3.0.tgz
chart=$(echo "$CERT_MANAGER"/cert-manager-v*.tgz)
cp "$chart" "platform.downloads/addon-${chart##*/}"
for image in $(helm template "$chart" | grep -oE '[a-z./]+/cert-manager-[a-z]+:v[0-9.]+' | sort -u); do
  name=${image##*-}
  IMAGE_USER=1000 import_programs "$image" "$CERT_MANAGER/${name%:*}"
done

new_certificate() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" -keyout "$1.key" -out "$1.crt" "${@:2}" 2>/dev/null; }
new_certificate pebble -addext "subjectAltName=IP:$SITE"
job client dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --bind-interfaces --listen-address $SITE \
  --local /site.example/ --host-record "shop.site.example,$LAB_VIP" 2>/dev/null
jq -n --arg site $SITE '{pebble: {listenAddress: "\($site):14000", managementListenAddress: "\($site):15000", certificate: "pebble.crt",
  privateKey: "pebble.key", httpPort: 80, tlsPort: 443, profiles: {default: {description: "short", validityPeriod: 150}}}}' >pebble.json
PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 job client "$ORACLES/pebble" -config pebble.json -dnsserver $SITE:53 >pebble.log 2>&1
within 30 client curl -fsS --noproxy '*' --cacert pebble.crt -o pebble-root.crt https://$SITE:15000/roots/0

edit_document '.network.dns.zones["site.example"] = [$site] |
  .addons = [{name: "traefik"}, {name: "cert-manager", values: {acme: {server: "https://\($site):14000/dir"}, ca_file: "\($work)/pebble.crt"}}]' \
  --arg site $SITE --arg work "$WORK"
expect 0 flow cluster-up apply platform.yaml
expect 0 flow cluster-up plan --part addons platform.yaml
proved "one run installs upstream's chart under Pod Security, and its issuer has an account"

kubectl create deployment shop --image "$BUSYBOX_IMAGE" -- httpd -f -p 8080 -h /srv >/dev/null
kubectl expose deployment shop --port 80 --target-port 8080 >/dev/null
awk '/^## / { is_section = $0 == "## Certificates from cert-manager" } /^```/ { is_block = is_section && /yaml/ && ++count == 2; next } is_block' \
  "$ROOT/docs/whole-platform.md" | kubectl create -f - >/dev/null
# served_serial CA: prints the serial number of the certificate at the virtual address, if that CA has signed it.
served_serial() {
  client openssl s_client -connect "$LAB_VIP:443" -servername shop.site.example -verify_hostname shop.site.example \
    -CAfile "$1" -verify_return_error </dev/null 2>/dev/null | openssl x509 -noout -serial 2>/dev/null
}
eventually 300 served_serial pebble-root.crt
first=$(cat "$OUT")
proved "Pebble has checked the name over HTTP, and the ingress presents its certificate"

is_renewed() { serial=$(served_serial pebble-root.crt) && [ "$serial" != "$first" ]; }
eventually 300 is_renewed
proved "the certificate is renewed without a command"

new_certificate site-ca
new_certificate leaf -addext basicConstraints=critical,CA:FALSE
use_ca() { edit_document '.addons[1].values = {ca_file: "\($work)/\($ca).crt", ca_key: "file:\($key).key"}' --arg work "$WORK" --arg ca "$1" --arg key "$2"; }
use_ca site-ca leaf
expect 2 flow cluster-up apply --part addons platform.yaml
assert_stderr "does not belong"
use_ca leaf leaf
expect 2 flow cluster-up apply --part addons platform.yaml
assert_stderr "may not sign"
use_ca site-ca site-ca
expect 0 flow cluster-up apply --part addons platform.yaml
eventually 300 served_serial site-ca.crt
proved "a wrong key and a certificate that is no CA are refused; with the site's CA, the next renewal is signed by that"

edit_document '.addons[1] = {name: "cert-manager", remove: true}'
expect 0 flow cluster-up apply --part addons platform.yaml
[ -z "$(kubectl get clusterissuers -o name)$(kubectl -n cert-manager get deployments -o name)" ] || fail "objects are left"
kubectl get secret shop-tls >/dev/null || fail "the removal has deleted the certificate"
proved "a removal takes the issuer along, and leaves the certificates"
