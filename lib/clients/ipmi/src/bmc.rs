//! A management controller (BMC) that is asked, and our session there.
//!
//! A session that is left open counts against the few a controller has, until nobody can log in.
//! So every session ends with the [`Bmc`] that began it, whatever else went wrong.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use fault::FaultKind;
use process::StopSignal;

use crate::cipher::Cipher;
use crate::error::code;
use crate::link::Link;
use crate::login::{Session, log_in};
use crate::wire::{CONTROLLER, Head, Packet, first, secure};
use crate::{Error, Result};

/// Groups of commands.
pub(crate) const CHASSIS: u8 = 0x00;
pub(crate) const SENSOR: u8 = 0x04;
pub(crate) const APPLICATION: u8 = 0x06;
pub(crate) const STORAGE: u8 = 0x0a;
pub(crate) const EXTENSION: u8 = 0x2c;

/// The first pause of a busy controller, and the longest.
const PAUSES: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(2));
/// How often we ask for a cipher suite while there is another.
const GUESSES: u32 = 2;
/// The longest name and password of IPMI.
const NAME: usize = 16;
const PASSWORD: usize = 20;

/// What an account may do; reading takes no more than the lowest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Privilege {
    /// May read.
    User = 2,
    /// May also switch.
    Operator = 3,
    /// May also configure.
    Admin = 4,
}

/// What all controllers of one run are asked with.
#[derive(Clone)]
pub struct Access {
    /// Who we are.
    pub user: String,
    /// The password.
    pub password: String,
    /// The key a controller has beside its passwords (Kg); few have one.
    pub kg: Option<String>,
    /// The cipher suite; `None` takes the best there is.
    pub cipher: Option<Cipher>,
    /// The level we ask for.
    pub privilege: Privilege,
    /// How long one answer may take.
    pub attempt: Duration,
    /// How often a question is tried.
    pub tries: u32,
    /// When everything has to be over.
    pub deadline: Instant,
    /// Tells that the end was asked for.
    pub stop: Arc<StopSignal>,
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Access").field("user", &self.user).finish_non_exhaustive()
    }
}

/// A controller, and our session there.
pub struct Bmc<'a> {
    access: &'a Access,
    link: Link<'a>,
    session: Option<Session>,
    number: u8,
}

impl fmt::Debug for Bmc<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bmc").field("is_open", &self.session.is_some()).finish_non_exhaustive()
    }
}

/// Whom a command is for: the controller that we log in to, or one behind it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct To {
    pub(crate) owner: u8,
    pub(crate) unit: u8,
    /// On which of its buses that one is.
    pub(crate) channel: u8,
}

impl To {
    pub(crate) const ITSELF: Self = Self { owner: CONTROLLER, unit: 0, channel: 0 };

    pub(crate) fn is_behind(self) -> bool {
        self.owner != CONTROLLER
    }
}

impl<'a> Bmc<'a> {
    /// Logs in at an address: a host, perhaps with a port. `known` is the cipher suite it took the
    /// last time.
    ///
    /// # Errors
    /// Fails if it does not answer, has only IPMI 1.5, or refuses the login.
    pub fn open(address: &str, access: &'a Access, known: Option<Cipher>) -> Result<Self> {
        let too_long = |what, most| {
            let why = format!("IPMI has no {what} of more than {most} bytes");
            Err(Error::new("auth", FaultKind::Invalid, why).the_end())
        };
        if access.user.len() > NAME {
            return too_long("name", NAME);
        }
        if access.password.len() > PASSWORD || access.kg.as_ref().is_some_and(|kg| kg.len() > PASSWORD) {
            return too_long("password or key", PASSWORD);
        }
        let mut bmc = Self { access, link: Link::open(address, access)?, session: None, number: 0 };
        bmc.greet()?;
        bmc.session = Some(match access.cipher {
            Some(cipher) => log_in(&mut bmc.link, access, cipher, access.tries)?,
            None => bmc.choose(known.unwrap_or(Cipher::Seventeen))?,
        });
        if access.privilege > Privilege::User {
            bmc.ask(APPLICATION, 0x3b, &[access.privilege as u8])?;
        }
        Ok(bmc)
    }

    /// Logs in with this cipher suite, or else with the other one.
    fn choose(&mut self, first: Cipher) -> Result<Session> {
        let error = match log_in(&mut self.link, self.access, first, GUESSES.min(self.access.tries)) {
            // Some leave a suite they do not know without an answer.
            Err(error) if matches!(error.reason.code, "cipher" | "timeout") => error,
            session => return session,
        };
        let other = if first == Cipher::Three { Cipher::Seventeen } else { Cipher::Three };
        let session = log_in(&mut self.link, self.access, other, self.access.tries);
        session.map_err(|second| if second.reason.code == "cipher" { error } else { second })
    }

