//! Lint rules for a haproxy.cfg in front of API servers. The four texts of a rule are the expected setting,
//! the reason, the fix and a reference.

use records::Severity::{Critical, High, Low, Medium};
use records::Status;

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
        "a hung API server still accepts connections and handshakes: only an HTTP answer shows that it works",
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
        "without `check-ssl` the check speaks plain HTTP to a TLS port",
        "add `check-ssl verify required ca-file CA` to `default-server`",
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
/// [`CHECK_SLOW`] as a warning, for delays that the cluster survives: controllers keep their leases for 15 s.
pub(super) const CHECK_SLOW_WARNING: Rule = Rule { status: Status::Warn, ..CHECK_SLOW };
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
        "a connection that fails is tried again on the same dead server",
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
        "stats socket PATH mode 600 level admin expose-fd listeners",
        "without a runtime socket nothing can drain a server, see what haproxy sees, or tell a hung haproxy from a dead API server",
        "add a `stats socket` to `global`",
        "haproxy/haproxy#1803",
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
