//! The entry point to all registries that one run uses.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use crate::login::RegistryConfig;
use oci::{Image, ImageLocation, ImageSource, Platform, Reference};

use crate::client_pool::ClientPool;
use crate::endpoint::{self, Endpoint};
use crate::host::LazyHost;
use crate::{Error, Permission, Repository, Result};

/// Client for any number of registries. It runs the API version check once for each.
#[derive(Clone, Debug)]
pub struct Registries {
    config: Arc<RegistryConfig>,
    clients: Arc<ClientPool>,
    hosts: Arc<Mutex<HashMap<Endpoint, Arc<LazyHost>>>>,
}

impl Registries {
    /// Creates the client without contacting any registry.
    ///
    /// # Errors
    /// Fails if the CA certificates are invalid.
    pub fn new(config: RegistryConfig) -> Result<Self> {
        let clients = Arc::new(ClientPool::new(config.http.clone(), config.rate_limit));
        // Report invalid certificates up front rather than in the middle of a transfer.
        drop(clients.acquire_unthrottled().map_err(crate::error::with_context("using the certificates"))?);
        Ok(Self { config: Arc::new(config), clients, hosts: Arc::default() })
    }

    /// Opens the repository that a reference names.
    ///
    /// # Errors
    /// Fails if the registry's settings are invalid, or it has no mirror and fails the API version check.
    pub fn repository(&self, reference: &Reference, permission: Permission) -> Result<Repository> {
        let endpoints = match permission {
            Permission::Pull => endpoint::for_pull(&self.config, reference)?,
            Permission::Push => {
                vec![(endpoint::origin(&self.config, &reference.registry)?, reference.repository.clone())]
            }
        };
        let hosts = endpoints.into_iter().map(|(endpoint, name)| Ok((self.host(endpoint)?, name)));
        Repository::open(&self.config, reference, permission, hosts.collect::<Result<_>>()?)
    }

    /// Returns the repositories of `registry` that may hold the blobs of an image: its own, or its mirrors'.
    pub fn mount_sources(&self, image: &Reference, registry: &str) -> Vec<String> {
        let endpoints = endpoint::for_pull(&self.config, image).unwrap_or_default().into_iter();
        endpoints.filter(|(endpoint, _)| endpoint.authority == registry).map(|(_, name)| name).collect()
    }

    fn host(&self, endpoint: Endpoint) -> Result<Arc<LazyHost>> {
        let mut hosts = self.hosts.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(host) = hosts.get(&endpoint) {
            return Ok(Arc::clone(host));
        }
        let host = Arc::new(LazyHost::new(endpoint.clone(), &self.config, &self.clients)?);
        hosts.insert(endpoint, Arc::clone(&host));
        Ok(host)
    }

    /// Opens an image with all its platforms, from a registry or a local path.
    ///
    /// # Errors
    /// Fails if the image does not exist or cannot be read.
    pub fn source(&self, location: &ImageLocation) -> Result<ImageSource> {
        check_reference(location)?;
        let Some(reference) = parse_reference(location) else { return Ok(location.open_source()?) };
        let repository = self.repository(&reference, Permission::Pull)?;
        let missing_image_error =
            || Error::Image(oci::Error::Unreadable(format!("{reference}: no such image")));
        repository.source(reference.digest_or_tag())?.ok_or_else(missing_image_error)
    }

    /// Opens an image for one platform: the requested one, the only one available, or the host's.
    ///
    /// # Errors
    /// Fails like [`Registries::source`], or if there is no image for the platform.
    pub fn image(&self, location: &ImageLocation, platform: Option<&Platform>) -> Result<Image> {
        check_reference(location)?;
        match parse_reference(location) {
            Some(_) => Ok(Image::open(&self.source(location)?, platform)?),
            None => Ok(location.open_image(platform)?),
        }
    }
}

/// Returns the registry reference for a location: either `docker://…`, or a path that starts with a registry
/// name (`registry.lan/app:1`) and does not exist as a file.
pub fn parse_reference(location: &ImageLocation) -> Option<Reference> {
    match location {
        ImageLocation::Registry(reference) => Some(reference.clone()),
        _ => reference_text(location)?.parse().ok(),
    }
}

/// Checks a location that starts with a registry name.
///
/// # Errors
/// Fails with the rule that the reference breaks.
pub fn check_reference(location: &ImageLocation) -> Result<()> {
    reference_text(location).map(str::parse::<Reference>).transpose()?;
    Ok(())
}

/// Returns a path that starts with a registry name and does not exist as a file.
fn reference_text(location: &ImageLocation) -> Option<&str> {
    let ImageLocation::Path(path) = location else { return None };
    let text = path.to_str()?;
    let (registry, _) = text.split_once('/')?;
    let has_registry =
        registry == "localhost" || (registry.contains(['.', ':']) && !registry.starts_with('.'));
    if has_registry && location.resolve_transport().is_err() { Some(text) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_path_that_starts_with_a_registry_is_a_reference() {
        let parse_location = |text: &str| {
            parse_reference(&text.parse().unwrap()).map(|parse_location| parse_location.to_string())
        };
        assert_eq!(parse_location("registry.lan/app:1").as_deref(), Some("registry.lan/app:1"));
        assert_eq!(
            parse_location("127.0.0.1:5000/team/app").as_deref(),
            Some("127.0.0.1:5000/team/app:latest")
        );

        assert_eq!(parse_location("docker://debian").as_deref(), Some("docker.io/library/debian:latest"));
        // A missing file must not be looked up on Docker Hub.
        for file in ["debian", "build/app", "./a.b/app", "../app", "/a.b/app", "oci:a.b/app", "app.tar"] {
            assert_eq!(parse_location(file), None, "{file}");
        }

        // `Cargo.toml` exists, so the rest names an image inside that file.
        assert_eq!(parse_location("Cargo.toml:5000/app"), None);
    }
}
