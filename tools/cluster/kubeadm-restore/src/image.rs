//! Runs the programs of a node's images.
//!
//! An image is mounted, and its program run from there. It is linked statically, and needs no container.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use cli::{Context, Error};
use process::{ProcessExit, RunOptions};

const MOUNT_POINT: &str = "/run/bareplane-etcd-image";
/// The images of etcd 3.5 may have only etcdctl, which restores up to that version.
pub(crate) const ETCDUTL: [&str; 2] = ["etcdutl", "etcdctl"];
const UNMOUNT_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs `program`, or else the etcdutl of `image`, with these arguments.
pub(crate) fn run_etcdutl(
    program: Option<&Path>,
    image: Option<&str>,
    args: &[OsString],
    deadline: Instant,
) -> cli::Result<()> {
    if let Some(program) = program {
        return run_program(program, args, deadline).map(drop);
    }
    let with_hint = |error: Error| error.hint("or give the path of etcdutl with --etcdutl");
    let image = image.ok_or_else(|| with_hint(Error::invalid("looking for etcdutl", "no image of etcd")))?;
    let image = MountedImage::mount(image, MOUNT_POINT, deadline).map_err(with_hint)?;
    run_program(&image.program(&ETCDUTL).map_err(with_hint)?, args, deadline).map(drop)
}

/// Dropping it unmounts the image.
pub(crate) struct MountedImage {
    name: String,
    mount_point: String,
}

impl MountedImage {
    /// The image is pulled if the host lacks it.
    pub(crate) fn mount(image: &str, mount_point: &str, deadline: Instant) -> cli::Result<Self> {
        let mut stored_names = ctr(&["list", "--quiet"], deadline)?;
        if find_image(&stored_names, image).is_none() {
            cri::ensure_image(image, deadline)
                .map_err(|error| Error::unavailable(format!("pulling {image}"), error.to_string()))?;
            stored_names = ctr(&["list", "--quiet"], deadline)?;
        }

        let mounted = Self { name: image.to_owned(), mount_point: mount_point.to_owned() };
        // A killed run leaves its mount behind.
        mounted.unmount();
        fs::create_dir_all(mount_point).context(format!("creating {mount_point}"))?;
        ctr(&["mount", find_image(&stored_names, image).unwrap_or(image), mount_point], deadline)?;
        Ok(mounted)
    }

    /// Returns the first of these programs that the image has.
    pub(crate) fn program(&self, names: &[&str]) -> cli::Result<PathBuf> {
        let mut paths = names.iter().flat_map(|name| {
            ["usr/local/bin", "usr/bin"]
                .map(|directory| Path::new(&self.mount_point).join(directory).join(name))
        });
        let missing =
            || Error::invalid(format!("looking for {}", names[0]), format!("{} has none", self.name));
        paths.find(|path| path.is_file()).ok_or_else(missing)
    }

    fn unmount(&self) {
        if Path::new(&self.mount_point).exists() {
            let _ = ctr(&["unmount", "--rm", &self.mount_point], Instant::now() + UNMOUNT_TIMEOUT);
            let _ = fs::remove_dir(&self.mount_point);
        }
    }
}

impl Drop for MountedImage {
    fn drop(&mut self) {
        self.unmount();
    }
}

/// Returns containerd's name for a manifest's image. It adds the default registry, and drops a tag beside a digest.
fn find_image<'a>(stored_names: &'a str, image: &str) -> Option<&'a str> {
    let suffix = image.find('@').map_or_else(|| format!("/{image}"), |at| image[at..].to_owned());
    stored_names
        .lines()
        .find(|name| *name == image)
        .or_else(|| stored_names.lines().find(|name| name.ends_with(&suffix)))
}

fn ctr(args: &[&str], deadline: Instant) -> cli::Result<String> {
    let args: Vec<_> = ["--namespace", "k8s.io", "images"].iter().chain(args).map(OsString::from).collect();
    run_program(Path::new("ctr"), &args, deadline)
}

pub(crate) fn run_program(program: &Path, args: &[OsString], deadline: Instant) -> cli::Result<String> {
    let context = format!("running {}", program.display());
    let options = RunOptions::with_timeout(deadline.saturating_duration_since(Instant::now()));
    let output = process::run(Command::new(program).args(args), &options).context(&context)?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    let mut lines = stderr.lines().filter(|line| !line.trim().is_empty());
    let reason = lines.clone().find(|line| line.starts_with("Error")).or_else(|| lines.next_back());
    match output.exit {
        ProcessExit::Code(0) => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        ProcessExit::TimedOut => Err(Error::unavailable(context, "the time limit is reached")),
        _ => Err(Error::unavailable(context, reason.unwrap_or("it failed without a message"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_an_image_under_the_name_that_containerd_stores() {
        let stored = "hub.test/site/etcd:3.6.5-0\nmirror.test/etcd:3.6.5-0\nmirror.test/etcd@sha256:ab\n";
        assert_eq!(find_image(stored, "mirror.test/etcd:3.6.5-0"), Some("mirror.test/etcd:3.6.5-0"));
        assert_eq!(find_image(stored, "site/etcd:3.6.5-0"), Some("hub.test/site/etcd:3.6.5-0"));
        assert_eq!(
            find_image(stored, "mirror.test/etcd:3.6.6-0@sha256:ab"),
            Some("mirror.test/etcd@sha256:ab")
        );
        assert_eq!(find_image(stored, "mirror.test/etcd:3.5.21-0"), None);
    }
}
