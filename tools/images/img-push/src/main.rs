//! Copies an image to or from a registry, verified by digest.
//!
//! Source and destinations can be a registry (`registry.lan/team/app:1`), a layout (`oci:DIR:NAME`)
//! or an archive (`oci-archive:FILE:NAME`; a source also `docker-archive:FILE`). All platforms are
//! copied unchanged, so that the digest stays the same.
//!
//! To copy an image into a layout, with a record for each destination:
//!
//! ```console
//! $ img-push images/app oci:mirror:1
//! {"record":"push","source":"images/app","ref":"oci:mirror:1","digest":"sha256:[..]","uploaded":2,"mounted":0,"skipped":0,"transferred_bytes":[..],"duration_ms":[..],"error":null,"attachments":0}
//! ```
//!
//! To push an image, or copy it between registries:
//!
//! ```sh
//! $ img-push --login ci@registry.lan=env:PASSWORD oci:build:1 registry.lan/team/app:1
//! $ img-push registry.lan/team/app:1 mirror.lan/team/app:1 backup.lan/team/app:1
//! ```
//!
//! # Transfers
//! Blobs that the destination has are not sent again. Other blobs are taken from the same registry if
//! possible: from the repository of the source, or from those of `--mount-from`. After a broken
//! connection an upload resumes, if the registry supports that. The manifest goes last, so that a tag
//! never names half an image. At the end the digest in the registry is checked.
//!
//! # Signatures and attestations
//! They are copied to a registry with the image, before the tag is set: referrers (OCI 1.1) and cosign's
//! tags `.sig`, `.att` and `.sbom`, of the image and of each platform. Signatures that the destination
//! already has stay.
//!
//! A layout or archive gets them only with `--attachments always`, because other tools may then see
//! several images in it; without it, a warning says that they were left out. From there they are copied to
//! a registry again, so that an image stays signed across an air gap.
//!
//! `--sign-key` pushes the image by its digest, signs it as img-sign(1) does, and sets the tag last. So no tag names an
//! unsigned image, even if the run is killed. A local image is refused if a file or its configuration holds that key, or a
//! password of `COSIGN_PASSWORD` or `--login` with 16 characters or more. The search opens ZIP and tar archives, such as
//! jars, and files compressed by gzip, bzip2, xz or zstd, also inside each other.
//!
//! # Exit status
//! 0 the image is at every destination; 1 a digest is not the expected one (`digest_mismatch`), the tag
//! names another image (`--if-absent`), or some destinations failed; 2 invalid arguments, no such
//! image, or access denied (`denied`); 3 a registry does not answer, or the time limit is over: run it
//! again to send the rest.

// `run` opens the source once, then runs one `CopyJob` per destination and combines their results into the
// exit status. Before a signed push, `secrets` passes each file to `search`, which opens it through `archives`.
mod archives;
mod job;
mod search;
mod secrets;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use cli::{Answer, Context, Out};
use fault::{FaultKind, SecretRef};
use files::Attributes;
use image_signatures::PrivateKey;
use oci::ImageLocation;

use crate::job::CopyJob;
use crate::search::Secret;

