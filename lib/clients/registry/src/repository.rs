//! A repository, read through the mirrors of its registry.

use std::fmt;
use std::io::Read;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

use fault::{Fault, FaultKind};
use oci::{Descriptor, Digest, Reference};

use crate::host::LazyHost;
use crate::login::RegistryConfig;
use crate::remote::Remote;
use crate::{BlobOpener, BlobOutcome, Error, Result};

/// The access needed to a repository, which determines the scope of its token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    /// Read access, through the registry's mirrors.
    Pull,
    /// Read and write access, to the registry alone.
    Push,
}

/// The subject of a read, which decides the servers that are asked and their order.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lookup {
    /// Content by its digest: mirrors first.
    Digest,
    /// A tag: the mirrors that may resolve tags first.
    Tag,
    /// All tags or referrers: the registry first, since a mirror may have only some.
    Listing,
}

impl Lookup {
    fn of_version(version: &str) -> Self {
        if version.contains(':') { Self::Digest } else { Self::Tag }
    }
}

/// The repository on one server, which is first contacted when it is needed.
pub(crate) struct Route {
    pub(crate) host: Arc<LazyHost>,
    name: String,
    remote: OnceLock<Remote>,
}

/// A repository of a registry.
#[derive(Clone)]
pub struct Repository {
    pub(crate) config: Arc<RegistryConfig>,
    registry: String,
    name: String,
    permission: Permission,
    /// The mirrors, then the registry. Never empty.
    routes: Arc<[Route]>,
}

impl fmt::Debug for Repository {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.registry, self.name)
    }
}

impl Repository {
    /// Opens the repository on `hosts`, each with its name there. Without mirrors, the registry is contacted.
    pub(crate) fn open(
        config: &Arc<RegistryConfig>,
        reference: &Reference,
        permission: Permission,
        hosts: Vec<(Arc<LazyHost>, String)>,
    ) -> Result<Self> {
        let repository = Self {
            config: Arc::clone(config),
            registry: reference.registry.clone(),
            name: reference.repository.clone(),
            permission,
            routes: hosts
                .into_iter()
                .map(|(host, name)| Route { host, name, remote: OnceLock::new() })
                .collect(),
        };
        if repository.routes.len() == 1 {
            repository.origin()?;
        }

        Ok(repository)
    }

    /// Adds other repositories of this registry from which blobs can be mounted instead of uploaded.
    #[must_use]
    pub fn with_mount_sources(self, mount_sources: impl IntoIterator<Item = String>) -> Self {
        let [route] = &*self.routes else { return self };
        let Some(remote) = route.remote.get() else { return self };
        let remote = OnceLock::from(remote.clone().with_mount_sources(mount_sources));
        let route = Route { host: Arc::clone(&route.host), name: route.name.clone(), remote };
        Self { routes: Arc::new([route]), ..self }
    }

    /// Returns the repository on its mirrors alone; `None` if it has none.
    pub(crate) fn on_mirrors(&self) -> Option<Self> {
        let (_, mirrors) = self.routes.split_last().filter(|(_, mirrors)| !mirrors.is_empty())?;
        let copy = |route: &Route| Route {
            host: Arc::clone(&route.host),
            name: route.name.clone(),
            remote: route.remote.clone(),
        };
        Some(Self { routes: mirrors.iter().map(copy).collect(), ..self.clone() })
    }

    /// Fetches and verifies a manifest or index by tag or digest; `None` if it does not exist.
    ///
    /// # Errors
    /// Fails if no server responds, or the content does not match the expected digest.
    pub fn manifest(&self, version: &str) -> Result<Option<(Descriptor, Vec<u8>)>> {
        self.read(Lookup::of_version(version), |remote| remote.manifest(version))
    }

    /// Resolves a tag or digest to the digest of its manifest; `None` if it does not exist.
    ///
    /// # Errors
    /// Fails if no server responds.
    pub fn digest(&self, version: &str) -> Result<Option<Digest>> {
        self.read(Lookup::of_version(version), |remote| remote.digest(version))
    }

    /// Returns all tags, sorted and without duplicates; `None` if the repository does not exist.
    ///
    /// # Errors
    /// Fails if no server responds.
    pub fn tags(&self) -> Result<Option<Vec<String>>> {
        self.read(Lookup::Listing, Remote::tags)
    }

    /// Lists the manifests that refer to an image.
    ///
    /// # Errors
    /// Fails if no server responds.
    pub fn referrers(&self, image: &Digest) -> Result<Vec<Descriptor>> {
        // A mirror's empty list does not show that the image has no signatures.
        let list = |remote: &Remote| Ok(Some(remote.referrers(image)?).filter(|found| !found.is_empty()));
        Ok(self.read(Lookup::Listing, list)?.unwrap_or_default())
    }

