# shellcheck shell=bash
# Real PostgreSQL and MariaDB servers on loopback, each under its own system user and with TLS from its own CA:
#
#   postgres_up DIR [SETTING=VALUE…]    starts one in an absolute DIR; DIR/port holds its port
#   postgres_do DIR [PSQL ARGUMENT…]    runs psql as the superuser
#   postgres_start DIR, postgres_stop DIR, postgres_down DIR
#   postgres_standby_up DIR PRIMARY_DIR [SETTING=VALUE…]
#   need_recent_postgres                makes these functions, and psql, those of PostgreSQL 18 instead of Debian's
#   need_pgbouncer, pgbouncer_up DIR POSTGRES_DIR [SETTING=VALUE…], pgbouncer_down DIR
#   mariadb_up DIR [FLAG…]              the same for MariaDB
#   mariadb_do DIR [MARIADB ARGUMENT…]
#   mariadb_start DIR, mariadb_stop DIR, mariadb_down DIR
#   need_mysql, mysql_up DIR [FLAG…]    the same for MySQL, with the certificates that it generates in DIR/data
#   client_certificate DIR USER FILE    writes FILE.crt and FILE.key, signed by the CA of a server
#
# The directory holds tls/ca.crt, port, log and the data. Over TCP the user `app` needs the password `app-secret`;
# `postgres` and `root` need none.

need_postgres() {
  need openssl=openssl jq=jq psql=postgresql-client || return 1
  postgres_bin >/dev/null || apt_install postgresql || return 1
  postgres_bin >/dev/null
}

need_databases() { need_postgres && need sqlite3=sqlite3 mariadbd=mariadb-server mariadb=mariadb-client; }

need_recent_postgres() {
  need unshare=util-linux && need_forge RECENT_POSTGRES postgresql=18.6 && PATH=$RECENT_POSTGRES/bin:$PATH
}

postgres_bin() {
  local found
  [ -z "${RECENT_POSTGRES:-}" ] || { echo "$RECENT_POSTGRES/bin" && return; }
  found=$(find /usr/lib/postgresql -maxdepth 3 -name initdb 2>/dev/null | sort -V | tail -1)
  [ -n "$found" ] && dirname "$found"
}

# as_user USER COMMAND…: runs the command as that system user if the caller is root, otherwise as the caller.
as_user() {
  local user=$1
  shift
  if [ "$(id -u)" = 0 ]; then (cd / && exec runuser -u "$user" -- "$@"); else "$@"; fi
}

# postgres_run PROGRAM ARGUMENT…: runs a program of the server, which refuses root. No other user can read the cache,
# so the one from there runs in a user namespace.
postgres_run() {
  if [ -n "${RECENT_POSTGRES:-}" ] && is_root; then
    unshare --map-user=65534 --map-group=65534 "$(postgres_bin)/$1" "${@:2}"
  else
    as_user postgres "$(postgres_bin)/$1" "${@:2}"
  fi
}
postgres_owner() { if [ -n "${RECENT_POSTGRES:-}" ]; then id -un; else echo postgres; fi; }

