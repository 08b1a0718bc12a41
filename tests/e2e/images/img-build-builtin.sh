#!/bin/bash
# img-build alone makes the images that BuildKit makes, as a user without an account, and mounts the base's layers.
# DOCKERFILES names a directory of further Dockerfiles to compare.
# Weight: 0.75
# Needs: root, need_registry, need_buildkit, need setcap=libcap2-bin
if [ "$(id -u)" = 0 ] && [ -n "${IS_INSTALLED:-}" ]; then ip link set lo up; fi
. "$(dirname "$0")/../lib.sh"
uses oracles registry
is_root || skip "buildah needs root"
{ need_registry && need_buildkit && need setcap=libcap2-bin; } || skip "a component is missing"
# The Dockerfiles name public registries.
[ -n "${IS_INSTALLED:-}" ] || { rmdir "$WORK" && IS_INSTALLED=yes exec unshare --net "$0"; }
trap 'status=$?; registry_down "$WORK"; buildkit_down "$WORK"; end_test $status' EXIT
cd "$WORK" && chmod 755 . && umask 022
PATH=$BAREPLANE_BIN:$PATH:$ORACLES/buildkit
buildkit_up "$WORK" || fail "BuildKit does not start: $(tail -n 2 buildkit.log)"
store_up "$WORK"

mkdir -p base/root/{etc,usr/{bin,lib,local/bin},opt,home/app,var/lib,run} && install -d -m 1777 base/root/tmp
ln -s usr/bin base/root/bin && ln -s usr/lib base/root/lib && ln -s ../run base/root/var/run
id=100
for name in root app nobody nonroot node spring; do
  [ $name = root ] && uid=0 || uid=$((id += 1))
  echo "$name:x:$uid:$((uid * 2))::/home/$name:/bin/sh" >>base/root/etc/passwd
  echo "$name:x:$((uid * 2)):" >>base/root/etc/group
done
cat >base/Dockerfile <<'END'
FROM scratch
COPY root /
COPY --chown=101:202 --chmod=750 Dockerfile /srv/data/old
ENV PATH=/usr/bin JAVA_HOME=/opt/java
LABEL vendor=base
EXPOSE 1
CMD ["sh"]
END
expect 0 img-build --driver buildah -o oci:base.oci:1 base