#[derive(Parser)]
#[command(version)]
struct Args {
    /// Image to copy: in a registry, oci:DIR:NAME, oci-archive:FILE or docker-archive:FILE
    source: ImageLocation,
    /// Where to copy it: to a registry, oci:DIR:NAME or oci-archive:FILE
    #[arg(required = true)]
    destinations: Vec<ImageLocation>,
    /// Do not overwrite a tag that names a different image
    #[arg(long)]
    if_absent: bool,
    /// Sign the image with this private key before it gets its tag; the password is in `COSIGN_PASSWORD`
    #[arg(long, value_name = "FILE|env:NAME", value_parser = registry_options::parse_key_source)]
    sign_key: Option<SecretRef>,
    /// Repository of the same registry to take layers from, such as team/base
    #[arg(long, value_name = "REPOSITORY")]
    mount_from: Vec<String>,
    /// Number of blobs to copy at the same time
    #[arg(long, value_name = "N", default_value_t = 3)]
    jobs: usize,
    /// Where to copy signatures and attestations too
    #[arg(long, value_enum, value_name = "WHEN", default_value = "registry")]
    attachments: AttachmentPolicy,
    /// Write the digest to FILE when all copies are complete; a failed run leaves no such file
    #[arg(long, value_name = "FILE")]
    digest_file: Option<PathBuf>,
    #[command(flatten)]
    registries: registry_options::RegistryArgs,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum AttachmentPolicy {
    /// To registries
    Registry,
    /// Also to layouts and archives
    Always,
    /// Nowhere
    Never,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    // The digest of an earlier run must not pass for this run's.
    if let Some(path) = args.digest_file.as_ref().filter(|path| path.is_file()) {
        files::remove(path).context("removing --digest-file")?;
    }
    for destination in &args.destinations {
        registry::check_reference(destination).context("reading arguments")?;
    }

    let (key, secrets) = read_key(args)?.unzip();
    let registries = registry::Registries::new(args.registries.access()?).context("reading arguments")?;
    let source = registries
        .source(&args.source)
        .map_err(|error| job::registry_error("reading", &args.source, error))?;
    let (source, missing_platforms) =
        source.drop_missing_platforms().context(format!("reading {}", args.source))?;

    if !missing_platforms.is_empty() {
        cli::warn(format!(
            "{}: it also lists {}, but does not contain it",
            args.source,
            missing_platforms.join(", ")
        ));
    }

    // An image of a registry is published already.
    if let Some(secrets) = secrets
        && registry::parse_reference(&args.source).is_none()
    {
        secrets::refuse_leak(&source, &secrets)?;
    }

    let attachments = list_attachments(args, &registries, &source)?;
    let mut errors = Vec::new();
    let mut exit_status = Answer::Yes;
    for destination in &args.destinations {
        let job = CopyJob {
            args,
            registries: &registries,
            source: &source,
            attachments: &attachments,
            destination,
            key: key.as_ref(),
        };

        match job.run(out)? {
            Ok(true) => {}
            Ok(false) => exit_status = Answer::No,
            Err(error) => errors.push(error),
        }
    }

    // If only some destinations failed, the status is 1 and the records identify them.
    if errors.len() == args.destinations.len() {
        // Prefer a transient error, because a retry may then help for at least one destination.
        let error_index = errors.iter().position(|error| error.kind() == FaultKind::Unavailable).unwrap_or(0);
        let error = errors.remove(error_index);
        for error in &errors {
            cli::warn(error.to_string());
        }
        return Err(error);
    }

    for error in errors {
        exit_status = Answer::No;
        cli::warn(error.to_string());
    }
    if let (Some(path), Answer::Yes) = (&args.digest_file, exit_status) {
        let digest_line = format!("{}\n", source.root.digest);
        files::replace(path, digest_line.as_bytes(), &Attributes::mode(0o644))
            .context("writing --digest-file")?;
    }
    Ok(exit_status)
}

/// Returns the signing key, and the secrets that an image must not hold if it is to be signed.
fn read_key(args: &Args) -> cli::Result<Option<(PrivateKey, Vec<Secret>)>> {
    let Some(source) = &args.sign_key else { return Ok(None) };
    let context = "reading --sign-key";
    if let Some(local) = args.destinations.iter().find(|name| registry::parse_reference(name).is_none()) {
        return Err(cli::Error::invalid(
            context,
            format!("{local}: only an image in a registry can be signed"),
        ));
    }

    let password = std::env::var("COSIGN_PASSWORD").unwrap_or_default();
    let content = cli::read_secret_bytes(source)?;
    let key = PrivateKey::parse(&content, &password).context(context)?;

    let mut passwords = args.registries.passwords()?;
    passwords.push(password);
    let mut secrets = vec![Secret::of_key(&content)];
    secrets.extend(passwords.iter().filter_map(|password| Secret::of_password(password)));
    Ok(Some((key, secrets)))
}

/// Lists the signatures and attestations to copy. A source that refuses to list them still yields its image.
fn list_attachments(
    args: &Args,
    registries: &registry::Registries,
    source: &oci::ImageSource,
) -> cli::Result<Vec<registry::Attachment>> {
    if args.attachments == AttachmentPolicy::Never {
        return Ok(Vec::new());
    }

    let listed = registries.attachments(&args.source, source);
    match listed.map_err(|error| job::registry_error("listing the signatures of", &args.source, error)) {
        Err(error) if error.kind() == FaultKind::Invalid => {
            cli::warn(format!("{error}; none is copied"));
            Ok(Vec::new())
        }
        listed => listed,
    }
}
