//! Checks in the registry that a release exists and is signed, and gives its digest a tag of its own.

use std::cell::Cell;
use std::time::Duration;

use cli::{Context, Error};
use fault::SecretRef;
use image_signatures::{SignatureStatus, Signatures, TrustedKeys};
use oci::{Digest, Reference};
use registry::{Permission, Registries};

use crate::file::EditedFile;
use crate::git::Repository;
use crate::rendering::image_name;

const KEYS_FILE: &str = "trusted-keys.pem";
const MAX_KEYS_BYTES: u64 = 4 << 20;
/// The variable that chart-push(1) sets for its command in a dry run.
const PLAN_VARIABLE: &str = "CHART_PUSH_PLAN";
/// The limits for a check that may fail, so that a registry that is down does not hold up a rollback.
const OPTIONAL_ATTEMPTS: u32 = 2;
const OPTIONAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Command-line options for checking a release in its registry.
#[derive(clap::Args)]
pub(crate) struct VerifyArgs {
    /// Require a signature by a public key of this file [default: trusted-keys.pem at the root of the repository]
    #[arg(long, value_name = "FILE|env:NAME", value_parser = registry_options::parse_key_source)]
    key: Option<SecretRef>,
    #[command(flatten)]
    registries: registry_options::RegistryArgs,
}

/// The result of looking for a release.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Presence {
    Present,
    Missing,
    /// The registry could not be queried, and the caller may go on without it.
    Unknown,
}

pub(crate) struct Published {
    /// An error is the reason why no registry can be queried.
    registries: Result<Registries, String>,
    keys: Option<TrustedKeys>,
    /// Whether a registry that cannot be queried is an error, instead of a warning.
    is_required: bool,
    has_failed: Cell<bool>,
}

impl VerifyArgs {
    /// Prepares the checks for an image of an environment's file.
    pub(crate) fn connect(
        &self,
        file: &EditedFile,
        image: &Reference,
        is_required: bool,
    ) -> cli::Result<Published> {
        Published::new(&self.registries, self.keys_for(file, image)?, is_required)
    }

    /// Verifies and pins an image of an edit, if a key is trusted for it.
    pub(crate) fn pin_if_signed(&self, file: &EditedFile, image: &Reference) -> cli::Result<Reference> {
        match self.keys_for(file, image)? {
            Some(keys) => Published::new(&self.registries, Some(keys), true)?.pin(image),
            None => Ok(image.clone()),
        }
    }

    fn keys_for(&self, file: &EditedFile, image: &Reference) -> cli::Result<Option<TrustedKeys>> {
        match &self.key {
            Some(source) => {
                Ok(Some(TrustedKeys::parse(&cli::read_secret_bytes(source)?).context("reading --key")?))
            }
            None => keys_of_repository(file, image),
        }
    }
}

/// Returns the keys at the root of the file's repository; `None` if it has no such file, or declares the image unsigned.
fn keys_of_repository(file: &EditedFile, image: &Reference) -> cli::Result<Option<TrustedKeys>> {
    let repository = file.path.as_deref().and_then(Repository::containing);
    let Some(path) =
        repository.map(|repository| repository.root.join(KEYS_FILE)).filter(|path| path.exists())
    else {
        return Ok(None);
    };

    let context = format!("reading {KEYS_FILE}");
    let name = image_name(image);
    let content = files::read(&path, MAX_KEYS_BYTES).context(&context)?;
    if pki::trusted_keys::is_declared_unsigned(&content, &name).context(&context)? {
        return Ok(None);
    }

    let keys = TrustedKeys::parse(&content).context(&context)?;
    if !keys.has_key_for(&name) {
        return Err(Error::invalid(context, format!("it has no key for {name}"))
            .hint(format!("add its key, or for an image that nobody signs the line `unsigned: {name}`")));
    }
    Ok(Some(keys))
}

