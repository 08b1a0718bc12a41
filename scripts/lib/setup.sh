# shellcheck shell=bash
# Installs missing build and test dependencies on Debian, and builds the commands.

ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# shellcheck source=scripts/lib/common.sh
. "$ROOT/scripts/lib/common.sh"
CACHE=${XDG_CACHE_HOME:-$HOME/.cache}/bareplane
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$CACHE/target}
export PATH=$PATH:/usr/sbin:/sbin
# Set if the caller supplies commands that are already built.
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

# need COMMAND=PACKAGE…: installs the packages of the commands that are missing. Fails if it cannot.
need() {
  local pair missing=()
  for pair in "$@"; do
    # `command -v` would also accept the shell keyword `time`.
    type -P "${pair%%=*}" >/dev/null || missing+=("${pair#*=}")
  done
  [ ${#missing[@]} -gt 0 ] || return 0
  apt_install "${missing[@]}"
}

# quietly COMMAND…: hides the command's output, and prints its last lines if it fails.
quietly() {
  local output status=0
  output=$("$@" 2>&1) || status=$?
  [ $status = 0 ] || tail -n 15 <<<"$output" >&2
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
  # Without package lists, apt downloads nothing for an installed package, and succeeds.
  { compgen -G "$state/lists/*Packages*" >/dev/null && "${apt[@]}" "${download[@]}" "$@"; } ||
    { "${apt[@]}" update && "${apt[@]}" "${download[@]}" "$@"; } || return 1
  for archive in "$state"/archives/*.deb; do
    dpkg-deb --extract "$archive" "$UNPACKED" && rm "$archive" || return 1
  done
}

install_packages() {
  # Wait for the locks: a fresh machine may be upgrading itself, and two scripts may install at once.
  exec 9>/run/lock/bareplane-apt && flock 9 || return 1
  local apt=(apt-get -q -o DPkg::Lock::Timeout=300) install=(install -y --no-install-recommends)
  # The download fails if the package lists are missing or stale.
  "${apt[@]}" "${install[@]}" --download-only "$@" ||
    { "${apt[@]}" update && "${apt[@]}" "${install[@]}" --download-only "$@"; } || return 1
  # Shield apt from signals: an interruption would leave packages half installed.
  (trap '' INT TERM && DEBIAN_FRONTEND=noninteractive without_services setsid --wait "${apt[@]}" "${install[@]}" "$@") 9>&-
}

# without_services COMMAND…: runs an installation whose daemons are meant only for labs. None is started or enabled on
# this machine; services that already run may be restarted.
without_services() {
  local policy=/usr/sbin/policy-rc.d created_policy='' before new status=0
  before=$(enabled_services)
  if [ ! -e $policy ]; then
    created_policy=yes
    # The policy has no effect once this process has exited.
    printf '#!/bin/sh\n[ ! -d /proc/%s ] || systemctl --quiet is-active "$1" 2>/dev/null || exit 101\n' "$BASHPID" >$policy
    chmod 755 $policy
  fi
  "$@" || status=$?
  [ -z "$created_policy" ] || rm -f $policy
  new=$(comm -13 <(echo "$before") <(enabled_services))
  # shellcheck disable=SC2086 # one word per unit
  [ -z "$new" ] || ! command -v systemctl >/dev/null || systemctl --quiet disable $new
  return $status
}

# Prints the services and sockets that start at boot.
enabled_services() { find /etc/systemd/system -path '*.wants/*' \( -name '*.service' -o -name '*.socket' \) -printf '%f\n' 2>/dev/null | sort -u; }

need_cargo() {
  command -v cargo >/dev/null || [ ! -x "$HOME/.cargo/bin/cargo" ] || PATH=$HOME/.cargo/bin:$PATH
  command -v cargo >/dev/null || die 3 "cargo is missing; this brings it: curl --proto '=https' -sSf https://sh.rustup.rs | sh -s -- -y"
  local missing=()
  # ring compiles C and assembler; librdkafka needs a C++ compiler, make and the system's OpenSSL.
  type -P cc c++ make >/dev/null || missing+=(build-essential)
  type -P pkg-config >/dev/null || missing+=(pkg-config)
  pkg-config --exists openssl 2>/dev/null || missing+=(libssl-dev)
  [ ${#missing[@]} = 0 ] || apt_install "${missing[@]}" || die 3 "build tools or OpenSSL's headers are missing"
}

# Makes clippy compile our crates, so that one pass lints them and leaves the programs. Cargo tells such a build from
# a plain one, so all scripts use it for the dev profile, and share one build.
use_clippy() { export RUSTC_WORKSPACE_WRAPPER=clippy-driver CLIPPY_ARGS=-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__; }

# compile ARG…: runs `cargo build` with periodic progress messages, and prints the errors if it fails.
compile() {
  local log=$CARGO_TARGET_DIR/build.log
  mkdir -p "$CARGO_TARGET_DIR"
  (cd "$ROOT" && CARGO_TERM_COLOR=never CARGO_TERM_PROGRESS_WHEN=always CARGO_TERM_PROGRESS_WIDTH=80 cargo build "$@" 2>&1) |
    tee "$log" | report_build_progress && return 0
  tr '\r' '\n' <"$log" | grep -vE '^ *((Building|Compiling|Download(ing|ed)) .*)?$' | tail -n 60 >&2
  say "cargo could not compile; all it said is in $log"
  return 1
}

# Reads cargo's output and prints a progress line every half minute, on standard error or descriptor PROGRESS_FD.
report_build_progress() {
  local line printed_at=$SECONDS
  while IFS= read -r -d $'\r' line; do
    if [ $((SECONDS - printed_at)) -ge 30 ] && [[ $line =~ \ ([0-9]+)/([0-9]+):\ ([a-z0-9_-]*) ]]; then
      say "compiled ${BASH_REMATCH[1]} of ${BASH_REMATCH[2]} crates, now ${BASH_REMATCH[3]}" 2>&"${PROGRESS_FD:-2}"
      printed_at=$SECONDS
    fi
  done
}

# build_commands PROFILE COMMAND…: selects binaries, never packages. Cargo unifies features over the
# selected packages, so each other selection would compile the shared crates again. Only an unoptimised lake-query
# is selected apart: its engine would add features, and minutes, to the build of the tests.
build_commands() {
  local profile=$1
  shift
  case $profile in
    dev) build_unoptimised "$@" ;;
    demo) build_minimal "$@" ;;
    release) compile_release "${@/#/--bin=}" ;;
  esac
}

# build_unoptimised COMMAND…: as scripts/test does, whose build it reuses.
build_unoptimised() (
  use_clippy
  local command binaries=()
  for command; do [ "$command" = lake-query ] || binaries+=("--bin=$command"); done
  # The tests' dependencies turn these features on. In tests/Cargo.toml they would also enter the installed commands.
  [ ${#binaries[@]} = 0 ] || compile --features toml_edit/default,toml_edit/serde "${binaries[@]}" || exit 1
  [ ${#binaries[@]} = $# ] || compile --package lake-query
)

# compile_release TARGET_OPTION…: with the features of the whole workspace, a command is the same whichever others are
# built, and a later build reuses all crates of an earlier one.
compile_release() { compile --release --config .cargo/opt-levels.toml --workspace "$@"; }

# build_minimal COMMAND…: builds some of TOUR_COMMANDS without the clients that the demo's tour does not use. Selecting
# all of their packages gives every part of the tour the same features, and downloads no other command's crates.
build_minimal() {
  local packages
  read -ra packages <<<"$TOUR_COMMANDS"
  RUSTFLAGS="${RUSTFLAGS:-} --cfg minimal_build --cap-lints allow" compile --profile demo "${packages[@]/#/--package=}" "${@/#/--bin=}"
}

# build_release COMMAND…: builds them for installation. ha-vipcheck, which keepalived starts every second, has a profile
# that makes it smaller.
build_release() {
  local command others=()
  for command; do [ "$command" = ha-vipcheck ] || others+=("$command"); done
  say "compiling ${#others[@]} commands"
  build_commands release "${others[@]}" || return 1
  [ ${#others[@]} != $# ] || return 0
  say "compiling ha-vipcheck"
  compile --profile small --package ha-vipcheck &&
    install -m 755 "$CARGO_TARGET_DIR/${CARGO_BUILD_TARGET:-}"/{small,release}/ha-vipcheck
}

# Prints the time that files in packages get, which makes their build reproducible.
source_date() { echo "${SOURCE_DATE_EPOCH:-$(git -C "$ROOT" log -1 --format=%ct 2>/dev/null || stat -c %Y "$ROOT/CHANGELOG.md")}"; }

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

# need_commands COMMAND…: unoptimised builds, which are ready soonest; for the demo. Its tour gets the minimal build.
need_commands() { if [ -n "${TOUR_COMMANDS:-}" ]; then commands_on_path demo "$@"; else commands_on_path dev "$@"; fi; }

# need_release_commands COMMAND…: optimised builds, for benchmarks. Skips ha-vipcheck's `small` profile, which takes a
# minute.
need_release_commands() { commands_on_path release "$@"; }
