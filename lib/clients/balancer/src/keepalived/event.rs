//! Parses keepalived's notify events: FIFO lines and notify script arguments.
//!
//! ```text
//! INSTANCE "VI_1" MASTER 101          the FIFO quotes names, a script gets them bare
//! GROUP "G" BACKUP 0
//! VS [10.0.0.100]:tcp:80 UP
//! RS [10.0.0.11]:tcp:80 [10.0.0.100]:tcp:80 DOWN
//! ```

use std::str::FromStr;

use cluster_records::{VrrpScope, VrrpState};

/// A notify event from keepalived.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The kind of object that the event concerns.
    pub scope: VrrpScope,
    /// The object's name, without quotes.
    pub name: String,
    /// The VRRP or server state that keepalived reported for the object.
    pub state: VrrpState,
    /// The priority of an instance; groups and servers have none.
    pub priority: Option<u8>,
}

/// The reason why a notify event could not be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseEventError {
    /// The event does not start with `INSTANCE`, `GROUP`, `VS` or `RS`.
    #[error("does not start with INSTANCE, GROUP, VS or RS")]
    Scope,
    /// The name is missing or empty.
    #[error("no name")]
    Name,
    /// The state is unknown or not valid for the scope.
    #[error("`{0}` is not a state")]
    State(String),
    /// The priority is not a number from 0 to 255.
    #[error("`{0}` is not a priority")]
    Priority(String),
}

impl Event {
    /// Parses the four arguments of a notify script.
    ///
    /// # Errors
    /// Fails if an argument is invalid; the error identifies it.
    pub fn from_arguments([kind, name, state, priority]: [&str; 4]) -> Result<Self, ParseEventError> {
        let scope = match kind {
            "INSTANCE" => VrrpScope::Instance,
            "GROUP" => VrrpScope::Group,
            _ => return Err(ParseEventError::Scope),
        };

        let unquoted_name = name.strip_circumfix('"', '"').unwrap_or(name);
        if unquoted_name.is_empty() {
            return Err(ParseEventError::Name);
        }

        let state = parse_scoped_state(state, false)?;
        let priority = priority.parse().map_err(|_| ParseEventError::Priority(priority.to_owned()))?;

        // keepalived writes 0 for a group, whose instances may have different priorities.
        let priority = if scope == VrrpScope::Instance { Some(priority) } else { None };
        Ok(Self { scope, name: unquoted_name.to_owned(), state, priority })
    }
}

impl FromStr for Event {
    type Err = ParseEventError;

    fn from_str(line: &str) -> Result<Self, ParseEventError> {
        let (kind, rest) = line.trim_end().split_once(' ').ok_or(ParseEventError::Scope)?;
        let scope = match kind {
            "VS" => VrrpScope::VirtualServer,
            "RS" => VrrpScope::RealServer,
            _ => {
                // Split from the right: a name may contain spaces, but a state and a priority cannot.
                let mut fields = rest.rsplitn(3, ' ');
                let mut next_field = || fields.next().unwrap_or_default();
                let priority = next_field();
                let state = next_field();
                let name = next_field();
                return Self::from_arguments([kind, name, state, priority]);
            }
        };

        let (name, state) = rest.rsplit_once(' ').ok_or(ParseEventError::Name)?;
        let state = parse_scoped_state(state, true)?;
        if name.trim().is_empty() {
            return Err(ParseEventError::Name);
        }
        Ok(Self { scope, name: name.to_owned(), state, priority: None })
    }
}

/// keepalived's name for each state.
const STATE_NAMES: [(&str, VrrpState); 11] = [
    ("INIT", VrrpState::Init),
    ("BACKUP", VrrpState::Backup),
    ("MASTER", VrrpState::Master),
    ("FAULT", VrrpState::Fault),
    ("STOP", VrrpState::Stop),
    ("DELETED", VrrpState::Deleted),
    ("MASTER_RX_LOWER_PRI", VrrpState::MasterRxLowerPri),
    ("MASTER_PRIORITY", VrrpState::MasterPriority),
    ("BACKUP_PRIORITY", VrrpState::BackupPriority),
    ("UP", VrrpState::Up),
    ("DOWN", VrrpState::Down),
];

