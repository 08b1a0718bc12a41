//! The keywords that some release of haproxy from 2.6 to 3.4 accepts.

use std::collections::HashSet;
use std::sync::LazyLock;

pub(super) const GLOBAL: &str = "\
    anonkey busy-polling ca-base chroot close-spread-time cluster-secret cpu-affinity cpu-map cpu-policy \
    cpu-set crt-base daemon default-path description dns-accept-family expose-deprecated-directives \
    expose-experimental-directives external-check fd-hard-limit force-cfg-parser-pause gid grace group \
    h1-accept-payload-with-any-method h1-case-adjust h1-case-adjust-file \
    h1-do-not-close-on-insecure-transfer-encoding h2-workaround-bogus-websocket-clients hard-stop-after \
    http-err-codes http-fail-codes insecure-fork-wanted insecure-setuid-wanted issuers-chain-path key-base \
    limited-quic localpeer log log-send-hostname log-tag lua-load lua-load-per-thread lua-prepend-path \
    master-worker max-spread-checks max-threads-per-group maxcompcpuusage maxcomprate maxconn maxconnrate \
    maxpipes maxsessrate maxsslconn maxsslrate maxzlibmem mworker-max-reloads nbthread no-memory-trimming \
    node noepoll noevports nogetaddrinfo nokqueue noktls nopoll noreuseport nosplice numa-cpu-mapping \
    pidfile pp2-never-send-local prealloc-fd presetenv quick-exit quiet resetenv server-state-base \
    server-state-file set-dumpable set-var set-var-fmt setcap setenv shm-stats-file \
    shm-stats-file-max-objects spread-checks ssl-dh-param-file ssl-engine ssl-load-extra-del-ext \
    ssl-load-extra-files ssl-mode-async ssl-passphrase-cmd ssl-propquery ssl-provider ssl-provider-path \
    ssl-security-level ssl-server-verify ssl-skip-self-issued-ca stats stats-file stress-level strict-limits \
    thread-group thread-groups thread-hard-limit trace uid ulimit-n unix-bind unsetenv user \
    warn-blocked-traffic-after zero-warning";
/// Families of global keywords that change with every release or build. A keyword with a dot is one of them too.
pub(super) const GLOBAL_PREFIXES: [&str; 4] = ["51degrees-", "deviceatlas-", "ssl-default-", "wurfl-"];
pub(super) const PROXY: &str = "\
    acl backlog balance be-unpublished bind bind-process capture clitcpka-cnt clitcpka-idle clitcpka-intvl \
    compression cookie declare default-server default_backend description disabled dispatch email-alert \
    enabled error-log-format errorfile errorfiles errorloc errorloc302 errorloc303 external-check filter \
    filter-sequence force-be-switch force-persist fullconn guid hash-balance-factor hash-key \
    hash-preserve-affinity hash-type healthcheck http-after-response http-check http-error http-request \
    http-response http-reuse http-send-name-header id ignore-persist load-server-state-from-file log \
    log-format log-format-sd log-steps log-tag max-keep-alive-queue max-session-srv-conns maxconn mode \
    monitor monitor-uri option persist quic-initial rate-limit redirect retries retry-on server \
    server-state-file-name server-template source srvtcpka-cnt srvtcpka-idle srvtcpka-intvl ssl-f-use stats \
    stick stick-table tcp-check tcp-request tcp-response timeout transparent unique-id-format \
    unique-id-header use-fcgi-app use-server use_backend";
