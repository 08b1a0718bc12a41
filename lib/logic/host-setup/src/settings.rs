//! Renders the files in which one host's system differs from another's. The live system proves them before they are installed.

use std::collections::BTreeMap;
use std::fmt::Write;

use fault::Result;
use platform::Host;
use platform::install::{HostImage, Install};

use crate::{Site, network};

/// For the links below the host's own. Otherwise each boot waits for one that is down, or that has no address.
const NOT_AWAITED: &str = "RequiredForOnline=no\n";

/// The content of files, by their paths below the root.
pub type Files = BTreeMap<String, String>;

/// Returns the host's name, network, name servers and time servers.
///
/// # Errors
/// Fails without the section `host_image`.
pub fn render(site: &Site, host: &Host, install: &Install) -> Result<Files> {
    let image = site.image_settings()?;
    let network = &site.platform.network;
    let name = &host.name;
    let mut files = links(&site.platform, image, host, install);
    let full_name = network.domain.as_ref().map_or_default(|domain| format!("{name}.{domain} "));
    let own = host
        .addresses()
        .fold(String::new(), |lines, address| format!("{lines}{address} {full_name}{name}\n"));

    let servers =
        image.dns.iter().fold(String::new(), |lines, server| format!("{lines}nameserver {server}\n"));
    files.insert("etc/hostname".into(), format!("{name}\n"));
    files.insert("etc/hosts".into(), format!("127.0.0.1 localhost\n::1 localhost\n{own}"));
    files.insert("etc/resolv.conf".into(), servers);

    if !image.ntp.is_empty() {
        files.insert(
            "etc/systemd/timesyncd.conf.d/bareplane.conf".into(),
            format!("[Time]\nNTP={}\n", image.ntp.join(" ")),
        );
    }
    Ok(files)
}

/// Returns the SHA-256 of the files. Installed hosts store it, so it leaves out the line that follows from no setting.
pub fn digest(files: &Files) -> String {
    let settings: Files =
        files.iter().map(|(path, text)| (path.clone(), text.replace(NOT_AWAITED, ""))).collect();
    files::sha256_hex(serde_json::json!(settings).to_string().as_bytes())
}

/// Returns the files of systemd-networkd for the links, the bond and the VLAN. The uppermost is the host's `interface`.
fn links(platform: &platform::Platform, image: &HostImage, host: &Host, install: &Install) -> Files {
    const NO_ADDRESS: &str = "LinkLocalAddressing=no\nIPv6AcceptRA=no\n";

    let mut files = Files::new();
    let mtu = platform.network.mtu;
    let mut add = |name: &str, content: String| {
        files.insert(format!("etc/systemd/network/10-bareplane-{name}"), content)
    };
    let section = |selector: &str, link: &str, network: &str| {
        format!("[Match]\n{selector}\n\n[Link]\nMTUBytes={mtu}\n{link}\n[Network]\n{network}")
    };

    let mut selector = format!("PermanentMACAddress={}", install.macs.join(" "));
    let name_of = |default: String| host.interface.clone().unwrap_or(default);
    if let Some(mode) = &install.bond {
        let name = if install.vlan.is_some() { "bond0".to_owned() } else { name_of("bond0".to_owned()) };
        let balancing =
            if mode == "802.3ad" { "LACPTransmitRate=fast\nTransmitHashPolicy=layer3+4\n" } else { "" };
        add("links.network", section(&selector, NOT_AWAITED, &format!("Bond={name}\n")));
        add(
            "bond.netdev",
            format!(
                "[NetDev]\nName={name}\nKind=bond\nMACAddress={}\n\n[Bond]\nMode={mode}\nMIIMonitorSec=100ms\n{balancing}",
                install.macs[0]
            ),
        );
        selector = format!("Name={name}");
    }

    if let Some(id) = install.vlan {
        let name = name_of(format!("vlan{id}"));
        add("trunk.network", section(&selector, NOT_AWAITED, &format!("VLAN={name}\n{NO_ADDRESS}")));
        add("vlan.netdev", format!("[NetDev]\nName={name}\nKind=vlan\n\n[VLAN]\nId={id}\n"));
        selector = format!("Name={name}");
    }
    if let (None, None, Some(name)) = (&install.bond, install.vlan, &host.interface) {
        add("name.link", format!("[Match]\n{selector}\n\n[Link]\nName={name}\n"));
    }

    // networkd would remove the virtual address when it restarts.
    let mut addresses = "IPv6AcceptRA=no\nKeepConfiguration=static\n".to_owned();
    for address in host.addresses() {
        if let Some(network) = platform.network.node_cidrs.iter().find(|network| network.contains(address)) {
            _ = writeln!(addresses, "Address={address}/{}", network.prefix());
        }
        for gateway in network::gateways(platform, image, address) {
            _ = writeln!(addresses, "Gateway={gateway}");
        }
    }

    add("host.network", section(&selector, "", &addresses));
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_uppermost_link_has_the_address_and_the_name_of_the_interface() {
        let text = format!(
            "{}\nhost_image: {{authorized_keys: k, gateways: [10.9.0.1, 10.77.0.1]}}",
            include_str!("../../../../tests/fixtures/examples/platform.yaml")
        );
        let platform = platform::parse(&text).unwrap();
        let host = Host { interface: Some("lan".into()), ..platform.host("w1").unwrap().clone() };

        for (bond, vlan, named_by) in [
            (None, None, "name.link"),
            (Some("802.3ad"), None, "bond.netdev"),
            (None, Some(30), "vlan.netdev"),
            (Some("802.3ad"), Some(30), "vlan.netdev"),
        ] {
            let install = Install {
                macs: vec!["52:54:00:00:00:01".into()],
                bond: bond.map(str::to_owned),
                vlan,
                ..Install::default()
            };
            let files = links(&platform, platform.host_image.as_ref().unwrap(), &host, &install);
            let file = |name: &str| &files[&format!("etc/systemd/network/10-bareplane-{name}")];
            assert!(
                file(named_by).contains("Name=lan\n")
                    && file("host.network").ends_with("Address=10.77.0.31/24\nGateway=10.77.0.1\n")
            );

            assert_eq!(files.values().filter(|content| content.contains("\nAddress=")).count(), 1);

            for (path, content) in files.iter().filter(|(_, content)| content.contains("[Network]")) {
                assert_eq!(content.contains(NOT_AWAITED), !content.contains("\nAddress="), "{path}");
            }
        }
    }

    #[test]
    fn a_bond_that_was_installed_by_an_earlier_release_has_the_same_digest() {
        let with_link = |section: &str| Files::from([("links.network".to_owned(), section.to_owned())]);
        let stored = files::sha256_hex(br#"{"links.network":"[Link]\nMTUBytes=1500\n"}"#);

        assert_eq!(digest(&with_link("[Link]\nMTUBytes=1500\nRequiredForOnline=no\n")), stored);
        assert_ne!(digest(&with_link("[Link]\nMTUBytes=9000\nRequiredForOnline=no\n")), stored);
    }
}