impl Published {
    pub(crate) fn new(
        args: &registry_options::RegistryArgs,
        keys: Option<TrustedKeys>,
        is_required: bool,
    ) -> cli::Result<Self> {
        let is_required = is_required || keys.is_some();
        let registries = args.access().and_then(|mut config| {
            if !is_required {
                config.max_attempts = config.max_attempts.min(OPTIONAL_ATTEMPTS);
                config.stall_timeout = config.stall_timeout.min(OPTIONAL_TIMEOUT);
            }
            Registries::new(config).context("reading arguments")
        });

        match registries {
            Err(error) if is_required => Err(error),
            registries => Ok(Self {
                registries: registries.map_err(|error| error.to_string()),
                keys,
                is_required,
                has_failed: Cell::new(false),
            }),
        }
    }

    /// Looks for a release. With keys, one that exists and is not signed is an error.
    pub(crate) fn find(&self, image: &Reference) -> cli::Result<Presence> {
        match self.query(image) {
            Ok(Some(_)) => Ok(Presence::Present),
            Ok(None) => Ok(Presence::Missing),
            Err(error) if !self.is_required => {
                cli::warn_with_hint(
                    format!("not checked whether the image exists: {error}"),
                    "the registry options, such as --login and --ca-file, give access",
                );
                self.has_failed.set(true);
                Ok(Presence::Unknown)
            }
            Err(error) => Err(error),
        }
    }

    /// Fails if the registry says that it lacks a release.
    pub(crate) fn require(&self, image: &Reference) -> cli::Result<()> {
        if self.find(image)? == Presence::Missing { Err(missing(image)) } else { Ok(()) }
    }

    /// Returns the image with the digest that was checked.
    pub(crate) fn pin(&self, image: &Reference) -> cli::Result<Reference> {
        let digest = self.query(image)?.ok_or_else(|| missing(image))?;
        Ok(Reference { digest: Some(digest), ..image.clone() })
    }

    fn query(&self, image: &Reference) -> cli::Result<Option<Digest>> {
        let context = format!("checking {image}");
        let to_error =
            |error: registry::Error| registry_options::registry_error(&context, error.code(), error);
        let registries = self.registries.as_ref().map_err(|reason| Error::invalid(&context, reason))?;
        let repository = registries.repository(image, Permission::Pull).map_err(to_error)?;
        let Some(digest) = repository.digest(image.digest_or_tag()).map_err(to_error)? else {
            // Some registries hide a whole repository from a client without permission.
            return match repository.tags().map_err(to_error)? {
                Some(_) => Ok(None),
                None => Err(Error::invalid(&context, "the registry shows no such repository")),
            };
        };

        if let Some(keys) = &self.keys {
            let (status, _) =
                Signatures::new(repository, image, &digest).verify_trusted(keys).map_err(to_error)?;
            if !matches!(status, SignatureStatus::Signed(_)) {
                return Err(Error::invalid(&context, "no key that is trusted for it has signed it")
                    .hint("if its key was replaced, sign it with the new one: img-sign sign"));
            }
        }
        Ok(Some(digest))
    }

    /// Gives a pinned digest a tag that never moves, so that the registry does not collect it. A failure is a warning:
    /// the login may only be allowed to pull.
    pub(crate) fn retain(&self, image: &Reference) {
        let (Some(digest), Ok(registries)) = (&image.digest, &self.registries) else { return };
        if self.has_failed.get() || std::env::var_os(PLAN_VARIABLE).is_some() {
            return;
        }

        if let Err(error) = add_release_tag(registries, image, digest) {
            cli::warn_with_hint(
                format!(
                    "{image} has no tag of its own, so the registry may remove it once its tag has moved: {error}"
                ),
                "use a login that may push",
            );
        }
    }
}

fn missing(image: &Reference) -> Error {
    Error::invalid(format!("checking {image}"), "the registry does not have it")
}

/// The tag has the form of cosign's attachments, which tag-watch(1) and other updaters pass over.
fn add_release_tag(registries: &Registries, image: &Reference, digest: &Digest) -> registry::Result<()> {
    let tag = format!("{}-{:.64}.release", digest.algorithm().name(), digest.hex());
    let repository = registries.repository(image, Permission::Pull)?;
    if repository.digest(&tag)?.as_ref() == Some(digest) {
        return Ok(());
    }
    let Some((descriptor, manifest)) = repository.manifest(digest.as_str())? else { return Ok(()) };
    registries.repository(image, Permission::Push)?.push_manifest(&descriptor, &manifest, &tag, None)
}
