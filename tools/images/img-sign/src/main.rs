//! Signs an image, or verifies its signatures, in the format of cosign.
//!
//! To sign an image, and deploy it only if it is signed:
//!
//! ```sh
//! $ img-sign sign --key cosign.key registry.lan/team/app@sha256:97fc…
//! $ img-sign verify --key cosign.pub registry.lan/team/app@sha256:97fc… && kubectl apply -f app.yaml
//! ```
//!
//! `verify` exits with status 0 if a key of the file has signed the image. It checks the keys alone, without a
//! transparency log or other services. So `cosign verify` needs `--insecure-ignore-tlog` for these signatures.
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
//! # Several keys
//! The file for `verify` can hold several public keys, and one signature is enough. A line `repositories:` with
//! patterns limits the keys after it, up to the next such line. Keys before the first one are trusted everywhere.
//! tag-watch(1), helm-bump(1) and vulndb-build(1) read the same file. For helm-bump, a line `unsigned:` with patterns
//! names the repositories that need no signature.
//!
//! ```text
//! repositories: registry.lan/shop/* registry.lan/base/java
//! -----BEGIN PUBLIC KEY-----
//! …
//! repositories: registry.lan/search/*
//! -----BEGIN PUBLIC KEY-----
//! …
//! ```
//!
//! # Signatures
//! They are stored beside the image in two formats: a bundle for cosign 3, and the tag `sha256-HEX.sig`
//! for older versions. `verify` accepts either. Signatures of other keys stay, and signing again with
//! the same key changes nothing.
//!
//! Both refer to the image (OCI 1.1), and img-push copies them with it. In a registry without
//! the referrers API, the index with the tag `sha256-HEX` lists them.
//!
//! If the registry rejects one format, for its media type or because tags are immutable, the other is enough, and a
//! warning says so. To sign an image before any tag names it, use `img-push --sign-key`.
//!
//! # Exit status
//! 0 the image is signed; 1 (`verify`) there is no signature (`unsigned`), or none of a trusted key
//! (`invalid`); 2 invalid arguments, a wrong key or password, no such image, or access denied; 3 the
//! registry does not answer: try again.

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use cli::{Answer, Context, Error, Out};
use delivery_records::Signature;
use fault::SecretRef;
use image_signatures::{PrivateKey, SignatureStatus, Signatures, TrustedKeys};
use oci::{Digest, Reference};
use registry::{Permission, Registries, Repository};

#[derive(Parser)]
#[command(version)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Sign an image
    Sign {
        /// Password of the key, from a variable or a file [default: `COSIGN_PASSWORD` from the environment]
        #[arg(long, value_name = "env:NAME|file:PATH")]
        password: Option<SecretRef>,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Verify the signatures of an image
    Verify {
        #[command(flatten)]
        target: TargetArgs,
    },
}

#[derive(clap::Args)]
struct TargetArgs {
    /// Key: private to sign, public to verify
    #[arg(long, value_name = "FILE|env:NAME", value_parser = registry_options::parse_key_source)]
    key: SecretRef,
    /// Image with its digest, such as registry.lan/team/app@sha256:…
    image: Reference,
    #[command(flatten)]
    registries: registry_options::RegistryArgs,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let (Command::Sign { target, .. } | Command::Verify { target }) = &args.command;
    let digest = target.digest()?;
    let pem = cli::read_secret_bytes(&target.key)?;
    let context = match &target.key {
        SecretRef::File(path) => format!("reading the key {path}"),
        SecretRef::Env(name) => format!("reading the key ${name}"),
    };
    let (key_id, status) = match &args.command {
        Command::Sign { password, .. } => {
            let password = match password {
                Some(source) => cli::read_secret(source)?,
                None => std::env::var("COSIGN_PASSWORD").unwrap_or_default(),
            };
            let private_key = PrivateKey::parse(&pem, &password).context(context)?;
            let signatures = Signatures::new(target.repository(Permission::Push)?, &target.image, digest);
            let status =
                signatures.add(&private_key).map_err(|error| target.registry_error("signing", error))?;
            (private_key.public().id(), status)
        }
        Command::Verify { .. } => {
            let keys = TrustedKeys::parse(&pem).context(context)?;
            let signatures = Signatures::new(target.repository(Permission::Pull)?, &target.image, digest);
            let (status, signer) = signatures
                .verify_trusted(&keys)
                .map_err(|error| target.registry_error("verifying", error))?;
            (signer.map_or_else(|| keys.first_id(), |key| key.id()), status)
        }
    };

    let (signature_digest, error) = match status {
        SignatureStatus::Signed(manifest) => (Some(manifest.to_string()), None),
        SignatureStatus::OtherKeysOnly(manifest) => (Some(manifest.to_string()), Some("invalid".to_owned())),
        SignatureStatus::Unsigned => (None, Some("unsigned".to_owned())),
    };
    let is_valid = error.is_none();
    out.emit(&Signature {
        target: target.image.with_digest(digest.clone()).to_string(),
        digest: digest.to_string(),
        signature_digest,
        key_id,
        valid: is_valid,
        error,
    })?;
    Ok(Answer::from(is_valid))
}

impl TargetArgs {
    fn digest(&self) -> cli::Result<&Digest> {
        self.image.digest.as_ref().ok_or_else(|| {
            let reason = format!("{}: a tag can move to another image", self.image);
            Error::invalid("reading arguments", reason)
                .hint("use the digest, REPOSITORY@sha256:…, which img-push and img-build print")
        })
    }

    fn repository(&self, scope: Permission) -> cli::Result<Repository> {
        let registries = Registries::new(self.registries.access()?).context("reading arguments")?;
        registries.repository(&self.image, scope).map_err(|error| self.registry_error("asking for", error))
    }

    fn registry_error(&self, action: &str, error: registry::Error) -> Error {
        registry_options::registry_error(format!("{action} {}", self.image), error.code(), error)
    }
}
