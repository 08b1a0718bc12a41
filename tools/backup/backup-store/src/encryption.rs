//! Keys and files in the age format.

#![expect(deprecated, reason = "the age-keygen of current distributions makes only X25519 keys")]

use std::io::{self, Read, Write};

use age::{DecryptError, Decryptor, Encryptor, Identity, IdentityFile, Recipient, pq, x25519};
use cli::{Context, Error, Input, Result};

const MAX_KEY_FILE_BYTES: u64 = 1 << 20;

/// Private keys.
pub(crate) struct Identities(Vec<Box<dyn Identity + Send + Sync>>);

/// Public keys, one of which was made for this run.
pub(crate) struct Recipients {
    keys: Vec<Box<dyn Recipient>>,
    /// The private key of that one.
    pub(crate) verifier: Identities,
    /// The hash of the others.
    pub(crate) sha256: String,
}

fn read_keys(input: &Input) -> Result<Vec<String>> {
    let text = input.read_text(MAX_KEY_FILE_BYTES)?;
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let keys: Vec<_> = lines.map(str::to_owned).collect();
    if keys.is_empty() { Err(Error::invalid(format!("reading {input}"), "it has no key")) } else { Ok(keys) }
}

impl Identities {
    pub(crate) fn read(input: &Input) -> Result<Self> {
        let context = format!("reading {input}");
        let file = IdentityFile::from_buffer(read_keys(input)?.join("\n").as_bytes())
            .map_err(|_| Error::invalid(&context, "expected a private key, as age-keygen writes it"))?;
        file.into_identities().map(Self).invalid(context)
    }

    /// Returns the content, whose reader fails at any damage.
    pub(crate) fn decrypt<R: Read>(&self, file: R) -> std::result::Result<impl Read + use<R>, DecryptError> {
        Decryptor::new(file)?.decrypt(self.0.iter().map(|key| &**key as &dyn Identity))
    }
}

impl Recipients {
    pub(crate) fn read(path: &str) -> Result<Self> {
        let lines = read_keys(&Input::File(path.into()))?;
        // age refuses to mix the two kinds.
        let recipients = if lines[0].starts_with("age1pq1") {
            let verifier = pq::Identity::generate();
            Self::parse(&lines, verifier.to_public(), verifier)
        } else {
            let verifier = x25519::Identity::generate();
            Self::parse(&lines, verifier.to_public(), verifier)
        };

        recipients.ok_or_else(|| {
            Error::invalid(
                format!("reading {path}"),
                "expected public keys of one kind, which start with age1",
            )
            .hint("`age-keygen -y FILE` prints the public key of a private one")
        })
    }

    fn parse<R: Recipient + std::str::FromStr + 'static>(
        lines: &[String],
        verifier_key: R,
        verifier: impl Identity + Send + Sync + 'static,
    ) -> Option<Self> {
        let mut keys: Vec<Box<dyn Recipient>> = vec![Box::new(verifier_key)];
        for line in lines {
            keys.push(Box::new(line.parse::<R>().ok()?));
        }
        let sha256 = files::sha256_hex(lines.join("\n").as_bytes());
        Some(Self { keys, verifier: Identities(vec![Box::new(verifier)]), sha256 })
    }

    pub(crate) fn encrypt(&self, mut content: impl Read, target: impl Write) -> io::Result<()> {
        let encryptor =
            Encryptor::with_recipients(self.keys.iter().map(|key| &**key)).map_err(io::Error::other)?;
        let mut writer = encryptor.wrap_output(target)?;
        io::copy(&mut content, &mut writer)?;
        writer.finish().map(drop)
    }
}
