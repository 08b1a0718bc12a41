# shellcheck shell=bash
# Who judges us: programs as their makers publish them, or as conda-forge builds
# them, and what nobody has ready, built once from its Go module. All go into a
# cache outside the checkout; nothing that is shipped needs them.
#
#   need_wheel VARIABLE WHEEL MODULE    from PyPI
#   need_forge VARIABLE PACKAGE…        from conda-forge
#   need_go_oracle NAME PACKAGE…                 from the Go module in tests/oracles/NAME

ORACLES_CACHE=$CACHE/oracles
# The package managers' own downloads go there too, not into the home directory.
export npm_config_cache=$ORACLES_CACHE/downloads/npm PIP_NO_CACHE_DIR=1 UV_NO_CACHE=1
[[ ${MAVEN_OPTS:-} == *maven.repo.local* ]] || export MAVEN_OPTS="${MAVEN_OPTS:-} -Dmaven.repo.local=$ORACLES_CACHE/downloads/maven"
ORACLES=$ORACLES_CACHE/bin
# Debian 12's Go is too old for them.
GO_FORGE=go=1.26.3

go_is_new_enough() {
  local have want
  have=$("$1" env GOVERSION 2>/dev/null) || return 1
  want=$(sed -n 's/^go //p' "$ROOT"/tests/oracles/*/go.mod | sort -V | tail -1)
  [ "$(printf '%s\n' "go$want" "$have" | sort -V | head -1)" = "go$want" ]
}

need_go() {
  GO=$(command -v go || echo /usr/local/go/bin/go)
  ! go_is_new_enough "$GO" || return 0
  need_forge GO "$GO_FORGE" && GO=$GO/bin/go
}

# Debian's python3 comes without what makes environments.
need_venv() { python3 -c 'import ensurepip' 2>/dev/null || apt_install python3-venv; }

# install_wheels VENV WHEEL…: from PyPI into a new environment. pip brings uv, which takes a
# tenth of pip's time for all else.
install_wheels() {
  local uv=$ORACLES_CACHE/uv==0.12.21
  mkdir -p "$ORACLES_CACHE"
  # Judges come in the background while others want linters.
  { flock 7 && { [ -x "$uv/bin/uv" ] || { need_venv && python3 -m venv "$uv" && "$uv/bin/pip" install -q "${uv##*/}"; }; }; } 7>"$ORACLES_CACHE/.uv" || return 1
  "$uv/bin/uv" venv -q --clear --python "$(command -v python3)" "$1" &&
    "$uv/bin/uv" pip install -q --python "$1/bin/python" "${@:2}"
}

# need_wheel VARIABLE WHEEL MODULE: in an environment of its own; the variable is its Python.
need_wheel() {
  local venv=$ORACLES_CACHE/${2/\[*\]/}
  declare -g "$1=$venv/bin/python"
  # To look for it is quicker than to import it.
  ! "$venv/bin/python" -c 'import importlib.util, sys; sys.exit(importlib.util.find_spec(sys.argv[1]) is None)' "$3" 2>/dev/null || return 0
  say "installing $2 from PyPI into $venv"
  install_wheels "$venv" "$2" >&2 || {
    say "$2 could not be installed"
    rm -rf "$venv"
    return 1
  }
}

# need_forge VARIABLE PACKAGE…: in an environment of their own; the variable is its folder.
need_forge() {
  local place=$ORACLES_CACHE/$2
  declare -g "$1=$place"
  [ ! -e "$place/complete" ] || return 0
  mkdir -p "$ORACLES_CACHE"
  # Judges come in the background while others want linters.
  { flock 6 && need_wheel RATTLER py-rattler==0.28.0 rattler; } 6>"$ORACLES_CACHE/.forge" || return 1
  say "installing ${*:2} from conda-forge into $place"
  rm -rf "$place"
  { XDG_CACHE_HOME=$ORACLES_CACHE/downloads "$RATTLER" "$ROOT/tests/oracles/forge.py" "$place" "${@:2}" && touch "$place/complete"; } >&2 || {
    say "$2 could not be installed"
    return 1
  }
}

# Ansible as published; its folder is in ANSIBLE.
need_ansible() { need_wheel ANSIBLE ansible-core==2.19.4 ansible && ANSIBLE=${ANSIBLE%/python}; }
need_duckdb() { need_wheel DUCKDB duckdb==2.0.1 duckdb; }
# It reads the dialects of SQL that have no local server.
need_sqlglot() { need_wheel SQLGLOT sqlglot==30.30.0 sqlglot; }

