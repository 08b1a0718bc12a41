//! How far kubeadm has come on a machine, told by its files.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use files::{Attributes, Lock};

use crate::{Error, Failure, Result};

/// Where the marks of runs that were begun lie.
const MARKS: &str = "var/lib/bareplane/kubeadm";
pub(crate) const MANIFESTS: &str = "/etc/kubernetes/manifests";
pub(crate) const KUBELET_CONF: &str = "/etc/kubernetes/kubelet.conf";
pub(crate) const ADMIN_CONF: &str = "/etc/kubernetes/admin.conf";
/// Far above any file of kubeadm, and dpkg's database.
const LIMIT_BYTES: u64 = 64 << 20;

/// What is run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// `kubeadm init`
    Init,
    /// `kubeadm join`
    Join,
}

impl Verb {
    /// As on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::Init => "init",
            Self::Join => "join",
        }
    }
}

/// How far kubeadm has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Nobody has begun.
    Bare,
    /// One of our runs was begun and not finished; `registered` if the kubelet
    /// has its own credentials already.
    Begun {
        /// Which one.
        verb: Verb,
        /// Whether the kubelet has its kubeconfig and its certificate.
        registered: bool,
    },
    /// It is a control plane.
    ControlPlane,
    /// It is a worker.
    Worker,
    /// Something is there that is neither: a reset or an init somebody broke off.
    Litter,
}

/// A machine, or its tree of files.
#[derive(Clone, Debug)]
pub struct Site {
    root: PathBuf,
}

impl Site {
    /// The machine whose files lie below `root`.
    pub fn new(root: impl Into<PathBuf>) -> Self {
        Self { root: root.into() }
    }

    /// How far kubeadm has come here.
    ///
    /// # Errors
    /// Fails if its directories cannot be read.
    pub fn stage(&self) -> Result<Stage> {
        let registered = self.is_registered()?;
        for verb in [Verb::Init, Verb::Join] {
            if self.has(&mark(verb))? {
                return Ok(Stage::Begun { verb, registered });
            }
        }
        let serves = self.has("etc/kubernetes/manifests/kube-apiserver.yaml")?;
        let governs = self.has(ADMIN_CONF)?;
        Ok(match (registered, serves && governs) {
            (true, true) => Stage::ControlPlane,
            (true, false) if !serves && !governs => Stage::Worker,
            (false, false) if !serves && !governs && !self.has(KUBELET_CONF)? => Stage::Bare,
            _ => Stage::Litter,
        })
    }

    /// The stage for a run of `verb`. The mark of the other verb does not count once `kubeadm reset`
    /// has removed that run's files.
    ///
    /// # Errors
    /// Fails if its directories cannot be read.
    pub fn stage_for(&self, verb: Verb) -> Result<Stage> {
        Ok(match self.stage()? {
            Stage::Begun { verb: begun, .. } if begun != verb && self.is_reset()? => Stage::Bare,
            stage => stage,
        })
    }