mkdir -p own/{target/lib,conf/empty,logs} && cd own
touch target/{app-1.jar,lib/{a,b}.jar} logs/{a,keep}.log 'conf/a b' conf/.hidden && echo text >conf/tool
chmod 750 conf/tool && ln -s tool conf/link && ln conf/tool conf/hard && ln -s conf linked
tar -czf conf.tgz --owner 7 --group 8 conf && tar -cf flat.tar -C conf . && echo text | gzip >text.gz
printf 'Dockerfile*\n**/*.log\n!logs/keep.log\n' >.dockerignore
csplit --silent --suppress-matched --prefix Dockerfile. - '/^$/' '{*}' <<'END'
FROM eclipse-temurin:21-jre
ARG JAR=target/*.jar
COPY ${JAR} app.jar
ENTRYPOINT ["java", "-jar", "/app.jar"]

ARG TAG=1
FROM gcr.io/distroless/static:${TAG} AS one
ARG TAG
WORKDIR /app/$TAG
COPY --chown=app --chmod=640 target/lib conf ./
FROM one
ENV A="b c" PATH=$JAVA_HOME/bin:${PATH} B=${NONE:-d\ e}
LABEL "a b"='$A' vendor=$B
USER app:app
EXPOSE 8080 53/udp
CMD run "$A"

FROM debian AS source
COPY --chown=7:8 . /src
FROM scratch
COPY --from=source /src/conf /srv/data/old /etc/
COPY --from=0 --chown=5 /src/linked/tool /bin/tool
COPY --from=alpine /etc/passwd /etc/
STOPSIGNAL SIGINT

FROM node
COPY ["conf/a b", "conf/link", "/bin/"]
COPY conf /var/run/app
COPY target/app-1.jar /tmp
COPY --chown=node:nobody logs /srv/data/logs
ADD conf/tool /srv/data/old
USER node
WORKDIR /home/node/app
VOLUME /data

FROM debian
USER 65532
WORKDIR /app/logs
USER app:node
WORKDIR /opt
WORKDIR /var/run/new
ARG JAVA_HOME=/later
LABEL argument=$JAVA_HOME
ENV JAVA_HOME=/last
LABEL variable=$JAVA_HOME

FROM debian
HEALTHCHECK --interval=1m30s --timeout=500ms --retries=2 CMD check "$PORT" || exit 1
SHELL ["/bin/bash", "-c"]
CMD run
EXPOSE 80:8080 127.0.0.1:53:5353/udp
ONBUILD COPY . /src

FROM debian
HEALTHCHECK --start-period=5s CMD ["check", "now"]
ADD conf.tgz text.gz /opt/
ADD flat.tar /flat
ADD --chown=app conf.tgz /owned

FROM debian
WORKDIR /srv
COPY --link target/lib data/
COPY --link --chown=5 logs /tmp/
COPY --chmod=+x target/lib /a/
COPY --chmod=u=rwX,go=rX conf /b/
COPY --chmod=go-r logs /c/
END
cd ..
expect 0 python3 -B "$ROOT/tests/oracles/dockerfiles.py" base.oci own
assert_records '. == [{equal: 8}]'
proved "files, owners, modes and configuration are BuildKit's"
if is_supplied DOCKERFILES "public Dockerfiles"; then
  python3 -B "$ROOT/tests/oracles/dockerfiles.py" base.oci "$DOCKERFILES" || fail "a public Dockerfile differs"
fi

mkdir rights && touch rights/{capable,setuid} && chmod 4750 rights/setuid && setcap cap_net_bind_service+ep rights/capable
printf 'FROM scratch\nCOPY capable setuid /\n' >rights/Dockerfile
for driver in builtin buildah; do
  expect 0 img-build --driver $driver -o oci:$driver:1 rights
  tar -C $driver --xattrs --xattrs-include '*' -xf "$driver/blobs/sha256/$(jq -r '.layers[0].digest[7:]' "$OUT")"
  [ "$(stat -c %a $driver/setuid) $(getcap $driver/capable)" = "750 $driver/capable cap_net_bind_service=ep" ] || fail "$driver gives other rights"
done
proved "where the builders differ, in set-user-ID bits and capabilities, the result is buildah's"

registry_plain "$WORK"
expect 0 img-push oci:base.oci:1 "$PLAIN_REGISTRY/base:1"
install -d -o 4242 user && install "$BAREPLANE_BIN/img-build" user
as_user() { setpriv --reuid 4242 --regid 4242 --clear-groups --no-new-privs env -i TMPDIR="$WORK/user" user/img-build "$@"; }
printf 'FROM %s/base:1\nCOPY target/lib /app/\n' "$PLAIN_REGISTRY" >own/Dockerfile
# No layer of the base can be downloaded any more.
for layer in $(skopeo_do "$WORK" inspect oci:base.oci:1 | jq -r '.Layers[][7:]'); do echo damaged | dd of="$(echo open/docker/registry/v2/blobs/sha256/*/"$layer"/data)" conv=notrunc status=none; done
expect 0 as_user -o "$PLAIN_REGISTRY/app:1" own
digest=$(jq -r .digest "$OUT")
[ "$(skopeo_do "$WORK" inspect --tls-verify=false --format '{{.Digest}}' "docker://$PLAIN_REGISTRY/app:1")" = "$digest" ] || fail "the registry has another digest"
touch own/target/lib/*
expect 0 as_user -o "$PLAIN_REGISTRY/app:2" own
assert_records ".[0].digest == \"$digest\""
proved "a user without an account builds on a base that is only mounted, and gets the same digest again"

for instruction in 'RUN true' 'COPY --parents conf /' 'ADD https://files.lan/a /'; do
  printf 'FROM scratch\n%s\n' "$instruction" >own/Dockerfile
  expect 2 as_user --driver builtin -o oci:user/out:1 own
  assert_stderr "line 2: ${instruction%% *}.* needs a builder"
done
proved "what needs a builder is refused by name"

printf 'FROM scratch\nARG JAR=target/lib/*.jar\nCOPY $%s /app.jar\n' JAR >own/Dockerfile
for driver in builtin buildkit; do
  expect 0 img-build --driver $driver -o oci:several:1 own
  assert_stderr '2 files match for /app.jar.* a.jar, b.jar'
done
proved "several jars that go onto one file are named, with and without a builder"
