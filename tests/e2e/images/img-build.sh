# Weight: 0.75
# Needs: root, need_registry, need_docker, need_buildkit
# shellcheck shell=bash
# img-build with real buildah, Docker and BuildKit: its record has the digest that skopeo and a registry see, a rebuild
# gives the same digest, and an interrupted build leaves nothing behind.
. "$(dirname "$0")/../lib.sh"
uses oracles registry
requires buildah skopeo docker-registry jq busybox
[ "$(id -u)" = 0 ] || skip "buildah's chroot needs root"
trap 'status=$?; registry_down "$WORK"; docker_down "$WORK"; buildkit_down "$WORK"; end_test "$status"' EXIT

cd "$WORK"
store_up "$WORK"
mkdir ctx
cp "$(command -v busybox)" ctx/busybox
# write_dockerfile STEP…: writes a Dockerfile with a busybox shell, followed by these steps.
write_dockerfile() {
  printf 'FROM scratch\nCOPY busybox /bin/sh\nENV PATH=/bin\n' >ctx/Dockerfile
  printf '%s\n' "$@" >>ctx/Dockerfile
}
printf 'hunter2' >token

write_dockerfile 'ARG VERSION' 'RUN --mount=type=secret,id=token sh -c "sha256sum /run/secrets/token > /seen; echo $VERSION > /version"'
expect 0 img-build --source-date-epoch 1700000000 --label a=b=c --build-arg VERSION=7 --secret id=token,src=token -t localhost/app:1 -o oci:made/app:1 ctx
assert_stderr 'STEP'
assert_records '.[0] | .record == "image" and .reproducible == null and .tags == ["1"] and .platform == "linux/amd64" and (.layers | length) >= 2'
digest=$(jq -r .digest "$OUT")
skopeo_do "$WORK" inspect --raw oci:made/app:1 | sha256sum | grep -q "^${digest#sha256:}" || fail "skopeo reads another digest"
skopeo_do "$WORK" inspect --config oci:made/app:1 | jq_check '.config.Labels.a == "b=c" and .created == "2023-11-14T22:13:20Z"' >/dev/null || fail "the label or the time is missing"
buildah images --format '{{.Name}}' | grep -q localhost/app || fail "the builder did not keep it under its name"
for blob in made/app/blobs/sha256/*; do
  zcat -f "$blob" >"$WORK/blob"
  ! grep -qa hunter2 "$WORK/blob" || fail "the secret is in the image"
done
[ "$(files_in made)" = app ] || fail "something was left behind: $(files_in made)"
registry_plain "$WORK"
expect 0 img-push oci:made/app:1 "$PLAIN_REGISTRY/app:1"
assert_records ".[0].digest == \"$digest\""
proved "the label and timestamp are set, the secret leaves no trace, and the digest is the same everywhere"

write_dockerfile 'RUN mkdir /d && echo same > /d/f'
expect 0 img-build --source-date-epoch 1700000000 --verify-reproducible -o oci-archive:same.tar:1 ctx
assert_records '.[0].reproducible == true'
skopeo_do "$WORK" inspect --raw oci-archive:same.tar:1 | sha256sum | grep -q "^$(jq -r '.digest[7:]' "$OUT")" || fail "skopeo reads another archive"
write_dockerfile 'RUN echo same > /same' 'RUN cat /proc/sys/kernel/random/uuid > /other'
expect 1 img-build --source-date-epoch 1700000000 --verify-reproducible -o oci:other:1 ctx
assert_records '.[0].reproducible == false'
assert_stderr 'not reproducible: .*random/uuid'
! grep -q 'not reproducible: .*same' "$ERR" || fail "a step that is reproducible is blamed"
proved "two uncached builds with the same timestamp are identical; otherwise the differing step is reported"

# The real buildah, with a query that waits as it does for the lock of a busy image store.
mkdir busy
printf '#!/bin/sh\n[ "$1" != inspect ] || sleep 9\nexec %s "$@"\n' "$(command -v buildah)" >busy/buildah
chmod +x busy/buildah
printf 'FROM localhost/app:1\nLABEL a=b\n' >ctx/Dockerfile
PATH=$WORK/busy:$PATH expect 0 img-build -o oci:child:1 ctx
recorded=$(skopeo_do "$WORK" inspect --raw oci:child:1 | jq -r '.annotations["org.opencontainers.image.base.digest"]')
[ "$recorded" = "$(buildah images --format '{{.Digest}}' localhost/app:1)" ] || fail "the base's digest is $recorded"
proved "the base's digest is recorded although the builder is slow to report it"

if command -v dockerd >/dev/null && docker_up "$WORK"; then
  write_dockerfile 'RUN echo built by another > /who'
  expect 0 img-build --driver docker --label a=b=c -t app:1 -o oci:engine:1 ctx -- --network none
  assert_records '.[0] | .digest != null and (.layers | length) == 2'
  skopeo_do "$WORK" inspect --raw oci:engine:1 | sha256sum | grep -q "^$(jq -r '.digest[7:]' "$OUT")" || fail "skopeo reads another digest"
  skopeo_do "$WORK" inspect --config oci:engine:1 | jq_check '.config.Labels.a == "b=c"' >/dev/null || fail "the label is missing"
  docker image inspect app:1 >/dev/null || fail "the engine did not keep it under its name"
  docker_down "$WORK"
  proved "the Docker driver builds the image"
else
  note_missing_oracle "Docker's engine ($(tail -2 docker.log))"
fi

# The unusual duration identifies the sleep process of this test's builds.
sleepers() { pgrep -f 'sleep 98765'; }
if need_buildkit; then
  buildkit_up "$WORK" || fail "BuildKit does not start: $(tail -2 buildkit.log)"
  PATH=$PATH:$ORACLES/buildkit
  buildkit_build=(img-build --driver buildkit --source-date-epoch 1700000000)
  write_dockerfile 'ARG VERSION' 'RUN --mount=type=secret,id=token sh -c "sha256sum /run/secrets/token > /seen; echo $VERSION > /version"'
  expect 0 "${buildkit_build[@]}" --verify-reproducible --label a=b=c --build-arg VERSION=7 --secret id=token,src=token -o oci:kit:1 ctx
  assert_records '.[0] | .reproducible and (.layers | length) == 2'
  skopeo_do "$WORK" inspect --raw oci:kit:1 | sha256sum | grep -q "^$(jq -r '.digest[7:]' "$OUT")" || fail "skopeo reads another digest"
  skopeo_do "$WORK" inspect --config oci:kit:1 | jq_check '.config.Labels.a == "b=c" and .created == "2023-11-14T22:13:20Z"' >/dev/null || fail "the label or the time is missing"
  write_dockerfile 'RUN cat /proc/sys/kernel/random/uuid > /other'
  expect 1 "${buildkit_build[@]}" --verify-reproducible -o oci:kit:2 ctx
  assert_stderr 'not reproducible: .*random/uuid'
  write_dockerfile 'RUN echo the log && false'
  expect 2 "${buildkit_build[@]}" -o oci:broken:1 ctx
  assert_stderr 'the log'
  write_dockerfile 'RUN sleep 98765'
  "${buildkit_build[@]}" -o oci:late:1 ctx >/dev/null 2>late.log &
  pid=$!
  within 30 sleepers
  kill "$pid"
  ! wait "$pid" || fail "an interrupted build succeeded"
  within 10 eval '! sleepers'
  buildkit_down "$WORK"
  expect 3 "${buildkit_build[@]}" -o oci:broken:1 ctx
  assert_stderr 'the service of buildctl does not answer'
  proved "the BuildKit driver builds reproducibly, cancels the build on SIGTERM, and reports a missing daemon"
else
  note_missing_oracle BuildKit
fi

write_dockerfile 'RUN echo the log && false'
expect 2 img-build -o oci:broken:1 ctx
assert_stderr 'the log'
[ ! -e broken ] || fail "a build that failed left a layout"
expect 2 img-build --verify-reproducible -o oci:x:1 ctx
assert_stderr 'hint: --source-date-epoch'
expect 3 env PATH="${BAREPLANE_BIN:?}:/nowhere" img-build --driver buildkit -o oci:x:1 ctx
assert_stderr 'hint: install buildctl'
proved "a failed build gives status 2, and a missing builder status 3"

write_dockerfile 'RUN echo asleep && sleep 98765'
img-build -o oci:late:1 ctx >/dev/null 2>late.log &
pid=$!
within 60 sleepers
kill "$pid"
status=0
wait "$pid" || status=$?
[ "$status" = 3 ] || fail "status $status after SIGTERM: $(tail -3 late.log)"
within 10 eval '! sleepers'
[ -z "$(find . -maxdepth 1 -name late -o -maxdepth 1 -name '.img-build*')" ] || fail "something was left behind"
expect 3 img-build --timeout 3s -o oci:late:1 ctx
assert_stderr 'timeout reached'
within 10 eval '! sleepers'
proved "on a signal or a timeout, the builder and all its child processes are stopped"
