//! Asks machines over SNMP, and tells why one does not answer.
//!
//! An [`Agent`] is one machine. [`Agent::get`] asks for values by name, [`Agent::walk`] for all
//! that stand below some names, many in one answer. One that is too much for the machine is asked
//! for again in smaller parts, one that it does not understand in the words of v1, and a walk that
//! goes in circles ends.

mod agent;
mod error;
mod exchange;
mod session;

pub use agent::{Agent, Each};
pub use error::{Error, Result};

use std::sync::Arc;
use std::time::{Duration, Instant};

use process::StopSignal;
use snmp::UsmUser;

/// Who asks, and how patiently.
#[derive(Clone, Debug)]
pub struct Access {
    /// Who asks.
    pub who: Who,
    /// How long one answer may take.
    pub attempt: Duration,
    /// How often a question is tried.
    pub tries: u32,
    /// How many values one answer of a walk may have.
    pub repetitions: u32,
    /// When all has to be over.
    pub deadline: Instant,
    /// Tells that the end was asked for.
    pub stop: Arc<StopSignal>,
}

/// Who asks.
#[derive(Clone)]
pub enum Who {
    /// Whoever knows this word: v2c.
    Community(String),
    /// The same by v1, for what is too old for more.
    Old(String),
    /// A user: v3. The second is the part of the machine that is asked, mostly empty.
    User(UsmUser, String),
}

/// Without the community, which stands in the place of a password.
impl std::fmt::Debug for Who {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Community(_) | Self::Old(_) => f.write_str("Community(..)"),
            Self::User(login, _) => login.fmt(f),
        }
    }
}
