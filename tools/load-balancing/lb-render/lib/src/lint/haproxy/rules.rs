//! Lint rules for a haproxy.cfg in front of API servers. The four texts of a rule are the expected setting,
//! the reason, the fix and a reference.

use records::Severity::{Critical, High, Low, Medium};

use crate::lint::rule::{Rule, fail, warn};

pub(super) const CHECK_OVERRIDDEN: Rule = warn(
    "check-overridden",
    High,
    [
        "one check option",
        "the last check option of a backend wins: the HTTP check is never made, and an API server that answers 500 stays up",
        "remove this line and add `check-ssl` to the servers",
        "haproxy configuration manual, option ssl-hello-chk",
    ],
);
pub(super) const CHECK_SHALLOW: Rule = fail(
    "check-shallow",
    High,
    [
        "option httpchk with /readyz",
        "a hung or unready API server still accepts connections: only an HTTP answer shows that it works",
        "use `option httpchk`, `http-check send meth GET uri /readyz` and `http-check expect status 200`",
        "mysticaltech/terraform-hcloud-kube-hetzner#2176",
    ],
);
pub(super) const CHECK_PATH: Rule = warn(
    "check-path",
    Medium,
    [
        "/readyz",
        "this path stays healthy while an API server is shutting down: clients are sent to it until it refuses them",
        "use /readyz",
        "kubernetes/kubernetes#88911",
    ],
);
pub(super) const CHECK_PLAIN: Rule = fail(
    "check-plain",
    High,
    [
        "check-ssl",
        "the check speaks plain HTTP to a TLS port, so every server is down",
        "add `check-ssl verify required ca-file CA` to `default-server`; an `http-check connect` line needs `ssl` itself",
        "haproxy configuration manual, check-ssl",
    ],
);
pub(super) const CHECK_UNVERIFIED: Rule = warn(
    "check-unverified",
    Medium,
    [
        "verify required ca-file CA",
        "any process on the port passes the check, whatever certificate it shows",
        "use `verify required` with the cluster's CA",
        "haproxy configuration manual, verify",
    ],
);
pub(super) const CHECK_MISSING: Rule = fail(
    "check-missing",
    Critical,
    [
        "check",
        "a server without `check` is never taken out of rotation: its share of the requests fails for as long as it is down",
        "add `check`",
        "haproxy configuration manual, check",
    ],
);
pub(super) const CHECK_SLOW: Rule = fail(
    "check-slow",
    High,
    [
        "5 s at most from silence to down",
        "a server that stops answering keeps its share of new connections for this long",
        "set `inter 1s fastinter 200ms fall 2`, and remove `timeout check`",
        "haproxy configuration manual, inter",
    ],
);
pub(super) const CHECK_HANDSHAKE_TIMEOUT_SHORT: Rule = warn(
    "check-hasty",
    High,
    [
        "500 ms or more for the TLS handshake of a check",
        "with `timeout check`, the handshake has only `timeout connect`: a busy server is taken out although it serves",
        "remove `timeout check`: then a whole check may take `inter`",
        "haproxy configuration manual, timeout check",
    ],
);
pub(super) const TIMEOUT_SHORT: Rule = warn(
    "timeout-short",
    High,
    [
        "1h",
        "a watch, `logs -f` or exec that is silent for this long is cut off",
        "set it to 1h or more",
        "kubernetes/kubeadm#1685",
    ],
);
pub(super) const TIMEOUT_MISSING: Rule = fail(
    "timeout-missing",
    High,
    [
        "timeout client, server and connect",
        "without it dead connections are kept for ever",
        "set `timeout connect 100ms`, `timeout client 1h`, `timeout server 1h`",
        "haproxy configuration manual, timeout",
    ],
);
pub(super) const CONNECT_SLOW: Rule = warn(
    "connect-slow",
    Medium,
    [
        "1s or less",
        "a new connection to a silent server waits this long before another one is tried; clients give up first",
        "set `timeout connect 100ms`: on one site a server answers SYN within a few",
        "haproxy configuration manual, timeout connect",
    ],
);
pub(super) const REDISPATCH: Rule = fail(
    "redispatch",
    High,
    [
        "option redispatch 1",
        "a connection that fails is tried again on the same dead server, until the checks have taken it out",
        "add `option redispatch 1` and `retries 3`",
        "haproxy configuration manual, option redispatch",
    ],
);
pub(super) const SESSIONS_KEPT_ON_DOWN_SERVER: Rule = warn(
    "sessions-kept",
    Medium,
    [
        "on-marked-down shutdown-sessions",
        "clients of a server that stopped answering hang until their own TCP gives up: up to 15 minutes",
        "add `on-marked-down shutdown-sessions` to `default-server`",
        "kubernetes/kubernetes#48638",
    ],
);
pub(super) const KEEPALIVE: Rule = warn(
    "tcp-keepalive",
    Low,
    [
        "option clitcpka and option srvtcpka",
        "with timeouts long enough for watches, only keep-alives find peers that vanished",
        "add both options",
        "haproxy configuration manual, option clitcpka",
    ],
);
pub(super) const BALANCE_ALGORITHM: Rule = warn(
    "balance",
    Low,
    [
        "balance leastconn",
        "API connections last for hours: with round robin they pile up on the server that was up longest, and a hung one gets its full share",
        "use `balance leastconn`",
        "haproxy configuration manual, balance",
    ],
);
pub(super) const STATS_PASSWORD: Rule = warn(
    "stats-password",
    Medium,
    [
        "a random password, or a loopback address",
        "the statistics page lists all servers, and this password is among the first to be tried",
        "set another password, or bind the page to 127.0.0.1",
        "haproxy configuration manual, stats auth",
    ],
);
pub(super) const STATS_SOCKET: Rule = warn(
    "stats-socket",
    Medium,
    [
        "stats socket PATH mode 600 level admin",
        "without a runtime socket nothing can drain a server, see what haproxy sees, or tell a hung haproxy from a dead API server",
        "add a `stats socket` to `global`",
        "haproxy configuration manual, stats socket",
    ],
);
pub(super) const HARD_STOP: Rule = warn(
    "hard-stop",
    Low,
    [
        "hard-stop-after 5m",
        "after each reload the old worker stays for as long as its longest watch",
        "add `hard-stop-after` to `global`",
        "haproxy/haproxy#1876",
    ],
);
pub(super) const BIND_ADDRESS: Rule = warn(
    "bind-address",
    High,
    [
        "bind *:PORT, or transparent",
        "a balancer that does not hold the address cannot bind it, so haproxy does not start there unless ip_nonlocal_bind is set",
        "bind the wildcard address, add `transparent`, or set net.ipv4.ip_nonlocal_bind (and its IPv6 twin) to 1",
        "acassen/keepalived#2485",
    ],
);
pub(super) const PORT_CLASH: Rule = fail(
    "port-clash",
    Critical,
    [
        "another port",
        "an API server on this machine listens on the same port: one of the two does not start, and `haproxy -c` does not see it",
        "move the balancer to another port, or the API server to another address",
        "",
    ],
);
pub(super) const MODE_HTTP: Rule = fail(
    "mode-http",
    Critical,
    [
        "mode tcp",
        "clients of the API use TLS, but this port expects plain HTTP: every request fails",
        "add `mode tcp` to this section",
        "haproxy configuration manual, mode",
    ],
);
pub(super) const MODE_TERMINATES: Rule = warn(
    "mode-terminates",
    High,
    [
        "mode tcp",
        "ending TLS here drops the client's certificate: kubelets and administrators become anonymous",
        "add `mode tcp`, and remove `ssl` from the bind line",
        "kubernetes.io, authentication",
    ],
);
pub(super) const MISSING_FINAL_NEWLINE: Rule = fail(
    "last-line",
    Critical,
    [
        "a line end after the last line",
        "haproxy treats the file as cut off, and does not start",
        "echo >> FILE",
        "haproxy: Missing LF on last line",
    ],
);
pub(super) const REFUSED: Rule = fail(
    "refused",
    Critical,
    [
        "a file that haproxy accepts",
        "haproxy does not start with this line",
        "correct it, and run `haproxy -c` on the balancer; if haproxy reads several files, give them all",
        "haproxy(1), -c",
    ],
);
pub(super) const CHECK_REJECTED: Rule = fail(
    "check-rejected",
    Critical,
    [
        "GET /readyz, expecting status 200",
        "a healthy API server fails this check, so every server is down",
        "use `http-check send meth GET uri /readyz` and `http-check expect status 200`",
        "kubernetes.io, RBAC: system:public-info-viewer",
    ],
);
pub(super) const TLS_TWICE: Rule = fail(
    "tls-twice",
    Critical,
    [
        "check-ssl instead of ssl",
        "`ssl` wraps the client's own TLS in a second one: every request fails, while the checks pass",
        "replace `ssl` with `check-ssl`",
        "haproxy configuration manual, ssl",
    ],
);
pub(super) const TLS_MISSING: Rule = fail(
    "tls-missing",
    Critical,
    [
        "TLS passed through",
        "the frontend ends TLS, and forwards plain text to a TLS port: every request fails",
        "remove `ssl` and `crt` from the bind line",
        "haproxy configuration manual, ssl",
    ],
);
pub(super) const PROXY_PROTOCOL: Rule = fail(
    "proxy-protocol",
    Critical,
    [
        "no PROXY protocol",
        "an API server does not speak the PROXY protocol, and closes these connections",
        "remove `send-proxy` and its variants from this backend and its defaults",
        "haproxy configuration manual, send-proxy",
    ],
);
pub(super) const ACCEPT_PROXY: Rule = warn(
    "accept-proxy",
    High,
    [
        "no accept-proxy",
        "kubectl and kubelets send no PROXY header: only another proxy can use this port",
        "remove `accept-proxy`, unless all clients come through such a proxy",
        "haproxy configuration manual, accept-proxy",
    ],
);
pub(super) const NO_SERVER: Rule = fail(
    "no-server",
    Critical,
    [
        "a server that takes connections",
        "every server is disabled or has weight 0",
        "remove `disabled` or `weight 0`",
        "haproxy configuration manual, disabled",
    ],
);
pub(super) const UNROUTED: Rule = fail(
    "unrouted",
    Critical,
    [
        "a bind line, and a default_backend that leads to the servers",
        "no client can reach this section",
        "add the missing line to the frontend",
        "haproxy configuration manual, default_backend",
    ],
);
pub(super) const BIND_TWICE: Rule = fail(
    "bind-twice",
    Critical,
    [
        "one frontend for each address and port",
        "both frontends get the port, and the kernel gives each a share of the connections",
        "remove one, or move it to another port",
        "haproxy configuration manual, noreuseport",
    ],
);
pub(super) const SERVER_TWICE: Rule = warn(
    "server-twice",
    High,
    [
        "a different address for each server",
        "this address gets a double share, and the server that was meant gets none, while all look healthy",
        "correct the address",
        "haproxy configuration manual, server",
    ],
);
