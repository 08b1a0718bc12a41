//! Parses and opens image locations, such as `oci:DIR:NAME` or `docker://REFERENCE`.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::{fmt, fs};

use crate::archive::Archive;
use crate::{
    Descriptor, Error, Image, ImageSource, Layout, Platform, Reference, Result, docker, image_names,
};

/// The source or destination of an image, in the syntax of containers-transports(5).
///
/// ```
/// use oci::ImageLocation;
/// let location: ImageLocation = "oci:build/app:1".parse().unwrap();
/// assert_eq!(location, ImageLocation::Layout { directory: "build/app".into(), name: Some("1".into()) });
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ImageLocation {
    /// `oci:DIR[:NAME]`: an OCI layout.
    Layout {
        /// The directory that contains `index.json`.
        directory: PathBuf,
        /// The image name in the layout; `None` selects the only image.
        name: Option<String>,
    },
    /// `oci-archive:FILE[:NAME]`: an OCI layout in a tar file.
    Archive {
        /// The path of the tar archive that contains the OCI layout.
        file: PathBuf,
        /// The image name in the archive; `None` selects the only image.
        name: Option<String>,
    },
    /// `docker-archive:FILE[:REFERENCE]`: an archive written by `docker save`.
    DockerArchive {
        /// The path of the tar archive that `docker save` wrote.
        file: PathBuf,
        /// The image reference in the archive; `None` selects the only image.
        name: Option<String>,
    },
    /// `tree:DIR`: a root file system directory.
    Tree(PathBuf),
    /// `docker://REFERENCE`: an image in a registry.
    Registry(Reference),
    /// A bare path with an optional `:NAME`, whose transport is detected from the file system. `-` is a file
    /// on standard input.
    Path(PathBuf),
}

impl ImageLocation {
    /// Opens the image with all its platforms.
    ///
    /// # Errors
    /// Fails if there is no such image, or if there are several and no name is given. Returns
    /// [`Error::Unsupported`] for [`ImageLocation::Tree`], which has no manifest, and for
    /// [`ImageLocation::Registry`], which the registry client handles.
    pub fn open_source(&self) -> Result<ImageSource> {
        let add_location = |error| match error {
            Error::Unreadable(reason) => Error::Unreadable(format!("{self}: {reason}")),
            other => other,
        };

        match self {
            Self::Layout { directory, name } => {
                let layout = Layout::open(directory)?;
                let index = layout.index().map_err(add_location)?;
                image_names::open_source(Arc::new(layout), index, name.as_deref()).map_err(add_location)
            }
            // Since version 25, Docker writes both formats into one file. Prefer the layout: it has the
            // digests.
            Self::Archive { file, name } | Self::DockerArchive { file, name } => {
                let archive = Archive::open(file)?;
                let name = name.as_deref();
                if archive.contains("index.json") {
                    let index = archive.index().map_err(add_location)?;
                    return image_names::open_source(Arc::new(archive), index, name).map_err(add_location);
                }
                if archive.contains("manifest.json") {
                    return docker::open_source(archive, name).map_err(add_location);
                }
                Err(Error::Unreadable(format!(
                    "{self}: not an image: a tar file without index.json or manifest.json"
                )))
            }
            Self::Path(_) => self.resolve_transport()?.open_source(),
            Self::Tree(_) => Err(Error::Unsupported(format!("{self}: a tree of files has no manifest"))),
            Self::Registry(_) => {
                Err(Error::Unsupported(format!("{self}: images in registries are not supported here")))
            }
        }
    }

    /// Returns the entries of `index.json`, each with its name. It is empty for a location without that file.
    ///
    /// # Errors
    /// Fails if the layout or archive cannot be read.
    pub fn index_entries(&self) -> Result<Vec<(Descriptor, Option<String>)>> {
        let index = match self.resolve_transport()? {
            Self::Layout { directory, .. } => Some(Layout::open(&directory)?.index()?),
            // Standard input can be read only once.
            Self::Archive { file, .. } | Self::DockerArchive { file, .. } if file.is_file() => {
                let archive = Archive::open(&file)?;
                if archive.contains("index.json") { Some(archive.index()?) } else { None }
            }
            _ => None,
        };
        let entries = index.into_iter().flat_map(|index| index.manifests);
        Ok(entries.map(|entry| (entry.clone(), image_names::annotated_names(&entry).pop())).collect())
    }

