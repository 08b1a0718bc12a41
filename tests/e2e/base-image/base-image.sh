#!/bin/bash
# scripts/base-image turns a fresh Debian tree into a hardened, signed image in a real registry, and applies the same
# rules to an AWS account (moto).
# Weight: 1
# Needs: root, need_registry, need_moto, need_debian_tree
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "root trees need root"
expect 0 "$ROOT/scripts/base-image"
grep -q 'pushed as sha256:[0-9a-f]\{64\}, signed$' "$OUT" || fail "no image was pushed"
grep -q 'a new image for machines that start: .*template/web' "$OUT" || fail "the launch template did not get the new image"
proved "a fresh Debian becomes a hardened, signed image, and AWS has the same rules"
