#!/bin/bash
# PostgreSQL and MariaDB, under writes and with the annotations of docs/volumes.md, lose their node for good. Then all
# hosts are wiped, and the guide's commands bring everything back from the store and its key.
# Weight: 2
# Needs: root, need_volumes_lab, need_databases, need mariadb-backup=mariadb-backup busybox=busybox-static
# shellcheck disable=SC2016 # for jq and the pods' shells
. "$(dirname "$0")/../lib.sh"
uses volumes databases database-images
{ need_databases && need mariadb-backup=mariadb-backup busybox=busybox-static; } || skip "a database is missing"
# The kubelet creates a missing directory of this kind, so only cluster-up keeps a pod from starting on an empty one.
VOLUME_TYPE=hostPath volumes_lab
kubectl create namespace shop >/dev/null

# guide_block HEADING LANGUAGE N: prints that code block of a section.
guide_block() {
  awk -v heading="## $1" -v fence="\`\`\`$2" -v wanted="$3" '/^## / { is_section = $0 == heading }
    /^```/ { is_block = is_section && $0 == fence && ++count == wanted; next } is_block' "$ROOT/docs/volumes.md"
}
annotations() { guide_block Databases yaml "$1" | python3 -c 'import json, sys, yaml; json.dump(yaml.safe_load(sys.stdin), sys.stdout)'; }
# run_guide HEADING N: runs each line of a block, and expects the status that its comment names.
run_guide() {
  local line status
  while read -r -u 3 line; do
    status=$(sed -n 's/.*ends with status \([0-9]\).*/\1/p' <<<"$line")
    expect "${status:-0}" eval "$line"
    ! declare -F after_command >/dev/null || after_command "$line"
  done 3< <(guide_block "$1" sh "$2")
}
cluster-up() { flow cluster-up "$@"; }
cluster-restore() { flow cluster-restore "$@"; }
cluster-restore-volume() { flow cluster-restore-volume "$@"; }
backup-store() { client "$BAREPLANE_BIN/backup-store" "$@" --ca-file "$WORK/store.crt"; }

import_database_images
create_stateful_set postgres w1 "$(annotations 1)" "$POSTGRES_CONTAINER"
create_stateful_set mariadb w1 "$(annotations 2)" "$MARIADB_CONTAINER"
within 300 is_ready postgres-0
within 300 is_ready mariadb-0
[ "$(node_of postgres-0) $(node_of mariadb-0)" = "w1 w1" ] || fail "the databases are not on w1"

sql() {
  case $1 in
    postgres) in_pod postgres-0 psql -qAt -U postgres "${@:2}" ;;
    mariadb) in_pod mariadb-0 sh -c 'MYSQL_PWD=$MARIADB_ROOT_PASSWORD exec mariadb -u root -N --unbuffered shop' ;;
  esac
}
# write_rows DATABASE FIRST: commits one row after the other, and prints the number of each after its commit.
write_rows() {
  local id
  for ((id = $2; id < $2 + 20000; id++)); do
    echo "INSERT INTO orders VALUES ($id, repeat(md5('$id'), 20)); SELECT $id;"
    sleep 0.02
  done | sql "$1"
}
has_committed() { [ "$(wc -l <"$1.committed")" -ge "$2" ]; }
declare -A PROMISED WRITERS
# back_up_under_writes NODE…: notes in PROMISED the last row that was committed before the backup.
back_up_under_writes() {
  local database node
  for database in postgres mariadb; do
    job write_rows "$database" "$(sql "$database" <<<'SELECT count(*) + 1 FROM orders;')" >"$database.committed" 2>/dev/null
    WRITERS[$database]=$JOB
  done
  for database in postgres mariadb; do
    within 120 has_committed "$database" 200
    PROMISED[$database]=$(tail -n 2 "$database.committed" | head -n 1)
  done
  for node; do back_up "$node" || fail "no backup: $(hosts exec "$node" journalctl -u bareplane-volumes -n 10 -o cat)"; done
  for database in postgres mariadb; do
    [ "$(tail -n 2 "$database.committed" | head -n 1)" -gt "${PROMISED[$database]}" ] || fail "$database did not write during the backup"
  done
}
stop_writers() { for pid in "${WRITERS[@]}"; do end_job "$pid" || true; done; }
assert_rows() {
  local database found
  for database in postgres mariadb; do
    found=$(sql "$database" <<<"SELECT count(*) FROM orders WHERE id <= ${PROMISED[$database]} AND body = repeat(md5(concat(id)), 20);")
    [ "$found" = "${PROMISED[$database]}" ] || fail "$database has $found of ${PROMISED[$database]} rows"
  done
}

for database in postgres mariadb; do sql "$database" <<<'CREATE TABLE orders (id int PRIMARY KEY, body text);'; done
back_up_under_writes w1
hosts kill w1
stop_writers
is_unreachable() { [ "$(kubectl get node w1 -o 'jsonpath={.status.conditions[?(@.type=="Ready")].status}')" = Unknown ]; }
within 180 is_unreachable
expect 1 restore apply --lost
assert_records 'map(.check) == ["unreachable-node", "unreachable-node"]'
expect 0 hosts exec cp1 /opt/bareplane/node-replace apply --node w1 --force --delete-local-volumes --kubeconfig /etc/kubernetes/admin.conf <platform.yaml
assert_records 'any(.record == "next-step" and (.command | test("^cluster-restore-volume .*shop/data-postgres-0")))'
run_guide "A node is lost" 1
[ "$(node_of postgres-0) $(node_of mariadb-0)" = "w2 w2" ] || fail "the databases are not on w2"
assert_rows
proved "on another node, PostgreSQL has the ${PROMISED[postgres]} rows and MariaDB the ${PROMISED[mariadb]} that were committed before the backup"

edit_document 'del(.hosts[] | select(.name == "w1")) | del(.cluster.backup.offsite.node_logins)'
expect 0 flow cluster-up apply platform.yaml
stop_catching_up 2>/dev/null
back_up_under_writes w2
hosts exec cp1 systemctl start bareplane-backup.service
stop_writers
store_down
cluster down
mv platform.yaml machines.yaml
rm -r chart backup.pub

cluster bare machines.yaml
store_up
import_provisioner
import_database_images
guide_block "All hosts are lost" yaml 1 |
  sed "s|s3://backups/kubernetes|s3://lake/main|; s|https://s3.lan|https://$STORE_ADDRESS:$STORE_PORT|; s|user: backup|user: key|" >rescue.yaml
run_guide "All hosts are lost" 1
age-keygen -y backup.key >backup.pub

after_command() {
  case $1 in
    cluster-restore\ *) assert_records 'any(.record == "next-step" and (.command | startswith("cluster-restore-volume")))' ;;
    "cluster-up apply site"*)
      assert_records 'map(select(.record == "finding" and .status == "fail").check) == ["claim-held", "claim-held"]'
      hosts exec cp1 cat /etc/kubernetes/admin.conf >"$LAB_KUBECONFIG"
      [ -z "$(kubectl -n shop get pods -o name)$(hosts exec w2 find /opt -path '*/local-path-provisioner/*')" ] || fail "a pod has started on an empty volume"
      ;;
  esac
}
run_guide "All hosts are lost" 2
assert_rows
expect 0 flow cluster-up apply site/platform.yaml
back_up w2
proved "from the store and its key alone, the cluster is back with ${PROMISED[postgres]} and ${PROMISED[mariadb]} rows, and no pod ran without them"
