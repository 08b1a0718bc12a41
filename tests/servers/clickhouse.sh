# shellcheck shell=bash
# A real ClickHouse on loopback. Requires databases.sh.
#
#   clickhouse_up DIR      DIR/port holds its HTTP port, and DIR/tls-port that of HTTPS with the CA DIR/tls/ca.crt
#   clickhouse_do DIR SQL  runs one statement as the administrator
#   clickhouse_down DIR
#
# The user `app` has the password `app-secret`, and may only read.

need_clickhouse() { [ -x /usr/sbin/clickhouse-server ] || apt_install clickhouse-server; }
# The engine of a current release, without its server. Sets CHDB to a Python.
need_chdb() { need_wheel CHDB chdb-core==26.12.0 chdb; }

clickhouse_up() {
  local dir=$1 access='<networks><ip>127.0.0.1</ip></networks><quota>default</quota>'
  database_dir "$dir" "$(id -un)"
  free_port >"$dir/tls-port"
  cat >"$dir/config.xml" <<END
<yandex>
  <logger><level>warning</level><console>1</console></logger>
  <listen_host>127.0.0.1</listen_host><http_port>$(cat "$dir/port")</http_port><https_port>$(cat "$dir/tls-port")</https_port>
  <openSSL><server>
    <certificateFile>$dir/tls/server.crt</certificateFile><privateKeyFile>$dir/tls/server.key</privateKeyFile>
    <verificationMode>none</verificationMode>
  </server></openSSL>
  <path>$dir/data/</path><tmp_path>$dir/tmp/</tmp_path><mark_cache_size>100000000</mark_cache_size>
  <timezone>Asia/Tokyo</timezone><users_config>config.xml</users_config>
  <profiles><default/><reader><readonly>1</readonly></reader></profiles><quotas><default/></quotas>
  <users>
    <default><password/><profile>default</profile>$access</default>
    <app><password>app-secret</password><profile>reader</profile>$access</app>
  </users>
</yandex>
END
  /usr/sbin/clickhouse-server --config-file="$dir/config.xml" >>"$dir/log" 2>&1 &
  echo $! >"$dir/pid"
  wait_for 60 clickhouse_do "$dir" 'SELECT 1' || show_database_log "$dir"
}

clickhouse_do() { curl -sS --fail-with-body --data-binary "$2" "http://127.0.0.1:$(cat "$1/port")/"; }
clickhouse_down() { [ ! -e "$1/pid" ] || kill -KILL "$(cat "$1/pid")"; }
