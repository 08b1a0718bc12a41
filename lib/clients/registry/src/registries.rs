//! The entry point to all registries that one run uses.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use crate::login::RegistryConfig;
use http_client::Trust;
use oci::{Image, ImageLocation, ImageSource, Platform, Reference};

use crate::client_pool::ClientPool;
use crate::host::Host;
use crate::{Error, Permission, Repository, Result};

/// Client for any number of registries. It runs the API version check once for each.
#[derive(Clone, Debug)]
pub struct Registries {
    config: Arc<RegistryConfig>,
    clients: Arc<ClientPool>,
    hosts: Arc<Mutex<HashMap<String, Arc<Host>>>>,
}

impl Registries {
    /// Creates the client without contacting any registry.
    ///
    /// # Errors
    /// Fails if the CA certificates are invalid.
    pub fn new(config: RegistryConfig) -> Result<Self> {
        let trust = config.ca_pem.clone().map_or(Trust::System, Trust::Ca);
        let clients = Arc::new(ClientPool::new(
            http_client::Options { trust, ..http_client::Options::default() },
            config.rate_limit,
        ));
        // Report invalid certificates up front rather than in the middle of a transfer.
        drop(clients.acquire_unthrottled().map_err(crate::error::with_context("using the certificates"))?);
        Ok(Self { config: Arc::new(config), clients, hosts: Arc::default() })
    }

    /// Opens the repository that a reference names.
    ///
    /// # Errors
    /// Fails if the registry fails the API version check.
    pub fn repository(&self, reference: &Reference, permission: Permission) -> Result<Repository> {
        let mut hosts = self.hosts.lock().unwrap_or_else(PoisonError::into_inner);
        let host = if let Some(host) = hosts.get(&reference.registry) {
            Arc::clone(host)
        } else {
            let host = Arc::new(Host::connect(&reference.registry, &self.config, &self.clients)?);
            hosts.insert(reference.registry.clone(), Arc::clone(&host));
            host
        };
        Ok(Repository::new(host, &reference.repository, permission))
    }

    /// Opens an image with all its platforms, from a registry or a local path.
    ///
    /// # Errors
    /// Fails if the image does not exist or cannot be read.
    pub fn source(&self, location: &ImageLocation) -> Result<ImageSource> {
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
        ImageLocation::Path(path) if location.resolve_transport().is_err() => {
            let path_text = path.to_str()?;
            let (registry, _) = path_text.split_once('/')?;
            let has_registry =
                registry == "localhost" || (registry.contains(['.', ':']) && !registry.starts_with('.'));
            path_text.parse().ok().filter(|_| has_registry)
        }
        _ => None,
    }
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
