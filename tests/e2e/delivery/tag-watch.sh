# Weight: 0.75
# Needs: need_registry, need_go_oracle constraints ., need_olareg
# shellcheck shell=bash
# tag-watch against real registries: it selects the same versions as Masterminds/semver, keeps the current tag unless a
# better one exists, and continues when one image fails.
. "$(dirname "$0")/../lib.sh"
uses oracles registry
requires docker-registry htpasswd jq python3 curl
trap 'status=$?; registry_down "$WORK"; end_test "$status"' EXIT
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
registry_plain "$WORK"
push_tags() { python3 "$ROOT/tests/oracles/push_empty_images.py" "$PLAIN_REGISTRY" "$1"; }
api=$PLAIN_REGISTRY/shop/api
# selected_tag ARG…: prints the tag that tag-watch selects.
selected_tag() { expect 0 tag-watch "$@" && jq -r .selected "$OUT"; }

# Random versions and constraints. Set SEED to reproduce a run.
SEED=${SEED:-$RANDOM}
echo "SEED=$SEED"
python3 - "$SEED" <<'END'
import random, sys
rng = random.Random(int(sys.argv[1]))
number = lambda: rng.choice([0, 0, 1, 1, 2, 3, 10])
prerelease = lambda: rng.choice(["", "", "", "-0", "-alpha", "-rc.1", "-rc.2", "-rc.10", "-1"])
versions = {f"{number()}.{number()}.{number()}{prerelease()}": rng.choice(["", "v"]) for _ in range(250)}
open("tags", "w").write("".join(f"{v}{version}\n" for version, v in versions.items()))
def version():
    parts = [str(number()) for _ in range(rng.choice([1, 2, 3, 3]))]
    parts += [rng.choice("xX*")] * rng.choice([0, 0, 3 - len(parts)])
    return rng.choice(["", "", "v"]) + ".".join(parts) + (prerelease() if rng.random() < 0.3 else "")
def term():
    return rng.choice(["", "=", "!=", ">", "<", ">=", "=>", "<=", "=<", "~", "~>", "^"]) + rng.choice(["", " "]) + version()
# Masterminds/semver accepts `1 - 2` only at the start of a group or after a comma.
first = lambda: f"{version()} - {version()}" if rng.random() < 0.2 else term()
def group():
    return rng.choice([" ", ", ", ","]).join([first(), *(term() for _ in range(rng.choice([0, 0, 1, 2])))])
def constraint():
    return rng.choice(["", "pre "]) + " || ".join(group() for _ in range(rng.choice([1, 1, 2])))
open("constraints", "w").write("".join(constraint() + "\n" for _ in range(50)))
END
sed 's/$/ 2026-01-31T12:00:00Z linux\/amd64/' tags | push_tags shop/many
if need_go_oracle constraints .; then
  "$ORACLES/constraints" tags <constraints >expected
  while read -r -u 3 line; do
    args=(--constraint "${line#pre }")
    [ "$line" = "${line#pre }" ] || args+=(--prereleases)
    tag-watch "${args[@]}" "$PLAIN_REGISTRY/shop/many" >one 2>err && jq -r .selected one || { [ $? = 2 ] && echo '!'; } || echo '-'
  done 3<constraints >actual
  paste constraints expected actual | awk -F'\t' '$2 != $3' >wrong
  [ ! -s wrong ] || fail "SEED=$SEED: constraint, expected, actual: $(head -5 wrong)"
  [ "$(sort -u expected | wc -l)" -gt 10 ] || fail "the constraints select too few distinct versions"
else
  note_missing_oracle Masterminds/semver
fi
proved "Masterminds/semver chooses the same of $(wc -l <tags) versions by $(wc -l <constraints) constraints"

