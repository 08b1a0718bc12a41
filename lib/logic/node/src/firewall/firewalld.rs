//! Opens ports in firewalld by editing its zone files, which take effect at a reload.

use std::collections::BTreeMap;
use std::ops::Range;

use file_transaction::DesiredEntry;
use values::cidr::{Cidr, Family};

use super::ports::{Protocol, Rule};
use crate::{Machine, Requirements, Result};
use file_transaction::InspectionReport;

const CONFIG_PATH: &str = "/etc/firewalld/firewalld.conf";
const EMPTY_ZONE: &str = "<?xml version=\"1.0\" encoding=\"utf-8\"?>\n<zone>\n</zone>\n";
/// firewalld drops comments when it rewrites a zone, so the elements that node-prep owns are listed here.
const MANAGED_ELEMENTS_PATH: &str = "/etc/bareplane/node.firewalld";
const MANAGED_ELEMENTS_HEADER: &str =
    "# By node-prep: its elements in firewalld's zones. It removes no others.\n";

type ElementsByZone = BTreeMap<String, Vec<String>>;

pub(super) fn check(
    machine: &Machine,
    requirements: &Requirements,
    rules: &[Rule],
    pod_cidrs: &[Cidr],
    report: &mut InspectionReport,
) -> Result<()> {
    let elements: Vec<String> = rules.iter().flat_map(rule_elements).collect();
    let zones = inbound_zones(machine, requirements, report)?;
    let mut desired_elements: ElementsByZone =
        zones.iter().map(|zone| (zone.clone(), elements.clone())).collect();

    // The trusted zone accepts traffic from pods, and forwards it to other pods.
    let sources = pod_cidrs.iter().map(|cidr| format!("<source address=\"{cidr}\"/>"));
    desired_elements.entry("trusted".to_owned()).or_default().extend(sources);
    let mut managed_elements = read_managed_elements(machine)?;
    for zone in managed_elements.keys() {
        desired_elements.entry(zone.clone()).or_default();
    }

    let mut is_up_to_date = true;
    for (zone, elements) in &desired_elements {
        is_up_to_date &= reconcile_zone(
            machine,
            zone,
            elements,
            managed_elements.entry(zone.clone()).or_default(),
            report,
        )?;
    }

    let lines = managed_elements
        .iter()
        .flat_map(|(zone, elements)| elements.iter().map(move |element| format!("{zone} {element}\n")));
    let lines: String = lines.collect();
    if !lines.is_empty() || machine.exists(MANAGED_ELEMENTS_PATH) {
        report.desired_entries.push(DesiredEntry::file(
            MANAGED_ELEMENTS_PATH,
            format!("{MANAGED_ELEMENTS_HEADER}{lines}"),
            0o644,
        ));
    }

    let file = zones.last().map_or_default(|zone| zone_file(zone));
    super::report_open_ports(
        report,
        is_up_to_date,
        &format!("firewalld, zone {}", zones.join(", ")),
        &file,
        rules,
    );
    Ok(())
}

fn zone_file(zone: &str) -> String {
    format!("/etc/firewalld/zones/{zone}.xml")
}

fn read_managed_elements(machine: &Machine) -> Result<ElementsByZone> {
    let mut managed_elements = ElementsByZone::new();
    let state_text = machine.read_text(MANAGED_ELEMENTS_PATH)?.unwrap_or_default();
    let lines = state_text.lines().filter_map(|line| line.split_once(' '));
    for (zone, element) in lines.filter(|(_, element)| element.starts_with('<')) {
        managed_elements.entry(zone.to_owned()).or_default().push(element.to_owned());
    }
    Ok(managed_elements)
}

