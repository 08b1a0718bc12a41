# Weight: 0.75
# Needs: need_registry, need_olareg
# shellcheck shell=bash
# img-push copies images to, between and from real registries and preserves their digests. skopeo reads what img-push
# wrote, and the reverse. An interrupted upload resumes if the registry supports that, and otherwise restarts the blob.
. "$(dirname "$0")/../lib.sh"
uses oracles registry
requires docker-registry skopeo htpasswd jq
trap 'status=$?; registry_down "$WORK"; end_test "$status"' EXIT

# layout DIR MEGABYTES: writes an OCI layout with the image `1`: one gzip layer and one plain layer of this size each.
layout() {
  python3 - "$1" "$2" <<'END'
import gzip, hashlib, io, json, os, sys, tarfile
folder, size = sys.argv[1], int(sys.argv[2]) << 20
os.makedirs(f"{folder}/blobs/sha256")
def put(kind, content):
    digest = hashlib.sha256(content).hexdigest()
    open(f"{folder}/blobs/sha256/{digest}", "wb").write(content)
    return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": f"sha256:{digest}", "size": len(content)}
layers, plain = [], []
for name, packed in ("a", True), ("b", False):
    text = io.BytesIO()
    with tarfile.open(fileobj=text, mode="w") as tar:
        entry = tarfile.TarInfo(name)
        entry.size = size
        tar.addfile(entry, io.BytesIO(os.urandom(size)))
    content = text.getvalue()
    plain.append("sha256:" + hashlib.sha256(content).hexdigest())
    layers.append(put("layer.v1.tar+gzip", gzip.compress(content, 1)) if packed else put("layer.v1.tar", content))
config = put("config.v1+json", json.dumps({"architecture": "amd64", "os": "linux", "rootfs": {"type": "layers", "diff_ids": plain}}).encode())
manifest = put("manifest.v1+json", json.dumps({"schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json", "config": config, "layers": layers}).encode())
manifest["annotations"] = {"org.opencontainers.image.ref.name": "1"}
json.dump({"schemaVersion": 2, "manifests": [manifest]}, open(f"{folder}/index.json", "w"))
json.dump({"imageLayoutVersion": "1.0.0"}, open(f"{folder}/oci-layout", "w"))
END
}
digest_in() { jq -r '.manifests[0].digest' "$1/index.json"; }

cd "$WORK"
registry_up "$WORK"
registry_plain "$WORK"
layout image 8
digest=$(digest_in image)
access=(--ca-file ca.crt --auth-file config.json)

expect 0 img-push "${access[@]}" --digest-file digest oci:image:1 "$REGISTRY/team/app:1"
assert_records ".[0] | .digest == \"$digest\" and .uploaded == 3 and .skipped == 0 and .transferred_bytes > 16000000 and .error == null"
[ "$(cat digest)" = "$digest" ] || fail "the file has another digest"
skopeo_do "$WORK" inspect --raw "docker://$REGISTRY/team/app:1" | sha256sum | grep -q "^${digest#sha256:}" || fail "skopeo sees another manifest"
skopeo_do "$WORK" copy -q --preserve-digests "docker://$REGISTRY/team/app:1" oci:theirs:1
[ "$(digest_in theirs)" = "$digest" ] || fail "skopeo pulled another digest"
expect 0 img-push "${access[@]}" oci:image:1 "$REGISTRY/team/app:1"
assert_records '.[0] | .uploaded == 0 and .skipped == 3 and .transferred_bytes == 0'
proved "skopeo pulls the pushed image with the same digest; a second push sends nothing"

expect 0 img-push "${access[@]}" --mount-from team/app oci:image:1 "$REGISTRY/team/other:1"
assert_records '.[0] | .mounted == 3 and .uploaded == 0 and .transferred_bytes == 0'
expect 0 img-push "${access[@]}" "$REGISTRY/team/app@$digest" "$PLAIN_REGISTRY/copy:1" oci:back:1 oci-archive:back.tar:1
assert_records "length == 3 and all(.digest == \"$digest\" and .error == null)"
[ "$(digest_in back)" = "$digest" ] || fail "another digest came back"
skopeo_do "$WORK" inspect --raw oci-archive:back.tar:1 | sha256sum | grep -q "^${digest#sha256:}" || fail "skopeo reads another archive"
proved "blobs are mounted across repositories; one run copies to a registry, a layout and an archive"

