# shellcheck shell=bash
# Real Zabbix 6.0 and 7.0 servers with their API on loopback (requires oracles.sh and databases.sh):
#
#   need_zabbix                      installs both into the cache, with initialised databases
#   zabbix_up DIR VERSION [LINE…]    starts one in an absolute DIR; the lines are added to its configuration
#   zabbix_down DIR
#   need_zabbix_proxy                also installs the proxy of 7.0
#   zabbix_proxy DIR SERVER_DIR      starts an active proxy with the name of DIR; zabbix_end DIR/proxy.job stops it
#   zabbix_template DIR VERSION      imports the template that zbx-lld prints
#   zabbix_do DIR METHOD [PARAMS]    calls the API as Admin, and prints the result
#   zabbix_send DIR [ARGUMENT…]      runs zabbix_sender
#   zabbix_sql DIR QUERY             queries its database
#
# The directory holds port (of the server), url (of the API), server.log, ui.log and the database in db/.

ZABBIX_CACHE=$ORACLES_CACHE/zabbix
ZABBIX_PASSWORD=zabbix

need_zabbix() {
  postgres_bin >/dev/null || apt_install postgresql || return 1
  need jq=jq curl=curl php=php-cli fping=fping || return 1
  [ -e /usr/share/fonts/truetype/dejavu/DejaVuSans.ttf ] || apt_install fonts-dejavu-core || return 1
  local version
  for version in 6.0 7.0; do
    [ -e "$ZABBIX_CACHE/$version/database.tar" ] || zabbix_install "$version" || {
      say "Zabbix $version could not be installed"
      rm -rf "${ZABBIX_CACHE:?}/$version"
      return 1
    }
    # The unpacked frontend looks for the fonts of its graphs in its own tree.
    [ -e "$ZABBIX_CACHE/$version/usr/share/fonts" ] || ln -sfn /usr/share/fonts "$ZABBIX_CACHE/$version/usr/share/fonts"
  done
}

