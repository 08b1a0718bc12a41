# shellcheck shell=bash
# OpenSSL (socat) in front of a plain server, and certificates for it. All files are in the current directory.
#
#   make_ca NAME                        writes NAME.crt and NAME.key
#   make_certificate NAME CA [EXT…]     the same, signed by CA; without extensions X.509 version 1 before OpenSSL 3.2.
#                                       KEY=rsa:1024, DIGEST=sha1, DAYS=-1 and CN=… change the defaults
#   tls_front NAME PORT [OPTIONS]       serves the plain server at PORT with NAME's certificate, on all addresses; sets
#                                       TLS_PORT. OPTIONS are socat's, such as verify=1,cafile=ca.crt. BACKEND_HOST replaces
#                                       127.0.0.1
#   counting_server                     starts a plain server that responds with a count of 1 below /_ok and with 401
#                                       elsewhere, and logs to the file `requests`; sets PLAIN_PORT
#   tls_fronts_down                     stops all of them

FRONT_PIDS=()

new_request() {
  local key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256)
  [ -z "${KEY:-}" ] || key=(-newkey "$KEY")
  openssl req "${key[@]}" -nodes -keyout "$1.key" -subj "/CN=${CN:-$1}" "${@:2}" 2>/dev/null
}

make_ca() { new_request "$1" -x509 -days 2 -out "$1.crt"; }

make_certificate() {
  local options=(-CA "$2.crt" -CAkey "$2.key" -set_serial "$RANDOM")
  [ "$1" != "$2" ] || options=(-signkey "$1.key")
  [ $# = 2 ] || { printf '%s\n' "${@:3}" >"$1.ext" && options+=(-extfile "$1.ext"); }
  new_request "$1" -out "$1.csr"
  openssl x509 -req -in "$1.csr" "${options[@]}" -days "${DAYS:-2}" "-${DIGEST:-sha256}" -out "$1.crt" 2>/dev/null
}

tls_front() {
  TLS_PORT=$(free_port)
  # Level 0 allows the keys, digests and protocol versions of old devices.
  printf '%s\n' 'openssl_conf=a' '[a]' 'ssl_conf=b' '[b]' 'system_default=c' '[c]' 'CipherString=ALL:@SECLEVEL=0' >front.cnf
  OPENSSL_CONF=front.cnf socat "OPENSSL-LISTEN:$TLS_PORT,fork,reuseaddr,cert=$1.crt,key=$1.key,${3:-verify=0}" \
    "TCP:${BACKEND_HOST:-127.0.0.1}:$2" 2>>front.log &
  FRONT_PIDS+=($!)
  within 20 is_listening "$TLS_PORT"
}

counting_server() {
  PLAIN_PORT=$(free_port)
  PYTHONPATH=$ROOT/tests/standins python3 -B - "$PLAIN_PORT" >requests <<'END' &
import http_stub, sys

class Handler(http_stub.Handler):
    protocol_version, is_logged = "HTTP/1.0", True

    def handle_request(self):
        self.read_body()
        self.respond(200 if self.path.startswith("/_ok") else 401, b'{"count":1,"_shards":{"total":1,"successful":1,"failed":0}}')

http_stub.Server(sys.argv[1], Handler, address="").serve_forever()
END
  FRONT_PIDS+=($!)
  within 20 is_listening "$PLAIN_PORT"
}

tls_fronts_down() { kill "${FRONT_PIDS[@]}" 2>/dev/null || true; }
