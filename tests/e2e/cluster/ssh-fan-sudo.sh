#!/bin/bash
# ssh-fan gives the real sudo its password, and the command its own input. A stand-in for ssh runs the command as an
# ordinary user of a private /etc.
# Weight: 0.5
# Needs: root, need sudo=sudo
. "$(dirname "$0")/../lib.sh"
is_root || skip "mount namespaces need root"
need sudo=sudo || skip "sudo is missing"
cd "$WORK"
mkdir etc
cp -a /etc/{pam.d,security,alternatives} etc
PASSWORD=$'it\'s $(not) \\ a "word"'
printf '%s\n' root:x:0:0::/:/bin/sh ops:x:4242:4242::/:/bin/sh >etc/passwd
printf '%s\n' root:x:0: ops:x:4242: >etc/group
printf 'root:*:1::::::\nops:%s:1::::::\n' "$(openssl passwd -6 -stdin <<<"$PASSWORD")" >etc/shadow
echo "127.0.0.1 localhost $HOSTNAME" >etc/hosts
cat >ssh <<END
#!/bin/bash
echo "\$*" >>"$WORK/command-lines"
exec unshare --mount sh -ec 'mount --bind "$WORK/etc" /etc; mount -t tmpfs run /run; mount -t tmpfs lib /var/lib; cd /
  exec setpriv --reuid 4242 --regid 4242 --clear-groups sh -c "\$0"' "\${*: -1}"
END
chmod +x ssh
cat >platform.yaml <<END
version: 1
cluster: {name: lab, kubernetes: "1.36.3"}
network: {node_cidrs: [192.0.2.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16}
defaults: {ssh: {sudo_password: "file:password"}}
hosts: [{name: cp1, roles: [control-plane, etcd], ip: 192.0.2.21}]
END
echo "$PASSWORD" >password
printf '\nfirst\n\nlast' >input
run() { (cd / && ssh-fan run --ssh "$WORK/ssh" --platform "$WORK/platform.yaml" --stdin "$WORK/input" "$@" -- sh -c 'id -u; cat'); }
# allow DEFAULTS TAG
allow() { printf 'Defaults %s\nops ALL=(ALL) %s ALL\n' "$1" "${2:-}" | install -m 0440 /dev/stdin etc/sudoers; }

for rule in timestamp_timeout=5 timestamp_timeout=0 'use_pty NOPASSWD:'; do
  # shellcheck disable=SC2086 # one or two words
  allow $rule
  expect 0 run
  assert_records '.[0].stdout == "0\n\nfirst\n\nlast"'
done
! grep -qF word command-lines || fail "the password is in a command line"
proved "the command runs as root with exactly its input, whether sudo asks once, twice or never"

allow 'badpass_message=REJECTED'
WRONG=guess expect 1 run --sudo-password env:WRONG
assert_records '.[0] | .rc == 1 and .stdout == "" and ([.stderr | scan("REJECTED")] | length == 1)'
expect 2 run --sudo-password file:absent
proved "the option wins over the document, and a wrong password is tried once"
