# shellcheck shell=bash
# The contents of Bareplane's packages, for scripts/install, scripts/deb and scripts/release (requires setup.sh).
#
# ARCH names another Debian architecture than this machine's. The commands for it are in BAREPLANE_CROSS_BIN, or are
# cross-compiled. Those of this machine are needed too, since they generate the completions.

ALL_PACKAGES=(bareplane-{common,ha,cluster,backup,monitoring,logging,streaming,images,delivery,base-image})
SELECTED_PACKAGES=()
NATIVE_ARCH=$(dpkg --print-architecture 2>/dev/null || uname -m)
ARCH=${ARCH:-$NATIVE_ARCH}
case $ARCH in
  arm64 | aarch64) CPU=aarch64 ;;
  amd64 | x86_64) CPU=x86_64 ;;
  *) CPU=$ARCH ;;
esac
RUST_TARGET=$CPU-unknown-linux-gnu
# The prefix of binutils and the linker.
CROSS=""
[ "$ARCH" = "$NATIVE_ARCH" ] || CROSS=$CPU-linux-gnu-

# need_package_commands PACKAGE…: builds their commands. Sets NATIVE_BIN and BIN to the directories of those for this
# machine and for ARCH.
need_package_commands() {
  local package commands
  NATIVE_BIN=${PREBUILT_BIN:-$CARGO_TARGET_DIR/release} BIN=${PREBUILT_BIN:-$CARGO_TARGET_DIR/release}
  need jq=jq strip=binutils || die 3 "jq or strip is missing"
  [ -n "$PREBUILT_BIN" ] || { need_cargo && say "compiling bareplane, which lists the commands" && build_commands release bareplane; } ||
    die 3 "the commands could not be built"
  CATALOG=$("$NATIVE_BIN/bareplane" --format json | jq -r '"\(.package) \(.kind) \(.name) \(.summary)"')
  mapfile -t commands < <(for package; do members "$package" command; done)
  [ -n "$PREBUILT_BIN" ] || build_release "${commands[@]}" || die 3 "the commands could not be built"
  [ -n "$CROSS" ] || return 0
  BIN=${BAREPLANE_CROSS_BIN:-$CARGO_TARGET_DIR/$RUST_TARGET/release}
  need "${CROSS}gcc=crossbuild-essential-$ARCH" || die 3 "the cross compiler is missing"
  [ -z "${BAREPLANE_CROSS_BIN:-}" ] || return 0
  [ -e "/usr/lib/$CPU-linux-gnu/libssl.so" ] ||
    die 3 "OpenSSL for $ARCH is missing: dpkg --add-architecture $ARCH && apt-get update && apt-get install libssl-dev:$ARCH zlib1g-dev:$ARCH"
  rustup target add "$RUST_TARGET" || die 3 "Rust's library for $ARCH is missing"
  (
    export "CARGO_TARGET_${CPU^^}_UNKNOWN_LINUX_GNU_LINKER=${CROSS}gcc" CARGO_BUILD_TARGET=$RUST_TARGET
    export PKG_CONFIG_ALLOW_CROSS=1 "PKG_CONFIG_PATH_${RUST_TARGET//-/_}=/usr/lib/$CPU-linux-gnu/pkgconfig"
    build_release "${commands[@]}"
  ) || die 3 "the commands could not be built for $ARCH"
}

# members PACKAGE command|flow: prints their names, without those in BAREPLANE_SKIP.
members() {
  awk -v package="$1" -v kind="$2" -v skipped=" ${BAREPLANE_SKIP:-} " '$1 == package && $2 == kind && !index(skipped, " " $3 " ") {print $3}' <<<"$CATALOG"
}

# needed_packages PACKAGE: prints the other packages of ours that it cannot work without.
needed_packages() {
  case $1 in
    bareplane-common | bareplane-ha) ;;
    bareplane-cluster) echo bareplane-common bareplane-ha ;;
    *) echo bareplane-common ;;
  esac
}

# area_packages AREA: prints its package and those that it needs; fails for an unknown area. An area is named as its
# package or as its directory in tools/.
area_packages() {
  local package=bareplane-${1#bareplane-}
  case $1 in load-balancing) package=bareplane-ha ;; helpers | platform) package=bareplane-common ;; esac
  [[ " ${ALL_PACKAGES[*]} " == *" $package "* ]] && echo "$(needed_packages "$package") $package"
}

# select_area AREA: adds its packages to SELECTED_PACKAGES.
select_area() {
  local packages package
  packages=$(area_packages "$1") || die 2 "no such area: $1; there are ${ALL_PACKAGES[*]#bareplane-}"
  for package in $packages; do is_selected "$package" || SELECTED_PACKAGES+=("$package"); done
}
is_selected() { [[ " ${SELECTED_PACKAGES[*]} " == *" $1 "* ]]; }

header_of() { sed '1d;/^#/!Q;s/^# \{0,1\}//' "$ROOT/scripts/$1"; }

# flow_manual FLOW: prints the flow's header comment as a man page.
flow_manual() {
  printf '.TH %s 1 "" "bareplane %s" Bareplane\n.SH NAME\n%s \\- %s\n.SH DESCRIPTION\n.nf\n' "${1^^}" "$RELEASE" "$1" \
    "$(grep "^[^ ]* flow $1 " <<<"$CATALOG" | cut -d' ' -f4-)"
  header_of "$1" | sed 's/\\/\\e/g; s/-/\\-/g; s/^[.'\'']/\\\&&/'
  printf '.fi\n.SH SEE ALSO\n.BR bareplane (1),\n.BR bareplane (7)\n'
}

