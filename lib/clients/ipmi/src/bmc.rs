//! A connection to a BMC, over the network or through the local device, and the commands sent through it.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use process::{Retry, RetryEnd, StopSignal};

use crate::cipher::Cipher;
use crate::error::code;
use crate::lan::LanSession;
use crate::local::{LocalDevice, is_local};
use crate::wire::BMC_ADDRESS;
use crate::{Error, Result};

/// Network function (`NetFn`) codes.
pub(crate) const NETFN_CHASSIS: u8 = 0x00;
pub(crate) const NETFN_SENSOR: u8 = 0x04;
pub(crate) const NETFN_APP: u8 = 0x06;
pub(crate) const NETFN_STORAGE: u8 = 0x0a;
pub(crate) const NETFN_GROUP_EXTENSION: u8 = 0x2c;

const SET_SESSION_PRIVILEGE_LEVEL: u8 = 0x3b;

/// The initial and the maximum delay before retrying a busy BMC.
const BUSY_BACKOFF_RANGE: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(2));
/// The privilege level of a session. Reading needs only the lowest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Privilege {
    /// Can read sensors and status.
    User = 2,
    /// Can also control the power.
    Operator = 3,
    /// Can also change the configuration.
    Admin = 4,
}

/// The credentials and time limits shared by all BMC sessions of a run.
#[derive(Clone)]
pub struct SessionOptions {
    /// The name of the BMC account, of at most 16 bytes.
    pub user: String,
    /// The password of the BMC account, of at most 20 bytes.
    pub password: String,
    /// The BMC key (Kg), which few BMCs require in addition to the password. All zeros mean none.
    pub kg: Option<Vec<u8>>,
    /// The cipher suite; `None` selects the best one that the BMC supports.
    pub cipher: Option<Cipher>,
    /// The privilege level to request.
    pub privilege: Privilege,
    /// The time to wait for one response.
    pub response_timeout: Duration,
    /// The maximum number of attempts per request.
    pub max_tries: u32,
    /// The deadline for the whole run.
    pub deadline: Instant,
    /// The shutdown signal, which interrupts waits.
    pub stop: Arc<StopSignal>,
}

impl fmt::Debug for SessionOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Access").field("user", &self.user).finish_non_exhaustive()
    }
}

/// An open connection to a BMC.
pub struct Bmc<'a> {
    options: &'a SessionOptions,
    interface: Interface<'a>,
}

enum Interface<'a> {
    Lan(Box<LanSession<'a>>),
    Local(LocalDevice<'a>),
}

impl fmt::Debug for Bmc<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bmc").finish_non_exhaustive()
    }
}

/// The destination of a command: the BMC itself, or a satellite controller that it bridges to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Destination {
    pub(crate) address: u8,
    pub(crate) lun: u8,
    /// The BMC channel that a satellite controller is attached to.
    pub(crate) channel: u8,
}

impl Destination {
    pub(crate) const BMC: Self = Self { address: BMC_ADDRESS, lun: 0, channel: 0 };

    pub(crate) fn is_bridged(self) -> bool {
        self.address != BMC_ADDRESS
    }
}

impl<'a> Bmc<'a> {
    /// Connects to the BMC at `address`: a host with an optional port, or the path of the kernel's IPMI device.
    /// `last_cipher` is the suite that worked in the previous run.
    ///
    /// # Errors
    /// Fails if the device cannot be opened, or the BMC does not respond, supports only IPMI 1.5, or rejects
    /// the login.
    pub fn open(address: &str, options: &'a SessionOptions, last_cipher: Option<Cipher>) -> Result<Self> {
        if is_local(address) {
            return Ok(Self { options, interface: Interface::Local(LocalDevice::open(address, options)?) });
        }
        let session = LanSession::open(address, options, last_cipher)?;
        let mut bmc = Self { options, interface: Interface::Lan(Box::new(session)) };
        if options.privilege > Privilege::User {
            bmc.request(NETFN_APP, SET_SESSION_PRIVILEGE_LEVEL, &[options.privilege as u8])?;
        }
        Ok(bmc)
    }

    /// Returns the number of requests sent so far.
    pub fn requests(&self) -> u64 {
        match &self.interface {
            Interface::Lan(lan) => lan.transport.datagrams_sent,
            Interface::Local(device) => device.request_count,
        }
    }

    /// Returns the session's cipher suite.
    pub fn cipher(&self) -> Option<Cipher> {
        let Interface::Lan(lan) = &self.interface else { return None };
        lan.session.as_ref().map(|session| session.cipher)
    }

    /// Sends a command to the BMC itself and returns the response data.
    pub(crate) fn request(&mut self, netfn: u8, command: u8, data: &[u8]) -> Result<Vec<u8>> {
        self.request_to(Destination::BMC, netfn, command, data)
    }

    /// Sends a command to `destination`, retrying while it is busy.
    pub(crate) fn request_to(
        &mut self,
        destination: Destination,
        netfn: u8,
        command: u8,
        data: &[u8],
    ) -> Result<Vec<u8>> {
        let mut retry = Retry::new(BUSY_BACKOFF_RANGE.0, BUSY_BACKOFF_RANGE.1)
            .stop(Arc::clone(&self.options.stop))
            .max_attempts(self.options.max_tries);

        loop {
            let response = match &mut self.interface {
                Interface::Lan(lan) => lan.exchange(destination, netfn, command, data),
                Interface::Local(device) => device.exchange(destination, netfn, command, data),
            };
            match response? {
                (0, response) => return Ok(response),
                // After a stop request, the next exchange reports the interruption.
                (code::BUSY, _) if retry.wait(None) != Err(RetryEnd::NoAttemptsLeft) => {}
                (code, _) => return Err(Error::from_completion_code(code)),
            }
        }
    }
}
