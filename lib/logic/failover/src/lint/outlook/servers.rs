//! What haproxy makes of an API server that is lost.

use std::net::{IpAddr, SocketAddr};

use conf::haproxy::{Config, Line};
use load_balancing_records::PartialOutage;

use crate::lint::haproxy::{Proxy, duration_ms, served};
use crate::timing::whole;

/// How a server is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    /// Its process has ended: connections are refused.
    Killed,
    /// Its host is gone: connections are not answered.
    Silent,
}

/// What clients see of it.
#[derive(Debug, PartialEq)]
pub(super) struct Seen {
    /// For how long none is served, milliseconds; `None` for ever.
    pub(super) max: Option<f64>,
    pub(super) partial: Option<PartialOutage>,
    pub(super) formula: String,
    pub(super) why: String,
}

/// The ports haproxy listens on.
pub(super) fn ports(config: &Config) -> Vec<u16> {
    let proxies = Proxy::all(config);
    let binds = proxies.iter().flat_map(|proxy| proxy.section.find(&["bind"]));
    let places = binds.flat_map(|line| line.word(1).split(','));
    places.filter_map(|place| place.rsplit(':').next()?.parse().ok()).collect()
}

/// Where the API servers are.
pub(super) fn addresses(config: &Config) -> Vec<IpAddr> {
    let proxies = Proxy::all(config);
    let servers = served(&proxies).into_iter().flat_map(|proxy| proxy.servers().collect::<Vec<_>>());
    servers.filter_map(|server| server.word(2).parse::<SocketAddr>().ok()).map(|place| place.ip()).collect()
}

/// One of the API servers is lost; `None` if there is none.
pub(super) fn lost(config: &Config, loss: Loss) -> Option<Seen> {
    let proxies = Proxy::all(config);
    let proxy = served(&proxies).into_iter().next()?;
    let (spare, active): (Vec<_>, Vec<_>) = proxy.servers().partition(|server| server.has_word("backup"));
    let out = Out::of(proxy, active.first()?, loss);
    let until = out.until();
    if active.len() == 1 {
        let (max, why) = match (&out.span, spare.is_empty()) {
            (_, true) => (None, "no other server".into()),
            (None, false) => (None, "it has no health check, so the backup servers are never used".into()),
            (Some((_, max)), false) => (Some(*max), format!("backup servers are used {until}")),
        };
        return Some(Seen { max, partial: None, formula: out.formula, why });
    }
    let retry = Retry::of(proxy, loss);
    let partial = (retry.wait != Some(0.0)).then(|| PartialOutage {
        one_in: retry.in_turn.then(|| u32::try_from(active.len()).unwrap_or(u32::MAX)),
        wait_ms: retry.wait.map(whole),
        until_min_ms: out.span.map_or(0, |(min, _)| whole(min)),
        until_max_ms: out.span.map(|(_, max)| whole(max)),
    });
    let what = match loss {
        Loss::Killed => "is refused",
        Loss::Silent => "gets no answer",
    };
    let (formula, why) = match retry.wait {
        Some(0.0) => ("0".into(), format!("a connection that {what} goes to another server at once")),
        Some(wait) => (
            out.formula,
            format!("a connection that {what} goes to another server after {} s, {until}", wait / 1000.0),
        ),
        None => (out.formula, format!("a connection that {what} fails, {until}: {}", retry.why)),
    };
    Some(Seen { max: Some(0.0), partial, formula, why })
}

/// When a server is taken out.
struct Out {
    span: Option<(f64, f64)>,
    formula: String,
}

impl Out {
    fn of(proxy: &Proxy, server: &Line, loss: Loss) -> Self {
        if !proxy.has(server, "check") {
            return Self { span: None, formula: "no check".into() };
        }
        let time = |name: &str| proxy.value(server, name).and_then(duration_ms);
        let inter = time("inter").unwrap_or(2000.0);
        let fast = time("fastinter").unwrap_or(inter);
        let fall = proxy.value(server, "fall").and_then(|fall| fall.parse().ok()).unwrap_or(3.0_f64).max(1.0);
        // A check may connect for min(timeout connect, inter) if there is a `timeout check`, else
        // for inter (haproxy 2.6 configuration manual, timeout check). The next begins an
        // interval after its end.
        let connect = match (proxy.timeout("check"), proxy.timeout("connect")) {
            (Some(_), Some((_, connect))) => connect.min(inter),
            _ => inter,
        };
        let one = if loss == Loss::Silent { connect } else { 0.0 };
        // An error that a client meets may bring the next check forward.
        let observes = proxy.value(server, "observe").is_some();
        let soon = observes && proxy.value(server, "on-error").is_none_or(|what| what == "fastinter");
        let least = fall * one + (fall - 1.0) * fast;
        let first = if soon { inter.min(fast + one) } else { inter };
        let asked = if one > 0.0 { format!(" + fall {fall} x connect {one}") } else { String::new() };
        Self {
            span: Some((least, least + first)),
            formula: format!("(0 ... {first}) + (fall {fall} - 1) x inter {fast}{asked}"),
        }
    }

    fn until(&self) -> String {
        match self.span {
            Some((min, max)) => {
                format!("until its checks have taken it out, {:.1} to {:.1} s", min / 1000.0, max / 1000.0)
            }
            None => "for as long as it is down: it has no health check".into(),
        }
    }
}

/// What becomes of a connection to it.
struct Retry {
    /// How long until another server is asked; `None` if none is.
    wait: Option<f64>,
    why: &'static str,
    /// Whether servers are taken in turn.
    in_turn: bool,
}

impl Retry {
    /// haproxy 2.6 configuration manual, `retries` and `option redispatch`: the last retry goes to
    /// another server. As its source has it, the first does so at once where a client is not
    /// bound to one server by what `balance` makes a hash of.
    fn of(proxy: &Proxy, loss: Loss) -> Self {
        let balance = proxy.last(&["balance"]).map_or("roundrobin", |line| line.word(1));
        let in_turn = ["roundrobin", "static-rr", "random"].iter().any(|name| balance.starts_with(name));
        let is_bound = !in_turn && !["leastconn", "first"].contains(&balance);
        let retries = proxy.last(&["retries"]).and_then(|line| line.word(1).parse().ok()).unwrap_or(3_i32);
        let connect = proxy.timeout("connect").map(|(_, connect)| connect);
        let failed = |why| Self { wait: None, why, in_turn };
        let Some(option) = proxy.option("redispatch") else {
            return failed("no `option redispatch`");
        };
        let every = option.word(2).parse().unwrap_or(-1_i32);
        // The retry that goes elsewhere, from 1.
        let elsewhere = match every {
            _ if retries < 1 => return failed("no retries"),
            _ if !is_bound => 1,
            0 => return failed("`option redispatch 0` keeps it on the same server"),
            1.. => every,
            _ => (retries + 1 + every).max(1),
        };
        if elsewhere > retries {
            return failed("its retries end before one goes to another server");
        }
        let wait = match (loss, connect) {
            // Before a retry on the same server: min(timeout connect, 1 s).
            (Loss::Killed, connect) => f64::from(elsewhere - 1) * connect.unwrap_or(1000.0).min(1000.0),
            (Loss::Silent, Some(connect)) => f64::from(elsewhere) * connect,
            (Loss::Silent, None) => return failed("no `timeout connect`"),
        };
        Self { wait: Some(wait), why: "", in_turn }
    }
}
