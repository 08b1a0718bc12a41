#!/bin/bash
# The steps of a flow that must work before Bareplane's commands do. The first argument names the function.
set -euo pipefail
shopt -s nullglob

RUNS=/run/bareplane
STATE=/var/lib/bareplane
# The age after which the directory of a run without the lock counts as abandoned.
MAX_AGE_MINUTES=360

# machine: prints the facts by which a flow recognises this machine. kube-ipvs0 has the addresses of all Services.
machine() {
  local interface address addresses="" instance cluster
  while read -r _ interface _ address _; do
    [[ $interface == kube-ipvs0 || $address =~ ^(127\.|::1/|fe80:) ]] || addresses+=,\"${address%/*}\"
  done < <(PATH=$PATH:/usr/sbin:/sbin && { ip -o address || hostname -I | xargs -rn1 echo - - -; } 2>/dev/null)
  instance="$(cat /proc/sys/kernel/random/boot_id 2>/dev/null || true) $(stat -c %d:%i /etc)"
  cluster=$(sed -n 's/^current-context: kubernetes-admin@//p' /etc/kubernetes/admin.conf 2>/dev/null || true)
  printf '{"hostname":"%s","addresses":[%s],"instance":"%s","cluster":"%s"}' \
    "${HOSTNAME//[^[:alnum:]._-]/}" "${addresses#,}" "$instance" "${cluster//[^[:alnum:]._-]/}"
}

# flags: prints the flags of the control plane by which its safe defaults show, each after the name of its pod.
flags() {
  local pod flag names='audit-policy-file|encryption-provider-config|admission-control-config-file|kubelet-certificate-authority'
  names+='|oidc-groups-(claim|prefix)|service-account-extend-token-expiration|profiling'
  [ -d /etc/kubernetes/manifests ] || return 0
  for pod in apiserver controller-manager scheduler; do
    while read -r flag; do
      printf ' %s' "$pod$flag"
    done < <(grep -ohsE -- "--($names)=[[:alnum:]/._:-]*" /etc/kubernetes/manifests/{"kube-$pod.yaml",".kube-$pod.yaml.stopped"})
  done
}

# files: prints the paths by which a flow tells what was set up on this host, or is unfinished there.
files() {
  local path
  for path in /etc/systemd/system/multi-user.target.d/50-bareplane-*.conf /etc/bareplane/{*,agents/*.json} \
    "$STATE"/{,addons/,renew/,restore/}* /etc/kubernetes/pki/encryption.yaml; do
    [ ! -e "$path" ] || printf ' %s' "${path//[^[:alnum:]\/._-]/_}"
  done
}

# state plan [VIP…]: prints whether this host has joined, the CA that it trusts, its files, the virtual addresses that it
# holds, the endpoint at which it reaches the API, and its machine.
state() {
  local joined=false roll=false journal=$STATE/node-roll/journal.json ca="" vip vips="" endpoint
  [ ! -e /etc/kubernetes/kubelet.conf ] || [ -e $STATE/kubeadm/init ] || [ -e $STATE/kubeadm/join ] || joined=true
  [ ! -r /etc/kubernetes/pki/ca.crt ] || ca=$(base64 -w0 /etc/kubernetes/pki/ca.crt)
  [ ! -e $journal ] || grep -q '"is_finished": *true' $journal || roll=true
  for vip in "${@:2}"; do [ -z "$(ip -o address show to "$vip" 2>/dev/null)" ] || vips+=,\"$vip\"; done
  # The kubelet of a control plane may use its own API server.
  endpoint=$(sed -n '/^ *server: https:/{s|.*//||p;q}' /etc/kubernetes/{admin,kubelet}.conf 2>/dev/null || true)
  printf '{"record":"node-state","joined":%s,"ca":"%s","uid":%s,"roll":%s,"files":"%s","vips":[%s],"endpoint":"%s","flags":"%s","machine":%s}\n' \
    $joined "$ca" $EUID $roll "$(files)" "${vips#,}" "${endpoint//[^][:alnum:].:[-]/}" "$(flags)" "$(machine)"
}

# show FILE: prints the file, if it exists.
show() { [ ! -e "$1" ] || cat "$1"; }

# modified FILE: prints the time of its last change, if it exists.
modified() { [ ! -e "$1" ] || stat -c %Y "$1"; }

# note LINE: adds a line to this host's history.
note() { mkdir -p $STATE && printf '%s\n' "$1" >>$STATE/history.ndjson; }

