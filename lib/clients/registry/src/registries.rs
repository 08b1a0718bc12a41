//! All registries of one run.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use crate::login::Access;
use http_client::Trust;
use oci::{Image, ImageLocation, ImageSource, Platform, Reference};

use crate::clients::Clients;
use crate::host::Host;
use crate::{Aim, Error, Repository, Result};

/// Speaks with registries, each greeted once.
#[derive(Clone, Debug)]
pub struct Registries {
    access: Arc<Access>,
    clients: Arc<Clients>,
    hosts: Arc<Mutex<HashMap<String, Arc<Host>>>>,
}

impl Registries {
    /// Nobody is asked yet.
    ///
    /// # Errors
    /// Fails if the certificates cannot be used.
    pub fn new(access: Access) -> Result<Self> {
        let trust = access.authorities.clone().map_or(Trust::System, Trust::Ca);
        let clients = Arc::new(Clients::new(
            http_client::Options { trust, ..http_client::Options::default() },
            access.rate,
        ));
        // Certificates that are none are known now, not after the first blob.
        drop(clients.idle().map_err(crate::error::asking("using the certificates"))?);
        Ok(Self { access: Arc::new(access), clients, hosts: Arc::default() })
    }

    /// The repository of a reference.
    ///
    /// # Errors
    /// Fails if the registry does not answer as one does.
    pub fn repository(&self, reference: &Reference, aim: Aim) -> Result<Repository> {
        let mut hosts = self.hosts.lock().unwrap_or_else(PoisonError::into_inner);
        let host = if let Some(host) = hosts.get(&reference.registry) {
            Arc::clone(host)
        } else {
            let host = Arc::new(Host::greet(&reference.registry, &self.access, &self.clients)?);
            hosts.insert(reference.registry.clone(), Arc::clone(&host));
            host
        };
        Ok(Repository::new(host, &reference.repository, aim))
    }

    /// Finds an image with all its platforms, wherever it is.
    ///
    /// # Errors
    /// Fails if it is not there, or cannot be read.
    pub fn source(&self, place: &ImageLocation) -> Result<ImageSource> {
        let Some(reference) = reference(place) else { return Ok(place.open_source()?) };
        let repository = self.repository(&reference, Aim::Pull)?;
        let missing = || Error::Image(oci::Error::Unreadable(format!("{reference}: no such image")));
        repository.source(reference.digest_or_tag())?.ok_or_else(missing)
    }

    /// Finds an image for one platform: the one asked for, the only one there
    /// is, or this machine's.
    ///
    /// # Errors
    /// As [`Registries::source`]; fails if there is none for the platform.
    pub fn image(&self, place: &ImageLocation, platform: Option<&Platform>) -> Result<Image> {
        match reference(place) {
            Some(_) => Ok(Image::open(&self.source(place)?, platform)?),
            None => Ok(place.open_image(platform)?),
        }
    }
}

/// The reference a place stands for, if it is in a registry: `docker://…`, or
/// a name that begins with a registry (`registry.lan/app:1`) where there is no such file.
pub fn reference(place: &ImageLocation) -> Option<Reference> {
    match place {
        ImageLocation::Registry(reference) => Some(reference.clone()),
        ImageLocation::Path(path) if place.resolve_transport().is_err() => {
            let text = path.to_str()?;
            let (registry, _) = text.split_once('/')?;
            let named =
                registry == "localhost" || (registry.contains(['.', ':']) && !registry.starts_with('.'));
            text.parse().ok().filter(|_| named)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_with_a_registry_is_one_where_there_is_no_such_file() {
        let found = |text: &str| reference(&text.parse().unwrap()).map(|found| found.to_string());
        assert_eq!(found("registry.lan/app:1").as_deref(), Some("registry.lan/app:1"));
        assert_eq!(found("127.0.0.1:5000/team/app").as_deref(), Some("127.0.0.1:5000/team/app:latest"));
        assert_eq!(found("docker://debian").as_deref(), Some("docker.io/library/debian:latest"));
        // A file that is missing is not looked for at Docker's.
        for file in ["debian", "build/app", "./a.b/app", "../app", "/a.b/app", "oci:a.b/app", "app.tar"] {
            assert_eq!(found(file), None, "{file}");
        }
        // This one is there, and what follows names an image in it.
        assert_eq!(found("Cargo.toml:5000/app"), None);
    }
}
