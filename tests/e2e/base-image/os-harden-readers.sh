#!/bin/bash
# After os-harden, the programs that read the files as users still can: Debian's crontab, at and unix_chkpwd.
# Weight: 0.5
# Needs: root, need_debian_tree, need_debian_packages cron at
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/e2e/tree.sh
. "$ROOT/tests/e2e/tree.sh"
need_debian_packages cron at || skip "Debian's packages are missing"
PATH=$BAREPLANE_BIN:$PATH
TREE=$(tree host)
cp "$(debian_packages cron at)"/*.deb "$TREE/srv"
expect 0 in_tree "$TREE" sh -ec 'dpkg -i /srv/cron-*.deb; dpkg -i /srv/*.deb; useradd -m ann; useradd -m bob; useradd -r mailer; echo ann:secret | chpasswd'
as() { in_tree "$TREE" setpriv --reuid "$1" --regid "$1" --clear-groups sh -ec "$2"; }
# harden STATUS RULES
harden() { { os-audit -q --root "$TREE" --profile kubernetes-node --only "$2" || true; } | expect "$1" os-harden apply --root "$TREE"; }
schedule='echo "@daily true" | crontab -; echo true | at tomorrow'
rules=cron-allow,cron-allow-access,at-allow,at-allow-access,shadow-access

expect 0 as ann "$schedule"
harden 0 $rules
expect 0 as ann "$schedule"
expect 1 as bob "$schedule"
proved "new lists of users name those who have jobs"

for file in cron.allow at.allow; do echo bob >>"$TREE/etc/$file"; done
chown 0:0 "$TREE"/etc/{cron.allow,at.allow,shadow} && chmod 644 "$TREE"/etc/{cron.allow,at.allow,shadow}
harden 0 $rules
expect 0 as bob "$schedule"
expect 0 as ann 'printf "secret\0" | /usr/sbin/unix_chkpwd ann nonull'
expect 0 os-audit --root "$TREE" --only $rules
proved "files that all could read go to the group of their program"

expect 0 in_tree "$TREE" sh -ec 'chmod 755 /etc/ssl/private; install -o mailer -m 600 /dev/null /etc/ssl/private/mail.key
  install -D -m 644 /dev/null /home/ann/.kube/config; install -D -g bob -m 640 /dev/null /etc/kubernetes/admin.conf'
harden 0 private-keys-access,kube-folder-access,kubeconfig-access
assert_stderr '3 need you'
for reader in mailer:/etc/ssl/private/mail.key ann:/home/ann/.kube/config bob:/etc/kubernetes/admin.conf; do expect 0 as "${reader%:*}" "cat ${reader#*:}"; done
proved "a file that an account was given is left to a person"
