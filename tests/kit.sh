# shellcheck shell=bash
# The common base of end-to-end tests, benchmarks and demo chapters. They load other parts by name:
#
#   uses kafka databases

# shellcheck source=scripts/lib/setup.sh
. "$(dirname "${BASH_SOURCE[0]}")/../scripts/lib/setup.sh"

# uses PART…: sources PART.sh of labs/, servers/ or oracles/.
uses() {
  local name file
  for name; do
    for file in "$ROOT"/tests/{labs,servers,oracles}/"$name.sh"; do [ ! -e "$file" ] || break; done
    [ -e "$file" ] || die 2 "no $name.sh in tests/labs, tests/servers or tests/oracles"
    # shellcheck source=/dev/null
    . "$file"
  done
}

# Prints a loopback port that is unused for TCP and UDP.
free_port() { python3 -B "$ROOT/tests/servers/ports.py"; }
# is_listening PORT: whether the loopback port accepts connections.
is_listening() { (: <"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

# system_ldd FILE…: ldd for an image, whose loader would not find the libgcc of a compiler outside /usr.
system_ldd() { LD_LIBRARY_PATH=/usr/lib/$HOSTTYPE-linux-gnu ldd "$@"; }

# with_real_clock PROGRAM ARG…: runs it without the shift of `scripts/test --days-ahead`.
with_real_clock() { if [ -n "${DAYS_AHEAD:-}" ]; then env -u LD_PRELOAD "$@"; else "$@"; fi; }

# jq_check ARG…: jq with --exit-status, which nothing passes by being empty. It fails without a result, where jq 1.6
# succeeds, and has the `all` and `none` of tests/jq/.jq.
jq_check() {
  local result
  result=$(HOME=$ROOT/tests/jq jq --exit-status "$@") && [ -n "$result" ] && printf '%s\n' "$result"
}

# add_page_section TITLE TEXT [line|bar]: appends a section with the rows on standard input to the file PARTS, from
# which the demo renders its page.
add_page_section() {
  [ -n "${PARTS:-}" ] || PARTS=/dev/null
  { jq -nc --arg title "$1" --arg text "$2" --arg draw "${3:-}" '{record: "page-part", $title, $text, draw: (if $draw == "" then null else $draw end)}' && cat; } >>"$PARTS"
}

# Programs that any end-to-end test may use without declaring them.
need_basics() { need jq=jq curl=curl openssl=openssl ip=iproute2 pgrep=procps strace=strace && need_python; }

# The tests' python3: a virtual environment with PyYAML. Its version is the newest for which PyIceberg has a build.
TEST_PYTHON_VERSION=$(<"$ROOT/.python-version")
TEST_PYTHON=$CACHE/python-$TEST_PYTHON_VERSION
[[ :$PATH: == *":$TEST_PYTHON/bin:"* ]] || PATH=$TEST_PYTHON/bin:$PATH
need_python() {
  [ -e "$TEST_PYTHON/complete" ] || (uses oracles && install_python) || return 1
  # The shell may remember the machine's python3.
  hash -r
}

# Installs the programs of the load balancer lab.
need_lab() {
  need haproxy=haproxy keepalived=keepalived ip=iproute2 nsenter=util-linux openssl=openssl jq=jq curl=curl socat=socat sysctl=procps
}

# Whether this process may make network namespaces.
can_namespace() {
  local name=bpprobe$$
  is_root && ip netns add "$name" 2>/dev/null && ip netns del "$name"
}