    /// Whether the machine has neither kubeadm's kubeconfigs nor an API server.
    ///
    /// # Errors
    /// Fails if its directories cannot be read.
    pub fn is_reset(&self) -> Result<bool> {
        let api_server = format!("{MANIFESTS}/kube-apiserver.yaml");
        for path in [KUBELET_CONF, ADMIN_CONF, "/etc/kubernetes/bootstrap-kubelet.conf", &api_server] {
            if self.has(path)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Where a path of the machine is.
    pub fn path(&self, path: &str) -> PathBuf {
        self.root.join(path.trim_start_matches('/'))
    }

    /// Marks a run as begun, and keeps others away until the lock is dropped.
    ///
    /// # Errors
    /// Fails if somebody else is at it, or the mark cannot be written.
    pub fn begin(&self, verb: Verb) -> Result<Lock> {
        let marks = self.root.join(MARKS);
        fs::create_dir_all(&marks).map_err(|source| at(&marks, source))?;
        let lock = Lock::acquire(&marks.join("lock"))?;
        files::replace(&self.root.join(mark(verb)), b"", &Attributes::mode(0o600))?;
        let other = if verb == Verb::Init { Verb::Join } else { Verb::Init };
        if self.has(&mark(other))? {
            self.end(other)?;
        }
        Ok(lock)
    }

    /// Takes the mark away: the run has done all it should.
    ///
    /// # Errors
    /// Fails if it cannot be removed.
    pub fn end(&self, verb: Verb) -> Result<()> {
        Ok(files::remove(&self.root.join(mark(verb)))?)
    }

    /// Takes the mark away if the run changed nothing, and none before it had
    /// begun at this `stage`: the next one starts anew, with all of kubeadm's checks.
    ///
    /// # Errors
    /// Fails if it cannot be removed.
    pub fn fail(&self, verb: Verb, stage: Stage, failure: &Failure) -> Result<()> {
        let begun = matches!(stage, Stage::Begun { .. });
        if failure.has_changed_nothing() && !begun { self.end(verb) } else { Ok(()) }
    }

    /// A text file of the machine, with links followed as from inside; `None` if it is missing or empty.
    pub(crate) fn read(&self, path: &str) -> Result<Option<String>> {
        let path = files::resolve_in_root(&self.root, Path::new(path))?;
        match files::read(&path, LIMIT_BYTES) {
            Ok(bytes) => Ok((!bytes.is_empty()).then(|| String::from_utf8_lossy(&bytes).into_owned())),
            Err(files::Error::Io { source, .. })
                if matches!(source.kind(), ErrorKind::NotFound | ErrorKind::IsADirectory) =>
            {
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// The sorted names in a directory of the machine; none if it is missing.
    pub(crate) fn list(&self, directory: &str) -> Result<Vec<String>> {
        let path = files::resolve_in_root(&self.root, Path::new(directory))?;
        let entries = match fs::read_dir(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(|source| at(&path, source))?,
        };
        let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
        let mut names = names.collect::<std::io::Result<Vec<_>>>().map_err(|source| at(&path, source))?;
        names.sort();
        Ok(names)
    }

    pub(crate) fn has(&self, path: &str) -> Result<bool> {
        let path = self.path(path);
        match fs::symlink_metadata(&path) {
            Ok(_) => Ok(true),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            Err(source) => Err(at(&path, source)),
        }
    }
}

/// The repository and the tag of an image, such as `registry.k8s.io` and `v1.36.3`.
pub(crate) fn image_parts(image: &str) -> Option<(&str, &str)> {
    let named = image.split('@').next()?;
    let (repository, name) = named.rsplit_once('/').unwrap_or(("", named));
    Some((repository, name.split_once(':')?.1))
}

fn mark(verb: Verb) -> String {
    format!("{MARKS}/{}", verb.name())
}

fn at(path: &Path, source: std::io::Error) -> Error {
    files::Error::Io { path: path.to_owned(), source }.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stage(paths: &[&str]) -> Stage {
        let dir = tempfile::tempdir().unwrap();
        for path in paths {
            let path = dir.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
        Site::new(dir.path()).stage().unwrap()
    }

    const KUBELET: &str = "etc/kubernetes/kubelet.conf";
    const ADMIN: &str = "etc/kubernetes/admin.conf";
    const API: &str = "etc/kubernetes/manifests/kube-apiserver.yaml";

    #[test]
    fn the_files_say_what_a_machine_is() {
        assert_eq!(stage(&[]), Stage::Bare);
        assert_eq!(stage(&["etc/kubernetes/pki/ca.crt"]), Stage::Bare, "a CA of one's own comes first");
        assert_eq!(stage(&[KUBELET]), Stage::Worker);
        assert_eq!(stage(&[KUBELET, ADMIN, API]), Stage::ControlPlane);
        for some in [&[ADMIN][..], &[API], &[KUBELET, ADMIN], &[KUBELET, API], &[ADMIN, API]] {
            assert_eq!(stage(some), Stage::Litter, "{some:?}");
        }
    }

    #[test]
    fn a_kubelet_is_registered_once_it_has_the_certificate_that_its_kubeconfig_names() {
        let dir = tempfile::tempdir().unwrap();
        let site = Site::new(dir.path());
        fs::create_dir_all(site.path("/etc/kubernetes")).unwrap();
        fs::write(site.path(KUBELET), "users: [{user: {client-certificate: /current.pem}}]").unwrap();
        assert_eq!(site.stage().unwrap(), Stage::Litter);
        let _lock = site.begin(Verb::Join).unwrap();
        assert_eq!(site.stage().unwrap(), Stage::Begun { verb: Verb::Join, registered: false });
        fs::write(site.path("/current.pem"), "").unwrap();
        assert_eq!(site.stage().unwrap(), Stage::Begun { verb: Verb::Join, registered: true });
    }

    #[test]
    fn a_machine_that_was_reset_after_an_unfinished_init_may_join() {
        let dir = tempfile::tempdir().unwrap();
        let site = Site::new(dir.path());
        drop(site.begin(Verb::Init).unwrap());
        fs::create_dir_all(site.path("/etc/kubernetes")).unwrap();
        fs::write(site.path(ADMIN), "").unwrap();
        assert_eq!(site.stage_for(Verb::Join).unwrap(), Stage::Begun { verb: Verb::Init, registered: false });
        fs::remove_file(site.path(ADMIN)).unwrap();
        assert_eq!(site.stage_for(Verb::Join).unwrap(), Stage::Bare);
        let _lock = site.begin(Verb::Join).unwrap();
        site.end(Verb::Join).unwrap();
        assert_eq!(site.stage().unwrap(), Stage::Bare);
    }

    #[test]
    fn a_mark_says_that_a_run_was_begun_until_it_is_taken_away() {
        let dir = tempfile::tempdir().unwrap();
        let site = Site::new(dir.path());
        let lock = site.begin(Verb::Join).unwrap();
        assert_eq!(site.stage().unwrap(), Stage::Begun { verb: Verb::Join, registered: false });
        assert!(site.begin(Verb::Join).is_err(), "two at once");
        drop(lock);
        site.end(Verb::Join).unwrap();
        assert_eq!(site.stage().unwrap(), Stage::Bare);
    }

    #[test]
    fn a_run_that_kubeadm_refused_leaves_no_mark_and_one_it_gave_up_does() {
        let begun = Stage::Begun { verb: Verb::Init, registered: false };
        let refused = Failure::Preflight(vec!["Port-6443: Port 6443 is in use".into()]);
        let gave_up = Failure::GaveUp(vec!["no API server".into()]);
        for (stage, failure, left) in
            [(Stage::Bare, &refused, Stage::Bare), (Stage::Bare, &gave_up, begun), (begun, &refused, begun)]
        {
            let dir = tempfile::tempdir().unwrap();
            let site = Site::new(dir.path());
            let _lock = site.begin(Verb::Init).unwrap();
            site.fail(Verb::Init, stage, failure).unwrap();
            assert_eq!(site.stage().unwrap(), left, "{failure}");
        }
    }
}