    /// Asks what it can, which needs no login: who answers this is there, whatever follows.
    fn greet(&mut self) -> Result<()> {
        let head = Head { to: CONTROLLER, unit: 0, group: APPLICATION, command: 0x38, number: 0 };
        // This channel, with what version 2.0 added.
        let question = first(&head.message(&[0x8e, self.access.privilege as u8]));
        let (code, can) = self.link.ask(
            self.access.tries,
            || question.clone(),
            |bytes| head.answer(Packet::parse(bytes, 0)?.payload).map(|(code, data)| (code, data.to_vec())),
        )?;
        let is_old = code == 0 && can.get(1).is_some_and(|can| can & 0x80 == 0);
        if is_old {
            return Err(Error::protocol("it only supports IPMI 1.5, which is not encrypted").the_end());
        }
        Ok(())
    }

    /// Datagrams sent so far.
    pub fn requests(&self) -> u64 {
        self.link.sent
    }

    /// The cipher suite of the session.
    pub fn cipher(&self) -> Option<Cipher> {
        self.session.as_ref().map(|session| session.cipher)
    }

    /// Asks the controller itself.
    pub(crate) fn ask(&mut self, group: u8, command: u8, data: &[u8]) -> Result<Vec<u8>> {
        self.ask_at(To::ITSELF, group, command, data)
    }

    /// Asks, and again while it is busy.
    pub(crate) fn ask_at(&mut self, to: To, group: u8, command: u8, data: &[u8]) -> Result<Vec<u8>> {
        let mut tried = 0;
        loop {
            tried += 1;
            match self.exchange(to, group, command, data)? {
                (0, answer) => return Ok(answer),
                (code::BUSY, _) if tried < self.access.tries => {
                    self.access.stop.sleep(process::backoff_delay(PAUSES.0, PAUSES.1, tried));
                }
                (code, _) => return Err(Error::of_code(code)),
            }
        }
    }

    fn exchange(&mut self, to: To, group: u8, command: u8, data: &[u8]) -> Result<(u8, Vec<u8>)> {
        self.number = (self.number + 1) & 0x3f;
        let session = self.session.as_mut().ok_or_else(|| Error::protocol("not logged in"))?;
        let inner = Head { to: to.owner, unit: to.unit, group, command, number: self.number };
        let outer = Head { to: CONTROLLER, unit: 0, group: APPLICATION, command: 0x34, number: self.number };
        let message = if to.is_behind() {
            // It passes the message on, and remembers whose it was.
            let passed = [&[0x40 | to.channel], &inner.message_from(CONTROLLER, data)[..]].concat();
            outer.message(&passed)
        } else {
            inner.message(data)
        };
        let (keys, theirs, ours) = (&session.keys, session.theirs, session.ours);
        let (sequence, signature) = (&mut session.sequence, session.cipher.signature());
        let question = || {
            *sequence = sequence.wrapping_add(1).max(1);
            secure(theirs, *sequence, &keys.seal(&message), |bytes| keys.sign(bytes))
        };
        let hear = |bytes: &[u8]| {
            let packet = Packet::parse(bytes, signature)?;
            let (signed, signature) = packet.signed?;
            if packet.session != ours || packet.kind != 0 || !is_same(signature, &keys.sign(signed)) {
                return None;
            }
            let message =
                if packet.is_sealed { keys.unseal(packet.payload)? } else { packet.payload.to_vec() };
            let answer = inner.answer(&message);
            let answer = answer.or_else(|| match outer.answer(&message).filter(|_| to.is_behind())? {
                // Passed on: the answer comes by itself, or came along.
                (0, []) => None,
                (0, along) => inner.answer(along),
                refusal => Some(refusal),
            });
            answer.map(|(code, data)| (code, data.to_vec()))
        };
        self.link.ask(self.access.tries, question, hear)
    }
}

impl Drop for Bmc<'_> {
    fn drop(&mut self) {
        let Some(session) = &self.session else { return };
        let id = session.theirs.to_le_bytes();
        self.link.leave();
        let _ = self.ask(APPLICATION, 0x3c, &id);
    }
}

/// Compares in a time that does not tell where they differ.
fn is_same(one: &[u8], other: &[u8]) -> bool {
    one.len() == other.len() && one.iter().zip(other).fold(0, |differ, (a, b)| differ | (a ^ b)) == 0
}