pub(super) const OPTIONS: &str = "\
    abortonclose accept-invalid-http-request accept-invalid-http-response \
    accept-unsafe-violations-in-http-request accept-unsafe-violations-in-http-response allbackups checkcache \
    clitcpka contstats disable-h2-upgrade dontlog-normal dontlognull external-check forwarded forwardfor \
    h1-case-adjust-bogus-client h1-case-adjust-bogus-server http-buffer-request http-drop-request-trailers \
    http-drop-response-trailers http-ignore-probes http-keep-alive http-no-delay http-pretend-keepalive \
    http-restrict-req-hdr-names http-server-close http-use-proxy-header httpchk httpclose httplog httpslog \
    idle-close-on-response independent-streams ldap-check log-health-checks log-separate-errors logasap \
    mysql-check nolinger originalto persist pgsql-check prefer-last-server redis-check redispatch smtpchk \
    socket-stats splice-auto splice-request splice-response spop-check srvtcpka ssl-hello-chk tcp-check \
    tcp-smart-accept tcp-smart-connect tcpka tcplog transparent use-small-buffers";
pub(super) const TIMEOUTS: &str = "\
    check client client-fin client-hs connect http-keep-alive http-request queue server server-fin tarpit \
    tunnel";
pub(super) const BALANCE_ALGORITHMS: &str = "\
    first hash hdr leastconn log-hash random rdp-cookie roundrobin source static-rr sticky uri url_param";
pub(super) const SERVER_FLAGS: &str = "\
    agent-check allow-0rtt backup check check-reuse-pool check-send-proxy check-sni-auto check-ssl \
    check-via-socks4 disabled enabled force-sslv3 force-tlsv10 force-tlsv11 force-tlsv12 force-tlsv13 \
    no-agent-check no-backup no-check no-check-reuse-pool no-check-send-proxy no-check-sni-auto no-check-ssl \
    no-renegotiate no-send-proxy no-send-proxy-v2 no-send-proxy-v2-ssl no-send-proxy-v2-ssl-cn no-sni-auto \
    no-ssl no-ssl-reuse no-sslv3 no-tfo no-tls-tickets no-tlsv10 no-tlsv11 no-tlsv12 no-tlsv13 no-verifyhost \
    non-stick renegotiate send-proxy send-proxy-v2 send-proxy-v2-ssl send-proxy-v2-ssl-cn sni-auto ssl \
    ssl-reuse stick strict-maxconn tfo tls-tickets";
const SERVER_SETTINGS: &str = "\
    addr agent-addr agent-inter agent-port agent-send alpn ca-file cc check-alpn check-pool-conn-name \
    check-proto check-sni ciphers ciphersuites client-sigalgs cookie crl-file crt curves downinter \
    error-limit fall fastinter guid hash-key healthcheck id idle-ping init-addr init-state inter interface \
    ktls log-bufsize log-proto max-reuse maxconn maxqueue minconn namespace npn observe on-error \
    on-marked-down on-marked-up pool-conn-name pool-low-conn pool-max-conn pool-purge-delay port proto \
    proxy-v2-options quic-cc-algo redir resolve-net resolve-opts resolve-prefer resolvers rise shard sigalgs \
    slowstart sni socks4 source ssl-max-ver ssl-min-ver tcp-md5sig tcp-ut track usesrc verify verifyhost \
    weight ws";

/// Keywords and options of earlier releases, with the first release that refuses them.
const REMOVED: [(&str, &str); 4] = [
    ("2.0", "forceclose"),
    (
        "2.1",
        "block clitimeout contimeout http-tunnel redispatch reqadd reqallow reqdel reqdeny reqiallow reqidel \
         reqideny reqipass reqirep reqitarpit reqpass reqrep reqtarpit rspadd rspdel rspdeny rspidel rspideny \
         rspirep rsprep srvtimeout",
    ),
    ("2.3", "debug monitor-net"),
    ("2.5", "grace http-use-htx http_proxy nbproc"),
];

pub(super) fn is_listed(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

pub(super) fn takes_value(server_keyword: &str) -> bool {
    static SETTINGS: LazyLock<HashSet<&str>> = LazyLock::new(|| SERVER_SETTINGS.split(' ').collect());
    SETTINGS.contains(server_keyword)
}

pub(super) fn removed_in(keyword: &str) -> Option<&'static str> {
    REMOVED.iter().find(|(_, list)| is_listed(list, keyword)).map(|(release, _)| *release)
}