/// Parses keepalived's name for a state; `None` if it is unknown.
pub fn parse_state(name: &str) -> Option<VrrpState> {
    STATE_NAMES.iter().find(|(candidate, _)| *candidate == name).map(|(_, state)| *state)
}

/// Returns keepalived's name for a state.
pub fn state_name(state: VrrpState) -> &'static str {
    STATE_NAMES.iter().find(|(_, candidate)| *candidate == state).map_or("", |(name, _)| name)
}

/// Parses a state and checks it against the scope: LVS servers, and only they, are `UP` or `DOWN`.
fn parse_scoped_state(text: &str, is_server: bool) -> Result<VrrpState, ParseEventError> {
    let matches_scope = |state: &VrrpState| matches!(state, VrrpState::Up | VrrpState::Down) == is_server;
    parse_state(text).filter(matches_scope).ok_or_else(|| ParseEventError::State(text.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn fifo_lines_and_script_arguments_give_the_same_event() {
        let fifo_event: Event = "INSTANCE \"VI_1\" MASTER 101\n".parse().unwrap();
        assert_eq!(fifo_event, Event::from_arguments(["INSTANCE", "VI_1", "MASTER", "101"]).unwrap());
        assert_eq!(fifo_event.priority, Some(101));
    }

    #[test]
    fn a_name_may_contain_spaces_and_quotes() {
        let event: Event = r#"GROUP "a "b" c" MASTER_RX_LOWER_PRI 0"#.parse().unwrap();
        assert_eq!((event.name.as_str(), event.state), (r#"a "b" c"#, VrrpState::MasterRxLowerPri));
    }

    #[test]
    fn lvs_servers_have_no_priority() {
        let event: Event = "RS [10.0.0.11]:tcp:80 [10.0.0.100]:tcp:80 DOWN".parse().unwrap();
        assert_eq!(event.name, "[10.0.0.11]:tcp:80 [10.0.0.100]:tcp:80");
        assert_eq!(
            (event.scope, event.state, event.priority),
            (VrrpScope::RealServer, VrrpState::Down, None)
        );
    }

    #[test]
    fn errors_identify_the_invalid_field() {
        let error_for = |line: &str| line.parse::<Event>().unwrap_err();
        assert_eq!(error_for(""), ParseEventError::Scope);
        assert_eq!(error_for("INSTANCE"), ParseEventError::Scope);
        assert_eq!(error_for("NODE \"x\" MASTER 1"), ParseEventError::Scope);
        assert_eq!(error_for("INSTANCE \"\" MASTER 1"), ParseEventError::Name);
        assert_eq!(error_for("INSTANCE MASTER 1"), ParseEventError::Name);
        assert_eq!(error_for("INSTANCE \"x\" MASTERY 1"), ParseEventError::State("MASTERY".into()));
        assert_eq!(error_for("INSTANCE \"x\" MASTER 256"), ParseEventError::Priority("256".into()));

        assert_eq!(error_for("VS UP"), ParseEventError::Name);
        assert_eq!(error_for("VS [10.0.0.100]:tcp:80 MASTER"), ParseEventError::State("MASTER".into()));

        // Two readers of one FIFO can each get part of a line.
        assert_eq!(error_for("NSTANCE \"VI_1\" MASTER 101"), ParseEventError::Scope);
    }

    #[test]
    fn state_names_round_trip() {
        for (text, _) in STATE_NAMES {
            assert_eq!(parse_state(text).map(state_name), Some(text));
        }
    }

    proptest! {
        #[test]
        fn never_panics_on_arbitrary_lines(line in ".{0,80}") {
            let _ = line.parse::<Event>();
        }

        #[test]
        fn instance_names_round_trip(name in "[A-Za-z0-9_ .-]{1,30}", priority: u8) {
            let event: Event = format!("INSTANCE \"{name}\" BACKUP {priority}\n").parse().unwrap();
            prop_assert_eq!((event.name, event.priority), (name, Some(priority)));
        }
    }
}
