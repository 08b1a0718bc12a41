#!/bin/bash
# Every command that connects ends within ten seconds of a signal, although its server refuses or never responds.
# Weight: all
. "$(dirname "$0")/../lib.sh"
requires git ssh
EXAMPLES=$ROOT/tests/fixtures/examples
AT=127.0.0.1:@PORT@
DIGEST=sha256:$(printf '%064d' 0)
export AWS_ACCESS_KEY_ID=key AWS_SECRET_ACCESS_KEY=secret AWS_REGION=eu-west-1 AWS_EC2_METADATA_DISABLED=true
export AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null SECRET=sesame
PATH=$BAREPLANE_BIN:$PATH
mkdir "$WORK/inputs"
cd "$WORK/inputs"

cp "$EXAMPLES"/{advisories.db,dashboards.yaml,harden.sh,image.yaml,logs.yaml,shop.yaml} .
cp "$ROOT"/tools/images/img-sign/tests/cmd/unavailable-connection-refused.in/cosign.pub .
sed "s/127.0.0.1:1/$AT/" "$ROOT"/tools/cluster/kubeadm-join/tests/cmd/unavailable.in/credentials.json >credentials.json
sed "s/127.0.0.1:1/$AT/" "$ROOT"/tools/cluster/cluster-verify/tests/cmd/unavailable.in/admin.conf >admin.conf
cat >platform.yaml <<END
version: 1
cluster:
  name: lab
  kubernetes: "1.36.3"
  backup: {offsite: {url: "s3://backups/lab", endpoint: "http://$AT", recipients_file: /dev/null}}
