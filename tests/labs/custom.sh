# shellcheck shell=bash
# The balancers as a folder has them, such as those in tests/fixtures/balancers:
# haproxy.cfg, keepalived.conf of lb1, keepalived-backup.conf of lb2, scripts.

custom_configure() {
  local node=$1 folder=$2 file=keepalived.conf
  [ "$node" = lb1 ] || file=keepalived-backup.conf
  on "$node" tee /etc/keepalived/keepalived.conf <"$folder/$file" >/dev/null
  on "$node" tee /etc/haproxy/haproxy.cfg <"$folder/haproxy.cfg" >/dev/null
  for file in "$folder"/*.sh; do
    [ ! -e "$file" ] || on "$node" install -m 755 /dev/stdin "/etc/keepalived/${file##*/}" <"$file"
  done
}

# Whether the better one of the pair takes the address back. (`state MASTER` takes nopreempt away.)
preempts() {
  local file=/etc/keepalived/keepalived.conf
  ! on lb1 grep -q '^ *nopreempt' $file || on lb1 grep -q '^ *state MASTER' $file
}
