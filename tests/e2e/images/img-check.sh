#!/bin/bash
# img-check passes the images that Java starts, and fails those that it does not. Java itself is the oracle. The chart is
# that of `bareplane init ci`, and image-pipeline pushes nothing that fails.
# Weight: 1
# Needs: need javac=default-jdk-headless, need_forge HELM kubernetes-helm
. "$(dirname "$0")/../lib.sh"
uses oracles
{ need javac=default-jdk-headless && need_forge HELM kubernetes-helm; } || skip "a component is missing"
PATH=$BAREPLANE_BIN:$HELM/bin:$PATH
cd "$WORK" && umask 022

mkdir -p src/{lan/shop,org/web} context/jre/bin
echo 'package org.web; public class Server { public static void start() {} }' >src/org/web/Server.java
echo 'package lan.shop; class Routes { static void add() { org.web.Server.start(); } }' >src/lan/shop/Routes.java
echo 'package lan.shop; public class Main { public static void main(String[] args) { Routes.add(); } }' >src/lan/shop/Main.java
javac --release 11 -d classes src/*/*/*.java
# shellcheck disable=SC2016 # Spring's placeholder
echo 'server.port=${PORT:9000}' >classes/application.properties
echo 'Class-Path: lib/web.jar' >class-path
mkdir context/lib
jar -cf context/lib/web.jar -C classes org
jar -cfe context/fat.jar lan.shop.Main -C classes .
jar -cf context/plain.jar -C classes .
jar -cfe context/thin.jar lan.shop.Main -C classes lan
jar -cfme context/linked.jar class-path lan.shop.Main -C classes lan
jar -cfe context/renamed.jar lan.shop.Start -C classes .
head -c 500 context/fat.jar >context/truncated.jar
cat - context/fat.jar <<<'#!/bin/sh' >context/executable.jar
install /dev/null context/jre/bin/java
echo 'JAVA_VERSION="17.0.2"' >context/jre/release

# build INSTRUCTION…
build() {
  printf '%s\n' 'FROM scratch' 'COPY . /app' 'WORKDIR /app' 'ENV PATH=/app/jre/bin' 'USER 10001' "$@" >Dockerfile
  expect 0 img-build --file Dockerfile -o oci:image:1 context
}
# assert_fails CHECK [OPTION…]
assert_fails() {
  expect 1 img-check "${@:2}" oci:image:1
  assert_records 'map(select(.status == "fail").check) == ["'"$1"'"]'
}
while read -r -u 3 check line; do
  read -ra arguments <<<"$line"
  build "ENTRYPOINT $(jq -cn '["java"] + $ARGS.positional' --args -- "${arguments[@]}")"
  if [ "$check" = - ]; then
    expect 0 env -C context java "${arguments[@]}"
    expect 0 img-check oci:image:1
    assert_records 'length == 4 and all(.status == "pass")'
  else
    expect 1 env -C context java "${arguments[@]}"
    assert_fails "$check"
  fi
done 3<<'END'
- -Xmx64m -jar fat.jar
- -jar executable.jar
- -jar linked.jar
- -cp thin.jar:lib/* lan.shop.Main
main-class -jar plain.jar
main-class -jar renamed.jar
main-class -jar truncated.jar
main-class -jar missing.jar
main-class -cp lib/* lan.shop.Main
dependencies -jar thin.jar
dependencies -cp thin.jar lan.shop.Main
END
proved "img-check and Java agree on eleven ways to start"

start='ENTRYPOINT ["java", "-jar", "fat.jar"]'
build 'ENTRYPOINT ["/start"]' && assert_fails entry-point
build 'ENTRYPOINT ["./fat.jar"]' && assert_fails entry-point
build 'COPY --chmod=600 fat.jar /app/' "$start" && assert_fails main-class
echo 'JAVA_VERSION="1.8.0_452"' >context/jre/release
build "$start" && assert_fails java-version
build 'ENTRYPOINT ["java", "-XX:MaxRAMPercentage=60", "-jar", "fat.jar"]' && assert_fails java-version
assert_stderr 60.0
echo 'JAVA_VERSION="11"' >context/jre/release
proved "a missing program, a wrong mode and an old Java fail"

mkdir -p project/src/main/resources && cp classes/application.properties project/src/main/resources
echo '<project><groupId>lan.shop</groupId><artifactId>api</artifactId><version>1</version></project>' >project/pom.xml
expect 0 env -C project bareplane init ci
chart=(--chart project/chart)
build "$start"
expect 0 img-check "${chart[@]}" oci:image:1
assert_records 'length == 6 and all(.status == "pass")'
for user in root 0:10001 app; do build "USER $user" "$start" && assert_fails user "${chart[@]}"; done
build 'ENV PORT=9001' "$start" && assert_fails port "${chart[@]}"
sed -i 's/^env: {}/env: {PORT: 9000}/' project/chart/values.yaml
expect 0 img-check "${chart[@]}" oci:image:1
proved "the user and the port are compared with the chart, whose variables count"

build 'ENTRYPOINT ["java", "-jar", "thin.jar"]'
expect 1 "$ROOT/scripts/image-pipeline" --db none --policy none --key none "${chart[@]}" --file Dockerfile context 127.0.0.1:1/shop/api:1
assert_records 'map(.record) | unique - ["finding"] | length == 1'
assert_stderr org.web.Server
proved "image-pipeline ends before the scan and the signature"
