# shellcheck shell=bash
# Looks for the platform's secrets in all that the flows write (requires platform.sh).

# assert_secret_only_in SECRET [PATTERN]: the secret, also in base64, is in no output, and only in the files HOST/PATH
# that match. Undo journals and the volumes of pods may hold a secret.
assert_secret_only_in() {
  local found
  found=$(cd "$CLUSTER_STATE/disks" && grep -rlsF -D skip -e "$1" -e "$(printf %s "$1" | base64 -w0 | head -c -4)" --exclude-dir={undo,volumes} \
    -- */up/{etc,root,tmp,var} "$WORK/shared" "$HOME"/{platform.*,.local} | sed 's|/up/|/|' | grep -Evx "${2:-}") || return 0
  fail "a secret is in: $found"
}

assert_secrets_stay_in_place() {
  local agents=etc/bareplane/agents format
  local -x MARKER=marker-of-any-key HOOK=https://zabbix.lan/marker-of-any-key
  mkdir "$WORK/shared" && cp platform.yaml marked.yaml
  # The keys that the guide does not use.
  DOCUMENT=marked.yaml edit_document '.logins["airflow", "argocd", "jenkins", "kafka", "mail", "nifi", "registry", "sonarqube"] += {user: "u", password: "env:MARKER"} |
    .monitoring.notify.webhook = "env:HOOK" | (.hosts[].bmc | objects).password = "env:MARKER" |
    .cluster.registries."registry.lan" += {user: "u", password: "env:MARKER"} |
    (.addons[] | select(.name == "traefik")) += {values: {deployment: {podAnnotations: {a: env.MARKER}}}, secret_values: {deployment: {podAnnotations: {b: "env:MARKER"}}}}'
  expect 1 cluster-up plan -v --part runtime,addons,monitoring,updates marked.yaml
  assert_records 'any(.path == "add-on traefik")'
  cp "$OUT" "$ERR" "$WORK/shared"
  for format in json html; do bareplane status --timeout 60s --format $format marked.yaml &>"$WORK/shared/status.$format" || [ $? = 1 ]; done
  bareplane history marked.yaml &>"$WORK/shared/history"
  expect 0 cluster-bundle --out "$WORK/bundle.tar.gz" marked.yaml
  tar -xf "$WORK/bundle.tar.gz" -C "$WORK/shared" && rm marked.yaml

  assert_secret_only_in "$MARKER"
  assert_secret_only_in "$ELASTIC_PASSWORD"
  assert_secret_only_in "$CHARTS_TOKEN"
  assert_secret_only_in "$(sed -n 3p /etc/bareplane/site.key)"
  assert_secret_only_in "$(base64 -w0 /etc/bareplane/site.key)"
  assert_secret_only_in "$BMC_PASSWORD" "cp1/$agents/bmc-secret"
  assert_secret_only_in "$BACKUP_SECRET_KEY" "cp./$agents/(backup|volumes)-secret"
  assert_secret_only_in "$BACKUP_KEY_W1" "w1/$agents/volumes-secret"
  assert_secret_only_in "$PULL_PASSWORD" '(cp|w)./etc/containerd/.*'
  assert_secret_only_in "$(cat /etc/bareplane/zabbix.psk)" ".*/$agents/zabbix.psk"
  assert_secret_only_in "$(cat /etc/bareplane/shipper.password)" ".*/$agents/shipper-secret"
}
