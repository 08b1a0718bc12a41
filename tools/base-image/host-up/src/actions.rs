//! Decides what a host needs. It touches no machine and no file, and is the same for a plan and an apply.

/// One thing to do for a host. An action that fails ends its list.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Has the BMC boot the image, also if the server is on and `may_reboot` is set.
    BootImage { url: String, may_reboot: bool },
    /// Asks the user to attach the image, and to boot from it.
    AskToAttachImage { path: String },
    /// Waits until the live system accepts the login.
    AwaitLiveSystem,
    /// Has the BMC eject the image.
    EjectImage { url: String },
    /// Runs host-install, which leaves an installed system alone.
    Install { disks_to_erase: Vec<String>, is_live: bool },
    /// Deletes the file of the image.
    RemoveImage { path: String },
}

/// The facts from which the actions of a host follow.
pub(crate) struct HostFacts<'a> {
    pub(crate) name: &'a str,
    /// The URL of the directory of images; `None` if there is none, or the host's BMC has no virtual media.
    pub(crate) media_url: Option<&'a str>,
    /// The file of the host's image; empty if none has been built.
    pub(crate) image_path: String,
    /// The URL of that file.
    pub(crate) image_url: Option<String>,
    /// Whether `--reboot` names the host.
    pub(crate) may_reboot: bool,
    /// The host's disks that `--erase` names.
    pub(crate) disks_to_erase: Vec<String>,
}

/// Returns the actions that start the live system of a host.
pub(crate) fn to_boot(host: HostFacts) -> Vec<Action> {
    let start = match host.media_url {
        Some(media_url) => {
            // A plan builds no image.
            let url = host.image_url.unwrap_or_else(|| format!("{media_url}/{}.iso", host.name));
            Action::BootImage { url, may_reboot: host.may_reboot }
        }
        None => Action::AskToAttachImage { path: host.image_path },
    };
    vec![start, Action::AwaitLiveSystem]
}

/// Returns the actions that install a host, or finish its installation. `is_live` is whether its live system runs.
pub(crate) fn to_install(host: HostFacts, is_live: bool) -> Vec<Action> {
    let mut actions = Vec::new();

    // The live system runs from memory. With the image still there, the machine could boot it again.
    if is_live
        && host.media_url.is_some()
        && let Some(url) = host.image_url
    {
        actions.push(Action::EjectImage { url });
    }

    actions.push(Action::Install { disks_to_erase: host.disks_to_erase, is_live });
    if !host.image_path.is_empty() {
        actions.push(Action::RemoveImage { path: host.image_path });
    }
    actions
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATH: &str = "/srv/w1.iso";
    const URL: &str = "http://files.lan/built/w1.iso";

    fn host_with_image() -> HostFacts<'static> {
        HostFacts {
            name: "w1",
            media_url: Some("http://files.lan"),
            image_path: PATH.into(),
            image_url: Some(URL.into()),
            may_reboot: false,
            disks_to_erase: Vec::new(),
        }
    }

    fn host_without_image() -> HostFacts<'static> {
        HostFacts { image_path: String::new(), image_url: None, ..host_with_image() }
    }

    #[test]
    fn the_bmc_boots_the_image_that_was_built() {
        let host = HostFacts { may_reboot: true, ..host_with_image() };
        let boot = Action::BootImage { url: URL.into(), may_reboot: true };
        assert_eq!(to_boot(host), [boot, Action::AwaitLiveSystem]);
    }

    #[test]
    fn an_image_that_is_not_built_has_its_future_url() {
        let boot = Action::BootImage { url: "http://files.lan/w1.iso".into(), may_reboot: false };
        assert_eq!(to_boot(host_without_image()), [boot, Action::AwaitLiveSystem]);
    }

    #[test]
    fn without_virtual_media_the_user_attaches_the_image_and_nothing_is_ejected() {
        let host = || HostFacts { media_url: None, ..host_with_image() };
        let attach = Action::AskToAttachImage { path: PATH.into() };
        assert_eq!(to_boot(host()), [attach, Action::AwaitLiveSystem]);

        let install = Action::Install { disks_to_erase: Vec::new(), is_live: true };
        assert_eq!(to_install(host(), true), [install, Action::RemoveImage { path: PATH.into() }]);
    }

    #[test]
    fn the_image_is_ejected_before_the_installation_and_removed_after_it() {
        let host = HostFacts { disks_to_erase: vec!["S3Z9".into()], ..host_with_image() };
        let expected = [
            Action::EjectImage { url: URL.into() },
            Action::Install { disks_to_erase: vec!["S3Z9".into()], is_live: true },
            Action::RemoveImage { path: PATH.into() },
        ];
        assert_eq!(to_install(host, true), expected);
    }

    #[test]
    fn an_installed_host_needs_no_bmc() {
        let install = || Action::Install { disks_to_erase: Vec::new(), is_live: false };
        let remove = Action::RemoveImage { path: PATH.into() };
        assert_eq!(to_install(host_with_image(), false), [install(), remove]);
        assert_eq!(to_install(host_without_image(), false), [install()]);
    }
}
