//! Checks the number of available servers through haproxy's stats socket.

use std::path::PathBuf;
use std::time::Instant;

use balancer::haproxy::Socket;
use cluster_records::Check;

use crate::Args;
use crate::outcome::{mark_failed, passed_check};

/// Check that at least `min_up` servers of a backend, or of all backends, are up.
#[derive(Debug)]
pub(crate) struct HaproxyCheck {
    socket: Socket,
    backend: Option<String>,
    min_up: u32,
}

impl HaproxyCheck {
    pub(crate) fn new(args: &Args, path: &PathBuf) -> Self {
        Self { socket: Socket::new(path), backend: args.backend.clone(), min_up: args.min_up }
    }

    pub(crate) fn run(&self, deadline: Instant) -> Check {
        let started_at = Instant::now();
        let response = self.socket.servers(self.backend.as_deref(), deadline);
        let check = passed_check("haproxy", started_at);
        let servers = match response {
            Ok(servers) => servers,
            Err(error) => {
                let phase =
                    if matches!(error, balancer::haproxy::Error::Connect(_)) { "connect" } else { "answer" };
                return mark_failed(check, Some(phase), error.as_str(), Some(error.to_string()));
            }
        };

        let serving_count = servers.iter().filter(|server| server.status.accepts_sessions()).count();
        let servers_up = u32::try_from(serving_count).unwrap_or(u32::MAX);
        let check = Check { servers_up: Some(servers_up), phase: Some("servers".to_owned()), ..check };
        if servers_up >= self.min_up {
            return check;
        }

        let message = format!("{servers_up} of {} servers are up, {} must be", servers.len(), self.min_up);
        mark_failed(check, Some("servers"), "too-few", Some(message))
    }
}