push_tags shop/api <<'END'
1.20 2026-01-01T00:00:00Z linux/amd64 linux/arm64
1.20.0 2026-01-01T00:00:00Z linux/amd64 linux/arm64
1.21.0 2026-01-05T00:00:00Z linux/amd64
1.22.0-rc9 2026-01-06T00:00:00Z linux/amd64
1.22.0-rc10 2026-01-07T00:00:00Z linux/amd64
20260131 2026-01-31T00:00:00Z linux/amd64
main-9f-99 2026-01-02T00:00:00.5Z linux/amd64
main-0a-100 2026-01-03T01:00:00+01:00 linux/amd64
latest 2026-01-04T00:00:00Z linux/amd64
END
[ "$(selected_tag "$api:latest")" = 1.21.0 ] || fail "latest was not replaced by the highest version"
assert_records '.[0] | .changed and (.digest | startswith("sha256:")) and .candidates + ([.skipped[]] | add) == 9'
[ "$(selected_tag --constraint '<1.21' "$api:1.20")" = 1.20 ] || fail "1.20 was replaced by an equal version"
[ "$(selected_tag --constraint '<1.21' "$api")" = 1.20.0 ] || fail "the less specific tag was chosen"
[ "$(selected_tag --require-platform linux/arm64 "$api")" = 1.20.0 ] || fail "the selected tag lacks the platform"
[ "$(selected_tag --prereleases "$api")" = 1.22.0-rc9 ] || fail "not by SemVer"
assert_stderr 'newer than 1.22.0-rc10'
main=(--allow '^main-' --extract '(\d+)$')
[ "$(selected_tag --strategy numeric "${main[@]}" "$api")" = main-0a-100 ] || fail "99 is not more than 100"
[ "$(selected_tag --strategy newest --ignore '20*' "$api")" = 1.22.0-rc10 ] || fail "not the newest"
echo 'repeated 2026-01-07T00:00:00Z linux/arm64' | push_tags shop/api
expect 0 tag-watch --strategy newest --ignore '20*' "$api"
assert_stderr 'have the same creation time'
[ "$(selected_tag --strategy lexical --allow '^main' "$api")" = main-9f-99 ] || fail "not the last of the alphabet"
proved "each strategy selects its own best tag"

# A running hotfix that the constraint does not allow is not downgraded.
expect 1 tag-watch --constraint '<1.21' "$api:1.21.0"
assert_records '.[0] | .selected == "1.21.0" and .error == "older" and (.changed | not)'
assert_stderr --allow-downgrade
expect 1 tag-watch --strategy newest --allow '^main' "$api:1.21.0"
assert_records '.[0].error == "older"'
[ "$(selected_tag --allow-downgrade --constraint '<1.21' "$api:1.21.0")" = 1.20.0 ] || fail "--allow-downgrade did not downgrade"
expect 1 tag-watch --constraint '>2' "$api:1.20.0"
assert_records '.[0] | .selected == "1.20.0" and .error == "no_match"'
expect 1 tag-watch --strategy newest --max-inspect 3 "$api:1.20.0"
assert_records '.[0].error == "too_many"'
proved "the current tag is kept if no better one is found"

# Simulate a registry garbage collection that deleted a manifest but left its tag.
selected_tag "$api" >/dev/null
hex=$(jq -r '.digest | ltrimstr("sha256:")' "$OUT")
rm -r "open/docker/registry/v2/repositories/shop/api/_manifests/revisions/sha256/$hex"
[ "$(selected_tag "$api")" = 1.20.0 ] || fail "an image that is gone was chosen"
assert_records '.[0].skipped.gone == 1'
proved "a tag without an image is not chosen"

# The state file stores the tags already reported, and caches image metadata.
expect 1 tag-watch --check --state state "$api"
expect 0 tag-watch --check --state state "$api"
assert_records '.[0].current == "1.20.0"'
echo '1.30.0 2026-02-01T00:00:00Z linux/amd64' | push_tags shop/api
expect 1 tag-watch --check --state state "$api"
watch=(--strategy digest --check --state digests "$api:latest")
expect 1 tag-watch "${watch[@]}"
expect 0 tag-watch "${watch[@]}"
echo 'latest 2026-02-02T00:00:00Z linux/amd64' | push_tags shop/api
expect 1 tag-watch "${watch[@]}"
assert_records '.[0] | .selected == "latest" and .current != .digest'
proved "a new tag or digest is reported once"

