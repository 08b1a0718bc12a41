#!/bin/bash
# lb-apply --selinux changes the policy in its transaction. The kernel's files, setsebool and semodule are stand-ins.
# Weight: 0.25
# Needs: root
[ "$(id -u)" != 0 ] || [ -n "${IS_UNSHARED:-}" ] || IS_UNSHARED=1 exec unshare --mount "$0"
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "mounts need root"
cd "$WORK"
mount -t tmpfs fs /sys/fs
mount -t tmpfs lib /var/lib
boolean=/sys/fs/selinux/booleans/haproxy_connect_any modules=/var/lib/selinux/targeted/active/modules/400
mkdir -p bin $modules
cat >bin/setsebool <<END
#!/bin/sh
[ "\$1" = -P ] && echo "\$3 \$3" >"/sys/fs/selinux/booleans/\$2"
END
cat >bin/semodule <<END
#!/bin/sh
if [ "\$1" = -i ]; then cp "\$2" "$modules/\$(basename "\$2" .cil)"; else rm "$modules/\$2"; fi
END
chmod +x bin/*
PATH=$WORK/bin:$PATH
jq -c --arg path "$WORK/file" 'select(.record == "file") | .path = $path' "$ROOT/tests/fixtures/examples/lb1-files.ndjson" | sed 1q >files

expect 0 lb-apply apply --selinux files
[ -z "$(files_in $modules)" ] || fail "a host without SELinux got the module"
mkdir -p "${boolean%/*}" && echo 1 >/sys/fs/selinux/enforce && echo 0 0 >$boolean
expect 0 lb-apply plan files
assert_stderr haproxy_connect_any
expect 1 lb-apply plan --selinux files
assert_records 'length == 2'
expect 0 lb-apply apply --selinux files
[ "$(cat $boolean) $(files_in $modules)" = "1 1 bareplane-lb" ] || fail "the policy is unchanged"
expect 0 lb-apply plan --selinux files
expect 0 lb-apply undo
[ "$(cat $boolean) $(files_in $modules)" = "0 0 " ] || fail "undo left the policy changed"
proved "the boolean and the module are planned, applied and undone; without the option, a warning names the boolean"
