# shellcheck shell=bash
# Images of Debian's PostgreSQL and MariaDB for the workers of a lab (requires databases.sh and platform/images.sh).
# Like the official ones, each creates a database if it finds its volume empty.
# shellcheck disable=SC2016 # for the pods' shells

POSTGRES_CONTAINER=$(jq -n '{image: "lab.example/databases:1", securityContext: {runAsUser: 999, runAsGroup: 999},
  command: ["sh", "-c", "[ -s $PGDATA/PG_VERSION ] || initdb --no-sync --auth=trust; exec postgres -c wal_keep_size=256MB -c shared_buffers=16MB"],
  env: [{name: "PGDATA", value: "/var/lib/postgresql/data/pgdata"}, {name: "PATH", value: "/usr/lib/postgresql/bin:/usr/bin"}],
  volumeMounts: [{name: "data", mountPath: "/var/lib/postgresql/data"}],
  readinessProbe: {exec: {command: ["psql", "-U", "postgres", "-c", "SELECT"]}, periodSeconds: 3, timeoutSeconds: 10}}')

MARIADB_CONTAINER=$(jq -n '{image: "lab.example/databases:1", securityContext: {runAsUser: 998, runAsGroup: 998},
  command: ["sh", "-c", "[ -d /var/lib/mysql/mysql ] || mariadb-install-db --skip-test-db --force --auth-root-authentication-method=normal
    echo \"ALTER USER root@localhost IDENTIFIED BY \u0027$MARIADB_ROOT_PASSWORD\u0027;\" >/tmp/init.sql
    echo \"CREATE DATABASE IF NOT EXISTS shop;\" >>/tmp/init.sql
    exec mariadbd --init-file=/tmp/init.sql"],
  env: [{name: "MARIADB_ROOT_PASSWORD", value: "root-secret"}],
  volumeMounts: [{name: "data", mountPath: "/var/lib/mysql"}],
  readinessProbe: {exec: {command: ["sh", "-c", "MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb -u root -e DO\\ 1 shop"]}, periodSeconds: 3, timeoutSeconds: 10}}')

import_database_images() {
  [ -d database-image ] || build_database_image database-image
  import_tree lab.example/databases:1 /usr/bin/sh database-image
}

build_database_image() {
  local root=$1 bin version name
  bin=$(postgres_bin)
  version=$(basename "${bin%/bin}")
  add_programs "$root" "$bin"/{postgres,initdb,pg_basebackup,psql} "${bin%/bin}"/lib/{plpgsql,dict_snowball}.so busybox tar \
    mariadbd mariadb mariadb-backup mbstream mariadb-install-db my_print_defaults 2>/dev/null || return 1
  cp -r --parents "/usr/share/postgresql/$version" /usr/share/mysql /usr/share/zoneinfo/{UTC,Etc} "$root"
  ln -s "$version/bin" "$root/usr/lib/postgresql/bin"
  ln -s bin "$root/usr/sbin"
  for name in $(busybox --list); do [ -e "$root/usr/bin/$name" ] || ln -s busybox "$root/usr/bin/$name"; done

  install -d -m 1777 "$root"/{run/mysqld,var/run/postgresql}
  mkdir -p "$root/etc/mysql"
  printf '%s\n' postgres:x:999:999::/tmp:/bin/sh mysql:x:998:998::/tmp:/bin/sh >"$root/etc/passwd"
  printf '%s\n' '[mariadbd]' datadir=/var/lib/mysql innodb_buffer_pool_size=32M innodb_log_file_size=16M innodb_use_native_aio=0 >"$root/etc/mysql/my.cnf"
}