# Agents, senders and clients of SNMP.
need_net_snmp() { need snmpd=snmpd snmptrap=snmp; }
# An agent that speaks for machines somebody recorded; these are in the folder SNMP_RECORDINGS.
need_snmpsim() {
  # snmpsim then runs as the current user; switching users needs root.
  export SNMPSIM_ALLOW_ROOT=true
  need_wheel SNMPSIM snmpsim==1.2.1 snmpsim && need_wheel SNMP_RECORDINGS snmpsim-data==1.0.1 snmpsim_data &&
    SNMPSIM=${SNMPSIM%/python}/snmpsim-command-responder &&
    SNMP_RECORDINGS=$(echo "${SNMP_RECORDINGS%/bin/python}"/lib/python3*/site-packages/snmpsim_data/data)
}

# maven_copy DIR GROUP:NAME:VERSION[:KIND]…: these archives of Maven Central, without what they want themselves.
maven_copy() {
  local dir=$1 archive
  for archive in "${@:2}"; do mvn -q -B dependency:copy -Dartifact="$archive" -DoutputDirectory="$dir" || return 1; done
}

# Groovy as Jenkins has it; its archive is in GROOVY.
need_groovy() {
  GROOVY=$ORACLES_CACHE/groovy-2.4.21.jar
  [ ! -e "$GROOVY" ] || return 0
  need mvn=maven && say "fetching ${GROOVY##*/} from Maven Central" &&
    quietly maven_copy "$ORACLES_CACHE" org.codehaus.groovy:groovy:2.4.21
}
groovy_do() { java -cp "$GROOVY" groovy.ui.GroovyMain "$@"; }

# The schema of GitLab's own editor.
need_gitlab_schema() { need_wheel CHECK_JSONSCHEMA check-jsonschema==0.39.0 check_jsonschema; }

need_cosign() { need_forge COSIGN cosign=3.0.4 && COSIGN=$COSIGN/bin/cosign; }

# need_go_oracle NAME PACKAGE…: the program is $ORACLES/NAME; several are in a folder of this
# name. LINK holds words for the linker, TAGS what is left out.
need_go_oracle() {
  local key
  key=$(cat "$ROOT/tests/oracles/$1"/* | sha256sum | cut -c1-64)
  [ "$(cat "$ORACLES/.$1-built-from" 2>/dev/null)" != "$key" ] || return 0
  need_go && build_go_oracle "$@" && echo "$key" >"$ORACLES/.$1-built-from"
}

build_go_oracle() (
  # What the compiler has made of the standard library is good for all of them.
  # shellcheck disable=SC2030,SC2031 # a subshell of its own
  export GOCACHE=$ORACLES_CACHE/build GOMODCACHE=$ORACLES_CACHE/$1.mod GOTOOLCHAIN=local GOFLAGS=-mod=readonly CGO_ENABLED=0
  mkdir -p "$ORACLES"
  [ $# = 2 ] || mkdir -p "$ORACLES/$1"
  cd "$ROOT/tests/oracles/$1" || exit 1
  say "building $1, once, into $ORACLES"
  nice "$GO" build -p 2 -trimpath -tags "${TAGS:-}" -ldflags "-s -w ${LINK:-}" -o "$ORACLES/$1" "${@:2}" >&2 || {
    say "$1 could not be built"
    exit 1
  }
  "$GO" clean -modcache && rm -rf "$GOMODCACHE"
)

# Some gigabytes that only another version would want.
remove_go_build_cache() { rm -rf "$ORACLES_CACHE/build"; }

# containerd 2: Debian's newest, 2.1, does not know the configuration of today's yet. It
# has to know its own version.
need_containerd2() {
  local package=github.com/containerd/containerd/v2
  LINK="-X $package/version.Version=$(sed -n "s|^require $package ||p" "$ROOT/tests/oracles/containerd/go.mod")" \
    TAGS=no_btrfs,no_devmapper,no_zfs need_go_oracle containerd $package/cmd/containerd
}

# sudo for test trees. Its files are unpacked into SUDO_FILES, and not installed on this machine.
need_sudo_files() {
  SUDO_FILES=$ORACLES_CACHE/sudo
  [ -e "$SUDO_FILES/usr/bin/sudo" ] || (UNPACKED=$SUDO_FILES quietly unpack_packages sudo </dev/null)
}

# Who else judges how a system is set up: Lynis, and OpenSCAP with Debian's content.
need_hardening_scanners() {
  need lynis=lynis oscap=openscap-scanner shellcheck=shellcheck jq=jq || return 1
  [ -e /usr/share/xml/scap/ssg/content/ssg-debian11-ds.xml ] || apt_install ssg-debian
}