# flow_completion FLOW bash|zsh|fish: completes files, and the options in the indented lines of the flow's header.
# shellcheck disable=SC2016 # for those shells
flow_completion() {
  local options
  options=$({ header_of "$1" | grep -E "^ +(--|\[|$1 )" | sed "s/ -- .*//; s/\([^ ]\)  .*/\1/" | grep -oE -- '--[a-z][a-z-]*' || true; } |
    sort -u | xargs echo --help --version)
  case $2 in
    bash) printf '_%s() { [[ $2 != -* ]] || mapfile -t COMPREPLY < <(compgen -W "%s" -- "$2"); }\ncomplete -o default -F _%s %s\n' "${1//-/_}" "$options" "${1//-/_}" "$1" ;;
    zsh) printf '#compdef %s\nif [[ $PREFIX == -* ]]; then compadd -- %s; else _files; fi\n' "$1" "$options" ;;
    fish) echo "complete -c $1 ${options//--/-l }" ;;
  esac
}

# cluster_flow_completion FLOW bash|zsh|fish: under a flow's name, cluster-flow generates that flow's completions.
cluster_flow_completion() (exec -a "$1" "$NATIVE_BIN/cluster-flow" --generate "$2")

# stage_package PACKAGE DEST PREFIX: installs its files below DEST, for use below PREFIX.
stage_package() (
  package=$1 dest=$2 prefix=$3
  cd "$ROOT" || exit
  # write PATH: saves standard input, world-readable. Man pages and units contain the commands' path.
  write() { sed "s|/usr/local/bin/|$prefix/bin/|g" | install -D -m 0644 /dev/stdin "$dest/$1"; }
  # data DIR FILE…
  data() { install -D -m 0644 -t "$dest/share/bareplane/$1" "${@:2}"; }
  # completions NAME COMMAND…: the command takes the shell's name.
  completions() {
    "${@:2}" bash | write "share/bash-completion/completions/$1"
    "${@:2}" zsh | write "share/zsh/site-functions/_$1"
    "${@:2}" fish | write "share/fish/vendor_completions.d/$1.fish"
  }
  # shellcheck disable=SC2317 # completions calls it
  renamed_retry() { "$NATIVE_BIN/retry" --generate "$1" | sed -E 's/(^|[^a-z-])retry($|[^ ]| -[a-z]| \\)/\1bareplane-retry\2/g; s/_bareplane-retry/_bareplane_retry/g'; }
  install -d "$dest/bin"
  for name in $(members "$package" command); do
    # Debian has another program that is called retry.
    installed=${name/#retry/bareplane-retry}
    "${CROSS}strip" -o "$dest/bin/$installed" "$BIN/$name"
    write "share/man/man1/$installed.1" <"man/$name.1"
    if [ "$name" = retry ]; then completions "$installed" renamed_retry; else completions "$name" "$NATIVE_BIN/$name" --generate; fi
    for side in in out; do
      "$NATIVE_BIN/$name" --schema $side | install -D -m 0644 /dev/stdin "$dest/share/bareplane/schemas/$name.$side.json"
    done
  done
  for name in $(members "$package" flow); do
    install -D -m 0755 -t "$dest/share/bareplane/scripts" "scripts/$name"
    ln -sfn "../share/bareplane/scripts/$name" "$dest/bin/$name"
    if [ "$package" = bareplane-cluster ]; then
      install -D -m 0644 -t "$dest/share/man/man1" "man/$name.1"
      completions "$name" cluster_flow_completion "$name"
    else
      flow_manual "$name" | install -D -m 0644 /dev/stdin "$dest/share/man/man1/$name.1"
      completions "$name" flow_completion "$name"
    fi
  done
  case ${package#bareplane-} in
    common)
      for page in man/*.[57]; do write "share/man/man${page##*.}/${page##*/}" <"$page"; done
      data scripts/lib scripts/lib/common.sh
      data schemas schemas/*.json
      rm -rf "$dest/share/bareplane/examples"
      cp -r tests/fixtures/examples "$dest/share/bareplane/"
      chmod -R u=rwX,go=rX "$dest/share/bareplane/examples"
      chmod 0755 "$dest"/share/bareplane/examples/*.sh
      ;;
    cluster)
      install -D -m 0755 -t "$dest/share/bareplane/scripts/lib" scripts/lib/on-host
      data scripts/lib scripts/lib/cluster-wrapper.sh
      install -D -m 0755 -t "$dest/share/bareplane/scripts/examples" scripts/examples/build-cluster
      data scripts/ansible scripts/ansible/*
      ;;
    monitoring)
      data scripts scripts/dashboards/monitor-alerts.yaml scripts/dashboards/monitor-grafana.json
      for unit in scripts/units/bareplane-bmc.*; do write "lib/systemd/system/${unit##*/}" <"$unit"; done
      ;;
    logging)
      data scripts scripts/dashboards/logs-dashboards.yaml
      write lib/systemd/system/bareplane-logs.service <scripts/units/bareplane-logs.service
      ;;
    delivery)
      data scripts/ci scripts/ci/*.yml
      data scripts/ci/vars scripts/ci/vars/*
      ;;
  esac
)

# check_packages PACKAGE…
check_packages() {
  local name
  for name; do [[ " ${ALL_PACKAGES[*]} " == *" $name "* ]] || die 2 "no such package: $name; there are ${ALL_PACKAGES[*]}"; done
}
