# Starts `bareplane probe` on a host. The variables come first; the argument is the host's name.
# shellcheck shell=bash disable=SC2154
export LC_ALL=C PATH=$COMMANDS:$PATH:/usr/sbin:/sbin
report() { printf '{"record":"probe","check":"%s","status":%s,"records":[],"messages":[]}\n' "$1" "$2"; }

report login $((EUID != 0))
[ "$EUID" = 0 ] || exit 0
if bareplane probe --help &>/dev/null; then
  printf '%s\n' "$SETTINGS" | bareplane probe --host "$1"
else
  report commands 127
  [ -e /etc/kubernetes/pki/ca.crt ] || report no-ca 0
fi