# database_dir DIR USER: creates a directory owned by the user, with a certificate for 127.0.0.1 and a port file.
database_dir() {
  local dir=$1 user=$2 tls=$1/tls
  mkdir -p "$tls"
  chmod a+x "$(dirname "$dir")"
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=database-ca \
    -addext basicConstraints=critical,CA:TRUE -addext keyUsage=critical,keyCertSign,digitalSignature \
    -keyout "$tls/ca.key" -out "$tls/ca.crt" 2>/dev/null
  openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=database -keyout "$tls/server.key" -out "$tls/server.csr" 2>/dev/null
  openssl x509 -req -in "$tls/server.csr" -CA "$tls/ca.crt" -CAkey "$tls/ca.key" -CAcreateserial -days 2 \
    -extfile <(printf 'basicConstraints=critical,CA:FALSE\nsubjectAltName=IP:127.0.0.1\nextendedKeyUsage=serverAuth\n') -out "$tls/server.crt" 2>/dev/null
  chmod 600 "$tls"/*.key
  free_port >"$dir/port"
  : >"$dir/log"
  [ "$(id -u)" != 0 ] || chown -R "$user" "$dir"
}

# show_database_log DIR: prints why a server could not be set up, and fails.
show_database_log() {
  tail -n 40 "$1/log" >&2
  return 1
}

client_certificate() {
  openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$2" -keyout "$3.key" 2>/dev/null |
    openssl x509 -req -CA "$1/tls/ca.crt" -CAkey "$1/tls/ca.key" -days 2 -extfile <(echo extendedKeyUsage=clientAuth) -out "$3.crt" 2>/dev/null
  chmod 600 "$3.key"
}

postgres_up() {
  local dir=$1
  shift
  database_dir "$dir" "$(postgres_owner)"
  postgres_run initdb -D "$dir/data" -A trust -U postgres -E UTF8 --locale=C.UTF-8 >"$dir/log" 2>&1 || show_database_log "$dir"
  cat >"$dir/data/pg_hba.conf" <<'END'
local all all trust
local replication all trust
host  all app 127.0.0.1/32 scram-sha-256
host  all all 127.0.0.1/32 trust
END
  postgres_configure "$dir" "$@"
  postgres_start "$dir"
  postgres_do "$dir" -qc "CREATE ROLE app LOGIN REPLICATION PASSWORD 'app-secret'" -c "GRANT ALL ON SCHEMA public TO app"
}

postgres_standby_up() {
  local dir=$1 primary=$2
  database_dir "$dir" "$(postgres_owner)"
  postgres_run pg_basebackup -D "$dir/data" -d "host=$primary port=$(cat "$primary/port") user=postgres dbname=postgres" \
    --write-recovery-conf --create-slot --slot "${dir##*/}" --checkpoint fast --no-sync
  postgres_configure "$dir" "${@:3}"
  postgres_start "$dir"
}

postgres_configure() {
  local dir=$1 setting
  shift
  {
    printf "port = %s\nlisten_addresses = '127.0.0.1'\nunix_socket_directories = '%s'\n" "$(cat "$dir/port")" "$dir"
    printf "wal_level = logical\nmax_replication_slots = 8\nmax_wal_senders = 8\nfsync = off\n"
    printf "ssl = on\nssl_cert_file = '%s'\nssl_key_file = '%s'\n" "$dir/tls/server.crt" "$dir/tls/server.key"
    for setting in "$@"; do printf "%s = '%s'\n" "${setting%%=*}" "${setting#*=}"; done
  } >>"$dir/data/postgresql.conf"
}

postgres_start() { postgres_run pg_ctl -D "$1/data" -w -t 60 -l "$1/log" start >/dev/null; }
postgres_stop() { postgres_run pg_ctl -D "$1/data" -w -t 60 -m "${2:-fast}" stop >/dev/null; }
postgres_down() { [ ! -e "$1/data/postmaster.pid" ] || postgres_stop "$1" immediate; }
postgres_do() { psql -X -q -v ON_ERROR_STOP=1 -h "$(realpath "$1")" -p "$(cat "$1/port")" -U postgres postgres "${@:2}"; }

need_pgbouncer() { [ -x /usr/sbin/pgbouncer ] || apt_install pgbouncer; }

# A transaction pool for the user `app`. Its database `one` has one server connection, and `many` uses three in turn.
pgbouncer_up() {
  local dir=$1 server
  server="host=$2 port=$(cat "$2/port") dbname=postgres"
  database_dir "$dir" postgres
  echo '"app" "app-secret"' >"$dir/users"
  printf '%s\n' '[databases]' "one = $server pool_size=1" "many = $server pool_size=3" "statements = $server pool_mode=statement" \
    '[pgbouncer]' listen_addr=127.0.0.1 "listen_port=$(cat "$dir/port")" unix_socket_dir= auth_type=scram-sha-256 \
    "auth_file=$dir/users" "pidfile=$dir/pid" "logfile=$dir/log" pool_mode=transaction server_round_robin=1 admin_users=app \
    "client_tls_cert_file=$dir/tls/server.crt" "client_tls_key_file=$dir/tls/server.key" client_tls_sslmode=allow "${@:3}" >"$dir/ini"
  chmod a+r "$dir/users" "$dir/ini"
  as_user postgres /usr/sbin/pgbouncer -q -d "$dir/ini"
  wait_for 60 is_listening "$(cat "$dir/port")"
}
pgbouncer_down() { [ ! -e "$1/pid" ] || kill -KILL "$(cat "$1/pid")"; }

