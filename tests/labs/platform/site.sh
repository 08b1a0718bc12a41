# shellcheck shell=bash
# The servers that docs/whole-platform.md expects, under its names. They run in the caller's own network and mount
# namespaces, in $WORK. The directory `site` has what a later stage needs.

SITE_ADDRESS=10.77.0.250 BMC_ADDRESS=10.77.0.251
SITE_NAMES=({registry,mirror,git,charts,zabbix,es,kibana,mail,s3}.lan registry-1.docker.io
  osv-vulnerabilities.storage.googleapis.com secdb.alpinelinux.org security-tracker.debian.org cdn.amazonlinux.com linux.oracle.com
  raw.githubusercontent.com packages.broadcom.com nvd.nist.gov www.cisa.gov epss.empiricalsecurity.com)
SITE_JOBS=()
ZABBIX_SETTINGS=(CacheUpdateFrequency=10 "SSLCALocation=${WORK:-}/trusted")

site_job() { job "$@" >>"$WORK/site.log" 2>&1 && SITE_JOBS+=("$JOB"); }

# Gives this process the guide's view of /etc and /usr/local/share, and leaves the machine's untouched.
enter_site() {
  local name
  mkdir -p etc site/{secrets,operator,charts}
  mount -t tmpfs etc etc && mkdir etc/{upper,work}
  mount -t overlay -o "lowerdir=/etc,upperdir=$WORK/etc/upper,workdir=$WORK/etc/work" etc /etc
  mount -t tmpfs share /usr/local/share
  mkdir /usr/local/share/bareplane && ln -s "$ROOT/tests/fixtures/examples" /usr/local/share/bareplane
  rm -rf /etc/{bareplane,hosts,resolv.conf} && ln -s "$WORK/site/secrets" /etc/bareplane
  printf '127.0.0.1 localhost %s\n%s %s\n' "$HOSTNAME" $SITE_ADDRESS "${SITE_NAMES[*]}" >/etc/hosts
  echo "nameserver $SITE_ADDRESS" >/etc/resolv.conf
  ln -sf "$LAB_SSH_CONFIG" /etc/ssh/ssh_config
  ip link set lo up
  ip link add site type veth peer name uplink && ip link set site up
  for name in $SITE_ADDRESS $BMC_ADDRESS; do ip address add "$name/24" dev site; done
  [ -e site/ca.crt ] || registry_pki site "$(printf 'DNS:%s,' "${SITE_NAMES[@]}")IP:$BMC_ADDRESS"
  cat site/server.{crt,key} >site/server.pem && cp site/ca.crt /etc/bareplane
  unset {http,https}_proxy {HTTP,HTTPS}_PROXY KUBECONFIG
  export {SSL_CERT_FILE,CURL_CA_BUNDLE,GIT_SSL_CAINFO}="$WORK/site/ca.crt" XDG_CACHE_HOME=${CACHE%/*} HOME=$WORK/site/operator
  export ZABBIX_PASSWORD ELASTIC_PASSWORD=elastic-secret CHARTS_TOKEN=charts-token BMC_PASSWORD=calvin PULL_PASSWORD=pull-secret
  export MAVEN_OPTS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dmaven.repo.local=$MAVEN_REPOSITORY"
  printf '[user]\nname = operator\nemail = operator@lan\n[init]\ndefaultBranch = main\n' >"$HOME/.gitconfig"
  echo "machine git.lan login oauth2 password $CHARTS_TOKEN" >"$HOME/.netrc"
}

# front NAME: runs haproxy with the proxies on standard input.
front() {
  { printf 'defaults\n  mode http\n' && printf '  timeout %s 5m\n' connect client server && cat; } >"$1.cfg"
  site_job haproxy -n 1000 -f "$1.cfg"
}

start_registry() { registry_serve "$WORK/site" registry 5000 "http: {addr: '127.0.0.1:5000', secret: any}"; }
start_git() { site_job python3 "$ROOT/tests/standins/git_server.py" 8001 "$WORK/site/git" oauth2 "$CHARTS_TOKEN" && GIT_JOB=$JOB; }
stop_git() { end_job "$GIT_JOB"; }

# Starts DNS, the registry, Git, the repository of charts, an empty S3 and a BMC.
site_up() {
  local backend logins
  printf '. {\nbind %s\nhosts\n}\n' $SITE_ADDRESS >Corefile
  site_job "$COREDNS/bin/coredns"
  start_registry
  git init -q --bare site/git/shop/charts.git
  start_git
  site_job busybox httpd -f -p 127.0.0.1:8002 -h site/charts
  site_job python3 "$ROOT/tests/standins/bmc.py" 443 listen=$BMC_ADDRESS tls=site/server
  export BACKUP_KEY_W1=secret-of-w1 BACKUP_KEY_W2=secret-of-w2
  logins=$(jq -n '[("w1", "w2") as $name | {$name, credentials: [{accessKey: $name, secretKey: env["BACKUP_KEY_" + ($name | ascii_upcase)]}],
    actions: [("Read", "Write", "List") + ":backups/kubernetes/main.volumes/\($name)/*"]}]')
  { SEAWEEDFS_IDENTITIES=$logins seaweedfs_up "$WORK" && s3_bucket backups; } || fail "SeaweedFS does not start"
  export BACKUP_SECRET_KEY=$AWS_SECRET_ACCESS_KEY
  front web <<END
frontend web
  bind $SITE_ADDRESS:443 ssl crt site/server.pem
  http-request set-header X-Forwarded-Proto https
  use_backend %[ssl_fc_sni]
  default_backend feeds
backend feeds
  http-request set-path /%[ssl_fc_sni]%[path]
  server main 127.0.0.1:8006
userlist nodes
  user nodes insecure-password $PULL_PASSWORD
backend mirror.lan
  http-request auth unless { http_auth(nodes) }
  server main 127.0.0.1:5000
$(for backend in registry{.lan,-1.docker.io}:5000 git.lan:8001 charts.lan:8002 zabbix.lan:8003 "s3.lan:${S3##*:}"; do
    printf 'backend %s\n  server main 127.0.0.1:%s\n' "${backend%:*}" "${backend#*:}"
  done)
END
  within 60 curl -fs https://registry.lan/v2/
}

# Serves small vulnerability feeds under their publishers' names.
feeds_up() {
  (cd "$WORK" && publish_feeds && publish_java_feeds)
  site_job python3 "$ROOT/tests/servers/feed-mirror.py" 8006 "$WORK/mirror" "$WORK/feed-requests"
  within 60 is_listening 8006
}

# Starts an empty Zabbix, mail server, Elasticsearch and Kibana. Only the management of indexes passes through lifecycles.py.
observers_up() {
  mkdir trusted && cp site/ca.crt trusted && openssl rehash trusted
  site_job mail_server "$WORK/mail" $SITE_ADDRESS:587 site/server.{crt,key}
  zabbix_up "$WORK/zabbix" 7.0 "${ZABBIX_SETTINGS[@]}" || fail "Zabbix does not start"
  elastic_up "$WORK" || fail "Elasticsearch does not start"
  site_job python3 "$ROOT/tests/standins/lifecycles.py" 8004 "$ELASTIC" elastic/tls/ca.crt
  PASSWORD=$ELASTIC_PASSWORD site_job python3 "$ROOT/tests/standins/kibana.py" 8005 kibana
  front observers <<END
listen zabbix
  mode tcp
  bind $SITE_ADDRESS:10051
  server main 127.0.0.1:$(cat zabbix/port)
listen zabbix-api
  bind 127.0.0.1:8003
  server main $(cut -d/ -f3 zabbix/url)
listen kibana
  bind $SITE_ADDRESS:5601 ssl crt site/server.pem
  server main 127.0.0.1:8005
listen lifecycles
  bind $SITE_ADDRESS:9200 ssl crt site/server.pem
  use_backend elasticsearch if { path_dir _bulk _search _security _pit }
  server main 127.0.0.1:8004
backend elasticsearch
  http-reuse always
  server main ${ELASTIC#*//} ssl ca-file elastic/tls/ca.crt
END
  within 60 is_listening 8005
}

site_down() {
  local job
  for job in "${SITE_JOBS[@]}"; do end_job "$job"; done
  registry_down "$WORK/site"
  [ ! -d "$WORK/zabbix" ] || zabbix_down "$WORK/zabbix"
  elastic_down "$WORK"
  s3_down "$WORK"
  umount -l /etc "$WORK/etc"
}