# A registry that sends Retry-After: 3600 gets one request, however many of its images are watched.
port=$(free_port)
PYTHONPATH=$ROOT/tests/standins python3 -B - "$port" >asked <<'END' &
import http_stub, sys
class Busy(http_stub.Handler):
    def do_GET(self):
        print(self.path, flush=True)
        self.respond(200 if self.path == "/v2/" else 429, headers={"retry-after": 3600})
http_stub.Server(sys.argv[1], Busy).serve_forever()
END
echo $! >busy.registry-pid
registry_wait "http://127.0.0.1:$port/v2/"
: >asked
expect 1 tag-watch --timeout 20m "127.0.0.1:$port/a:1.0.0" "$PLAIN_REGISTRY/none:1.0.0" "127.0.0.1:$port/b:1.0.0" "$api:1.20.0"
assert_records 'map(.selected) == ["1.0.0", "1.0.0", "1.0.0", "1.30.0"] and map(.error) == ["remote", "not_found", "remote", null]'
[ "$(grep -c tags "$WORK/asked")" = 1 ] || fail "the registry was queried again: $(cat asked)"
expect 3 tag-watch --timeout 20m "127.0.0.1:$port/a:1.0.0"
assert_stderr 429
proved "a failing image does not stop the others, and a rate-limited registry is not queried again"

registry_up "$WORK"
secure=(tag-watch --auth-file config.json "$REGISTRY/none:1.0.0")
for ca_file in /dev/null ""; do
  env ${ca_file:+SSL_CERT_FILE=$ca_file SSL_CERT_DIR=$WORK/none} "${secure[@]}" >"$OUT" 2>"$ERR" && fail "an unknown CA was trusted"
  assert_stderr certificate
done
SSL_CERT_FILE=ca.crt expect 1 "${secure[@]}"
assert_records '.[0].error == "not_found"'
SSL_CERT_FILE=/dev/null SSL_CERT_DIR=$WORK/none expect 0 tag-watch "$api:1.0.0"
proved "only the system's CAs are trusted; plain HTTP needs none"

# A registry with token authentication that returns 5,000 tags in pages.
if need_olareg; then
  mkdir -p modern/shop/api/blobs/sha256
  python3 - modern/shop/api <<'END'
import hashlib, json, sys
folder, kind = sys.argv[1], "application/vnd.oci.image."
def put(name, document):
    content = json.dumps(document).encode()
    digest = hashlib.sha256(content).hexdigest()
    open(f"{folder}/blobs/sha256/{digest}", "wb").write(content)
    return {"mediaType": kind + name, "digest": f"sha256:{digest}", "size": len(content)}
config = put("config.v1+json", {"os": "linux", "architecture": "amd64", "rootfs": {"type": "layers", "diff_ids": []}})
image = put("manifest.v1+json", {"schemaVersion": 2, "mediaType": kind + "manifest.v1+json", "config": config, "layers": []})
tags = [{**image, "annotations": {"org.opencontainers.image.ref.name": f"1.{n}.0"}} for n in range(5000)]
json.dump({"schemaVersion": 2, "manifests": tags}, open(f"{folder}/index.json", "w"))
json.dump({"imageLayoutVersion": "1.0.0"}, open(f"{folder}/oci-layout", "w"))
END
  registry_modern "$WORK"
  [ "$(selected_tag --auth-file config.json "$MODERN_REGISTRY/shop/api:1.9.0")" = 1.4999.0 ] || fail "not the last of 5,000"
  assert_records '.[0].candidates == 5000'
  expect 2 tag-watch "$MODERN_REGISTRY/shop/api:1.9.0"
  assert_stderr --login
  proved "5,000 tags are read in pages, and only with credentials"
else
  note_missing_oracle olareg
fi
