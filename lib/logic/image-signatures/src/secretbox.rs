//! The encryption of cosign's private keys: scrypt (RFC 7914) and NaCl's secretbox
//! ([go-securesystemslib](https://github.com/secure-systems-lab/go-securesystemslib/tree/main/encrypted)).

use data_encoding::BASE64;
use poly1305::Poly1305;
use poly1305::universal_hash::KeyInit;
use salsa20::XSalsa20;
use salsa20::cipher::{KeyIvInit, StreamCipher};
use scrypt::{Params, scrypt};
use serde::Deserialize;

/// The scrypt costs that cosign has used, as log2 of N. Any other value could demand unbounded memory.
const ALLOWED_LOG2_COSTS: [u32; 3] = [15, 16, 17];
/// Length of the Poly1305 tag, which precedes the ciphertext.
const TAG_BYTES: usize = 16;

#[derive(Deserialize)]
struct EncryptedKey {
    kdf: Kdf,
    cipher: Cipher,
    ciphertext: String,
}

#[derive(Deserialize)]
struct Kdf {
    name: String,
    params: ScryptParams,
    salt: String,
}

#[derive(Deserialize)]
struct ScryptParams {
    #[serde(rename = "N")]
    n: u64,
    r: u32,
    p: u32,
}

#[derive(Deserialize)]
struct Cipher {
    name: String,
    nonce: String,
}

/// Decrypts an encrypted key. Returns `None` if the password is wrong.
///
/// # Errors
/// Fails if the input is not a cosign key, is damaged or uses unsupported encryption.
pub(crate) fn decrypt(encrypted_key: &[u8], password: &str) -> Result<Option<Vec<u8>>, String> {
    let EncryptedKey { kdf, cipher, ciphertext } =
        serde_json::from_slice(encrypted_key).map_err(|_| "not a cosign key".to_owned())?;
    let cost = ALLOWED_LOG2_COSTS.into_iter().find(|cost| 1 << cost == kdf.params.n);
    let (Some(cost), 8, 1, "scrypt", "nacl/secretbox") =
        (cost, kdf.params.r, kdf.params.p, &*kdf.name, &*cipher.name)
    else {
        return Err("its encryption is not supported".to_owned());
    };

    let decode = |text: &str| BASE64.decode(text.as_bytes()).map_err(|_| "it is broken".to_owned());
    let salt = decode(&kdf.salt)?;
    let nonce = decode(&cipher.nonce)?;
    let ciphertext = decode(&ciphertext)?;
    let nonce = <[u8; 24]>::try_from(nonce).map_err(|_| "it is broken".to_owned())?;
    let params =
        Params::new(u8::try_from(cost).unwrap_or_default(), 8, 1).map_err(|error| error.to_string())?;
    let mut derived_key = [0; 32];
    scrypt(password.as_bytes(), &salt, &params, &mut derived_key).map_err(|error| error.to_string())?;
    Ok(unbox(&derived_key, &nonce, &ciphertext))
}

/// Implements `crypto_secretbox_open`. The first 32 bytes of the key stream are the Poly1305 key; the rest
/// decrypts the ciphertext.
fn unbox(key: &[u8; 32], nonce: &[u8; 24], sealed: &[u8]) -> Option<Vec<u8>> {
    let (tag, ciphertext) = sealed.split_at_checked(TAG_BYTES)?;
    let mut stream = XSalsa20::new(key.into(), nonce.into());
    let mut tag_key = [0; 32];
    stream.apply_keystream(&mut tag_key);
    if Poly1305::new(&tag_key.into()).compute_unpadded(ciphertext).as_slice() != tag {
        return None;
    }
    let mut plaintext = ciphertext.to_vec();
    stream.apply_keystream(&mut plaintext);
    Some(plaintext)
}

#[cfg(test)]
mod tests {
    use super::*;
    use data_encoding::HEXLOWER_PERMISSIVE as HEX;

    /// The example of NaCl's own documentation ("Cryptography in NaCl", section 10).
    #[test]
    fn decrypts_the_nacl_test_vector() {
        let decode = |text: &str| HEX.decode(text.as_bytes()).unwrap();
        let key = decode("1b27556473e985d462cd51197a9a46c76009549eac6474f206c4ee0844f68389");
        let nonce = decode("69696ee955b62b73cd62bda875fc73d68219e0036b7a0b37");
        let secretbox = decode(concat!(
            "f3ffc7703f9400e52a7dfb4b3d3305d98e993b9f48681273c29650ba32fc76ce48332ea7164d96a4476fb8c531a1186a",
            "c0dfc17c98dce87b4da7f011ec48c97271d2c20f9b928fe2270d6fb863d51738b48eeee314a7cc8ab932164548e526ae",
            "90224368517acfeabd6bb3732bc0e9da99832b61ca01b6de56244a9e88d5f9b37973f622a43d14a6599b1f654cb45a74e355a5"
        ));

        let plaintext = decode(concat!(
            "be075fc53c81f2d5cf141316ebeb0c7b5228c52a4c62cbd44b66849b64244ffce5ecbaaf33bd751a1ac728d45e6c61296cdc3c01233561f4",
            "1db66cce314adb310e3be8250c46f06dceea3a7fa1348057e2f6556ad6b1318a024a838f21af1fde048977eb48f59ffd4924ca1c60902e52",
            "f0a089bc76897040e082f937763848645e0705"
        ));

        let key = key.try_into().unwrap();
        let nonce = nonce.try_into().unwrap();
        assert_eq!(unbox(&key, &nonce, &secretbox).unwrap(), plaintext);
        for i in 0..secretbox.len() {
            let mut corrupted_box = secretbox.clone();
            corrupted_box[i] ^= 1;
            assert_eq!(unbox(&key, &nonce, &corrupted_box), None);
        }
        assert_eq!(unbox(&key, &nonce, &secretbox[..15]), None);
    }

    #[test]
    fn rejects_an_unknown_scrypt_cost_before_deriving_the_key() {
        let encrypted_key = |n: u64| {
            format!(
                r#"{{"kdf":{{"name":"scrypt","params":{{"N":{n},"r":8,"p":1}},"salt":""}},"cipher":{{"name":"nacl/secretbox","nonce":""}},"ciphertext":""}}"#
            )
        };
        assert!(decrypt(encrypted_key(1 << 40).as_bytes(), "").unwrap_err().contains("not supported"));
        assert!(decrypt(encrypted_key(0).as_bytes(), "").unwrap_err().contains("not supported"));
        assert_eq!(decrypt(encrypted_key(1 << 15).as_bytes(), "").unwrap_err(), "it is broken");
        assert!(decrypt(b"{}", "").is_err());
    }
}