layout second 1
skopeo_do "$WORK" copy -q --preserve-digests --dest-tls-verify=false oci:second:1 "docker://$PLAIN_REGISTRY/theirs:1"
expect 0 img-push "$PLAIN_REGISTRY/theirs:1" oci:pulled:1
[ "$(digest_in pulled)" = "$(digest_in second)" ] || fail "img-push pulled another digest than skopeo pushed"
proved "img-push pulls an image that skopeo pushed, with the same digest"

expect 1 img-push "${access[@]}" --if-absent oci:second:1 "$REGISTRY/team/app:1"
assert_records ".[0].error == \"digest_mismatch\""
expect 1 img-push oci:second:1 "$PLAIN_REGISTRY/copy:2@$digest"
assert_records ".[0].error == \"digest_mismatch\" and .[0].uploaded == 0"
expect 0 img-push "${access[@]}" --if-absent oci:image:1 "$REGISTRY/team/app:1"
expect 2 img-push --ca-file ca.crt --auth-file <(echo '{}') oci:image:1 "$REGISTRY/team/app:2"
assert_records '.[0].error == "denied"'
assert_stderr 'hint: use --login'
PASSWORD=wrong expect 2 img-push --ca-file ca.crt --login "$REGISTRY_USER@$REGISTRY=env:PASSWORD" oci:image:1 "$REGISTRY/team/app:2"
expect 0 img-push --ca-file ca.crt --login "$REGISTRY_USER@$REGISTRY=env:REGISTRY_PASSWORD" oci:image:1 "$REGISTRY/team/app:2"
expect 2 img-push "${access[@]:2}" oci:image:1 "$REGISTRY/team/app:2"
assert_stderr certificate
expect 2 img-push "$PLAIN_REGISTRY/nobody:1" oci:none:1
assert_stderr 'no such image'
proved "an existing tag, a digest mismatch, a wrong password and an unknown CA each give their own error"

# A credential helper, as configured for `docker login`. It reads the registry's name from stdin.
mkdir helpers
cat >helpers/docker-credential-tests <<'END'
#!/bin/sh
host=$(cat)
[ "$1" = get ] && [ "$host" = "$REGISTRY" ] || { echo "credentials not found in native keychain"; exit 1; }
printf '{"ServerURL":"%s","Username":"%s","Secret":"%s"}' "$host" ci "$REGISTRY_PASSWORD"
END
chmod +x helpers/docker-credential-tests
echo '{"credsStore":"tests"}' >helpers/config.json
export REGISTRY
PATH=$WORK/helpers:$PATH expect 0 img-push --ca-file ca.crt --auth-file helpers/config.json oci:image:1 "$REGISTRY/team/app:3"
proved "credentials come from a credential helper"

# Debian's registry discards an interrupted upload, so the blob restarts from the beginning.
registry_cut "$WORK" "$PLAIN_REGISTRY" 3000000 2
expect 0 img-push oci:image:1 "$CUT_REGISTRY/cut:1"
[ "$(grep -c cut cut.log)" = 2 ] || fail "the connection was not cut twice"
skopeo_do "$WORK" inspect --tls-verify=false --raw "docker://$PLAIN_REGISTRY/cut:1" | sha256sum | grep -q "^${digest#sha256:}" || fail "another image arrived"
kill "$(cat cut.registry-pid)"
proved "the image arrives although two connections are cut in the middle of a blob"

if need_olareg; then
  registry_modern "$WORK"
  registry_cut "$WORK" "$MODERN_REGISTRY" 5000000 1
  # The proxy has another address than the registry, so it needs its own login entry.
  registry_login "$WORK" "$CUT_REGISTRY"
  expect 0 img-push --auth-file config.json --jobs 1 oci:image:1 "$CUT_REGISTRY/cut:1"
  # If the upload had restarted, 5,000,000 bytes would have been sent twice.
  image_bytes=$(jq '[.layers[], .config | .size] | add' "image/blobs/sha256/${digest#sha256:}")
  assert_records ".[0] | .transferred_bytes < $image_bytes + 4000000"
  grep -q cut cut.log || fail "the connection was not cut"
  expect 0 img-push --auth-file config.json "$MODERN_REGISTRY/cut:1" oci:uncut:1
  [ "$(digest_in uncut)" = "$digest" ] || fail "another image arrived"
  proved "an upload resumes if the registry keeps the partial blob; token authentication works"
else
  note_missing_oracle olareg
fi

registry_down "$WORK"
expect 3 img-push --tries 2 oci:image:1 "$PLAIN_REGISTRY/copy:1"
assert_records '.[0].error == "remote"'
proved "an unreachable registry gives status 3"