mariadb_up() {
  local dir=$1
  shift
  database_dir "$dir" mysql
  # A server that starts deletes the temporary tables in its tmpdir, so servers cannot share one.
  as_user mysql mariadb-install-db --no-defaults --datadir="$dir/data" --tmpdir="$dir" \
    --auth-root-authentication-method=normal >"$dir/log" 2>&1 || show_database_log "$dir"
  printf '%s\n' "$@" >"$dir/flags"
  mariadb_start "$dir"
  mariadb_do "$dir" -e "CREATE DATABASE shop CHARACTER SET utf8mb4; CREATE USER app@'127.0.0.1' IDENTIFIED BY 'app-secret';
    GRANT ALL ON shop.* TO app@'127.0.0.1'; GRANT REPLICATION SLAVE, REPLICATION CLIENT, BINLOG MONITOR ON *.* TO app@'127.0.0.1'"
}

mariadb_start() {
  local dir=$1 flags
  mapfile -t flags < <(grep . "$dir/flags")
  as_user mysql mariadbd --no-defaults --datadir="$dir/data" --tmpdir="$dir" --port="$(cat "$dir/port")" --bind-address=127.0.0.1 \
    --socket="$dir/s.sock" --pid-file="$dir/pid" --log-bin=bin --binlog-format=ROW --binlog-row-image=FULL \
    --binlog-row-metadata=FULL --server-id=1 --skip-name-resolve --innodb-flush-log-at-trx-commit=0 \
    --ssl-cert="$dir/tls/server.crt" --ssl-key="$dir/tls/server.key" --ssl-ca="$dir/tls/ca.crt" "${flags[@]}" >>"$dir/log" 2>&1 &
  mariadb_wait "$dir"
}

mariadb_wait() { wait_for 60 mariadb_do "$1" -e 'SELECT 1' || show_database_log "$1"; }

mariadb_stop() {
  local pid
  pid=$(cat "$1/pid") || return 0
  kill "-${2:-TERM}" "$pid"
  wait_for 30 test ! -e "/proc/$pid" && rm -f "$1/pid"
}
mariadb_down() { [ ! -e "$1/pid" ] || mariadb_stop "$1" KILL; }
mariadb_do() { mariadb --no-defaults --socket="$(realpath "$1")/s.sock" -u root "${@:2}"; }

need_mysql() { need_forge MYSQL mysql-server=8.4.2; }
need_mysql_client() { need_forge MYSQL_CLIENT mysql-client=8.4.2; }

# The mariadb_ functions stop and query this server too. It runs as the current user, since no other can read the cache.
mysql_up() {
  local dir=$1 mysqld=("$MYSQL/bin/mysqld" --no-defaults --datadir="$1/data" --tmpdir="$1" --user="$(id -un)")
  mkdir -p "$dir"
  free_port >"$dir/port"
  "${mysqld[@]}" --initialize-insecure >"$dir/log" 2>&1 || show_database_log "$dir"
  "${mysqld[@]}" --port="$(cat "$dir/port")" --bind-address=127.0.0.1 --socket="$dir/s.sock" --pid-file="$dir/pid" --mysqlx=OFF \
    --log-bin=bin --server-id=1 --gtid-mode=ON --enforce-gtid-consistency --max-allowed-packet=4M "${@:2}" >>"$dir/log" 2>&1 &
  mariadb_wait "$dir"
  mariadb_do "$dir" -e "CREATE DATABASE shop CHARACTER SET utf8mb4; CREATE USER app@'127.0.0.1' IDENTIFIED BY 'app-secret';
    GRANT ALL ON shop.* TO app@'127.0.0.1'; GRANT REPLICATION SLAVE, REPLICATION CLIENT, RELOAD ON *.* TO app@'127.0.0.1'"
}
