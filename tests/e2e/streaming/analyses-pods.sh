#!/bin/bash
# Step 3 of docs/nifi.md and step 5 of docs/analyses.md: Airflow runs the service in pods of the guide's image, one query
# with an executor. After an edit, it replaces the pods of the jobs. Commands: dag-render, spark-render, nifi-flow, lake-query.
# Weight: all
# Needs: root, need_cluster_hosts, need_stream_site, need_analyses, need_seaweedfs, need_airflow, need_spark_jars s3
. "$(dirname "$0")/../lib.sh"
uses stream-site analyses s3 seaweedfs airflow spark-image
{ need_stream_site && need_analyses && need_seaweedfs && need_airflow && need_spark_jars s3; } || skip "a component is missing"
cluster_lab small+
trap 'status=$?; [ $status = 0 ] || { shop get pods -o wide; shop logs --prefix --tail 15 -l app.kubernetes.io/name; grep -rh "\"level\":\"error\"" airflow/logs | tail; } | cut -c1-600 || true
  airflow_down "$WORK/airflow"; cluster_down; analyses_down; stream_site_down; s3_down "$WORK"; end_test $status' EXIT
cd "$WORK"
shop() { kubectl -n shop "$@"; }
RANDOM=${SEED:-1} PATH=$BAREPLANE_BIN:$PATH:$AIRFLOW
stream_site_up && analyses_up "$SITE_ADDRESS"
seaweedfs_up "$WORK" && expose 8333 "${S3#*//}" && expose 8080 "${NIFI#*//}"
export NIFI=http://$SITE_ADDRESS:8080 AWS_ENDPOINT_URL=http://$SITE_ADDRESS:8333 LAKE=s3://lake/shop PAGE=s3://lake/shop.html
export IMAGE=images.test/bareplane:1 SPARK_IMAGE=images.test/spark:1 KUBECONFIG=$LAB_KUBECONFIG

write_guide_document
sed -i 's|^spark: .*|spark: {continuous: true, offline: true, checkpoints: "s3a://lake/checkpoints"}\nworkloads: {pages: {executors: 1, millicores: 100, memory: 512MiB}}|' pipeline.yaml
# Maven's cache has the jars, and this network has nothing else.
mvn() { command mvn --offline "$@"; }
expect 0 eval "$(guide_step analyses 5 | tail -n 2)"
spark_image jars spark.tar "$SPARK_IMAGE"
expect 0 "$ROOT/scripts/platform-images" --pipeline "oci-archive:$WORK/image.tar:$IMAGE"
for name in w1 w2; do for image in spark image; do hosts exec $name ctr -n k8s.io images import - <$image.tar >/dev/null; done; done
rm -r jars spark.tar image.tar
kubectl create namespace shop && kubectl label namespace shop pod-security.kubernetes.io/enforce=restricted
shop create secret generic shop --from-env-file <(env | grep -E '^(SHOP_|AWS_(ACCESS|SECRET|REGION|ENDPOINT))')
expect 0 eval "$(guide_step streaming 6 | grep ^kubectl; guide_step analyses 5 | grep ^kubectl)"
kubectl create namespace airflow && kubectl -n airflow create serviceaccount airflow-worker
kubectl config view --raw -o json | jq --arg token "$(kubectl -n airflow create token airflow-worker --duration 2h)" '.users[0].user = {$token}' >worker.conf
airflow_home "$WORK/airflow"
PATH=/usr/bin KUBECONFIG=$WORK/worker.conf AIRFLOW__CORE__PARALLELISM=6 airflow_serve "$WORK/airflow"

expect 0 bash -ec "$(guide_step nifi 3)"
eventually 900 stores_equal_sql revenue methods pages shortages
[ "$(shop get pods -l spark-role=executor --field-selector status.phase=Running -o name | wc -l)" = 1 ] || fail "the query has no executor"
page_is_whole() {
  curl -sf --aws-sigv4 "aws:amz:$AWS_REGION:s3" -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -D headers "$S3/lake/shop.html" >shop.html &&
    [ "$(grep -c '<svg' shop.html)" = 3 ] && grep -qi '^content-type: text/html' headers
}
eventually 400 page_is_whole
proved "the service runs in pods, and its page is in the bucket"

change_rows && sed -i 's/count(\*) AS visits/count(*) + 1 AS visits/' pipeline.yaml
expect 0 bash -ec "$(guide_step nifi 3)"
eventually 900 stores_equal_sql revenue methods pages shortages
proved "the jobs follow edited rows and edited SQL"
