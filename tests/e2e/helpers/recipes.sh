#!/bin/bash
# Runs the recipes of bareplane-recipes(7) as a reader would copy them from the man page.
# Weight: 1
# Needs: need sqlite3=sqlite3 systemd-analyze=systemd, need_gitlab_schema
. "$(dirname "$0")/../lib.sh"
uses oracles
need_gitlab_schema || skip "GitLab's schema is missing"
requires sqlite3 systemd-analyze python3 jq
EXAMPLES=$ROOT/tests/fixtures/examples

# recipe NAME: prints the recipe, with its paths redirected to this test's directories. Only an installation
# has the name bareplane-retry.
recipe() {
  sed -n "/^\.\\\\\" recipe: $1\$/,/^\.fi\$/p" "$ROOT/man/bareplane-recipes.7" |
    sed '1,/^\.nf$/d; /^\.fi$/d; s/\\-/-/g; s/\\e/\\/g; s/\\&//g; s/\\(aq/'\''/g' | sed "s|/srv/|$WORK/|g; s|/usr/local/bin|$BAREPLANE_BIN|g; s|bareplane-retry|retry|"
}
# with_cron_env COMMAND…: runs the command with cron's minimal environment and the PATH of the crontab recipe.
with_cron_env() { env -i HOME="$WORK" "$(recipe crontab | grep ^PATH=)" "$@"; }

mkdir "$WORK/shop" "$WORK/feeds"
recipe orders >"$WORK/shop/orders"
chmod +x "$WORK/shop/orders"
sqlite3 "$WORK/shop/shop.db" "CREATE TABLE orders(id INTEGER PRIMARY KEY, kind TEXT, updated_at TEXT, email TEXT DEFAULT 'a@example.org');
  INSERT INTO orders(id, kind, updated_at) VALUES (1, 'web', '2026-01-01 08:00:00'), (2, 'test', '2026-01-01 08:00:01'), (3, 'shop', '2026-01-01 08:00:02')"
run_hourly_job() { expect 0 with_cron_env sh -c "$(recipe crontab | sed -n 's/^5 \* \* \* \* //p')"; }
run_hourly_job
sqlite3 "$WORK/shop/shop.db" "INSERT INTO orders(id, kind, updated_at) VALUES (4, 'web', '2026-01-01 09:00:00')"
run_hourly_job
run_hourly_job
[ -z "$(cat "$OUT" "$ERR")" ] || fail "cron would send a mail"
[ "$(jq -s 'map(.rows) | add' "$WORK/shop/files.ndjson")" = 3 ] || fail "other rows are in the lake: $(cat "$WORK/shop/files.ndjson")"
proved "the hourly job loads each order into the lake once, and prints nothing for cron to mail"

recipe service >"$WORK/bareplane-orders.service"
recipe timer >"$WORK/bareplane-orders.timer"
expect 0 systemd-analyze verify "$WORK"/bareplane-orders.{service,timer}
recipe gitlab >"$WORK/gitlab-ci.yml"
expect 0 "${CHECK_JSONSCHEMA%/python}/check-jsonschema" --builtin-schema vendor.gitlab-ci "$WORK/gitlab-ci.yml"
expect 0 sh -nc "$(recipe balancer)"
proved "systemd and GitLab's schema accept their recipes"

# A fake curl that serves the vendors' vulnerability feeds.
cat >"$WORK/curl" <<'END'
#!/usr/bin/env python3
import json, pathlib, sys, zipfile
output, url = sys.argv[sys.argv.index("-o") + 1], sys.argv[-1]
if url.endswith("/Go/all.zip") and pathlib.Path("broken").exists():
    sys.exit(22)
if url.endswith("all.zip"):
    name = url.split("/")[-2]
    entry = {"id": f"X-{name}", "modified": "2026-01-01T00:00:00Z", "affected": [{"package": {"ecosystem": name, "name": "a/b"}, "versions": ["1"]}]}
    with zipfile.ZipFile(output, "w") as archive:
        archive.writestr("x.json", json.dumps(entry))
elif "debian" in url:
    pathlib.Path(output).write_text('{"openssl": {"CVE-2026-1": {"releases": {"bookworm": {"status": "open", "urgency": "low"}}}}}')
else:
    pathlib.Path(output).write_text('{"vulnerabilities": [{"cveID": "CVE-2026-1", "dateAdded": "2026-01-01"}], "dateReleased": "2026-01-01T00:00:00Z"}')
END
chmod +x "$WORK/curl"
run_nightly_job() { env -i HOME="$WORK" PATH="$WORK:$BAREPLANE_BIN:/usr/bin:/bin" sh -c "$(recipe feeds)"; }
expect 0 run_nightly_job
before=$(sha256sum "$WORK/feeds/vulns.db")
touch "$WORK/feeds/broken"
expect 22 run_nightly_job
[ "$(sha256sum "$WORK/feeds/vulns.db")" = "$before" ] || fail "a feed that was missing changed the database"
proved "the feeds become a database, and a failed download keeps the previous one"

cp -r "$EXAMPLES" "$WORK/ci"
cd "$WORK/ci"
cp advisories.db vulns.db
cp scan-policy.yaml policy.yaml
# Use the package list and the date of the examples.
gate=$(recipe gate | sed 's|^img-sbom app.tar >packages.ndjson$|:|; s|^img-scan |&--at 2026-06-01T00:00:00Z |; s|^scan-gate |&--at 2026-06-01T00:00:00Z |')
PATH=$BAREPLANE_BIN:$PATH expect 1 sh -c "$gate"
grep -q CVE-2021-44228 gate.xml || fail "the gate's report does not name the vulnerability"
cd "$WORK"
PATH=$BAREPLANE_BIN:$PATH
hook=$(recipe keepalived | sed -n 's/.*notify "\(.*\)"/\1/p' | sed "s|/run/|$WORK/|; s|/etc/keepalived/master|$WORK/master|")
printf '#!/bin/sh\necho "$VRRP_NAME $VRRP_STATE" >%s/moved\n' "$WORK" >"$WORK/master"
chmod +x "$WORK/master"
# shellcheck disable=SC2086 # keepalived also splits the command at spaces
expect 0 $hook INSTANCE VI_1 MASTER 100
[ "$(cat "$WORK/moved")" = "VI_1 MASTER" ] || fail "the hook did not run"
proved "the gate rejects a vulnerable image, and the hook runs when the VIP moves"
