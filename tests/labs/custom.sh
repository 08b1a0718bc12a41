# shellcheck shell=bash
# Configures the balancers from a directory, such as those in tests/fixtures/balancers: haproxy.cfg, keepalived.conf for
# lb1, keepalived-backup.conf for lb2, and scripts.

custom_configure() {
  local node=$1 dir=$2 file=keepalived.conf
  [ "$node" = lb1 ] || file=keepalived-backup.conf
  on "$node" tee /etc/keepalived/keepalived.conf <"$dir/$file" >/dev/null
  on "$node" tee /etc/haproxy/haproxy.cfg <"$dir/haproxy.cfg" >/dev/null
  for file in "$dir"/*.sh; do
    [ ! -e "$file" ] || on "$node" install -m 755 /dev/stdin "/etc/keepalived/${file##*/}" <"$file"
  done
}

# Whether the balancer with the higher priority takes the VIP back. `state MASTER` overrides nopreempt.
preempts() {
  local file=/etc/keepalived/keepalived.conf
  ! on lb1 grep -q '^ *nopreempt' $file || on lb1 grep -q '^ *state MASTER' $file
}
