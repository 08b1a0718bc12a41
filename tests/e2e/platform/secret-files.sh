#!/bin/bash
# Every key and option that takes a certificate, key or secret gets the same files, as people have them. Each works or
# is explained, and a marker key is on no host, in no record and in no message. tests/keys/secret_cases.py lists them.
# Weight: 2
# Needs: root, need git=git gpg=gpg age-keygen=age
. "$(dirname "$0")/../lib.sh"
is_root || skip "mount namespaces need root"
requires git gpg age-keygen iconv
[ "$(ip -o link show up | wc -l)" = 1 ] || skip "it needs a network with loopback alone"
ip address add 192.0.2.21/32 dev lo
mkdir -p "$WORK"/{files/{ca,certificate,key,public-key,openpgp,recipients,identity,hash-key},client,commands}
cd "$WORK/files"

# issue NAME OPTION…: writes NAME.pem and NAME.key.
issue() { quietly openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj "/CN=$1" -out "$1.pem" -keyout "$1.key" "${@:2}"; }
# The root's key is the marker.
issue ca
issue middle -CA ca.pem -CAkey ca.key
issue stranger
issue leaf -CA middle.pem -CAkey middle.key -addext basicConstraints=CA:false -addext subjectAltName=IP:127.0.0.1,IP:192.0.2.21
cat leaf.pem middle.pem >chain.pem
openssl pkey -in leaf.key -pubout -out leaf.pub
age-keygen -o age.key 2>/dev/null
age-keygen -y age.key >age.pub
export GNUPGHOME=$WORK/gnupg
mkdir -m 700 "$GNUPGHOME"
quietly gpg --batch --passphrase '' --quick-generate-key packages ed25519 sign never
gpg --armor --export >openpgp.asc
gpg --export-secret-keys >openpgp.secret
gpgconf --kill gpg-agent

# The start of a file's name says what must happen; see secret_files.py.
# saved KIND FILE: the file as editors and other systems save it.
saved() {
  cp "$2" "$1/reference"
  sed 's/$/\r/' "$2" >"$1/same-crlf"
  { printf '\357\273\277' && cat "$2"; } >"$1/same-bom"
  : >"$1/refused-empty"
  [ "$1" = openpgp ] || iconv -t UTF-16 "$1/same-crlf" >"$1/same-utf16"
}
pkcs12() { openssl pkcs12 -export -passout pass:sesame "$@"; }

saved ca ca.pem
openssl x509 -in ca.pem -outform DER -out ca/same-der
openssl crl2pkcs7 -nocrl -certfile ca.pem -out ca/same-pkcs7
cat ca.key ca.pem >ca/same-with-key
{ head -c -1 ca.key && cat ca.pem; } >ca/same-joined-with-key
pkcs12 -in ca.pem -inkey ca.key -out ca/convert-pkcs12
cp ca.key ca/refused-only-key
head -n 4 ca.pem >ca/refused-truncated

saved certificate chain.pem
{ head -c -1 leaf.pem && cat middle.pem; } >certificate/same-joined
cat middle.pem leaf.pem >certificate/same-wrong-order
cat leaf.pem stranger.pem middle.pem >certificate/same-with-stranger
cat chain.pem ca.key >certificate/same-with-key-of-ca
for name in leaf middle; do openssl x509 -in $name.pem -outform DER; done >certificate/same-der
pkcs12 -in chain.pem -inkey leaf.key -out certificate/convert-pkcs12
cp ca.key certificate/refused-only-key

saved key leaf.key
openssl pkcs8 -topk8 -nocrypt -in leaf.key -outform DER -out key/same-der
cat chain.pem leaf.key ca.key >key/same-with-others
openssl pkey -in leaf.key -aes128 -passout pass:sesame -out key/convert-encrypted
openssl pkcs8 -topk8 -in leaf.key -outform DER -passout pass:sesame -out key/convert-encrypted-der
cp certificate/convert-pkcs12 key
cp chain.pem key/refused-only-certificate

saved public-key leaf.pub
openssl pkey -pubin -in leaf.pub -outform DER -out public-key/same-der
cat ca.key leaf.pub >public-key/same-with-key
cp leaf.key public-key/convert-private

saved openpgp openpgp.asc
cat openpgp.asc ca.key >openpgp/refused-with-key
cp openpgp.secret openpgp/refused-private
rm openpgp/refused-empty
# A host gets the file itself, whose checksum the lock file may have.
for name in bom crlf; do mv openpgp/{same,any}-$name; done

saved recipients age.pub
cat age.pub age.key >recipients/refused-with-key
saved identity age.key
cp ca.key identity/refused-other-key

# Other bytes give other hashes, so a byte order mark stays a part of this key.
openssl rand -hex 16 >hash.key
saved hash-key hash.key
mv hash-key/{same,named}-bom
mv hash-key/{same,named}-utf16

# The host is a directory. $HOST gets a copy of all that the run has prepared for it, whenever the run logs in.
cat >../client/ssh <<'END'
#!/bin/bash
[[ " $* " != *" -O "* ]] || exit 0
mkdir -p "$HOST" "$HOST.root"/{etc,run,var/lib}
cp -an /etc/{passwd,group,alternatives} "$HOST.root/etc"
cp -r "$TMPDIR"/tmp.*/files/. "$HOST" 2>/dev/null
printf '%s\n' "$*" >>"$HOST.root/command-lines"
exec unshare --mount --uts bash -ec 'hostname cp1
  for directory in etc run var/lib; do mount --bind "$HOST.root/$directory" "/$directory"; done
  exec sh -c "$0"' "${*: -1}"
END
# A chart is a file with its version.
cat >../client/helm <<'END'
#!/bin/bash
while [ $# -gt 0 ]; do
  case $1 in
    --version) version=$2 ;;
    --destination) echo "version: $version" >"$2/chart.tgz" ;;
    show) cat "$3" ;;
  esac
  shift
done
END
for name in hosts-render kubeadm-{init,join,renew} node-{agents,prep,roll} repo-setup runtime-config; do printf '#!/bin/sh\n' >"../commands/$name"; done
printf '#!/bin/sh\necho %s\n' "$("$BAREPLANE_BIN/node-step" --version)" >../commands/node-step
chmod +x ../{client,commands}/*
ln -s "$ROOT"/scripts/cluster-up ../client

export PATH=$WORK/client:$BAREPLANE_BIN:$PATH EXAMPLES=$ROOT/tests/fixtures/examples COMMANDS=$WORK/commands
[ -x "$BAREPLANE_BIN/lake-query" ] || note_missing_oracle lake-query
python3 -B "$ROOT/tests/keys/secret_files.py" "$WORK/files" "$@" || fail "see above"
proved "each file works or is explained, and no marker has left"
