#!/bin/bash
# bareplane finds and runs the other commands, and writes documents that they accept. Commands and flows take their
# server from the platform document.
# Commands: cluster-flow, for the help of the cluster's flows.
# Weight: 0.5
# Needs: need git=git
# Suite: smoke
# shellcheck disable=SC2016 # Maven's properties
. "$(dirname "$0")/../lib.sh"
cd "$WORK"
mkdir alone
cp "$BAREPLANE_BIN/bareplane" alone/
PATH=$BAREPLANE_BIN:$PATH

expect 0 bareplane --format json
diff <(jq -r .name "$OUT" | sort) <({ basename -a "$ROOT"/tools/*/* && awk '/^[a-z]/ {print $1}' "$ROOT/scripts/flows"; } | sort) || fail "the list is incomplete"
expect 0 bareplane
[ "$(wc -L <"$OUT")" -le 80 ] || fail "the list is wider than 80 columns"
expect 2 env PATH=/nowhere alone/bareplane helm-bump --help
assert_stderr "bareplane-delivery"
expect 7 bareplane retry -- sh -c 'printf "%s\n" "$@"; exit 7' - --format –v ''
[ "$(cat "$OUT")" = $'--format\n–v' ] || fail "the arguments were changed: $(cat "$OUT")"
while read -r -u 3 flow _; do
  [ "$("$ROOT/scripts/$flow" --version)" = "$flow $(bareplane --version | cut -d' ' -f2)" ] || fail "$flow has no version"
  "$ROOT/scripts/$flow" --help | grep -q -- "$flow" || fail "$flow has no help"
done 3< <(grep -v '^#' "$ROOT/scripts/flows")
proved "every command and flow is listed, runs through bareplane, and has a version"

for document in platform pipeline ci; do expect 0 bareplane init $document; done
for file in ci.yaml delivery.conf; do cmp $file "$ROOT/tests/fixtures/examples/$file" || fail "the example $file is not that of init"; done
expect 0 net-plan check platform.yaml
expect 0 dag-render pipeline.yaml
expect 0 ci-render --target jenkins ci.yaml
echo edited >>ci.yaml
expect 2 bareplane init ci
sed '/name: "w2"/{p;s/w2/w3/;s/\.32/.33/}' platform.yaml | cat - "$ROOT/tests/fixtures/examples/addons.yaml" | expect 0 inventory validate
proved "the first documents are valid, and are never replaced"

mkdir -p project/{server,model}
echo '<project><groupId>lan.shop</groupId><version>${revision}</version><packaging>pom</packaging>
  <properties><revision>2.1</revision><java.version>25</java.version></properties>
  <modules><module>server</module><module>model</module></modules></project>' >project/pom.xml
echo '<project><artifactId>model</artifactId></project>' >project/model/pom.xml
echo '<project><artifactId>Web_API</artifactId><build><plugins><plugin><artifactId>spring-boot-maven-plugin</artifactId>
  <configuration><classifier>exec</classifier></configuration></plugin></plugins></build></project>' >project/server/pom.xml
echo own >project/scan-policy.yaml
expect 0 env -C project "$BAREPLANE_BIN/bareplane" init ci
expect 0 ci-render --target gitlab project/ci.yaml
for text in temurin:25-jre PROJECT_VERSION=2.1 'server/target/Web_API-${PROJECT_VERSION}-exec.jar' registry.lan/shop/web-api; do
  grep -qF "$text" project/{Dockerfile,chart/values.yaml} || fail "init ci has not written $text"
done
[ "$(cat project/scan-policy.yaml)" = own ] || fail "the policy was replaced"
proved "init ci completes a Maven project for the module that is an application"

mkdir -p project/{mail/src/main/java,.mvn} && echo -Drevision=3.0 >project/.mvn/maven.config
sed -i 's|<module>model</module>|&<module>mail</module>|' project/pom.xml
echo '<project><artifactId>mail</artifactId></project>' >project/mail/pom.xml
echo 'import io.dropwizard.core.Application; class Mail { public static void main(String[] args) {} }' >project/mail/src/main/java/Mail.java
printf 'server:\n  applicationConnectors:\n    - {type: http, port: 8025}\n' >project/mail/mail.yml
sha256sum project/{Dockerfile,delivery.conf,chart/values.yaml} >first-service
expect 0 env -C project "$BAREPLANE_BIN/bareplane" init ci --name mail
expect 2 env -C project "$BAREPLANE_BIN/bareplane" init ci --name mail
expect 0 sha256sum --check first-service
for text in 'COPY mail/target/mail-' PROJECT_VERSION=3.0 'COPY mail/mail.yml /app/config.yml' 'CMD ["server", "/app/config.yml"]' 'port: 8025' \
  PROJECT=shop/mail '--file mail.Dockerfile'; do
  grep -qF -e "$text" project/{mail.Dockerfile,delivery-mail.conf,chart-mail/values.yaml} || fail "init ci has not written $text"
done
expect 0 ci-render --target gitlab project/ci.yaml
grep -qxF 'stages: [build, gates, image, deploy, build-mail, gates-mail, image-mail, deploy-mail]' "$OUT" || fail "other stages"
proved "a second service gets files and stages of its own, and Dropwizard its arguments"

mkdir -p gradle-project/{core,web,samples/web}/src/main/{java,resources}
echo "rootProject.name = 'shop'
include 'web', 'samples:web', 'core'" >gradle-project/settings.gradle
echo "subprojects { group = 'lan.shop'
  sourceCompatibility = '17'
  dependencies { testImplementation 'org.testcontainers:postgresql' } }" >gradle-project/build.gradle
for module in web samples/web; do
  echo "plugins { id 'org.springframework.boot' }" >gradle-project/$module/build.gradle
  echo 'import org.springframework.boot.SpringApplication; class Main { public static void main(String[] args) {} }' >gradle-project/$module/src/main/java/Main.java
done
printf 'server: {port: 9000}\nlogging.file.path: /var/log/shop\nspring.datasource: {url: "jdbc:postgresql://localhost/shop", password: "${DB_PASSWORD}"}\n' \
  >gradle-project/web/src/main/resources/application.yml
echo '**/build' >gradle-project/.dockerignore
git init -q -b trunk gradle-project
expect 0 env -C gradle-project "$BAREPLANE_BIN/bareplane" init ci
for text in Testcontainers 'no tests' '!web/build/app.jar' SPRING_DATASOURCE_URL DB_PASSWORD 'releasing trunk'; do assert_stderr "$text"; done
for text in temurin:17-jre 'COPY web/build/app.jar' 'gradle --no-daemon build' 'branches: trunk' 'port: 9000' '["/var/log/shop"]' registry.lan/shop/web; do
  grep -qF "$text" gradle-project/{Dockerfile,ci.yaml,chart/values.yaml} || fail "init ci has not written $text"
done
expect 0 ci-render --target jenkins gradle-project/ci.yaml
proved "in a Gradle project it finds the branch, the module, Java and the port, and names what will not work"

port=$(free_port)
cat >>platform.yaml <<END
endpoints:
  zabbix: {server: "127.0.0.1:$port", api: "http://127.0.0.1:$port"}
  elasticsearch: ["http://127.0.0.1:$port"]
  kafka: ["127.0.0.1:$port"]
$(printf "  %s: http://127.0.0.1:$port\n" kibana airflow nifi jenkins sonarqube argocd charts)
logins: {zabbix: {token: "env:TOKEN"}, airflow: {token: "file:psk"}, nifi: {token: "file:psk"}}
END
export TOKEN=secret
echo secret >psk
cp "$ROOT"/tests/fixtures/examples/{logs,dashboards}.yaml .
inventory nodes platform.yaml >hosts
echo '{"host":"cp1","key":"k","value":1}' >value
sed -i 's/^kafka: .*/kafka: {}/' pipeline.yaml
# Without an address a command is invalid; with that of the document, its server is unavailable.
while read -ra command <&3; do
  [[ ${command[*]} == *--platform* ]] || expect 2 "${command[@]}"
  expect 3 env BAREPLANE_PLATFORM=platform.yaml "${command[@]}"
done 3<<END
es-query --index logs --tries 1
es-setup plan --tries 1 logs.yaml
efk-ship --index logs --retry-timeout 100ms value
kibana-objects plan --tries 1 dashboards.yaml
zbx-send --tries 1 value
zbx-sync plan --tries 1 hosts
kafka-lag --pipeline pipeline.yaml --timeout 300ms
dag-watch --dag shop --trigger --timeout 1s
nifi-flow plan --timeout 1s --pipeline $ROOT/tests/fixtures/examples/nifi.yaml
jenkins-run --tries 1 --job shop --timeout 1s
argo-wait --platform platform.yaml --tries 1 --timeout 1s --revision 1.0.0 shop
chart-push --branch main --message m --tries 1 -- true
END
proved "commands find their server in the document"