    /// Detects the transport of a bare path from the file system. Other locations are returned unchanged.
    ///
    /// # Errors
    /// Fails if the path does not exist.
    pub fn resolve_transport(&self) -> Result<Self> {
        let Self::Path(path) = self else { return Ok(self.clone()) };
        let (path, name) = match path.to_str().and_then(|text| text.rsplit_once(':')) {
            Some((before, name)) if !path.exists() && Path::new(before).exists() => {
                (PathBuf::from(before), Some(name.to_owned()))
            }
            _ => (path.clone(), None),
        };
        match fs::metadata(&path) {
            Ok(metadata) if metadata.is_dir() && path.join("index.json").is_file() => {
                Ok(Self::Layout { directory: path, name })
            }
            Ok(metadata) if metadata.is_dir() => Ok(Self::Tree(path)),
            Err(error) if error.kind() == ErrorKind::NotFound && path != Path::new("-") => {
                let reason = "no such file; for an image in a registry, use docker://NAME";
                Err(Error::Unreadable(format!("{self}: {reason}")))
            }
            Err(source) if path != Path::new("-") => Err(Error::Io { path, source }),
            _ => Ok(Self::Archive { file: path, name }),
        }
    }

    /// Opens the image for `platform`. Without a platform, selects the only image, or else the host's.
    ///
    /// # Errors
    /// Same as [`ImageLocation::open_source`], except that a root file system directory is accepted. Also
    /// fails if no image matches the platform.
    pub fn open_image(&self, platform: Option<&Platform>) -> Result<Image> {
        match self.resolve_transport()? {
            Self::Tree(directory) => Ok(Image::from_tree(&directory)),
            location => Image::open(&location.open_source()?.drop_missing_platforms()?.0, platform),
        }
    }
}

impl FromStr for ImageLocation {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let split_name = |rest: &str| {
            let (path, name) = rest.split_once(':').map_or((rest, None), |(path, name)| (path, Some(name)));
            (PathBuf::from(path), name.map(str::to_owned))
        };
        let location = match text.split_once(':') {
            Some(("docker", rest)) if rest.starts_with("//") => Self::Registry(rest[2..].parse()?),
            Some(("oci", rest)) => {
                let (directory, name) = split_name(rest);
                Self::Layout { directory, name }
            }
            Some(("oci-archive", rest)) => {
                let (file, name) = split_name(rest);
                Self::Archive { file, name }
            }
            Some(("docker-archive", rest)) => {
                let (file, name) = split_name(rest);
                Self::DockerArchive { file, name }
            }
            Some(("tree", rest)) => Self::Tree(rest.into()),
            Some((transport @ ("dir" | "docker-daemon" | "containers-storage"), _)) => {
                return Err(Error::Unsupported(format!(
                    "`{transport}:` is not supported; convert it with `skopeo copy {text} oci:DIR:NAME`"
                )));
            }
            _ => Self::Path(text.into()),
        };
        if location.path().is_some_and(|path| path.as_os_str().is_empty()) {
            return Err(Error::Unreadable(format!("`{text}` has no file name")));
        }

        Ok(location)
    }
}

impl ImageLocation {
    /// Returns the file or directory, or `None` for a registry.
    pub fn path(&self) -> Option<&Path> {
        match self {
            Self::Layout { directory: path, .. }
            | Self::Archive { file: path, .. }
            | Self::DockerArchive { file: path, .. }
            | Self::Tree(path)
            | Self::Path(path) => Some(path),
            Self::Registry(_) => None,
        }
    }
}

impl fmt::Display for ImageLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut write_location = |transport, path: &Path, name: &Option<String>| {
            write!(f, "{transport}:{}", path.display())?;
            name.as_ref().map_or(Ok(()), |name| write!(f, ":{name}"))
        };

        match self {
            Self::Layout { directory, name } => write_location("oci", directory, name),
            Self::Archive { file, name } => write_location("oci-archive", file, name),
            Self::DockerArchive { file, name } => write_location("docker-archive", file, name),
            Self::Tree(path) => write_location("tree", path, &None),
            Self::Registry(reference) => write!(f, "docker://{reference}"),
            Self::Path(path) => write!(f, "{}", path.display()),
        }
    }
}
