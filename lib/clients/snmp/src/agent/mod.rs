//! SNMP client that queries agents and diagnoses why one does not respond.
//!
//! An [`Agent`] is the client for one device, set up by an [`AgentConfig`]. [`Agent::get`] fetches values by
//! OID, and [`Agent::walk`] fetches whole subtrees with `GetBulk`. A request that is too big for the agent is
//! retried in smaller parts, an agent that does not support `GetBulk` gets `GetNext` instead, and a walk
//! whose OIDs do not increase is stopped.

mod client;
mod error;
mod session;
mod transport;

pub use client::{Agent, WalkVisitor};
pub use error::{Error, Result};

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::UsmUser;
use process::StopSignal;

/// The credentials, timeouts and retry limits for querying an agent.
#[derive(Clone, Debug)]
pub struct AgentConfig {
    /// The SNMP version and credentials.
    pub credentials: Credentials,
    /// The time to wait for one response.
    pub attempt_timeout: Duration,
    /// The maximum number of attempts per request.
    pub max_attempts: u32,
    /// The maximum number of values in one response of a walk.
    pub max_repetitions: u32,
    /// The deadline for all requests.
    pub deadline: Instant,
    /// The shutdown signal, which interrupts a request.
    pub stop: Arc<StopSignal>,
}

/// The SNMP version and its credentials.
#[derive(Clone)]
pub enum Credentials {
    /// A community string for v2c.
    V2c(String),
    /// A community string for v1, for agents that support nothing newer.
    V1(String),
    /// A v3 user and the context name, which is usually empty.
    V3(UsmUser, String),
}

/// Omits the community, which serves as a password.
impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::V2c(_) | Self::V1(_) => f.write_str("Community(..)"),
            Self::V3(login, _) => login.fmt(f),
        }
    }
}