need_zabbix_proxy() {
  local prefix=$ZABBIX_CACHE/proxy
  need_zabbix || return 1
  [ ! -x "$prefix/usr/sbin/zabbix_proxy" ] || return 0
  mkdir -p "$prefix/packages" && zabbix_backports "$prefix" zabbix-proxy-sqlite3 && dpkg-deb -x "$prefix"/packages/*.deb "$prefix"
}

zabbix_install() {
  local prefix=$ZABBIX_CACHE/$1 package dir status=0 missing=()
  say "fetching Zabbix $1 into $prefix"
  rm -rf "$prefix" && mkdir -p "$prefix/packages" || return 1
  if [ "$1" = 6.0 ]; then
    (cd "$prefix/packages" && quietly apt-get -q download zabbix-server-pgsql zabbix-agent zabbix-frontend-php) || return 1
  else
    zabbix_backports "$prefix" zabbix-server-pgsql zabbix-frontend-php || return 1
  fi
  for package in "$prefix"/packages/*.deb; do dpkg-deb -x "$package" "$prefix" || return 1; done
  # Install the dependencies that the machine lacks.
  for package in $(dpkg-deb -f "$prefix"/packages/zabbix-server*.deb Depends | grep -oE '\blib[a-z0-9.+-]+') \
    php-pgsql php-mbstring php-gd php-xml php-bcmath; do
    dpkg-query -W -f '${Status}' "$package" 2>/dev/null | grep -q 'ok installed' || missing+=("$package")
  done
  [ ${#missing[@]} = 0 ] || apt_install "${missing[@]}" || return 1
  # The frontend hard-codes the path of its configuration, but each test needs its own.
  sed -i "s|'/etc/zabbix/zabbix.conf.php'|\\\\ZABBIX_CONFIGURATION|" "$prefix/usr/share/zabbix/include/classes/core/CConfigFile.php"
  dir=$(mktemp -d)
  zabbix_load "$dir" "$1" || status=1
  postgres_down "$dir/db"
  rm -rf "$prefix/packages" "$dir"
  return $status
}

# zabbix_backports PREFIX PACKAGE…: downloads 7.0 from Debian's backports, without changing the machine's package lists.
zabbix_backports() {
  local lists=$1/lists apt
  mkdir -p "$lists/partial"
  # shellcheck disable=SC2016 # for apt
  apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Release: bookworm' | head -1 |
    sed 's|.*|deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] & bookworm-backports main|' >"$1/sources.list"
  apt=(apt-get -q -o "Dir::Etc::SourceList=$1/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$lists")
  quietly "${apt[@]}" update && (cd "$1/packages" && quietly "${apt[@]}" download "${@:2}")
}

# Loads the schema and initial data into a new database, stops it and archives it.
zabbix_load() {
  local prefix=$ZABBIX_CACHE/$2 db=$1/db part
  postgres_up "$db" && postgres_do "$db" -c 'CREATE ROLE zabbix LOGIN' -c 'CREATE DATABASE zabbix OWNER zabbix' || return 1
  for part in schema images data; do
    zcat "$prefix/usr/share/zabbix-server-pgsql/$part.sql.gz" |
      PGOPTIONS='-c synchronous_commit=off' psql -X -q -1 -v ON_ERROR_STOP=1 -h "$db" -p "$(cat "$db/port")" -U zabbix zabbix >/dev/null || return 1
  done
  postgres_stop "$db" && tar -C "$db" -cf "$prefix/database.new" data && mv "$prefix/database.new" "$prefix/database.tar"
}

zabbix_database() {
  local db=$1/db
  database_dir "$db" postgres
  tar -C "$db" -xf "$ZABBIX_CACHE/$2/database.tar"
  # The last value of a setting wins.
  printf "port = %s\nunix_socket_directories = '%s'\nssl = off\n" "$(cat "$db/port")" "$db" >>"$db/data/postgresql.conf"
  # Without planner statistics, linking dependent triggers takes a minute.
  postgres_start "$db" && zabbix_sql "$1" 'ANALYZE items, functions, triggers, trigger_depends'
}

# The configuration cache reloads every second, because tests wait for it.
zabbix_server() {
  local dir=$1 version=$2
  [ -e "$dir/port" ] || zabbix_port >"$dir/port"
  printf '%s\n' "ListenPort=$(cat "$dir/port")" ListenIP=127.0.0.1 SourceIP=127.0.0.1 "DBHost=$dir/db" "DBPort=$(cat "$dir/db/port")" \
    DBName=zabbix DBUser=zabbix "LogFile=$dir/server.log" "PidFile=$dir/server.pid" "SocketDir=$dir" AllowRoot=1 CacheUpdateFrequency=1 \
    StartPollers=1 StartPingers=0 StartDiscoverers=1 StartHTTPPollers=0 StartTrappers=2 StartVMwareCollectors=0 Timeout=10 \
    "FpingLocation=$(command -v fping)" Fping6Location= "${@:3}" >"$dir/server.conf"
  setsid "$ZABBIX_CACHE/$version/usr/sbin/zabbix_server" -f -c "$dir/server.conf" >"$dir/server.out" 2>&1 </dev/null &
  echo $! >"$dir/server.job"
}

zabbix_proxy() {
  mkdir -p "$1" && zabbix_port >"$1/port"
  printf '%s\n' "Hostname=${1##*/}" "Server=127.0.0.1:$(cat "$2/port")" "ListenPort=$(cat "$1/port")" ListenIP=127.0.0.1 "DBName=$1/proxy.db" \
    "LogFile=$1/proxy.log" "PidFile=$1/proxy.pid" "SocketDir=$1" AllowRoot=1 ProxyConfigFrequency=1 StartPollers=1 StartPingers=0 \
    StartDiscoverers=0 StartHTTPPollers=0 StartTrappers=2 StartDBSyncers=1 StartPreprocessors=1 >"$1/proxy.conf"
  setsid "$ZABBIX_CACHE/proxy/usr/sbin/zabbix_proxy" -f -c "$1/proxy.conf" >"$1/proxy.out" 2>&1 </dev/null &
  echo $! >"$1/proxy.job"
}

# Zabbix accepts no port above 32767, which rules out the ephemeral range.
zabbix_port() {
  local port
  while port=$(shuf -n 1 -i 20000-32000) && is_listening "$port"; do :; done
  echo "$port"
}

zabbix_server_down() { zabbix_end "$1/server.job"; }

# zabbix_end FILE: terminates the process group whose ID is in the file, and waits for it.
zabbix_end() {
  local group
  [ -e "$1" ] || return 0
  group=$(cat "$1")
  kill -- "-$group" 2>/dev/null || true
  wait_for 20 zabbix_gone "$group" || kill -KILL -- "-$group" 2>/dev/null || true
  wait_child 120 "$group" 2>/dev/null || true
  rm -f "$1"
}
zabbix_gone() { ! pgrep -g "$1" -r R,S,D,T; }

