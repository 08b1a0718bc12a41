# shellcheck shell=bash
# Root directories with packages of every ecosystem. Each is installed by its own package manager, which then serves as
# the oracle for what the commands find. Built once, into the cache.
#
#   $PACKAGES/python    from pip; one contains a Rust program with an embedded crate list
#   $PACKAGES/node      from npm; one contains a Go 1.16 program
#   $PACKAGES/java      jars from Maven Central, and one with nested jars
#   $PACKAGES/go        a program with one module replaced by a directory
#   $PACKAGES/rpm       an rpm database in SQLite; rpm-bdb has the same in Berkeley DB
#   $(packages_debian)  the root tree of the hosts lab

PACKAGES=${XDG_CACHE_HOME:-$HOME/.cache}/bareplane/packages-1

need_packages() {
  [ ! -e "$PACKAGES/complete" ] || return 0
  need rpmbuild=rpm db5.3_load=db5.3-util npm=npm mvn=maven jq=jq && need_go && need_venv || return 1
  say "installing packages of every kind into $PACKAGES"
  rm -rf "$PACKAGES" && mkdir -p "$PACKAGES"
  # Each runs in its own process, because `set -e` has no effect inside a condition.
  if (set -e; declare part; for part in python node java go rpm; do
    "$BASH" -ec ". '$ROOT/tests/kit.sh'; uses oracles packages; need_go; packages_$part"
  done) >&2; then
    touch "$PACKAGES/complete"
  else
    say "the packages could not be installed"
    return 1
  fi
}

# Prints the root tree of the hosts lab, after building it if necessary.
packages_debian() (
  uses hosts
  is_root && need_hosts && build_root >&2 && root_tree
)
# need_debian_tree [RELEASE]
need_debian_tree() { HOST_RELEASE=${1:-} packages_debian >/dev/null; }

packages_python() {
  python3 -m venv "$PACKAGES/pip"
  "$PACKAGES/pip/bin/pip" install -q --no-deps --target "$PACKAGES/python" Jinja2==2.10.1 PyYAML==6.0.1 uv-build==0.13.12
}

packages_node() {
  mkdir "$PACKAGES/node"
  npm install --prefix "$PACKAGES/node" --ignore-scripts --no-audit --no-fund --silent \
    lodash@4.17.20 mkdirp@0.5.1 @types/estree@1.0.0 esbuild-linux-64@0.12.5
}

packages_java() {
  mkdir "$PACKAGES/java"
  cat >"$PACKAGES/java/pom.xml" <<END
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>bareplane</groupId><artifactId>jars</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.logging.log4j</groupId><artifactId>log4j-core</artifactId><version>2.14.1</version></dependency>
    <dependency><groupId>commons-collections</groupId><artifactId>commons-collections</artifactId><version>3.2.1</version></dependency>
    <dependency><groupId>javax.inject</groupId><artifactId>javax.inject</artifactId><version>1</version></dependency>
  </dependencies>
</project>
END
  mvn -q -B -f "$PACKAGES/java/pom.xml" dependency:copy-dependencies -DoutputDirectory="$PACKAGES/java/lib"
  python3 - "$PACKAGES/java" <<'END'
import pathlib, sys, zipfile
java = pathlib.Path(sys.argv[1])
with zipfile.ZipFile(java / "app.jar", "w") as app:
    for jar in sorted((java / "lib").glob("*.jar")):
        app.write(jar, f"BOOT-INF/lib/{jar.name}")
END
}

packages_go() {
  mkdir -p "$PACKAGES/go/src/app" "$PACKAGES/go/src/dep"
  cd "$PACKAGES/go/src"
  printf 'module example.com/dep\n' >dep/go.mod
  printf 'package dep\n\nfunc Hello() string { return "hello" }\n' >dep/dep.go
  printf 'module example.com/app\n\nrequire example.com/dep v1.0.0\n\nreplace example.com/dep => ../dep\n' >app/go.mod
  printf 'package main\n\nimport "example.com/dep"\n\nfunc main() { println(dep.Hello()) }\n' >app/main.go
  cd app
  GOFLAGS=-mod=mod GOPROXY=off GOTOOLCHAIN=local CGO_ENABLED=0 "$GO" build -o "$PACKAGES/go/app" .
}