    /// Uploads a blob, unless the registry has it or can mount it. `transferred` counts the bytes sent.
    ///
    /// # Errors
    /// Fails if the content does not match its digest, or the registry rejects it.
    pub fn push_blob<'a>(
        &self,
        blob: &'a Descriptor,
        content: BlobOpener<'a>,
        transferred: &'a AtomicU64,
    ) -> Result<BlobOutcome> {
        self.origin()?.push_blob(blob, content, transferred)
    }

    /// Like [`Repository::push_blob`], for a blob in memory.
    ///
    /// # Errors
    /// See [`Repository::push_blob`].
    pub fn push_bytes(&self, blob: &Descriptor, bytes: &[u8]) -> Result<BlobOutcome> {
        let open_content = |offset| {
            let mut content = std::io::Cursor::new(bytes);
            content.set_position(offset);
            Ok(Box::new(content) as Box<dyn Read>)
        };
        self.push_blob(blob, &open_content, &AtomicU64::new(0))
    }

    /// Pushes a manifest, whose blobs must already exist, under a tag or its digest.
    ///
    /// A manifest with a subject is registered as a referrer of that image. In the fallback index it replaces
    /// the referrer `supersedes`, whose content it must include.
    ///
    /// # Errors
    /// Fails if the registry rejects the manifest or reports a different digest.
    pub fn push_manifest(
        &self,
        manifest: &Descriptor,
        bytes: &[u8],
        version: &str,
        supersedes: Option<&Digest>,
    ) -> Result<()> {
        self.origin()?.push_manifest(manifest, bytes, version, supersedes)
    }

    /// Passes a warning to the command.
    pub fn warn(&self, message: &str) {
        (self.config.warn)(message);
    }

    pub(crate) fn is_origin(&self, route: &Route) -> bool {
        std::ptr::eq(route, &raw const self.routes[self.routes.len() - 1])
    }

    fn origin(&self) -> Result<&Remote> {
        self.connect(&self.routes[self.routes.len() - 1])
    }

    fn connect<'a>(&self, route: &'a Route) -> Result<&'a Remote> {
        if let Some(remote) = route.remote.get() {
            return Ok(remote);
        }

        // With mirrors, a retry asks all servers again, so that one that is down delays no other.
        let max_attempts = if self.routes.len() == 1 { self.config.max_attempts } else { 1 };
        let host = route.host.connect(max_attempts)?;
        let mirrored =
            if host.endpoint.is_origin_of(&self.registry) { None } else { Some(self.registry.clone()) };
        Ok(route
            .remote
            .get_or_init(|| Remote::new(host, &route.name, self.permission, mirrored, max_attempts)))
    }

    fn read<T>(&self, lookup: Lookup, request: impl Fn(&Remote) -> Result<Option<T>>) -> Result<Option<T>> {
        if self.routes.len() == 1 {
            return request(self.origin()?);
        }
        let mut retry = self.config.retry();
        loop {
            match self.ask_each(lookup, |remote, _| request(remote)) {
                Err(failure) if failure.is_retryable && retry.wait(failure.error.retry_after()).is_ok() => {}
                result => return result.map_err(|failure| failure.error),
            }
        }
    }

    /// Asks each server once, until one has the content. Only the registry can tell that it does not exist, and
    /// its error is the one that is returned.
    pub(crate) fn ask_each<T>(
        &self,
        lookup: Lookup,
        request: impl Fn(&Remote, &Route) -> Result<Option<T>>,
    ) -> std::result::Result<Option<T>, RoundFailure> {
        // The last route is the registry itself, and the others are its mirrors.
        let last = self.routes.len() - 1;
        let is_capable = |route: &Route| match lookup {
            Lookup::Digest => route.host.endpoint.can_pull,
            Lookup::Tag | Lookup::Listing => route.host.endpoint.can_resolve,
        };
        let mut routes: Vec<_> = self
            .routes
            .iter()
            .enumerate()
            .filter(|(index, route)| *index == last || is_capable(route))
            .collect();

        // Servers that are down go last. Apart from that, the order stays, but a listing starts with the registry.
        routes.sort_by_cached_key(|(index, route)| {
            let is_preferred = lookup == Lookup::Listing && *index == last;
            (route.host.is_down(), !is_preferred)
        });

        let mut origin_error = None;
        let mut is_retryable = false;
        for (index, route) in routes {
            match self.connect(route).and_then(|remote| request(remote, route)) {
                Ok(None) if index != last => {}
                Ok(found) => {
                    if lookup == Lookup::Listing && index != last {
                        let reason = origin_error.map_or_else(
                            || format!("{} is down", self.registry),
                            |error: Error| error.to_string(),
                        );
                        let mirror = &route.host.endpoint.authority;
                        self.routes[last].host.warn_once(|| {
                            format!("{reason}; the list is from the mirror {mirror}, and may be incomplete")
                        });
                    }
                    return Ok(found);
                }
                Err(error) => {
                    if error.kind() == FaultKind::Unavailable {
                        is_retryable = true;
                        route.host.mark_down();
                    }
                    if index == last {
                        origin_error = Some(error);
                    } else {
                        route.host.warn_once(|| {
                            format!("skipping the mirror {}: {error}", route.host.endpoint.authority)
                        });
                    }
                }
            }
        }

        Err(RoundFailure { error: origin_error.expect("the registry was asked"), is_retryable })
    }
}

/// The outcome of asking all servers in vain.
pub(crate) struct RoundFailure {
    pub(crate) error: Error,
    /// Whether any server may do better next time.
    pub(crate) is_retryable: bool,
}
