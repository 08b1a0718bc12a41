//! Session establishment, in which both sides prove that they know the password without sending it.
//!
//! See chapters 13.17 to 13.24 of the IPMI 2.0 specification: an Open Session exchange, then RAKP messages 1
//! to 4.

use fault::FaultKind;
use ring::hmac;

use crate::cipher::{Cipher, SessionKeys};
use crate::transport::Transport;
use crate::wire::{Packet, login_packet};
use crate::{Error, Result, SessionOptions};

/// The payload types of the requests. Each response has the next higher type.
const OPEN_SESSION: u8 = 0x10;
const RAKP_1: u8 = 0x12;
const RAKP_3: u8 = 0x14;
/// The role flag that looks the account up by name only, regardless of its privilege level.
const NAME_ONLY_LOOKUP: u8 = 0x10;
/// The status "invalid integrity check value", which RAKP 3 carries to abort a login.
const STATUS_INVALID_INTEGRITY_CHECK: u8 = 0x0f;

pub(crate) struct Session {
    /// The session ID that the BMC assigned.
    pub(crate) bmc_id: u32,
    /// The session ID that this client (the remote console) assigned.
    pub(crate) console_id: u32,
    pub(crate) sequence: u32,
    pub(crate) cipher: Cipher,
    pub(crate) keys: SessionKeys,
}

/// Logs in with one cipher suite. `tries` limits the attempts of the Open Session request.
pub(crate) fn log_in(
    transport: &mut Transport,
    options: &SessionOptions,
    cipher: Cipher,
    tries: u32,
) -> Result<Session> {
    let console_id = u32::from_le_bytes(random_bytes()) | 1;
    // Each login request starts with a tag (1, 2, 3), which its response repeats. This one then proposes the
    // algorithms for authentication, integrity and encryption, in eight bytes each.
    let mut request = vec![1, 0, 0, 0];
    request.extend(console_id.to_le_bytes());
    for (payload_type, algorithm) in (0..).zip(cipher.algorithms()) {
        request.extend([payload_type, 0, 0, 8, algorithm, 0, 0, 0]);
    }

    let open_response = login_request(transport, tries, OPEN_SESSION, &request, cipher)?;
    let bmc_id: [u8; 4] = read_field(&open_response, 8)?;
    // The response names the three algorithms that the BMC has chosen.
    if [open_response.get(16), open_response.get(24), open_response.get(32)]
        != cipher.algorithms().each_ref().map(Some)
    {
        return Err(unsupported_cipher_error(cipher));
    }

    // Abort a failed login explicitly, or it would occupy one of the BMC's few sessions.
    authenticate(transport, options, cipher, console_id, bmc_id).inspect_err(|_| {
        let _ = transport
            .send(&login_packet(RAKP_3, &[&[3, STATUS_INVALID_INTEGRITY_CHECK, 0, 0], &bmc_id[..]].concat()));
    })
}

