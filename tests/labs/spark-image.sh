# shellcheck shell=bash
# An image with the user, the paths and the executor's interface of apache/spark, from PySpark and this machine's programs.

# spark_image JARS ARCHIVE NAME: writes a Docker archive that also has the jars of this directory.
spark_image() {
  local root=$WORK/spark-root home java_home python programs
  home=$("$SPARK" -c 'import pyspark; print(pyspark.__path__[0])') python=$(readlink -f /usr/bin/python3)
  java_home=$(dirname "$(dirname "$(readlink -f "$(type -P java)")")")
  mkdir -p "$root"/{opt/spark,etc,usr/{bin,lib,lib64}} && ln -st "$root" usr/{bin,lib,lib64}
  install -d -m 1777 "$root/tmp" && install -d -o 185 -g 185 "$root/opt/spark/work-dir"
  cp -r "$home"/{bin,jars,python} "$root/opt/spark" && cp "$1"/*.jar "$root/opt/spark/jars" && touch "$root/opt/spark/RELEASE"
  mkdir "$root/opt/java" && (cd "$java_home" && find -L bin conf lib -type f -exec cp -L --parents -t "$root/opt/java" {} +)
  cp -rL --parents "/usr/lib/${python##*/}" "$root"
  mapfile -t programs < <(type -P bash sh env dirname chmod rm ls ps uname readlink getconf /usr/bin/python3)
  cp -L "${programs[@]}" "$root/usr/bin"
  { system_ldd "${programs[@]}" "$java_home"/lib/{server/libjvm,libnio,libzip}.so "/usr/lib/${python##*/}"/lib-dynload/*.so | grep -oP '\s\K/\S+' | grep -v /jvm/ &&
    printf '%s\n' /usr/lib/*-linux-gnu/lib{pthread.so.0,dl.so.2,rt.so.1}; } | sort -u | xargs cp -L --parents -t "$root"
  echo 'spark:x:185:185::/nonexistent:/bin/sh' >"$root/etc/passwd" && echo 'spark:x:185:' >"$root/etc/group"
  install /dev/stdin "$root/opt/entrypoint.sh" <<'END'
#!/bin/bash
[ "$1" = executor ] || exec "$@"
for name in "${!SPARK_JAVA_OPT_@}"; do options[${name##*_}]=${!name}; done
exec /opt/java/bin/java "${options[@]}" "-Xmx$SPARK_EXECUTOR_MEMORY" -cp "$SPARK_CONF_DIR:/opt/spark/jars/*:$PWD" \
  org.apache.spark.scheduler.cluster.k8s.KubernetesExecutorBackend --podName "$SPARK_EXECUTOR_POD_NAME" --hostname "$SPARK_EXECUTOR_POD_IP" \
  --app-id "$SPARK_APPLICATION_ID" --executor-id "$SPARK_EXECUTOR_ID" --resourceProfileId "$SPARK_RESOURCE_PROFILE_ID" \
  --driver-url "$SPARK_DRIVER_URL" --cores "$SPARK_EXECUTOR_CORES"
END
  chmod -R a+rX "$root" && tar -C "$root" -cf layer.tar . && rm -r "$root"
  # Four JVMs share this machine, and end before an optimising compiler pays off.
  jq -n --arg layer "sha256:$(openssl sha256 -r layer.tar | cut -c-64)" --arg architecture "$(dpkg --print-architecture)" '{$architecture, os: "linux",
    rootfs: {type: "layers", diff_ids: [$layer]}, config: {User: "spark", WorkingDir: "/opt/spark/work-dir", Entrypoint: ["/opt/entrypoint.sh"],
    Env: ["PATH=/usr/bin", "JAVA_HOME=/opt/java", "SPARK_HOME=/opt/spark", "JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"]}}' >config.json
  jq -n --arg name "$3" '[{Config: "config.json", RepoTags: [$name], Layers: ["layer.tar"]}]' >manifest.json
  tar --remove-files -cf "$2" manifest.json config.json layer.tar
}