# Builds a test database with two packages from one source, an epoch and an imported key.
packages_rpm() {
  local top=$PACKAGES/rpmbuild root=$PACKAGES/rpm
  mkdir -p "$top" "$root/etc" "$PACKAGES/rpm-bdb/var/lib/rpm" "$PACKAGES/rpm-bdb/etc"
  cat >"$top/tool.spec" <<'END'
Name: tool
Epoch: 2
Version: 1.2.3
Release: 4.el9
Summary: A tool
License: Apache-2.0
%description
%package -n libtool-parts
Epoch: 0
Summary: Its parts
%description -n libtool-parts
%install
mkdir -p %{buildroot}/usr/bin
echo tool >%{buildroot}/usr/bin/tool
%files
/usr/bin/tool
%files -n libtool-parts
END
  rpmbuild --quiet --define "_topdir $top" --define '_build_id_links none' -bb "$top/tool.spec"
  printf 'ID="rocky"\nVERSION_ID="9.3"\n' | tee "$root/etc/os-release" >"$PACKAGES/rpm-bdb/etc/os-release"
  find "$top/RPMS" -name '*.rpm' -exec rpm --root "$root" --dbpath /var/lib/rpm --define '_db_backend sqlite' \
    --nodeps --ignorearch --ignoreos --noscripts -i {} +
  rpm --root "$root" --dbpath /var/lib/rpm --define '_db_backend sqlite' --import "$ROOT/tests/fixtures/examples/kubernetes.asc"
  python3 - "$root/var/lib/rpm/rpmdb.sqlite" <<'END' | db5.3_load "$PACKAGES/rpm-bdb/var/lib/rpm/Packages"
import sqlite3, struct, sys
rows = sqlite3.connect(f"file:{sys.argv[1]}?mode=ro", uri=True).execute("SELECT hnum, blob FROM Packages").fetchall()
print("VERSION=3\nformat=bytevalue\ntype=hash\ndb_pagesize=4096\nHEADER=END")
for number, blob in [(0, struct.pack("<I", len(rows))), *rows]:
    print(f" {struct.pack('<I', number).hex()}\n {blob.hex()}")
print("DATA=END")
END
}

# SBOM validators: CycloneDX's JSON Schema and SPDX's rules.
need_sbom_validators() {
  need_wheel CYCLONEDX_PYTHON 'cyclonedx-python-lib[json-validation]==11.14.0' cyclonedx &&
    need_wheel SPDX_PYTHON spdx-tools==0.8.5 spdx_tools && need objcopy=binutils
}

# validate_sbom cyclonedx|spdx FILE: prints the validation errors, and fails if there are any.
validate_sbom() {
  local python=$CYCLONEDX_PYTHON
  [ "$1" = cyclonedx ] || python=$SPDX_PYTHON
  "$python" "$ROOT/tests/oracles/sbom.py" "$@"
}

# docker_archive DIR LAYER…: writes DIR/app.docker.tar in the format of `docker save`, from tar files in DIR. Each
# layer's history entry is its file name.
docker_archive() (
  cd "$1" || return 1
  shift
  local layer
  for layer in "$@"; do
    jq -n --arg layer "$layer" --arg digest "sha256:$(sha256sum "$layer" | cut -c1-64)" '{$layer, $digest}'
  done >layers
  jq -s '{architecture: "amd64", os: "linux", config: {}, rootfs: {type: "layers", diff_ids: map(.digest)},
    history: map({created_by: .layer})}' layers >config.json
  jq -s '[{Config: "config.json", RepoTags: ["app:1"], Layers: map(.layer)}]' layers >manifest.json
  tar -cf app.docker.tar manifest.json config.json "$@"
)

# debian_packages PACKAGE…: prints the path of the repository that need_debian_packages makes.
debian_packages() { echo "${PACKAGES%/*}/debian-packages/$(echo "$*" | tr ' ' +)"; }

# need_debian_packages PACKAGE…: downloads what the root tree lacks for them into a flat, unsigned repository.
need_debian_packages() {
  local tree dir
  dir=${DEBIAN_PACKAGES_DIR:-$(debian_packages "$@")}
  [ ! -e "$dir/Packages" ] || return 0
  tree=$(packages_debian) && need dpkg-scanpackages=dpkg-dev && mkdir -p "$dir/partial" && quietly apt-get -q update &&
    quietly apt-get -qy install --download-only --no-install-recommends -o "Dir::State::status=$tree/var/lib/dpkg/status" \
      -o "Dir::Cache::archives=$dir" -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= "$@" &&
    rmdir "$dir/partial" && (cd "$dir" && dpkg-scanpackages . >Packages.new 2>/dev/null && mv Packages.new Packages) && chmod -R a+rX "$dir"
}

# The last Ansible that runs on Debian 12's Python, for use inside its tree. Sets ANSIBLE to its bin directory.
need_debian_ansible() {
  { [ -x /usr/bin/python3 ] || apt_install python3; } &&
    WHEEL_PYTHON=/usr/bin/python3 need_wheel ANSIBLE ansible-core==2.19.4 ansible && ANSIBLE=${ANSIBLE%/python}
}