network: {node_cidrs: [10.77.0.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16}
hosts:
  - {name: cp1, roles: [control-plane, etcd], ip: 10.77.0.21}
  - {name: w1, roles: [worker], ip: 10.77.0.31}
logins: {backup: {user: key, password: "env:SECRET"}}
END
cat >servers.yaml <<END
version: 1
cluster: {name: lab, kubernetes: "1.36.3", backup: {offsite: off}}
network: {node_cidrs: [10.77.0.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16, api_endpoint: 10.77.0.21}
defaults: {ssh: {user: root, port: @PORT@}}
host_image: {authorized_keys: /dev/null}
hosts:
  - {name: cp1, roles: [control-plane], ip: 10.77.0.21, ssh: {host: 127.0.0.1},
     uuid: 4c4c4544-0042-3510-8052-b4c04f333232, install: {macs: ["52:54:00:00:00:01"], disks: [A]}}
END
printf 'Host *\n  HostName 127.0.0.1\n  Port @PORT@\n' >ssh.conf
sed s/@PORT@/1/ platform.yaml | inventory nodes - >hosts
cat >pipeline.yaml <<END
version: 1
name: shop
databases: {shop: {url: "postgres://app@$AT/shop"}}
kafka: {brokers: ["$AT"]}
topics: {raw: {}, clean: {}}
captures: [{name: database, from: shop, tables: ["*"], mode: cdc}]
transforms: [{name: tidy, from: raw, to: clean, clean: [{trim: [name]}]}]
sinks:
  - {kind: lake, name: copy, capture: database, url: "file:lake", format: iceberg}
  - {kind: warehouse, name: replica, capture: database, url: "postgres://app@$AT/replica"}
END
echo '{"id":1,"host":"cp1","key":"load","value":1,"message":"hello"}' >row
echo '{"message":"hello","kubernetes.namespace":"shop","kubernetes.pod.name":"api"}' >pod-event
echo "image: $AT/api:1" >values.yaml
jq -n --arg at "$AT" '{endpoints: {charts: "http://\($at)/charts.git"}, image_updates: {images: [{name: "\($at)/api", file: "values.yaml"}]}}' >updates.json
echo "FROM $AT/base:1" >Dockerfile
echo '{version: 1, name: base-motd, targets: all}' >association.yaml
echo '{version: 1, parameters: {a: 1}}' >parameters.yaml
echo '{"name":"cp1","address":"http://127.0.0.1:1"}' >bmc
echo ceTaskId=AX1 >report-task.txt
argo-app render --name shop --repo https://git.lan/charts.git --path shop --dest-namespace shop >application.yaml
# lake-query is built apart.
lake_query="lake-query --athena --endpoint http://$AT --sql 'SELECT 1'
lake-query --lake s3://lake/shop --endpoint http://$AT --sql 'SELECT 1'"
[ -x "$BAREPLANE_BIN/lake-query" ] || { note_missing_oracle lake-query && lake_query="lake-query: not built"; }

PYTHONPATH=$ROOT/tests TMPDIR=$WORK python3 -B -m conformance.termination . <<END || fail "see above"
backup-store list platform.yaml

ami-deploy plan --endpoint http://$AT --image ami-0123456789abcdef0 --template web
base-check $AT/api:1
host-up plan servers.yaml
host-image host-install: use only the offline part of a client
bmc-control: connects only to the standard ports, and catches no signal
imagebuilder-render plan --endpoint http://$AT image.yaml
k8s-label plan --image-from $AT/api:1 shop.yaml
pull-policy plan --policy Always --pin values.yaml
ssm-associate status --endpoint http://$AT association.yaml
ssm-params check --prefix /base --endpoint http://$AT parameters.yaml

cert-expiry scan --timeout 5m $AT
cluster-download --only kubernetes-key --mirror https://$AT platform.yaml
cluster-flow cluster-up -- plan --ssh-config ssh.conf platform.yaml
cluster-verify run --kubeconfig admin.conf --timeout 5m platform.yaml
etcd-check check --timeout 5m --endpoints $AT
etcd-check save --endpoints $AT --out etcd.db
kubeadm-join verify-cluster-info --credentials credentials.json
node-replace apply --node w1 --kubeconfig admin.conf --journal journal platform.yaml
node-roll plan --ssh-config ssh.conf --reboot platform.yaml
ssh-fan run --ssh-config ssh.conf --connect-timeout 5m -- true <hosts
kubeadm-init kubeadm-reconfigure kubeadm-renew kubeadm-restore kubeadm-upgrade runtime-config: connect to their own node
repo-setup spark-render zbx-lld: use only the offline part of a client

argo-app plan --kubeconfig admin.conf application.yaml
argo-wait shop --url http://$AT
chart-push --repo http://$AT/charts.git --branch main -m api -- true
helm-bump status --image $AT/api values.yaml
image-update --settings updates.json
jenkins-run --url http://$AT --job shop/api
rollout-check --kubeconfig admin.conf --namespace shop --deployment api --image $AT/api@$DIGEST
sonar-gate --url http://$AT --report-task report-task.txt
tag-watch $AT/api:1
fluent-in hook-recv trap-recv: only listen

img-build --driver builtin -o oci:build:1 .
img-check $AT/api:1
img-push $AT/api:1 oci:mirror:1
img-sbom $AT/api:1
img-scan --db advisories.db --at 2026-06-01T00:00:00Z $AT/api:1
img-sign verify --key cosign.pub $AT/api@$DIGEST
vulndb-build -o new.db --fetch npm --feed-mirror http://$AT

ha-drill hosts --kubeconfig admin.conf platform.yaml
ha-drill observe --kubeconfig admin.conf -- true
ha-drill run custom --inject true --heal true --target http://$AT/
ha-vipcheck --watch --track-file track --url http://$AT/ --interval 5m --timeout 4m
ha-notify lb-apply lb-stats vip-status: connect to the daemons of their own host

efk-ship --url http://$AT --index logs-a-b <row
es-query --url http://$AT --index logs-a-b
es-setup check --url http://$AT logs.yaml
fluent-out --to $AT <row
kibana-objects check --url http://$AT dashboards.yaml
kube-enrich --kubeconfig admin.conf --node w1 <pod-event
$ROOT/scripts/logs-up --url http://$AT --index logs-a-b --state state row

ipmi-metrics --target cp1=$AT --user monitor --password env:SECRET
redfish-metrics --target cp1=http://$AT
snmp-metrics --target ups=$AT --profile ups
zbx-send --server $AT --spool spool <row
$ROOT/scripts/monitor-bmc --server $AT --state state <bmc
$ROOT/scripts/monitor-check --server $AT --state state -- true
zbx-sync plan --url http://$AT --token env:SECRET <hosts

bareplane status --ssh-config ssh.conf --timeout 5m platform.yaml
bareplane init pipeline --url postgres://app@$AT/shop --out new.yaml

copy-diff --pipeline pipeline.yaml
dag-watch --url http://$AT --dag shop --trigger --key a
db-capture check --pipeline pipeline.yaml
db-capture run --pipeline pipeline.yaml
db-capture resnapshot --pipeline pipeline.yaml --table orders
db-extract --url postgres://app@$AT/shop --table orders
db-extract --url mysql://app@$AT/shop --table orders
kafka-lag --brokers $AT --all
kafka-lag --brokers $AT --group g
kafka-lag --pipeline pipeline.yaml
kafka-relay --brokers $AT --from topic:raw
kafka-relay --brokers $AT --to topic:raw <row
kafka-topics apply --pipeline pipeline.yaml
$lake_query
lake-sink --lake file:lake --topic raw --in topic:raw --brokers $AT
lake-sink --lake s3://lake/shop --endpoint http://$AT --topic raw <row
lake-sink --pipeline pipeline.yaml --step copy --in topics
nifi-flow status shop --url http://$AT
nosql-put --store dynamodb --endpoint http://$AT --table orders --pk id --version-field value <row
nosql-put --store mongo --url mongodb://$AT/shop --table orders --pk id --version-field value <row
nosql-put --store redis --url redis://$AT --table orders --pk id --version-field value <row
record-clean --pipeline pipeline.yaml --step tidy --kafka
stream-agg --brokers $AT --from topic:raw --to topic:clean --group g --window tumbling:1m --time ts --agg n=count --watermark 5s
warehouse-load apply --url postgres://app@$AT/shop --table orders <row
warehouse-load apply --pipeline pipeline.yaml --step replica
END
proved "all end in time, with a closed port, a silent server and a full backlog"
