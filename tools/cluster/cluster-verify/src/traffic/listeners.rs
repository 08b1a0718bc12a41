//! Connects to the balancers' listeners from this machine. It sends no data, since their protocols are unknown.

use std::io::{self, ErrorKind, Read};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::time::Duration;

use platform::{Listener, Platform, Role};
use process::Retry;
use records::{Finding, Rule, Severity};

use crate::checks::rule;

const RULE: Rule = rule("listener-traffic", Severity::High, "the balancers must forward to the node port")
    .failure("the balancers do not forward to the node port")
    .fix("see lb-stats on the balancers, and the firewalls between them and the workers");
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Without a healthy server, haproxy accepts a connection and closes it at once.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);
/// The time for haproxy's health checks to notice a new Service.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(15);
const MAX_WORKERS: usize = 5;

fn connect(ip: IpAddr, port: u16) -> io::Result<()> {
    let mut stream = TcpStream::connect_timeout(&SocketAddr::new(ip, port), CONNECT_TIMEOUT)?;
    stream.set_read_timeout(Some(CLOSE_TIMEOUT))?;
    match stream.read(&mut [0]) {
        Ok(0) => Err(io::Error::other("the connection is closed at once")),
        Err(error) if error.kind() != ErrorKind::WouldBlock => Err(error),
        _ => Ok(()),
    }
}

fn check_one(platform: &Platform, listener: &Listener, vip: IpAddr) -> Finding {
    let target = SocketAddr::new(vip, listener.port).to_string();
    let mut workers =
        platform.with_role(Role::Worker).filter_map(|host| host.addresses().next()).take(MAX_WORKERS);
    let mut retry = Retry::new(crate::POLL_INTERVAL, crate::POLL_INTERVAL).timeout(SETTLE_TIMEOUT);
    let mut result = connect(vip, listener.port);
    if result.is_err() && !workers.any(|ip| connect(ip, listener.node_port).is_ok()) {
        return RULE.not_applicable(&target, &format!("nothing serves node port {}", listener.node_port));
    }

    while result.is_err() && retry.wait(None).is_ok() {
        result = connect(vip, listener.port);
    }

    Finding {
        current: result.as_ref().err().map(ToString::to_string),
        ..RULE.pass_if(&target, result.is_ok())
    }
}

pub(super) fn check(platform: &Platform) -> Vec<Finding> {
    let listeners = platform.load_balancing.iter().flat_map(|balancing| &balancing.listeners);
    listeners
        .flat_map(|listener| platform.network.vips.iter().map(|vip| check_one(platform, listener, *vip)))
        .collect()
}
