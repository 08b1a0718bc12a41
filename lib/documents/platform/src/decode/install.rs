//! Decodes the image of the hosts, and their disks and links.

use yaml::Field;

use super::services::checked_text;
use crate::install::{HostImage, Install, MachineUuid};
use crate::rules;

pub(super) fn decode_host_image(field: &Field) -> Option<HostImage> {
    let is_package = |name: &str| {
        name.starts_with(|first: char| first.is_ascii_alphanumeric())
            && name
                .bytes()
                .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"+-.".contains(&byte))
    };

    let is_server = |name: &str| rules::is_domain(name) || name.parse::<std::net::IpAddr>().is_ok();
    let mut keys = field.mapping()?;
    let image = HostImage {
        authorized_keys: keys.required("authorized_keys", Field::text).unwrap_or_default(),
        gateways: keys.optional_or("gateways", Vec::new(), |f| f.list(rules::address)),
        dns: keys.optional_or("dns", Vec::new(), |f| f.list(rules::address)),
        ntp: keys.optional_or("ntp", Vec::new(), |f| {
            f.list(|f| checked_text(f, is_server, "a server such as ntp.lan"))
        }),
        mirror: keys.optional("mirror", rules::url),
        security_mirror: keys.optional("security_mirror", rules::url),
        packages: keys.optional_or("packages", Vec::new(), |f| {
            f.list(|f| checked_text(f, is_package, "a package such as smartmontools"))
        }),
        directory: keys.optional("directory", Field::text),
        url: keys.optional("url", rules::url),
    };
    keys.finish();
    Some(image)
}

pub(super) fn decode_uuid(field: &Field) -> Option<String> {
    let expected = "a UUID of this machine alone, such as 4c4c4544-0042-3510-8052-b4c04f333232";
    checked_text(field, |text| MachineUuid::parse(text).is_some(), expected)
}

fn decode_disk(field: &Field) -> Option<String> {
    let is_identifier = |text: &str| {
        !text.is_empty() && !text.starts_with('/') && text.trim() == text && !text.contains(char::is_control)
    };
    checked_text(
        field,
        is_identifier,
        "a serial number or WWN, such as S3Z9NB0K123456; the name of a device can change with each boot",
    )
}

fn decode_mac(field: &Field) -> Option<String> {
    let is_mac = |text: &str| {
        text.split([':', '-'])
            .map(|byte| byte.len() == 2 && byte.bytes().all(|digit| digit.is_ascii_hexdigit()))
            .eq([true; 6])
    };
    checked_text(field, is_mac, "a MAC address such as 52:54:00:12:34:56")
        .map(|mac| mac.to_lowercase().replace('-', ":"))
}

pub(super) fn decode_install(field: &Field) -> Option<Install> {
    let mut keys = field.mapping()?;
    let macs = keys.required("macs", |f| f.list(decode_mac));
    let install = Install {
        disks: keys.optional_or("disks", Vec::new(), |f| f.list(decode_disk)),
        macs: macs.clone().unwrap_or_default(),
        bond: keys
            .optional("bond", |f| f.one_of(&[("802.3ad", "802.3ad"), ("active-backup", "active-backup")]))
            .map(str::to_owned),
        vlan: keys.optional("vlan", |f| f.integer(1..=4094)),
    };

    keys.finish();
    let listed_macs = field.value().to_json()["macs"].as_array().map(Vec::len);
    if install.disks.len() > 2 {
        field.report("expected one disk, or two for a mirror");
    } else if listed_macs == Some(0) {
        field.report("expected at least one address in macs");
    } else if listed_macs > Some(1) && field.value().to_json()["bond"].is_null() {
        field.report_with_hint("several links need a bond", "add bond: 802.3ad, or bond: active-backup");
    }
    macs.map(|_| install)
}