zabbix_ui() {
  local dir=$1 version=$2 port
  port=$(free_port)
  echo "http://127.0.0.1:$port" >"$dir/url"
  cat >"$dir/zabbix.conf.php" <<END
<?php
\$DB = ['TYPE' => 'POSTGRESQL', 'SERVER' => '$dir/db', 'PORT' => '$(cat "$dir/db/port")', 'DATABASE' => 'zabbix', 'USER' => 'zabbix',
  'PASSWORD' => '', 'SCHEMA' => '', 'ENCRYPTION' => false, 'DOUBLE_IEEE754' => true];
\$ZBX_SERVER = '127.0.0.1'; \$ZBX_SERVER_PORT = '$(cat "$dir/port")'; \$ZBX_SERVER_NAME = 'lab'; \$IMAGE_FORMAT_DEFAULT = IMAGE_FORMAT_PNG;
END
  echo "<?php define('ZABBIX_CONFIGURATION', '$dir/zabbix.conf.php');" >"$dir/before.php"
  # Graphs need the en_US locale. C.utf8, which every machine has, provides all that they use.
  mkdir -p "$dir/locale" && ln -sfn /usr/lib/locale/C.utf8 "$dir/locale/en_US.utf8"
  LOCPATH=$dir/locale PHP_CLI_SERVER_WORKERS=2 setsid php -d auto_prepend_file="$dir/before.php" -d max_execution_time=300 -d max_input_time=300 \
    -d post_max_size=16M -d memory_limit=256M -d date.timezone=UTC -S "127.0.0.1:$port" \
    -t "$ZABBIX_CACHE/$version/usr/share/zabbix" >"$dir/ui.log" 2>&1 </dev/null &
  echo $! >"$dir/ui.job"
  wait_for 30 is_listening "$port"
}

zabbix_up() {
  mkdir -p "$1"
  if zabbix_database "$1" "$2" && zabbix_server "$@" && zabbix_ui "$1" "$2" && wait_for 60 is_listening "$(cat "$1/port")"; then
    return 0
  fi
  tail -n 5 "$1/server.out" "$1/server.log" "$1/ui.log" >&2
  return 1
}

zabbix_down() {
  zabbix_end "$1/ui.job"
  zabbix_server_down "$1"
  postgres_down "$1/db"
}

zabbix_do() {
  local dir=$1 url token method=$2 params=${3:-\{\}}
  url=$(cat "$dir/url")/api_jsonrpc.php
  # 6.0 accepts both `user` and `username`; 7.0 only the latter.
  [ -s "$dir/token" ] || zabbix_rpc "$url" user.login '{"username":"Admin","password":"'$ZABBIX_PASSWORD'"}' | jq -r . >"$dir/token"
  token=$(cat "$dir/token")
  zabbix_rpc "$url" "$method" "$params" "$token"
}
zabbix_rpc() {
  jq -nc --arg method "$2" --argjson params "$3" --arg auth "${4:-}" \
    '{jsonrpc: "2.0", id: 1, $method, $params} + if $auth == "" then {} else {$auth} end' |
    curl -sS -H 'Content-Type: application/json-rpc' --data-binary @- "$1" |
    jq_check 'if .error then (.error | tojson | halt_error(1)) else .result end'
}

zabbix_template() {
  local groups=groups all='{"createMissing": true, "updateExisting": true}'
  [ "$2" = 6.0 ] || groups=template_groups
  zbx-lld --template | jq -Rs --argjson all "$all" --arg groups "$groups" '{format: "yaml", source: ., rules: ({($groups): {createMissing: true},
    templates: $all, items: $all, discoveryRules: $all, triggers: $all, graphs: $all, valueMaps: $all})}' >"$1/template"
  zabbix_do "$1" configuration.import "$(cat "$1/template")" >/dev/null
}

zabbix_sql() { psql -X -qtA -h "$1/db" -p "$(cat "$1/db/port")" -U zabbix zabbix -c "$2"; }
zabbix_send() { "$ZABBIX_CACHE/6.0/usr/bin/zabbix_sender" -z 127.0.0.1 -p "$(cat "$1/port")" "${@:2}"; }
