#!/bin/bash
# img-push finds the signing key inside the archives that Python's library writes, and accepts the same ones without it.
# Weight: 0.5
# Needs: need_registry, need zstd=zstd
. "$(dirname "$0")/../lib.sh"
uses oracles registry
{ need_registry && need zstd=zstd; } || skip "a component is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; registry_down "$WORK"; end_test $status' EXIT
cd "$WORK"
registry_plain "$WORK"
image=$PLAIN_REGISTRY/shop/basket
signing_keys own

# pack FILE DIRECTORY: writes archives of each kind that have the file.
pack() {
  mkdir "$2"
  python3 - "$@" <<'PY'
import io, pathlib, sys, tarfile, zipfile

# The repetition keeps a compressor from storing the text as it is.
content, directory = pathlib.Path(sys.argv[1]).read_bytes() + b"padding\n" * 500, pathlib.Path(sys.argv[2])

def zipped(name, content, method=zipfile.ZIP_DEFLATED):
    output = io.BytesIO()
    with zipfile.ZipFile(output, "w", method) as archive:
        archive.writestr("first", b"other")
        archive.writestr(name, content)
    return output.getvalue()

jar = zipped("conf/key", content)
(directory / "plain.jar").write_bytes(jar)
(directory / "boot.jar").write_bytes(zipped("lib/a.jar", jar, zipfile.ZIP_STORED))
(directory / "app.war").write_bytes(zipped("lib/a.jar", jar))
(directory / "launcher").write_bytes(b'#!/bin/sh\nexec java -jar "$0"\n' + jar)
(directory / "bzip2.zip").write_bytes(zipped("conf/key", content, zipfile.ZIP_BZIP2))
for suffix in "", "gz", "bz2", "xz":
    with tarfile.open(directory / f"dist.t{suffix or 'ar'}", f"w:{suffix}") as archive:
        archive.add(directory / "plain.jar", "lib/a.jar")
PY
  zstd -q "$2/dist.tar" -o "$2/dist.tzst"
}

# push STATUS FILE…: builds an image of the files, and pushes it.
push() {
  rm -rf app && mkdir app && cp "${@:2}" app
  printf 'FROM scratch\nCOPY . /app/\n' >app/Dockerfile
  expect 0 img-build -o oci:image:1 app
  expect "$1" img-push --sign-key own.key oci:image:1 "$image:1"
}

pack own.key private
for name in plain.jar launcher bzip2.zip; do
  push 2 "private/$name"
  assert_stderr "/app/$name!/conf/key holds the signing key"
done
for name in boot.jar app.war dist.t{ar,gz,bz2,xz,zst}; do
  push 2 "private/$name"
  assert_stderr "/app/$name!/lib/a.jar!/conf/key holds the signing key"
done
curl -fs "http://$PLAIN_REGISTRY/v2/_catalog" >catalog
jq_check '.repositories == []' catalog >/dev/null || fail "the registry has $(cat catalog)"
proved "the key is found in nested and compressed archives, and nothing is uploaded"

pack own.pub public
for path in public/*; do head -c 150 "$path" >"$path.cut"; done
push 0 public/*
proved "archives with the public key pass, and so do truncated ones"
