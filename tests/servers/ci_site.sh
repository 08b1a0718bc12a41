# shellcheck shell=bash
# The servers of docs/delivery.md under their own names, for a test in its own network and mount namespaces. The
# functions work in $WORK, and require registry.sh, packages.sh and maven.sh:
#
#   need_ci_site      installs what they need; call it before the namespaces
#   ci_site_up        starts registry.lan with a login, Docker Hub, git.lan for the directory `git`, Docker, and a web
#                     server with Debian's packages and Maven's plugins. All have the CA ca.crt
#   publish_bases     assembles debian:12-slim, maven:3.10-eclipse-temurin-25 and eclipse-temurin:25-jre from
#                     Debian's packages and this machine's Java and Maven, and leaves them only on Docker Hub
#   ci_site_down

SITE_PACKAGES=(git buildah openssh-client libnss-wrapper rsync)
SITE_JOBS=()

need_ci_site() { need_registry && need_docker && need_maven && need socat=socat && need_debian_packages "${SITE_PACKAGES[@]}"; }

ci_site_up() {
  local tls="secret: any, tls: {certificate: $WORK/server.crt, key: $WORK/server.key}" name
  printf '127.0.0.%s\n' '1 localhost' '2 registry.lan' '3 registry-1.docker.io index.docker.io' '4 git.lan' >hosts
  mount --bind hosts /etc/hosts
  registry_pki "$WORK" DNS:registry.lan,DNS:registry-1.docker.io,DNS:index.docker.io,DNS:git.lan
  export REGISTRY=registry.lan SSL_CERT_FILE=$WORK/ca.crt
  registry_login "$WORK" $REGISTRY
  registry_serve "$WORK" closed 443 "http: {addr: '127.0.0.2:443', $tls}
auth: {htpasswd: {realm: tests, path: $WORK/htpasswd}}"
  registry_serve "$WORK" hub 443 "http: {addr: '127.0.0.3:443', $tls}"
  mkdir -p git web && ln -s "$(debian_packages "${SITE_PACKAGES[@]}")" web/debian && ln -s "$MAVEN_REPOSITORY" web/maven
  site_job python3 "$ROOT/tests/standins/git_server.py" 8001 "$WORK/git" oauth2 charts-secret
  site_job socat OPENSSL-LISTEN:443,bind=127.0.0.4,fork,reuseaddr,verify=0,cert=server.crt,key=server.key TCP:127.0.0.1:8001
  site_job python3 -m http.server --bind 127.0.0.1 --directory web 8002
  for name in registry.lan registry-1.docker.io git.lan; do registry_wait --cacert ca.crt "https://$name/v2/"; done
  docker_up "$WORK" >/dev/null
}

site_job() { job "$@" >>site.log 2>&1 && SITE_JOBS+=("$JOB"); }

ci_site_down() {
  local job
  for job in "${SITE_JOBS[@]}"; do end_job "$job"; done
  docker_down "$WORK"
  registry_down "$WORK"
}

# derive_image BASE IMAGE SCRIPT [OPTION…]: runs the script in the base, and saves the result as the image.
derive_image() {
  docker run --network host --name derived --env DEBIAN_FRONTEND=noninteractive --volume "$WORK/ca.crt:/ca.crt" "${@:4}" "$1" sh -ec "$3" &&
    docker commit --change 'CMD ["bash"]' derived "$2" && docker rm derived
}

home_of() { realpath "$(dirname "$(realpath "$(type -P "$1")")")/.."; }

publish_bases() {
  local install='apt-get update && apt-get install --yes --no-install-recommends' image
  write_lenient_scanner "$WORK/base/usr/local/bin/img-scan" /usr/bin/img-scan
  tar -C "$(packages_debian)" --exclude=./usr/share/{doc,locale}/'*' --exclude=./usr/bin/{containerd,ctr,etcd}'*' --exclude=./usr/sbin/runc \
    --exclude='./usr/lib/python3*' --exclude=./var/cache/apt -c . -C "$WORK/base" ./usr/local/bin/img-scan | docker import - tree
  derive_image tree debian:12-slim 'echo "deb [trusted=yes] http://127.0.0.1:8002/debian ./" >/etc/apt/sources.list
    cp /ca.crt /usr/local/share/ca-certificates && update-ca-certificates'
  jlink --add-modules java.base,jdk.httpserver --no-header-files --no-man-pages --output "$WORK/jre"
  derive_image debian:12-slim eclipse-temurin:25-jre 'cp -r /jre /opt/java && ln -s /opt/java/bin/java /usr/bin' --volume "$WORK/jre:/jre:ro"
  cp -rL "$(home_of javac)" "$WORK/jdk" && cp -rL "$(home_of mvn)" "$WORK/maven"
  echo '<settings><mirrors><mirror><id>lan</id><mirrorOf>*</mirrorOf><url>http://127.0.0.1:8002/maven</url></mirror></mirrors></settings>' \
    >"$WORK/maven/conf/settings.xml"
  derive_image debian:12-slim maven:3.10-eclipse-temurin-25 "$install git rsync
    cp -r /jdk /maven /opt && ln -s /opt/jdk/bin/java /opt/jdk/bin/javac /opt/maven/bin/mvn /usr/bin" --volume "$WORK/jdk:/jdk:ro" --volume "$WORK/maven:/maven:ro"
  rm -r "$WORK"/{jre,jdk,maven}
  for image in debian:12-slim eclipse-temurin:25-jre maven:3.10-eclipse-temurin-25; do docker push $image; done
  docker system prune --all --force
}
