#!/bin/bash
# backup-store encrypts, verifies and prunes copies in SeaweedFS and in a mounted directory. age opens them.
# Weight: 0.5
# Needs: root, need_seaweedfs, need age=age
# Suite: smoke
. "$(dirname "$0")/../lib.sh"
uses oracles s3 seaweedfs
is_root || skip "a mount and a host name need root"
{ need_seaweedfs && need age=age; } || skip "a component is missing"
[ -n "${IS_ISOLATED:-}" ] || { rmdir "$WORK" && IS_ISOLATED=yes exec unshare --mount --uts "$0"; }
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; s3_down "$WORK"; umount -q "$WORK/share" || true; end_test $status' EXIT
cd "$WORK" && mkdir archives share opened
seaweedfs_up "$WORK" || fail "SeaweedFS does not start"
for name in right wrong; do age-keygen -o $name.key 2>/dev/null; done
age-keygen -y right.key >backup.pub
tar -xf "$ROOT/tests/fixtures/stored/backup/backup.tar" -C opened

# back_up HOST DAY: writes archives/HOST-DAY.tar, and takes that host's name.
back_up() (
  hostname "$1" && cd opened
  jq --arg host "$1" ". + {\$host, created_at: \"2026-01-0$2T00:00:00Z\"}" backup.json >edited && mv edited backup.json
  mapfile -t entries < <(cut -c67- SHA256SUMS)
  sha256sum "${entries[@]}" >SHA256SUMS
  tar --format=ustar -cf "../archives/$1-$2.tar" "${entries[@]}" SHA256SUMS
)
use_store() {
  sed "s|^cluster:|&\n  backup: {dir: $WORK/archives, offsite: {$1, recipients_file: $WORK/backup.pub, keep: 2}}|" "$ROOT/tests/fixtures/examples/platform.yaml" >platform.yaml
  echo "logins: {backup: {user: $AWS_ACCESS_KEY_ID, password: 'env:AWS_SECRET_ACCESS_KEY'}}" >>platform.yaml
}

use_store "url: $WORK/share"
back_up cp1 1
expect 3 backup-store push platform.yaml
assert_stderr "own disk"
mount -t tmpfs -o size=16m share share && touch share/notes.tar.age
proved "a share that is not mounted is an error"

for store in "url: $WORK/share" "url: 's3://lake/main', endpoint: '$S3'"; do
  use_store "$store" && rm archives/*
  expect 1 backup-store list platform.yaml
  for backup in cp2:1 cp1:2 cp1:3 cp1:4; do back_up "${backup%:*}" "${backup#*:}" && expect 0 backup-store push platform.yaml; done
  expect 0 backup-store push platform.yaml # The same archive again.
  expect 0 backup-store list platform.yaml
  assert_records 'map(.host + .created_at[7:10]) == ["cp2-01", "cp1-03", "cp1-04"]'
  expect 2 backup-store fetch --identity wrong.key --out fetched.tar platform.yaml
  expect 0 backup-store fetch --identity right.key --out fetched.tar platform.yaml
  cmp fetched.tar archives/cp1-4.tar || fail "$store: the latest backup differs"
done
age --decrypt -i right.key share/*_cp2.tar.age | tar -xO etcd.db | cmp - opened/etcd.db || fail "age does not open a copy"
[ -e share/notes.tar.age ] || fail "another file was deleted"
proved "each host keeps its newest copies, which only the right key opens"

back_up cp1 5
AWS_SECRET_ACCESS_KEY=revoked expect 2 backup-store push platform.yaml
use_store "url: $WORK/share"
head -c 16M /dev/zero >share/filler 2>/dev/null || true
expect 3 backup-store push platform.yaml
truncate -s -1 share/*-04T*
expect 2 backup-store fetch --identity right.key --out cut.tar platform.yaml
[[ ! -e cut.tar && $(backup-store list platform.yaml | wc -l) == 3 ]] || fail "a failed run has left a file, or deleted one"
proved "a refused login, a full share and a damaged copy are errors that delete nothing"
