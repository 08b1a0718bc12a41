# shellcheck shell=bash
# A real Hudson on loopback (requires oracles.sh). Jenkins was forked from it, and has the same API for jobs, builds and
# logs.
#
#   need_hudson                installs it and its Java into the cache
#   hudson_up DIR              starts one; its URL is in HUDSON and in DIR/hudson/url
#   hudson_job NAME SCRIPT…    creates a job that runs these lines, with the string parameters RUN and WHO
#   hudson_down DIR

HUDSON_VERSION=3.3.2
HUDSON_HOME_DIR=$ORACLES_CACHE/hudson-$HUDSON_VERSION

need_hudson() {
  # The newest Java that Hudson supports.
  need_forge HUDSON_JAVA openjdk=8.0.472 || return 1
  [ ! -e "$HUDSON_HOME_DIR/complete" ] || return 0
  { need mvn=maven curl=curl && hudson_install; } || {
    say "Hudson could not be installed"
    rm -rf "$HUDSON_HOME_DIR"
    return 1
  }
}

hudson_install() {
  say "fetching Hudson $HUDSON_VERSION from Maven Central into $HUDSON_HOME_DIR"
  rm -rf "$HUDSON_HOME_DIR" && mkdir -p "$HUDSON_HOME_DIR" || return 1
  maven_copy "$HUDSON_HOME_DIR" "org.eclipse.hudson:hudson-war:$HUDSON_VERSION:war" >&2 &&
    touch "$HUDSON_HOME_DIR/complete"
}

hudson_up() {
  local port
  port=$(free_port)
  mkdir -p "$1/hudson/tmp"
  HUDSON=http://127.0.0.1:$port
  echo "$HUDSON" >"$1/hudson/url"
  # Disable the discovery of other instances and the setup wizard.
  HUDSON_HOME=$1/hudson HOME=$1/hudson "$HUDSON_JAVA/bin/java" -DskipInitSetup=true -Dhudson.udp=0 -Dhudson.DNSMultiCast.disabled=true \
    -Djava.io.tmpdir="$1/hudson/tmp" -Xmx512m -XX:TieredStopAtLevel=1 -jar "$HUDSON_HOME_DIR/hudson-war-$HUDSON_VERSION.war" \
    --httpPort="$port" --httpListenAddress=127.0.0.1 >"$1/hudson/log" 2>&1 </dev/null &
  echo $! >"$1/hudson/pid"
  for _ in $(seq 480); do
    [ -e "/proc/$(cat "$1/hudson/pid")" ] || break
    ! curl -sf -m 10 -o "$1/hudson/answer" "$HUDSON/api/json" || return 0
    sleep 0.5
  done
  tail -n 5 "$1/hudson/log" >&2
  return 1
}

hudson_job() {
  local name=$1 parameter text=''
  shift
  for parameter in RUN WHO; do
    text+="<hudson.model.StringParameterDefinition><name>$parameter</name><description/><defaultValue/></hudson.model.StringParameterDefinition>"
  done
  curl -sSf -m 30 -X POST -H 'Content-Type: application/xml' --data-binary @- "$HUDSON/createItem?name=$name" <<END
<project><description/><keepDependencies>false</keepDependencies><properties><hudson.model.ParametersDefinitionProperty>
<parameterDefinitions>$text</parameterDefinitions></hudson.model.ParametersDefinitionProperty></properties>
<scm class="hudson.scm.NullSCM"/><canRoam>true</canRoam><disabled>false</disabled><triggers class="vector"/>
<concurrentBuild>false</concurrentBuild><builders><hudson.tasks.Shell><command>$(printf '%s\n' "$@")</command></hudson.tasks.Shell></builders>
<publishers/><buildWrappers/></project>
END
}

hudson_down() {
  local pid
  pid=$(cat "$1/hudson/pid" 2>/dev/null) || return 0
  { kill -KILL "$pid" && wait_child 120 "$pid"; } 2>/dev/null || true
}
