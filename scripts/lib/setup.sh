# shellcheck shell=bash
# What the scripts need on a Debian machine, brought if it is missing.

ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# shellcheck source=scripts/lib/common.sh
. "$ROOT/scripts/lib/common.sh"
CACHE=${XDG_CACHE_HOME:-$HOME/.cache}/bareplane
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$CACHE/target}
export PATH=$PATH:/usr/sbin:/sbin
# Whoever calls us may have the commands already.
PREBUILT_BIN=${BAREPLANE_BIN:-}

is_root() { [ "$EUID" = 0 ]; }

# Without root, the Debian packages that work from any directory are unpacked into the cache.
UNPACKED=$CACHE/debian
RELOCATABLE=" apache2-utils busybox-static curl docker-registry etcd-client etcd-server haproxy jq kcat keepalived mandoc openssl
  redis-server redis-tools shellcheck skopeo snmp snmpd socat sqlite3 strace unzip zstd "
if ! is_root && [[ :$PATH: != *":$UNPACKED/usr/bin:"* ]]; then
  PATH=$PATH:$UNPACKED/usr/bin:$UNPACKED/usr/sbin:$UNPACKED/bin
  export LD_LIBRARY_PATH=${LD_LIBRARY_PATH:+$LD_LIBRARY_PATH:}$UNPACKED/usr/lib/$HOSTTYPE-linux-gnu:$UNPACKED/lib/$HOSTTYPE-linux-gnu
fi

