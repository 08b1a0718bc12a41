//! Reads versions from the output of programs and from image names.

pub(crate) use version::SemanticVersion as Version;

/// Returns the major and minor number.
pub(crate) fn series(version: &Version) -> (u64, u64) {
    (version.numbers[0], version.numbers[1])
}

pub(crate) fn minor(version: &Version) -> u64 {
    version.numbers[1]
}

/// Returns the first complete version in output such as `Kubernetes v1.36.3`, without a distribution's suffix
/// such as `~ds1`.
pub(crate) fn find_in(output: &str) -> Option<Version> {
    let words = output.split_whitespace().filter_map(|word| word.split('~').next());
    words.filter_map(|word| word.parse::<Version>().ok()).find(|version| version.precision == 3)
}

/// Returns the version in an image's tag, in which `_` stands for `+`. etcd's revision (`3.6.5-0`) is dropped.
pub(crate) fn from_image(image: &str) -> Option<Version> {
    let (_, tag) = image.split('@').next()?.rsplit('/').next()?.split_once(':')?;
    from_tag(tag)
}

/// As [`from_image`], for the tag alone.
pub(crate) fn from_tag(tag: &str) -> Option<Version> {
    let mut version = find_in(&tag.replace('_', "+"))?;
    if version.prerelease.bytes().all(|byte| byte.is_ascii_digit()) {
        version.prerelease.clear();
    }
    Some(version)
}

/// Returns whether `version` is older than `wanted`, in which the patch number is optional.
pub(crate) fn is_older(version: &Version, wanted: &Version) -> bool {
    version.numbers[..wanted.precision] < wanted.numbers[..wanted.precision]
}

/// Returns whether `version` has all the numbers that `wanted` specifies.
pub(crate) fn matches(version: &Version, wanted: &Version) -> bool {
    version.numbers[..wanted.precision] == wanted.numbers[..wanted.precision]
}

/// Formats a version with as many numbers as it was written with.
pub(crate) fn as_written(version: &Version) -> String {
    let (major, minor) = series(version);
    if version.precision < 3 { format!("{major}.{minor}") } else { version.to_string() }
}

#[cfg(test)]
pub(crate) fn v(text: &str) -> Version {
    text.parse().unwrap()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_version_in_each_programs_output() {
        for (output, expected) in [
            ("Kubernetes v1.34.3\n", "1.34.3"),
            ("Client Version: v1.35.0-rc.1\nKustomize Version: v5.7.1\n", "1.35.0-rc.1"),
            ("containerd github.com/containerd/containerd 1.6.20~ds1 1.6.20~ds1-1+deb12u3", "1.6.20"),
            ("containerd containerd.io v2.2.1 dea7da592f5d1d2b7755e3a161be07f43fad8f75", "2.2.1"),
        ] {
            assert_eq!(find_in(output), Some(v(expected)), "{output}");
        }
        assert_eq!(find_in("error: exit status 1"), None);
    }

    #[test]
    fn reads_tags_behind_a_port_and_before_a_digest() {
        assert_eq!(
            from_image("mirror.test:5000/k8s/kube-apiserver:v1.34.3_site.2@sha256:ab"),
            Some(v("1.34.3"))
        );
        assert_eq!(from_image("mirror.test/etcd:3.5.26-0"), Some(v("3.5.26")));
        assert_eq!(from_image("mirror.test:5000/etcd"), None);
    }

    #[test]
    fn a_wanted_minor_version_accepts_every_patch() {
        assert!(!is_older(&v("2.3.0"), &v("2.3")) && matches(&v("2.3.9"), &v("2.3")));
        assert!(is_older(&v("2.3.0"), &v("2.3.1")) && is_older(&v("2.9.9"), &v("2.10")));
    }
}
