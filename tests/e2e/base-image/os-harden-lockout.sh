#!/bin/bash
# os-harden refuses exactly the changes that would lock the administrators out. A real sshd and a real
# sudo decide that, before and after each generated case. SEED chooses other combinations.
# Weight: 1
# Needs: root, need_debian_tree, need_sudo_files
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/e2e/tree.sh
. "$ROOT/tests/e2e/tree.sh"
uses oracles
requires ssh ssh-keygen unshare
need_sudo_files || skip "sudo is missing"

PATH=$BAREPLANE_BIN:$PATH unshare --mount --net --uts --pid --fork --kill-child \
  python3 -B "$ROOT/tests/e2e/base-image/lockout.py" "$DEBIAN" "$SUDO_FILES" "$WORK/trees" || fail "the guard and sshd disagree"
proved "an administrator gets a root shell after each apply, and each refusal prevents a lockout"
