#!/bin/bash
# scripts/install and scripts/deb take areas. A command of another area is answered with how to install it.
# Weight: 1
# Needs: need strip=binutils dpkg-shlibdeps=dpkg-dev ssh=openssh-client
. "$(dirname "$0")/../lib.sh"
cd "$WORK"
# As after a build of these areas, no other command exists.
mkdir built
for tool in "$ROOT"/tools/{cluster,load-balancing,helpers,platform}/*; do ln -s "$BAREPLANE_BIN/${tool##*/}" built; done
installed() { PATH=$WORK/prefix/bin:/usr/bin:/bin "$@"; }

expect 2 "$ROOT/scripts/install" "$WORK/prefix" clutser
assert_stderr "no such area: clutser; there are .* cluster "
touch file
HOME=$WORK BAREPLANE_BIN="" expect 2 "$ROOT/scripts/install" "$WORK/file/prefix" cluster
assert_stderr "^hint: .*scripts/install $WORK/.local cluster$"
! grep -q compiling "$ERR" || fail "the build started before the prefix was checked"
proved "a wrong area or prefix is refused before the build"

BAREPLANE_BIN=$WORK/built expect 0 "$ROOT/scripts/install" "$WORK/prefix" cluster
expect 0 installed bareplane --format json
assert_records 'all((.path != null) == (.package | IN("bareplane-" + ("common", "ha", "cluster"))))'
[ -s prefix/share/bareplane/schemas/ssh-fan.out.json ] || fail "an installed command has no schema"
proved "an area is installed with those that it needs, and no others"

expect 2 installed bareplane stream-agg
assert_stderr "scripts/install streaming"
expect 0 installed bareplane help stream-agg
grep -q "scripts/install" "$OUT" || fail "the list does not say how to install a command"
installed bareplane init --full >/dev/null 2>&1
# Without a network of its own, the test must not look for the example's hosts.
printf 'ProxyCommand false\n' >ssh_config
expect 2 installed cluster-up plan --ssh-config ssh_config --part monitoring,logging platform.yaml
assert_stderr "not in the PATH: zbx-sync.*scripts/install monitoring"
assert_stderr "not in the PATH: es-setup.*scripts/install logging"
expect 0 "$ROOT/scripts/install" delivery "$WORK/prefix"
assert_stderr "not updated: ha cluster$"
echo "SOURCES=none IMAGES=none CHARTS=none DB=none POLICY=none KEY=none REPORTS=reports" >settings
expect 2 installed delivery-stages settings <<<'{"project": "shop/api", "ref": "refs/heads/main", "sha": "a1"}'
assert_stderr "scripts/install images"
proved "bareplane and the flows say how to install what is missing"

export DPKG_DEB_COMPRESSOR_TYPE=none
BAREPLANE_BIN=$WORK/built expect 0 "$ROOT/scripts/deb" packages cluster load-balancing
[ "$(sed 's|.*/||; s/_.*//' "$OUT" | xargs)" = "bareplane-common bareplane-ha bareplane-cluster" ] || fail "not the cluster's packages"
proved "the packages of an area include those that it needs"
