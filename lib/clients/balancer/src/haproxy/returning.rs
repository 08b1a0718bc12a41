//! Presents the two servers that lb-render writes for a worker with an ingress controller as one.
//!
//! `HOST` is up only after a minute of passed checks. It is followed by the backup server `HOST:returning`, which is
//! up at once, and gets sessions while no other worker is available.

use crate::haproxy::{LbServer, ServerState, ServerStatus};

/// The start of the names that lb-render gives to the backends of listeners.
pub const LISTENER_BACKEND_PREFIX: &str = "workers-";
const BACKUP_SUFFIX: &str = ":returning";

/// Returns the name of the backup that this server may have.
pub(crate) fn backup_name(backend: &str, server: &str) -> Option<String> {
    if !backend.starts_with(LISTENER_BACKEND_PREFIX) {
        return None;
    }
    Some(format!("{server}{BACKUP_SUFFIX}"))
}

pub(crate) fn merge_servers(servers: &mut Vec<LbServer>) {
    servers.dedup_by(|next, server| {
        let is_backup = backup_name(&server.backend, &server.server).as_ref() == Some(&next.server);
        if is_backup {
            server.sessions = server.sessions.saturating_add(next.sessions);
            server.rate = server.rate.zip(next.rate).map(|(own, backup)| own.saturating_add(backup));
            if server.status == ServerStatus::Down {
                server.status = next.status;
                server.last_change_s = next.last_change_s;
            }
        }
        is_backup
    });
}

pub(crate) fn merge_states(states: &mut Vec<ServerState>) {
    states.dedup_by(|next, state| {
        let is_backup = backup_name(&state.backend, &state.server).as_ref() == Some(&next.server);
        if is_backup {
            state.is_up |= next.is_up;
            state.backup_id = Some(next.id);
        }
        is_backup
    });
}

#[cfg(test)]
mod tests {
    #[test]
    fn returning_worker_is_one_server_that_is_up() {
        let response = "1
            4 workers-http 1 w1 10.0.0.1 0 0
            4 workers-http 2 w1:returning 10.0.0.1 2 0
            4 workers-http 3 w2 10.0.0.2 0 0
            4 workers-http 4 w2:returning 10.0.0.2 0 0
            5 foreign 1 a 10.0.0.3 0 0
            5 foreign 2 a:returning 10.0.0.3 2 0";
        let states = crate::haproxy::parse_server_states(response).unwrap();
        let found: Vec<_> =
            states.iter().map(|state| (&*state.server, state.is_up, state.backup_id)).collect();
        assert_eq!(
            found,
            [("w1", true, Some(2)), ("w2", false, Some(4)), ("a", false, None), ("a:returning", true, None)]
        );
    }
}
