//! Logging in: both sides prove that they know the password, and nobody sends it.
//!
//! Chapters 13.17 to 13.24 of the IPMI specification 2.0: an exchange that opens a session, and
//! four messages (RAKP 1 to 4).

use fault::FaultKind;
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};

use crate::cipher::{Cipher, Keys};
use crate::link::Link;
use crate::wire::{Packet, open};
use crate::{Access, Error, Result};

/// The types of the messages; the answer's is one higher.
const OPEN: u8 = 0x10;
const RAKP_1: u8 = 0x12;
const RAKP_3: u8 = 0x14;
/// The name alone finds the account, whatever level it has.
const BY_NAME: u8 = 0x10;
/// What we say where we do not go on: the code cannot be checked.
const GIVEN_UP: u8 = 0x0f;

/// What both sides know of a session.
pub(crate) struct Session {
    /// As the controller calls it.
    pub(crate) theirs: u32,
    /// As we do.
    pub(crate) ours: u32,
    pub(crate) sequence: u32,
    pub(crate) cipher: Cipher,
    pub(crate) keys: Keys,
}

/// Logs in with a cipher suite; whether it takes that one is asked so often.
pub(crate) fn log_in(link: &mut Link, access: &Access, cipher: Cipher, tries: u32) -> Result<Session> {
    let ours = u32::from_le_bytes(random()) | 1;
    let mut request = vec![1, 0, 0, 0];
    request.extend(ours.to_le_bytes());
    for (what, algorithm) in (0..).zip(cipher.algorithms()) {
        request.extend([what, 0, 0, 8, algorithm, 0, 0, 0]);
    }
    let opened = step(link, tries, OPEN, &request, cipher)?;
    let theirs: [u8; 4] = part(&opened, 8)?;
    if [opened.get(16), opened.get(24), opened.get(32)] != cipher.algorithms().each_ref().map(Some) {
        return Err(lacks(cipher));
    }
    // A login that fails half-way would count against the few sessions there are.
    prove(link, access, cipher, ours, theirs).inspect_err(|_| {
        let _ = link.say(&open(RAKP_3, &[&[3, GIVEN_UP, 0, 0], &theirs[..]].concat()));
    })
}

/// Proves that we know the password, and sees that the controller does.
fn prove(link: &mut Link, access: &Access, cipher: Cipher, ours: u32, theirs: [u8; 4]) -> Result<Session> {
    let name = access.user.as_bytes();
    let who =
        [&[BY_NAME | access.privilege as u8, u8::try_from(name.len()).unwrap_or(u8::MAX)], name].concat();
    let us = ours.to_le_bytes();
    let dice: [u8; 16] = random();
    let request = [&[2, 0, 0, 0], &theirs[..], &dice, &who[..1], &[0, 0], &who[1..]].concat();
    let answer =
        step(link, access.tries, RAKP_1, &request, cipher).map_err(|error| match error.reason.code {
            "timeout" => {
                let why = "it is reachable, but does not answer the login";
                let hint = "some controllers ignore unknown users: check --user";
                Error::new("timeout", FaultKind::Unavailable, why).hint(hint).the_end()
            }
            _ => error,
        })?;
    let (their_dice, guid): ([u8; 16], [u8; 16]) = (part(&answer, 8)?, part(&answer, 24)?);

    let password = cipher.key(access.password.as_bytes());
    let told = [&us[..], &theirs, &dice, &their_dice, &guid, &who].concat();
    if hmac::verify(&password, &told, answer.get(40..).unwrap_or_default()).is_err() {
        return Err(refused("wrong password"));
    }
    let proof = hmac::sign(&password, &[&their_dice[..], &us, &who].concat());
    let request = [&[3, 0, 0, 0], &theirs[..], proof.as_ref()].concat();
    let answer = step(link, access.tries, RAKP_3, &request, cipher)?;

    let own = access.kg.as_ref().map(|kg| cipher.key(kg.as_bytes()));
    let secret = hmac::sign(own.as_ref().unwrap_or(&password), &[&dice[..], &their_dice, &who].concat());
    let secret = cipher.key(secret.as_ref());
    let proof = hmac::sign(&secret, &[&dice[..], &theirs, &guid].concat());
    if answer.get(8..) != Some(&proof.as_ref()[..cipher.signature()]) {
        let hint = "set --kg file:PATH to the controller's extra key (Kg), or leave it out if it has none";
        return Err(Error::new("auth", FaultKind::Invalid, "its extra key (Kg) differs")
            .the_end()
            .hint(hint));
    }
    Ok(Session {
        theirs: u32::from_le_bytes(theirs),
        ours,
        sequence: 0,
        cipher,
        keys: Keys::new(cipher, &secret),
    })
}

/// One question of the login, by the type of its message, and what was answered if it was good.
fn step(link: &mut Link, tries: u32, kind: u8, request: &[u8], cipher: Cipher) -> Result<Vec<u8>> {
    let answer = link.ask(
        tries,
        || open(kind, request),
        |bytes| {
            let packet = Packet::parse(bytes, 0)?;
            let is_ours = packet.kind == kind + 1 && packet.payload.first() == request.first();
            is_ours.then(|| packet.payload.to_vec())
        },
    )?;
    match answer.get(1) {
        Some(0) => Ok(answer),
        Some(status) => Err(denied(*status, cipher)),
        None => Err(Error::protocol("its answer to the login is too short")),
    }
}

/// What a status other than 0 says (table 13-15).
fn denied(status: u8, cipher: Cipher) -> Error {
    match status {
        0x01 | 0x0b => Error::new("busy", FaultKind::Unavailable, "it has no free session")
            .hint("another client leaves sessions open; controllers close them, mostly within a minute")
            .the_end(),
        0x03..=0x07 | 0x10..=0x12 => lacks(cipher),
        0x09 | 0x0a => {
            refused("the account does not have this privilege level").hint("choose a level with --privilege")
        }
        0x0c..=0x0e => refused("unknown user"),
        0x0f => refused("wrong password"),
        _ => Error::protocol(format!("it ended the login with status {status:#04x}")).the_end(),
    }
}

fn refused(why: &str) -> Error {
    Error::new("auth", FaultKind::Invalid, why).hint("--user NAME --password file:PATH").the_end()
}

fn lacks(cipher: Cipher) -> Error {
    let why = format!("it does not support cipher suite {}", cipher.number());
    Error::new("cipher", FaultKind::Invalid, why).hint("choose another with --cipher").the_end()
}

/// So many bytes of an answer.
fn part<const N: usize>(answer: &[u8], at: usize) -> Result<[u8; N]> {
    let part = answer.get(at..).and_then(<[u8]>::first_chunk);
    part.copied().ok_or_else(|| Error::protocol("its answer to the login is too short").the_end())
}

fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).expect("the system has random numbers");
    bytes
}