# leftovers: prints what this host still has of the platform, a line for each.
leftovers() {
  local secrets=(/etc/bareplane/agents/*)
  [ ! -e /etc/kubernetes/kubelet.conf ] || echo "leftover: the credentials of a node"
  [ ${#secrets[@]} = 0 ] || echo "leftover: the agents' files"
  if systemctl -q is-active keepalived || systemctl -q is-enabled keepalived; then echo "leftover: keepalived"; fi 2>/dev/null
}

# is_in_use ID: whether a process names the run's directory. A step continues when its run is interrupted.
# shellcheck disable=SC2062 # the pattern comes from standard input
is_in_use() { echo "bareplane/run-$1" | grep -qsF --file=- /proc/[0-9]*/cmdline; }

# delete ID: the paths are relative, so that these commands do not count as users of the directory.
delete() {
  local parent
  for parent in $RUNS $STATE; do
    [ -d "$parent/run-$1" ] || continue
    cd "$parent"
    [ ! -d "run-$1/bin" ] || umount -l "run-$1/bin" 2>/dev/null || true
    rm -rf --one-file-system "run-$1"
  done
}

# remove ID: deletes the run's directories as soon as its last step has ended.
remove() {
  for _ in 1 2 3 4 5; do
    is_in_use "$1" || { delete "$1" && return; }
    sleep 0.2
  done
  (trap '' HUP && while is_in_use "$1"; do sleep 1; done && delete "$1") &>/dev/null &
}

# create ID: creates the run's directory, and deletes those of killed runs. Only one run holds the lock.
create() {
  local path other
  DIR=$RUNS/run-$1
  [ ! -d "$DIR" ] || return 0
  for path in {"$RUNS","$STATE"}/run-*; do
    other=${path##*/run-}
    [[ $other =~ ^[A-Za-z0-9]{10}(-locked)?$ ]] || continue
    if [[ $other == *-locked ]]; then [[ $1 == *-locked ]]; else [ -n "$(find "$path" -maxdepth 0 -mmin +$MAX_AGE_MINUTES 2>/dev/null)" ]; fi || continue
    is_in_use "$other" || delete "$other"
  done
  umask 022
  [ -d $RUNS ] || mkdir -p $RUNS
  mkdir -m 0700 "$DIR"
}

# link ID DIR NAME=SHA256…: prepares the run's bin/, and links these commands of DIR into it if all have their checksum.
link() {
  local entry paths=() expected=()
  create "$1"
  mkdir -p "$DIR/bin"
  # Debian mounts /run with noexec.
  [[ $(findmnt -no OPTIONS -T "$DIR/bin") != *noexec* ]] || mount -t tmpfs -o mode=0700 bareplane "$DIR/bin"
  for entry in "${@:3}"; do
    [ -x "$2/${entry%=*}" ] || return 0
    paths+=("$2/${entry%=*}") expected+=("${entry#*=}  $2/${entry%=*}")
  done
  printf '%s\n' "${expected[@]}" | sha256sum --check --status || return 0
  ln -sf "${paths[@]}" "$DIR/bin"
  echo '{"record":"linked"}'
}

# find_step ID DIR VERSION [CHECK ARG…]: links the first node-step that runs here into the run's directory. A copied one
# may be for another architecture. If the function CHECK has findings, it only prints those.
find_step() {
  local path version findings="" found="" is_current=false is_beside=false
  [ $# = 3 ] || findings=$("${@:4}")
  create "$1"
  [ -z "$findings" ] || { printf '%s\n' "$findings" && return; }
  for path in "$2/node-step" $(PATH=$PATH:/usr/local/bin type -aP node-step); do
    version=$("$path" --version 2>/dev/null) || continue
    found=$path
    [ "$version" != "node-step $3" ] || is_current=true
    break
  done
  [ -n "$found" ] || [ ! -e "$DIR/bin/node-step" ] || {
    printf '%s\n' "no node-step runs on this host ($(uname -m)), in $2 or the PATH" "hint: install this release of Bareplane there" >&2
    exit 3
  }
  [ -z "$found" ] || ln -sf "$found" "$DIR/node-step"
  [ "${found:-$2/node-step}" != "$2/node-step" ] || is_beside=true
  printf '{"record":"node-step","is_beside":%s,"is_current":%s}\n' $is_beside $is_current
}

# report CURRENT WHY FIX: prints a finding. CURRENT may be empty.
report() {
  local text fields=()
  for text; do
    text=${text//\\/\\\\} && text=${text//\"/\\\"}
    if [ -n "$text" ]; then fields+=("\"${text//[[:cntrl:]]/ }\""); else fields+=(null); fi
  done
  printf '{"record":"finding","tool":"cluster-up","target":"%s","check":"commands","status":"fail","severity":"high",' "$HOSTNAME"
  printf '"file":null,"line":null,"current":%s,"want":null,"why":%s,"fix":%s,"ref":null}\n' "${fields[@]}"
}

# commands DIR ROLES [ROLE:]NAME…: reports the commands that a host with these roles lacks in DIR.
commands() {
  local name absent=()
  for name in "${@:3}"; do
    [[ $name != *:* || ,$2, == *,"${name%:*}",* ]] || continue
    [[ -x $1/${name#*:} || " ${absent[*]} " == *" ${name#*:} "* ]] || absent+=("${name#*:}")
  done
  [ ${#absent[@]} = 0 ] || report "" "$1 lacks ${absent[*]}" "install Bareplane there, or leave out --commands to have them copied"
}

# runnable PATH: reports a copied command that cannot run on this host.
runnable() {
  local output
  output=$("$1" --version 2>&1) || report "${output##*$'\n'}" "the local commands do not run on this host ($(uname -m))" \
    "install Bareplane for its architecture and C library on the hosts, and use --commands"
}

# This script arrives on standard input, so its commands must not read from there.
"$@" </dev/null