/// Returns the zones that handle this host's inbound traffic: the zone of its interface, and those with a
/// node network as a source, which firewalld matches first.
fn inbound_zones(
    machine: &Machine,
    requirements: &Requirements,
    report: &mut InspectionReport,
) -> Result<Vec<String>> {
    let mut zones = Vec::new();
    for (name, zone_text) in read_zone_files(machine)? {
        let zone_xml = strip_rich_rules(&strip_whitespace(&zone_text));
        let sources = zone_xml.split("<source").skip(1).filter_map(|source| source.split('>').next());
        let matches_nodes = |source: &str| {
            let address = source.split("address=\"").nth(1).and_then(|rest| rest.split('"').next());
            let address = address.and_then(|address| address.parse::<Cidr>().ok());
            address.is_some_and(|cidr| {
                requirements.platform.network.node_cidrs.iter().any(|nodes| cidr.overlaps(nodes))
            })
        };

        // A zone that accepts everything needs no open ports.
        if zone_xml.contains("target=\"ACCEPT\"") {
            continue;
        }
        if sources.clone().any(matches_nodes) {
            zones.push(name);
        } else if sources.clone().any(|source| source.contains("ipset=") || source.contains("mac=")) {
            let message =
                format!("zone {name} matches sources by ipset or hardware address; nodes may be among them");
            report.warn("firewall-zone", message).fix("if so, open the same ports there");
        }
    }

    let zone = interface_zone(machine, requirements)?;
    if !zones.contains(&zone) {
        zones.push(zone);
    }
    Ok(zones)
}

/// Reads the administrator's zone files, as pairs of zone name and XML.
fn read_zone_files(machine: &Machine) -> Result<Vec<(String, String)>> {
    let mut zones = Vec::new();
    for file in machine.list_directory("/etc/firewalld/zones") {
        if let Some(name) = file.strip_suffix(".xml") {
            let zone_xml = machine.read_text(&format!("/etc/firewalld/zones/{file}"))?.unwrap_or_default();
            zones.push((name.to_owned(), zone_xml));
        }
    }
    Ok(zones)
}

/// Returns the zone of the host's interface. NetworkManager's setting takes precedence, then a zone that
/// lists the interface, then the default zone.
fn interface_zone(machine: &Machine, requirements: &Requirements) -> Result<String> {
    if let Some(interface) = &requirements.host.interface {
        if let Some(zone) = network_manager_zone(machine, interface)? {
            return Ok(zone);
        }
        let element = strip_whitespace(&format!("<interface name=\"{interface}\"/>"));
        if let Some((name, _)) =
            read_zone_files(machine)?.into_iter().find(|(_, text)| strip_whitespace(text).contains(&element))
        {
            return Ok(name);
        }
    }

    let firewalld_conf = machine.read_text(CONFIG_PATH)?.unwrap_or_default();
    let zone = firewalld_conf.lines().filter_map(|line| line.trim().strip_prefix("DefaultZone=")).next_back();
    Ok(zone.map_or("public", str::trim).to_owned())
}

/// Returns the zone that NetworkManager assigns to an interface, from its connection profiles or the older
/// ifcfg files of the RHEL family.
fn network_manager_zone(machine: &Machine, interface: &str) -> Result<Option<String>> {
    const CONNECTION_DIRECTORIES: [&str; 3] = [
        "/etc/NetworkManager/system-connections",
        "/run/NetworkManager/system-connections",
        "/usr/lib/NetworkManager/system-connections",
    ];

    let setting_value = |text: &str, name: &str| {
        let lines = text.lines().filter_map(|line| line.trim().split_once('='));
        let mut values = lines
            .filter(|(key, _)| key.trim() == name)
            .map(|(_, raw)| raw.trim().trim_matches('"').to_owned());
        values.next().filter(|text| !text.is_empty())
    };
    for directory in CONNECTION_DIRECTORIES {
        for file in machine.list_directory(directory) {
            let profile_text = machine.read_text(&format!("{directory}/{file}"))?.unwrap_or_default();
            let names = ["interface-name", "id"].iter().find_map(|name| setting_value(&profile_text, name));
            if names.as_deref() == Some(interface)
                && let Some(zone) = setting_value(&profile_text, "zone")
            {
                return Ok(Some(zone));
            }
        }
    }

    let ifcfg_text =
        machine.read_text(&format!("/etc/sysconfig/network-scripts/ifcfg-{interface}"))?.unwrap_or_default();
    Ok(setting_value(&ifcfg_text, "ZONE"))
}

