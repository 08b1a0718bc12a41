//! Finds the directory in which this node has a pod's volume.

use std::fs;
use std::path::{Path, PathBuf};

use cli::{Context, Result};

use crate::claims::objects::{Pod, Volume};

pub(crate) enum Location {
    /// A directory of the node, which stays when the pod goes.
    Directory(PathBuf),
    /// A file system that the kubelet unmounts when the pod goes.
    Mount(PathBuf),
}

impl Location {
    /// Returns `None` unless the volume is there. The kubelet's directory for it is empty until then.
    pub(crate) fn find(pod: &Pod, volume: &Volume) -> Result<Option<Self>> {
        // A `local` volume can also be a device, which the kubelet mounts.
        if let Some(path) = volume.host_path().map(Path::new)
            && path.is_dir()
        {
            return Ok(Some(Self::Directory(
                path.canonicalize().context(format!("reading {}", path.display()))?,
            )));
        }

        let mounts = fs::read("/proc/self/mountinfo").context("reading the mounts")?;
        let found = find_mount(&String::from_utf8_lossy(&mounts), &pod.metadata.uid, &volume.metadata.name);
        Ok(found.map(Self::Mount))
    }

    pub(crate) fn path(&self) -> &Path {
        let (Self::Directory(path) | Self::Mount(path)) = self;
        path
    }
}

/// The kubelet mounts a volume at `pods/UID/volumes/PLUGIN/VOLUME`, and one of a CSI driver at `mount` in that.
fn find_mount(mountinfo: &str, pod_uid: &str, volume: &str) -> Option<PathBuf> {
    let volumes = format!("/pods/{pod_uid}/volumes/");
    let mut mount_points = mountinfo.lines().filter_map(|line| line.split(' ').nth(4));
    let found = mount_points.find(|path| {
        let Some((_, below)) = path.split_once(&volumes) else { return false };
        match below.split('/').collect::<Vec<_>>()[..] {
            // These have the names of the pod's own volumes, which could equal that of a persistent one.
            ["kubernetes.io~secret" | "kubernetes.io~projected" | "kubernetes.io~empty-dir", _] => false,
            [_, name] | ["kubernetes.io~csi", name, "mount"] => name == volume,
            _ => false,
        }
    });
    found.map(PathBuf::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_only_this_pods_mount_of_the_volume() {
        let line = |path: &str| format!("36 35 98:0 / /srv/kubelet/pods/{path} rw - ext4 /dev/sdb rw\n");
        let mountinfo = [
            line("other/volumes/kubernetes.io~csi/pv1/mount"),
            line("uid/volumes/kubernetes.io~secret/pv1"),
            line("uid/volume-subpaths/pv1/db/0"),
            line("uid/volumes/kubernetes.io~csi/pv1/mount"),
            line("uid/volumes/kubernetes.io~nfs/pv2"),
        ]
        .concat();

        let found = |volume| find_mount(&mountinfo, "uid", volume);

        assert_eq!(found("pv1"), Some("/srv/kubelet/pods/uid/volumes/kubernetes.io~csi/pv1/mount".into()));
        assert_eq!(found("pv2"), Some("/srv/kubelet/pods/uid/volumes/kubernetes.io~nfs/pv2".into()));
        assert_eq!(found("pv"), None);
    }
}
