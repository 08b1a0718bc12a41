//! The installation of hosts: the image, and each machine's disks and links.

use std::net::IpAddr;

use serde::Serialize;

use crate::changes::classes;

/// The operating system that host-image builds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct HostImage {
    /// The path of the public keys that may log in as `defaults.ssh.user`.
    pub authorized_keys: String,
    /// The default routers, one or more for each network of the hosts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gateways: Vec<IpAddr>,
    /// The name servers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dns: Vec<IpAddr>,
    /// The time servers; empty for Debian's.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ntp: Vec<String>,
    /// The URL of a mirror of Debian; absent for Debian's own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mirror: Option<String>,
    /// The URL of a mirror of its security updates; absent for Debian's own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub security_mirror: Option<String>,
    /// Further packages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub packages: Vec<String>,
    /// The directory for the hosts' ISO files; absent for the one beside the document.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub directory: Option<String>,
    /// The URL at which the BMCs reach that directory; absent if the files are attached by hand.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
}

classes!(HostImage { AtOnce: authorized_keys, gateways, dns, ntp, mirror, security_mirror, packages, directory, url; });

/// The disks and links of a machine that host-install sets up.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Install {
    /// The serial number or WWN of the system's disk, or of the two disks of a mirror.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disks: Vec<String>,
    /// The permanent MAC address of the interface, or of each link of the bond.
    pub macs: Vec<String>,
    /// The mode of a bond, `802.3ad` or `active-backup`; absent for none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bond: Option<String>,
    /// The VLAN of the host's addresses; absent if they are untagged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vlan: Option<u16>,
}

classes!(Install { AtOnce: disks, macs, bond, vlan; });

/// What the image has beside Debian's essential packages.
pub const IMAGE_PACKAGES: &str = "linux-image-amd64 initramfs-tools busybox zstd systemd-sysv systemd-timesyncd udev dbus kmod procps \
    openssh-server sudo apparmor distro-info-data ca-certificates curl iproute2 nftables mdadm fdisk dosfstools e2fsprogs squashfs-tools \
    efibootmgr shim-signed grub-efi-amd64 grub-efi-amd64-signed intel-microcode amd64-microcode \
    firmware-bnx2 firmware-bnx2x firmware-intel-misc firmware-qlogic firmware-realtek";

/// The UUID of a machine's firmware.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct MachineUuid(pub u128);

impl MachineUuid {
    /// Parses a UUID. Returns `None` for one of the placeholders that many machines share.
    pub fn parse(text: &str) -> Option<Self> {
        const PLACEHOLDERS: [u128; 2] =
            [0x0300_0200_0400_0500_0006_0007_0008_0009, 0x1234_5678_1234_5678_90ab_cdde_efaa_bbcc];
        let has_shape = text.split('-').map(str::len).eq([8, 4, 4, 4, 12]) && !text.contains('+');
        let uuid = Self(u128::from_str_radix(&text.replace('-', ""), 16).ok().filter(|_| has_shape)?);
        let bytes = uuid.0.to_be_bytes();
        let is_placeholder = bytes.iter().all(|byte| *byte == bytes[0])
            || PLACEHOLDERS.iter().any(|known| uuid.is_same(Self(*known)));
        if is_placeholder { None } else { Some(uuid) }
    }

    /// Returns it with the first three fields in the other byte order, on which versions of SMBIOS differ.
    #[must_use]
    pub fn swapped(self) -> Self {
        let mut bytes = self.0.to_be_bytes();
        for field in [0..4, 4..6, 6..8] {
            bytes[field].reverse();
        }
        Self(u128::from_be_bytes(bytes))
    }

    /// Whether both name one machine, in any byte order of SMBIOS or IPMI.
    pub fn is_same(self, other: Self) -> bool {
        self.byte_orders().contains(&other)
    }

    /// Returns each UUID that names the same machine. IPMI reverses all bytes, and either side may be swapped.
    pub(crate) fn byte_orders(self) -> [Self; 6] {
        let swapped = self.swapped();
        let [reversed, swapped_reversed] = [self, swapped].map(|uuid| Self(uuid.0.swap_bytes()));
        [self, swapped, reversed, swapped_reversed, reversed.swapped(), swapped_reversed.swapped()]
    }
}

impl std::fmt::Display for MachineUuid {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let hex = format!("{:032x}", self.0);
        write!(f, "{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
    }
}

impl crate::Host {
    /// Whether the document pins this UUID for the host.
    pub fn has_uuid(&self, reported: &str) -> bool {
        let pinned = self.uuid.as_deref().and_then(MachineUuid::parse);
        pinned
            .zip(MachineUuid::parse(reported.trim()))
            .is_some_and(|(pinned, reported)| pinned.is_same(reported))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_uuid_is_the_same_in_each_byte_order_and_a_placeholder_is_none() {
        let is_same = |text| {
            MachineUuid::parse("00112233-4455-6677-8899-aabbccddeeff")
                .unwrap()
                .is_same(MachineUuid::parse(text).unwrap())
        };
        assert!(
            is_same("33221100-5544-7766-8899-AABBCCDDEEFF")
                && is_same("ffeeddcc-bbaa-9988-7766-554433221100")
        );

        assert!(!is_same("00112233-4455-6677-8899-aabbccddeefe"));
        let placeholders = [
            "00000000-0000-0000-0000-000000000000",
            "FFFFFFFF-FFFF-FFFF-FFFF-FFFFFFFFFFFF",
            "00020003-0004-0005-0006-000700080009",
            "Not Settable",
        ];
        assert_eq!(placeholders.map(MachineUuid::parse), [None; 4]);
    }
}