/// Adds the missing elements to a zone, and removes those that node-prep added earlier and no longer needs.
/// Updates `managed`, and returns whether the zone needs no change.
fn reconcile_zone(
    machine: &Machine,
    zone: &str,
    elements: &[String],
    managed: &mut Vec<String>,
    report: &mut InspectionReport,
) -> Result<bool> {
    let path = zone_file(zone);
    let current_xml = match machine.read_text(&path)? {
        Some(text) => text,
        None => machine
            .read_text(&format!("/usr/lib/firewalld/zones/{zone}.xml"))?
            .unwrap_or_else(|| EMPTY_ZONE.to_owned()),
    };
    let mut edited_xml = current_xml.clone();

    for element in managed.iter().filter(|element| !elements.contains(element)) {
        if let Some(range) = find_element(&edited_xml, element) {
            let start = edited_xml[..range.start].trim_end().len();
            edited_xml.replace_range(start..range.end, "");
        }
    }

    managed.retain(|element| elements.contains(element));
    for element in elements {
        if has_element(&edited_xml, element) {
            continue;
        }
        let Some(end) = edited_xml.rfind("</zone>") else {
            report.fail("firewall", "the zone's file does not end with </zone>").file(&path);
            return Ok(false);
        };
        edited_xml.insert_str(end, &format!("  {element}\n"));
        if !managed.contains(element) {
            managed.push(element.clone());
        }
    }

    if edited_xml == current_xml {
        return Ok(true);
    }

    let desired_file = if machine.exists(&path) {
        machine.with_content(&path, edited_xml)
    } else {
        DesiredEntry::file(&path, edited_xml, 0o600)
    };
    report.desired_entries.push(desired_file);
    Ok(false)
}

fn has_element(zone: &str, element: &str) -> bool {
    find_element(zone, element).is_some()
}

/// Returns the byte range of an element, ignoring whitespace. Skips matches inside a rich rule, which apply
/// only to that rule, and inside comments.
fn find_element(zone: &str, element: &str) -> Option<Range<usize>> {
    let non_whitespace_chars = zone.char_indices().filter(|(_, character)| !character.is_whitespace());
    let offsets: Vec<usize> =
        non_whitespace_chars.flat_map(|(offset, character)| offset..offset + character.len_utf8()).collect();
    let zone = strip_whitespace(zone);
    let element = strip_whitespace(element);
    let is_inside =
        |offset: usize, open: &str, close: &str| zone[..offset].rfind(open) > zone[..offset].rfind(close);
    let mut matches = zone.match_indices(&element).map(|(offset, _)| offset);
    let start = matches
        .find(|offset| !is_inside(*offset, "<rule", "</rule>") && !is_inside(*offset, "<!--", "-->"))?;
    Some(offsets[start]..offsets[start + element.len() - 1] + 1)
}

/// Removes the rich rules from a zone whose whitespace has been stripped.
fn strip_rich_rules(zone: &str) -> String {
    let remaining_parts =
        zone.split("<rule").enumerate().map(|(number, part)| match part.split_once("</rule>") {
            Some((_, after_rule)) if number > 0 => after_rule,
            _ => part,
        });
    remaining_parts.collect()
}

/// Removes all whitespace from XML, because firewalld reformats its files on every `firewall-cmd
/// --permanent`.
fn strip_whitespace(xml: &str) -> String {
    xml.split_whitespace().collect()
}