/// Runs the RAKP exchange, which authenticates both sides and derives the session keys.
fn authenticate(
    transport: &mut Transport,
    options: &SessionOptions,
    cipher: Cipher,
    console_id: u32,
    bmc_id: [u8; 4],
) -> Result<Session> {
    let user_name = options.user.as_bytes();
    let role_and_name = [
        &[NAME_ONLY_LOOKUP | options.privilege as u8, u8::try_from(user_name.len()).unwrap_or(u8::MAX)],
        user_name,
    ]
    .concat();

    let console_id_bytes = console_id.to_le_bytes();
    let console_nonce: [u8; 16] = random_bytes();
    let request =
        [&[2, 0, 0, 0], &bmc_id[..], &console_nonce, &role_and_name[..1], &[0, 0], &role_and_name[1..]]
            .concat();
    let response =
        login_request(transport, options.max_tries, RAKP_1, &request, cipher).map_err(|error| match error
            .reason
            .code
        {
            "timeout" => {
                let message = "it is reachable, but does not answer the login";
                let hint = "some controllers ignore unknown users: check --user";
                Error::new("timeout", FaultKind::Unavailable, message).with_hint(hint).into_fatal()
            }
            _ => error,
        })?;

    let bmc_nonce: [u8; 16] = read_field(&response, 8)?;
    let guid: [u8; 16] = read_field(&response, 24)?;

    // RAKP 2 proves that the BMC knows the password, and RAKP 3 that this client does.
    let password_key = cipher.hmac_key(options.password.as_bytes());
    let signed_data =
        [&console_id_bytes[..], &bmc_id, &console_nonce, &bmc_nonce, &guid, &role_and_name].concat();
    if hmac::verify(&password_key, &signed_data, response.get(40..).unwrap_or_default()).is_err() {
        return Err(auth_error("wrong password"));
    }

    let proof = hmac::sign(&password_key, &[&bmc_nonce[..], &console_id_bytes, &role_and_name].concat());
    let request = [&[3, 0, 0, 0], &bmc_id[..], proof.as_ref()].concat();
    let response = login_request(transport, options.max_tries, RAKP_3, &request, cipher)?;

    // RAKP 4 proves that the BMC has derived the same session integrity key (SIK), from Kg or else the password.
    let kg = options.kg.as_ref().filter(|kg| kg.iter().any(|byte| *byte != 0)).map(|kg| cipher.hmac_key(kg));
    let sik = hmac::sign(
        kg.as_ref().unwrap_or(&password_key),
        &[&console_nonce[..], &bmc_nonce, &role_and_name].concat(),
    );
    let sik = cipher.hmac_key(sik.as_ref());
    let proof = hmac::sign(&sik, &[&console_nonce[..], &bmc_id, &guid].concat());

    if response.get(8..) != Some(&proof.as_ref()[..cipher.auth_code_bytes()]) {
        let hint = "set --kg file:PATH to the controller's extra key (Kg), or leave it out if it has none";
        return Err(Error::new("auth", FaultKind::Invalid, "its extra key (Kg) differs")
            .into_fatal()
            .with_hint(hint));
    }

    Ok(Session {
        bmc_id: u32::from_le_bytes(bmc_id),
        console_id,
        sequence: 0,
        cipher,
        keys: SessionKeys::new(cipher, &sik),
    })
}

/// Sends one login request and returns the response if its status is success.
fn login_request(
    transport: &mut Transport,
    tries: u32,
    payload_type: u8,
    request: &[u8],
    cipher: Cipher,
) -> Result<Vec<u8>> {
    let response = transport.request(
        tries,
        || login_packet(payload_type, request),
        |bytes| {
            let packet = Packet::parse(bytes, 0)?;
            let is_match =
                packet.payload_type == payload_type + 1 && packet.payload.first() == request.first();
            if is_match { Some(packet.payload.to_vec()) } else { None }
        },
    )?;

    match response.get(1) {
        Some(0) => Ok(response),
        Some(status) => Err(status_error(*status, cipher)),
        None => Err(Error::protocol("its answer to the login is too short")),
    }
}

/// Converts a nonzero RMCP+ status code (table 13-15).
fn status_error(status: u8, cipher: Cipher) -> Error {
    match status {
        0x01 | 0x0b => Error::new("busy", FaultKind::Unavailable, "it has no free session")
            .with_hint("another client leaves sessions open; controllers close them, mostly within a minute")
            .into_fatal(),
        0x03..=0x07 | 0x10..=0x12 => unsupported_cipher_error(cipher),
        0x09 | 0x0a => auth_error("the account does not have this privilege level")
            .with_hint("choose a level with --privilege"),
        0x0c..=0x0e => auth_error("unknown user"),
        0x0f => auth_error("wrong password"),
        _ => Error::protocol(format!("it ended the login with status {status:#04x}")).into_fatal(),
    }
}

fn auth_error(message: &str) -> Error {
    Error::new("auth", FaultKind::Invalid, message).with_hint("--user NAME --password file:PATH").into_fatal()
}

fn unsupported_cipher_error(cipher: Cipher) -> Error {
    let message = format!("it does not support cipher suite {}", cipher.id());
    Error::new("cipher", FaultKind::Invalid, message).with_hint("choose another with --cipher").into_fatal()
}

/// Reads `N` bytes of a login response at `offset`.
fn read_field<const N: usize>(response: &[u8], offset: usize) -> Result<[u8; N]> {
    let field = response.get(offset..).and_then(<[u8]>::first_chunk);
    field.copied().ok_or_else(|| Error::protocol("its answer to the login is too short").into_fatal())
}

fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).expect("the system has random numbers");
    bytes
}
