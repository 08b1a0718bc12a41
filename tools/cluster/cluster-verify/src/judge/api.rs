//! Whether each API server serves.

use records::{Finding, Rule, Severity};

use super::{joined, rule};
use crate::ask::Server;

const READY: Rule =
    rule("api-ready", Severity::High, "a balancer only sends clients to API servers that are ready")
        .fix("crictl logs of kube-apiserver on that host");

pub(super) fn judge(servers: &[Server]) -> Vec<Finding> {
    servers.iter().map(|server| ready(&READY, server)).collect()
}

/// Ready, or the checks that fail; not to be reached at all is a fail too.
pub(super) fn ready(rule: &Rule, server: &Server) -> Finding {
    let finding = match &server.health {
        Ok(health) if health.ok => rule.pass_if(&server.name, true).with_current("ready"),
        Ok(health) if health.failed.is_empty() => {
            rule.pass_if(&server.name, false).with_current(format!("answers {}", health.status))
        }
        Ok(health) => {
            rule.pass_if(&server.name, false).with_current(format!("failed: {}", joined(&health.failed)))
        }
        Err(untold) => {
            rule.pass_if(&server.name, false).with_current(format!("{}: {}", server.url, untold.why))
        }
    };
    finding.with_expected("ready")
}
