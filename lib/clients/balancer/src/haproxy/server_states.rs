//! Parses the output of `show servers state`. Unlike the statistics, it shows that a server is drained even
//! while its checks fail.
//!
//! ```text
//! 1
//! # be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state srv_uweight …
//! 3 apiservers 1 cp1 10.77.0.21 2 8 1 …
//! ```

use crate::haproxy::socket::first_line;
use crate::haproxy::{AdminState, Error, returning};

/// `srv_op_state` of a server that is warming up, and of one that is fully up (management guide, 9.3).
const UP_STATES: [u8; 2] = [1, 2];
/// The bits of `srv_admin_state` for maintenance: forced, inherited, by name resolution, by host name.
const MAINT_BITS: u8 = 0x01 | 0x02 | 0x20 | 0x40;
/// The bits of `srv_admin_state` for draining: forced, inherited.
const DRAIN_BITS: u8 = 0x08 | 0x10;

/// The operational and administrative state of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerState {
    /// The backend's name.
    pub backend: String,
    /// The server's name.
    pub server: String,
    /// The server's number in its backend.
    pub id: u32,
    /// The number of the backup server that stands in for it after an outage.
    pub backup_id: Option<u32>,
    /// Whether its health checks pass.
    pub is_up: bool,
    /// The state that an administrator has set.
    pub admin: AdminState,
}

/// Parses the response to `show servers state`.
///
/// # Errors
/// Fails if the response is malformed, or has another format version than 1.
pub fn parse(response: &str) -> Result<Vec<ServerState>, Error> {
    let mut lines = response.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    if lines.next() != Some("1") {
        return Err(Error::InvalidResponse(first_line(response)));
    }
    let rows = lines.map(|line| parse_row(line).ok_or_else(|| Error::InvalidResponse(first_line(line))));
    let mut states = rows.collect::<Result<_, _>>()?;
    returning::merge_states(&mut states);
    Ok(states)
}

fn parse_row(line: &str) -> Option<ServerState> {
    let columns: Vec<_> = line.split_whitespace().take(7).collect();
    let [_, backend, id, server, _, operational, admin] = columns[..] else { return None };
    let admin = match admin.parse::<u8>().ok()? {
        bits if bits & MAINT_BITS != 0 => AdminState::Maint,
        bits if bits & DRAIN_BITS != 0 => AdminState::Drain,
        _ => AdminState::Ready,
    };

    let is_up = UP_STATES.contains(&operational.parse().ok()?);
    Some(ServerState {
        backend: backend.to_owned(),
        server: server.to_owned(),
        id: id.parse().ok()?,
        backup_id: None,
        is_up,
        admin,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_can_be_down_and_drained() {
        let response = "1\n# be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state\n\
            3 api 1 a 10.0.0.1 2 0 1 1\n3 api 2 b 10.0.0.2 0 8 1 1\n3 api 3 c fd00::3 0 5 1 1\n\
            3 api 4 enabled-after-disabled 10.0.0.4 2 4 1 1\n\n";
        let states: Vec<_> =
            parse(response).unwrap().iter().map(|state| (state.is_up, state.admin)).collect();
        let expected = [
            (true, AdminState::Ready),
            (false, AdminState::Drain),
            (false, AdminState::Maint),
            (true, AdminState::Ready),
        ];
        assert_eq!(states, expected);
    }

    #[test]
    fn rejects_another_version_an_error_message_and_a_truncated_row() {
        for response in ["", "2\n", "Permission denied\n", "1\n3 api 1 a 10.0.0.1 2\n"] {
            assert!(parse(response).is_err(), "{response}");
        }
    }
}
