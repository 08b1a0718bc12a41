//! Checks whether images use the current version of their base image.
//!
//! It finds the base image by the annotations or labels that img-build and buildah write,
//! `org.opencontainers.image.base.name` and `org.opencontainers.image.base.digest`. For other images, use
//! `--base`.
//!
//! To check one image:
//!
//! ```sh
//! $ base-check registry.lan/shop/api:1.4
//! {"record":"base","image":"registry.lan/shop/api:1.4","platform":"linux/amd64","base":"registry.lan/base/debian:12","used_digest":"sha256:…","current_digest":"sha256:…","state":"stale","why":"its lowest layers are those of an earlier base","behind_days":21,"updates":null,"rebuild_rank":1,"error":null}
//! ```
//!
//! To list what to rebuild first, among all images in your manifests:
//!
//! ```sh
//! $ pull-policy get deploy/ | jq -r .image | sort -u | xargs base-check --packages | jq -r 'select(.rebuild_rank) | "\(.rebuild_rank) \(.image): \(.updates | length) packages"'
//! ```
//!
//! # Method
//! By the layers, for each platform. An image is `current` if it starts with the layers of today's base
//! image, and `stale` if it starts with those of an earlier one. Anything else is `unknown`, such as a
//! squashed image, or one whose base was created after today's: the tag was moved back, or a mirror lags.
//!
//! # Order
//! Rebuild stale images in the order of `rebuild_rank`: a base before the images built on it, then those with
//! the most package updates, then the oldest.
//!
//! `--packages` lists the packages that a rebuild would update, but only those of the base image. For the
//! others, use img-scan(1).
//!
//! # Exit status
//! 0 all images are current; 1 an image is stale or unknown, or could not be read (see the record); 2 invalid
//! argument, or no image could be read; 3 no registry is available: try again.

// `Checker` fetches each image and its base, and `layers::classify` compares their layers. `order` then ranks
// the resulting `CheckedImage` values for rebuilding, and `updates` lists the packages that a rebuild would
// update.
mod checker;
mod layers;
mod order;
mod updates;

use std::collections::HashMap;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use cli::{Answer, Context, Error, Out};
use cluster_records::{Base, BaseState};
use fault::FaultKind;
use oci::{ImageLocation, Platform};
use registry::Registries;

use crate::checker::Checker;
use crate::order::{CheckedImage, rank_for_rebuild};

#[derive(Parser)]
struct Args {
    /// Images in a registry, or oci:DIR:NAME, oci-archive:FILE, docker-archive:FILE
    #[arg(required = true, value_name = "IMAGE")]
    images: Vec<ImageLocation>,
    /// Base image, for images that do not name it
    #[arg(long, value_name = "IMAGE")]
    base: Option<ImageLocation>,
    /// Check only this platform, such as linux/arm64 [default: all]
    #[arg(long, value_name = "OS/ARCH")]
    platform: Option<Platform>,
    /// List packages that a rebuild would update
    #[arg(long)]
    packages: bool,
    /// Cache the contents of layers in DIR
    #[arg(long, value_name = "DIR", requires = "packages")]
    cache: Option<PathBuf>,
    #[command(flatten)]
    registries: registry_options::RegistryArgs,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let registries = Registries::new(args.registries.access()?).context("reading arguments")?;
    let mut checker = Checker {
        registries: &registries,
        base: args.base.as_ref(),
        platform: args.platform.as_ref(),
        should_list_packages: args.packages,
        cache_dir: args.cache.as_deref(),
        base_cache: HashMap::new(),
    };

    let mut checked_images = Vec::new();
    let mut errors = Vec::new();
    for location in &args.images {
        match checker.check(location) {
            Ok(image) => checked_images.push(image),
            Err(error) => {
                checked_images.push(unreadable_image(location, error.code()));
                errors.push(registry_options::registry_error(
                    format!("reading {location}"),
                    error.code(),
                    error,
                ));
            }
        }
    }

    let records: Vec<_> =
        rank_for_rebuild(checked_images).into_iter().flat_map(|image| image.records).collect();
    for record in &records {
        out.emit(record)?;
    }
    if errors.len() == args.images.len() {
        // Prefer a retryable error: a retry is worthwhile if it may help for any image.
        let index = errors.iter().position(|error| error.kind() == FaultKind::Unavailable).unwrap_or(0);
        let error = errors.remove(index);
        errors.iter().for_each(warn_about);
        return Err(error);
    }

    errors.iter().for_each(warn_about);
    Ok(Answer::from(records.iter().all(|record| record.state == BaseState::Current)))
}

/// Prints the error of one image as a warning, so that the other images are still checked.
fn warn_about(error: &Error) {
    match error.hint_text() {
        Some(hint) => cli::warn_with_hint(error.to_string(), hint),
        None => cli::warn(error.to_string()),
    }
}

/// Returns the result for an image that could not be read.
fn unreadable_image(location: &ImageLocation, error_code: &str) -> CheckedImage {
    let record = Base {
        image: location.to_string(),
        platform: None,
        base: None,
        used_digest: None,
        current_digest: None,
        state: BaseState::Unknown,
        why: "the image or its base could not be read".to_owned(),
        behind_days: None,
        updates: None,
        rebuild_rank: None,
        error: Some(error_code.to_owned()),
    };
    CheckedImage { name: None, records: vec![record] }
}