/// Returns the XML elements for a rule: a plain port, or a rich rule for each source.
fn rule_elements(rule: &Rule) -> Vec<String> {
    let element = match (rule.protocol, rule.port_range("-")) {
        (Protocol::Other(_, name), _) => format!("<protocol value=\"{name}\"/>"),
        (proto, range) => {
            format!("<port port=\"{}\" protocol=\"{}\"/>", range.unwrap_or_default(), proto.name())
        }
    };
    if rule.source_cidrs.is_empty() {
        return vec![element];
    }

    let rich_rule = |cidr: &Cidr| {
        let family = if cidr.family() == Family::V4 { "ipv4" } else { "ipv6" };
        format!("<rule family=\"{family}\"><source address=\"{cidr}\"/>{element}<accept/></rule>")
    };
    rule.source_cidrs.iter().map(rich_rule).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::Options;

    const EXAMPLE_PLATFORM: &str = include_str!("../../../../../tests/fixtures/examples/platform.yaml");

    /// Returns the inbound zones of w1 in a tree with these files.
    fn zones(files: &[(&str, &str)]) -> Vec<String> {
        let tree = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = tree.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }

        let platform_yaml = EXAMPLE_PLATFORM.replace("{name: w1,", "{name: w1, interface: ens3,");
        let platform = platform::parse(&platform_yaml).unwrap();
        let requirements = Requirements {
            platform: &platform,
            host: platform.host("w1").unwrap(),
            options: Options::default(),
        };
        inbound_zones(&Machine::tree(tree.path()), &requirements, &mut InspectionReport::new("t", "w1"))
            .unwrap()
    }

    #[test]
    fn selects_zones_by_source_and_by_interface() {
        let home = |inside: &str| ("etc/firewalld/zones/home.xml", format!("<zone>\n{inside}\n</zone>"));
        let (path, source) = home("<source address=\"10.77.0.0/16\"/>");
        assert_eq!(zones(&[(path, &source)]), ["home", "public"]);
        let (path, rule) = home("<rule><source address=\"10.77.0.0/16\"/><accept/></rule>");
        assert_eq!(zones(&[(path, &rule)]), ["public"], "a rule's source is a condition");
        let (path, interface) = home("<interface name=\"ens3\"/>");
        assert_eq!(zones(&[(path, &interface)]), ["home"]);
        let connection = "[connection]\ninterface-name=ens3\nzone=work\n";
        let connection = ("etc/NetworkManager/system-connections/a.nmconnection", connection);
        assert_eq!(zones(&[(path, &interface), connection]), ["work"], "NetworkManager takes precedence");
    }

    #[test]
    fn port_in_a_rich_rule_is_not_open_to_all_sources() {
        let ssh = "<port port=\"22\" protocol=\"tcp\"/>";
        let rich_rule =
            format!("<rule family=\"ipv4\">\n<source address=\"10.0.0.0/8\"/>{ssh}<accept/></rule>");
        let zone = |inside: &str| format!("<zone>\n  <short>Public</short>\n  {inside}\n</zone>\n");
        assert!(!has_element(&zone(&rich_rule), ssh) && has_element(&zone(&rich_rule), &rich_rule));
        assert!(
            has_element(&zone(&format!("{rich_rule}\n  {ssh}")), ssh)
                && has_element(&zone(&format!("{ssh}{rich_rule}")), ssh)
        );
    }

    #[test]
    fn finds_an_indented_element_but_not_a_commented_one() {
        let rule = "<rule family=\"ipv4\"><source address=\"10.0.0.0/8\"/><accept/></rule>";
        let indented =
            "<rule family=\"ipv4\">\n    <source address=\"10.0.0.0/8\"/>\n    <accept/>\n  </rule>";
        let zone = format!("<zone>\n  <short>Büro</short>\n  <!-- {rule} -->\n  {indented}\n</zone>\n");
        assert_eq!(find_element(&zone, rule).map(|range| &zone[range]), Some(indented));
        assert!(!has_element(&zone.replace(indented, ""), rule));
    }
}