# need COMMAND=PACKAGE…: installs the packages of the commands that are missing.
# Answers no if it cannot.
need() {
  local pair missing=()
  for pair in "$@"; do
    # (To `command -v` the shell's own `time` would do.)
    type -P "${pair%%=*}" >/dev/null || missing+=("${pair#*=}")
  done
  [ ${#missing[@]} -gt 0 ] || return 0
  apt_install "${missing[@]}"
}

# quietly COMMAND…: of what it prints the end is shown, if it fails.
quietly() {
  local said status=0
  said=$("$@" 2>&1) || status=$?
  [ $status = 0 ] || tail -n 15 <<<"$said" >&2
  return $status
}

apt_install() {
  local install=install_packages package
  if ! command -v apt-get >/dev/null; then
    say "missing: $*; without apt-get I cannot install them"
    return 1
  fi
  if is_root; then
    say "installing $*"
  else
    for package; do
      [[ $RELOCATABLE =~ [[:space:]]"$package"[[:space:]] ]] || {
        say "missing: $*; as root I would run: apt-get install -y $*"
        return 1
      }
    done
    say "unpacking $* into $UNPACKED"
    install=unpack_packages
  fi
  quietly $install "$@" </dev/null || {
    say "apt-get could not install $*"
    return 1
  }
}

# unpack_packages PACKAGE…: with those of their dependencies that the machine lacks. apt gets lists
# of its own, since the machine's may be stale and only root can update them.
unpack_packages() {
  local state=$UNPACKED/.apt archive
  local apt=(apt-get -q -o "Dir::State::Lists=$state/lists" -o "Dir::Cache=$state" -o Debug::NoLocking=true)
  local download=(install -y --no-install-recommends --reinstall --download-only)
  mkdir -p "$state"/{lists,archives}/partial && exec 9>"$state/lock" && flock 9 || return 1
  "${apt[@]}" "${download[@]}" "$@" || { "${apt[@]}" update && "${apt[@]}" "${download[@]}" "$@"; } || return 1
  for archive in "$state"/archives/*.deb; do
    dpkg-deb --extract "$archive" "$UNPACKED" && rm "$archive" || return 1
  done
}

install_packages() {
  # A fresh machine may be upgrading itself, and two of us may install at once: wait for the locks.
  exec 9>/run/lock/bareplane-apt && flock 9 || return 1
  local apt=(apt-get -q -o DPkg::Lock::Timeout=300) install=(install -y --no-install-recommends)
  # Without lists, or by old ones, nothing is fetched.
  "${apt[@]}" "${install[@]}" --download-only "$@" ||
    { "${apt[@]}" update && "${apt[@]}" "${install[@]}" --download-only "$@"; } || return 1
  # Whoever interrupts us would leave packages half installed: no signal gets there.
  (trap '' INT TERM && DEBIAN_FRONTEND=noninteractive without_services setsid --wait "${apt[@]}" "${install[@]}" "$@") 9>&-
}

# without_services COMMAND…: the daemons it installs are for labs. None becomes a service of
# this machine, now or at its next boot; those that run already may be restarted.
without_services() {
  local policy=/usr/sbin/policy-rc.d ours='' before new status=0
  before=$(services)
  if [ ! -e $policy ]; then
    ours=yes
    # Without this process it forbids nothing.
    printf '#!/bin/sh\n[ ! -d /proc/%s ] || systemctl --quiet is-active "$1" 2>/dev/null || exit 101\n' "$BASHPID" >$policy
    chmod 755 $policy
  fi
  "$@" || status=$?
  [ -z "$ours" ] || rm -f $policy
  new=$(comm -13 <(echo "$before") <(services))
  # shellcheck disable=SC2086 # a word each
  [ -z "$new" ] || ! command -v systemctl >/dev/null || systemctl --quiet disable $new
  return $status
}

# What starts with the machine.
services() { find /etc/systemd/system -path '*.wants/*' \( -name '*.service' -o -name '*.socket' \) -printf '%f\n' 2>/dev/null | sort -u; }

need_cargo() {
  command -v cargo >/dev/null || [ ! -x "$HOME/.cargo/bin/cargo" ] || PATH=$HOME/.cargo/bin:$PATH
  command -v cargo >/dev/null || die 3 "cargo is missing; this brings it: curl --proto '=https' -sSf https://sh.rustup.rs | sh -s -- -y"
  local missing=()
  # ring compiles C and assembler; librdkafka is built with the system's OpenSSL.
  type -P cc >/dev/null || missing+=(build-essential)
  type -P pkg-config >/dev/null || missing+=(pkg-config)
  pkg-config --exists openssl 2>/dev/null || missing+=(libssl-dev)
  [ ${#missing[@]} = 0 ] || apt_install "${missing[@]}" || die 3 "a C compiler or OpenSSL's headers are missing"
}

# compile WORD…: `cargo build` of these. Says now and then how far it is; if it fails, why.
compile() {
  local log=$CARGO_TARGET_DIR/build.log
  mkdir -p "$CARGO_TARGET_DIR"
  (cd "$ROOT" && CARGO_TERM_COLOR=never CARGO_TERM_PROGRESS_WHEN=always CARGO_TERM_PROGRESS_WIDTH=80 cargo build "$@" 2>&1) |
    tee "$log" | report_build_progress && return 0
  tr '\r' '\n' <"$log" | grep -vE '^ *((Building|Compiling|Download(ing|ed)) .*)?$' | tail -n 60 >&2
  say "cargo could not compile; all it said is in $log"
  return 1
}

# The progress of cargo, a line every half minute, on standard error or the descriptor PROGRESS_FD.
report_build_progress() {
  local line said=$SECONDS
  while IFS= read -r -d $'\r' line; do
    if [ $((SECONDS - said)) -ge 30 ] && [[ $line =~ \ ([0-9]+)/([0-9]+): ]]; then
      say "compiled ${BASH_REMATCH[1]} of ${BASH_REMATCH[2]} crates" 2>&"${PROGRESS_FD:-2}"
      said=$SECONDS
    fi
  done
}

# build_commands PROFILE COMMAND…: selects binaries, never packages. Cargo unifies features over the
# selected packages, so each other selection would compile the shared crates again. Only lake-query
# is selected apart: its engine would add features, and minutes, to all other commands.
build_commands() {
  local profile=$1 command binaries=()
  shift
  for command; do [ "$command" = lake-query ] || binaries+=("--bin=$command"); done
  [ ${#binaries[@]} = 0 ] || compile --profile "$profile" "${binaries[@]}" || return 1
  [ ${#binaries[@]} = $# ] || compile --profile "$profile" --package lake-query
}

# The commands as they are shipped. ha-vipcheck, which keepalived starts every
# second, has a profile of its own that makes it smaller. lake-query, whose engine
# takes minutes, is there with EVERYTHING set.
build_release() {
  compile --release && { [ -z "${EVERYTHING:-}" ] || build_commands release lake-query; } &&
    compile --profile small --package ha-vipcheck &&
    install -m 755 "$CARGO_TARGET_DIR/small/ha-vipcheck" "$CARGO_TARGET_DIR/release/ha-vipcheck"
}

# commands_on_path PROFILE COMMAND…: builds them, unless the caller's BAREPLANE_BIN has them.
commands_on_path() {
  if [ -z "$PREBUILT_BIN" ]; then
    need_cargo
    say "compiling ${*:2}"
    build_commands "$@" || die 3 "the commands could not be built"
  fi
  BAREPLANE_BIN=${PREBUILT_BIN:-$CARGO_TARGET_DIR/${1/dev/debug}}
  export BAREPLANE_BIN PATH=$BAREPLANE_BIN:$PATH
}

# need_commands COMMAND…: unoptimised builds, which are ready soonest; for the demo.
need_commands() { commands_on_path dev "$@"; }

# need_release_commands COMMAND…: optimised builds, for benchmarks (but not ha-vipcheck's smaller form, which takes a minute).
need_release_commands() { commands_on_path release "$@"; }
