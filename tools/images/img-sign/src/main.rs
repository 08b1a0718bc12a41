//! Signs an image, or verifies its signatures, in the format of cosign.
//!
//! To sign an image, and deploy it only if it is signed:
//!
//! ```sh
//! $ img-sign sign --key cosign.key registry.lan/team/app@sha256:97fc…
//! $ img-sign verify --key cosign.pub registry.lan/team/app@sha256:97fc… && kubectl apply -f app.yaml
//! ```
//!
//! `verify` exits with status 0 if this key has signed the image. It checks the key alone, without a
//! transparency log or other services.
//!
//! The image must be named by its digest, because a tag can move to another image:
//!
//! ```console
//! $ img-sign verify --key cosign.pub registry.lan/team/app:1 || echo "status $?"
//! img-sign: reading arguments: registry.lan/team/app:1: a tag can move to another image
//! hint: use the digest, REPOSITORY@sha256:…, which img-push and img-build print
//! status 2
//! ```
//!
//! # Keys
//! ECDSA on P-256, the default of cosign.
//!
//! - To sign: the encrypted key of `cosign generate-key-pair`, with its password in `$COSIGN_PASSWORD`
//!   or `--password`; or PKCS #8 in PEM
//!   (`openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256`)
//! - To verify: the public key in PEM (`openssl pkey -pubout`)
//!
//! `--key env:NAME` reads the key from a variable.
//!
//! # Signatures
//! They are stored beside the image in two formats: a bundle for cosign 3, and the tag `sha256-HEX.sig`
//! for older versions. `verify` accepts either. Signatures of other keys stay, and signing again with
//! the same key changes nothing.
//!
//! Both refer to the image (OCI 1.1), so that they are found and copied with it. In a registry without
//! the referrers API, the index with the tag `sha256-HEX` lists them.
//!
//! # Exit status
//! 0 the image is signed; 1 (`verify`) there is no signature (`unsigned`), or none of this key
//! (`invalid`); 2 invalid arguments, a wrong key or password, no such image, or access denied; 3 the
//! registry does not answer: try again.

mod bundle;
mod key;
mod payload;
mod secretbox;
mod signatures;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use cli::{Answer, Context, Error, Out};
use fault::SecretRef;
use image_records::Signature;
use oci::{Digest, Reference};
use registry::{Permission, Registries, Repository};

use crate::key::{Private, Public};
use crate::signatures::{Signatures, Standing};

#[derive(Parser)]
#[command(version)]
struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Sign an image
    Sign {
        /// Password of the key, from a variable or a file [default: `COSIGN_PASSWORD` from the environment]
        #[arg(long, value_name = "env:NAME|file:PATH")]
        password: Option<SecretRef>,
        #[command(flatten)]
        what: What,
    },
    /// Verify the signatures of an image
    Verify {
        #[command(flatten)]
        what: What,
    },
}

#[derive(clap::Args)]
struct What {
    /// Key: private to sign, public to verify
    #[arg(long, value_name = "FILE|env:NAME", value_parser = place)]
    key: SecretRef,
    /// Image with its digest, such as registry.lan/team/app@sha256:…
    image: Reference,
    #[command(flatten)]
    registries: registry_options::RegistryArgs,
}

/// A file needs no `file:`.
fn place(text: &str) -> Result<SecretRef, String> {
    if text.starts_with("env:") || text.starts_with("file:") {
        text.parse()
    } else {
        Ok(SecretRef::File(text.to_owned()))
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let (Verb::Sign { what, .. } | Verb::Verify { what }) = &args.verb;
    let digest = what.digest()?;
    let text = cli::read_secret(&what.key)?;
    let reading = match &what.key {
        SecretRef::File(path) => format!("reading the key {path}"),
        SecretRef::Env(name) => format!("reading the key ${name}"),
    };
    let (key, standing) = match &args.verb {
        Verb::Sign { password, .. } => {
            let password = match password {
                Some(place) => cli::read_secret(place)?,
                None => std::env::var("COSIGN_PASSWORD").unwrap_or_default(),
            };
            let key = Private::parse(&text, &password).invalid(reading)?;
            let signatures = Signatures::new(what.repository(Permission::Push)?, &what.image, digest);
            let standing = signatures.add(&key).map_err(|error| what.told("signing", error))?;
            (key.public().id(), standing)
        }
        Verb::Verify { .. } => {
            let key = Public::parse(&text).invalid(reading)?;
            let signatures = Signatures::new(what.repository(Permission::Pull)?, &what.image, digest);
            let standing = signatures.judge(&key).map_err(|error| what.told("verifying", error))?;
            (key.id(), standing)
        }
    };
    let (signature_digest, error) = match standing {
        Standing::Signed(manifest) => (Some(manifest.to_string()), None),
        Standing::Strange(manifest) => (Some(manifest.to_string()), Some("invalid".to_owned())),
        Standing::Unsigned => (None, Some("unsigned".to_owned())),
    };
    let valid = error.is_none();
    out.emit(&Signature {
        target: what.image.with_digest(digest.clone()).to_string(),
        digest: digest.to_string(),
        signature_digest,
        key_id: key,
        valid,
        error,
    })?;
    Ok(Answer::from(valid))
}

impl What {
    fn digest(&self) -> cli::Result<&Digest> {
        self.image.digest.as_ref().ok_or_else(|| {
            let why = format!("{}: a tag can move to another image", self.image);
            Error::invalid("reading arguments", why)
                .hint("use the digest, REPOSITORY@sha256:…, which img-push and img-build print")
        })
    }

    fn repository(&self, aim: Permission) -> cli::Result<Repository> {
        let registries = Registries::new(self.registries.access()?).context("reading arguments")?;
        registries.repository(&self.image, aim).map_err(|error| self.told("asking for", error))
    }

    fn told(&self, doing: &str, error: registry::Error) -> Error {
        registry_options::registry_error(format!("{doing} {}", self.image), error.code(), error)
    }
}
