//! firewalld: elements of its zone files, which it reads again when told to.

use std::collections::BTreeMap;
use std::ops::Range;

use cidr::{Cidr, Family};
use file_transaction::DesiredEntry;

use super::ports::{Proto, Rule};
use crate::{Machine, Result, Want};
use file_transaction::InspectionReport;

const CONF: &str = "/etc/firewalld/firewalld.conf";
const EMPTY: &str = "<?xml version=\"1.0\" encoding=\"utf-8\"?>\n<zone>\n</zone>\n";
/// firewalld drops comments when it rewrites a zone, so the elements that node-prep owns are listed here.
const ADDED: &str = "/etc/bareplane/node.firewalld";
const ADDED_HEADER: &str = "# By node-prep: its elements in firewalld's zones. It removes no others.\n";

/// XML elements by zone.
type Elements = BTreeMap<String, Vec<String>>;

pub(super) fn look(
    machine: &Machine,
    want: &Want,
    rules: &[Rule],
    pods: &[Cidr],
    report: &mut InspectionReport,
) -> Result<()> {
    let elements: Vec<String> = rules.iter().flat_map(elements).collect();
    let zones = taking(machine, want, report)?;
    let mut wanted: Elements = zones.iter().map(|zone| (zone.clone(), elements.clone())).collect();
    // What pods send is let in, and on to other pods, as from a trusted network.
    let sources = pods.iter().map(|cidr| format!("<source address=\"{cidr}\"/>"));
    wanted.entry("trusted".to_owned()).or_default().extend(sources);
    let mut added = read_added(machine)?;
    for zone in added.keys() {
        wanted.entry(zone.clone()).or_default();
    }
    let mut done = true;
    for (zone, elements) in &wanted {
        done &= converge(machine, zone, elements, added.entry(zone.clone()).or_default(), report)?;
    }
    let lines = added.iter().flat_map(|(zone, all)| all.iter().map(move |one| format!("{zone} {one}\n")));
    let lines: String = lines.collect();
    if !lines.is_empty() || machine.exists(ADDED) {
        report.desired.push(DesiredEntry::file(ADDED, format!("{ADDED_HEADER}{lines}"), 0o644));
    }
    let file = zones.last().map(|zone| zone_file(zone)).unwrap_or_default();
    super::opened(report, done, &format!("firewalld, zone {}", zones.join(", ")), &file, rules);
    Ok(())
}

fn zone_file(zone: &str) -> String {
    format!("/etc/firewalld/zones/{zone}.xml")
}

fn read_added(machine: &Machine) -> Result<Elements> {
    let mut added = Elements::new();
    let text = machine.text(ADDED)?.unwrap_or_default();
    let lines = text.lines().filter_map(|line| line.split_once(' '));
    for (zone, element) in lines.filter(|(_, element)| element.starts_with('<')) {
        added.entry(zone.to_owned()).or_default().push(element.to_owned());
    }
    Ok(added)
}

/// The zones that take what comes to this host: that of its interface, and those that have a
/// network of the nodes as a source, which firewalld asks first.
fn taking(machine: &Machine, want: &Want, report: &mut InspectionReport) -> Result<Vec<String>> {
    let mut zones = Vec::new();
    for (name, text) in files(machine)? {
        let own = without_rules(&bare(&text));
        let sources = own.split("<source").skip(1).filter_map(|source| source.split('>').next());
        let takes = |source: &str| {
            let address = source.split("address=\"").nth(1).and_then(|rest| rest.split('"').next());
            let address = address.and_then(|address| address.parse::<Cidr>().ok());
            address.is_some_and(|of| want.platform.network.node_cidrs.iter().any(|nodes| of.overlaps(nodes)))
        };
        // Where everything is let in, nothing has to be opened.
        if own.contains("target=\"ACCEPT\"") {
            continue;
        }
        if sources.clone().any(takes) {
            zones.push(name);
        } else if sources.clone().any(|source| source.contains("ipset=") || source.contains("mac=")) {
            let why =
                format!("zone {name} matches sources by ipset or hardware address; nodes may be among them");
            report.warn("firewall-zone", why).fix("if so, open the same ports there");
        }
    }
    let interface = of_interface(machine, want)?;
    if !zones.contains(&interface) {
        zones.push(interface);
    }
    Ok(zones)
}

/// The administrator's zones, by name.
fn files(machine: &Machine) -> Result<Vec<(String, String)>> {
    let mut all = Vec::new();
    for file in machine.list("/etc/firewalld/zones") {
        if let Some(name) = file.strip_suffix(".xml") {
            let text = machine.text(&format!("/etc/firewalld/zones/{file}"))?.unwrap_or_default();
            all.push((name.to_owned(), text));
        }
    }
    Ok(all)
}

/// The zone of the host's interface: NetworkManager's word goes first, then the zone that names
/// it, then the default.
fn of_interface(machine: &Machine, want: &Want) -> Result<String> {
    if let Some(interface) = &want.host.interface {
        if let Some(zone) = of_connection(machine, interface)? {
            return Ok(zone);
        }
        let element = bare(&format!("<interface name=\"{interface}\"/>"));
        if let Some((name, _)) = files(machine)?.into_iter().find(|(_, text)| bare(text).contains(&element)) {
            return Ok(name);
        }
    }
    let text = machine.text(CONF)?.unwrap_or_default();
    let zone = text.lines().filter_map(|line| line.trim().strip_prefix("DefaultZone=")).next_back();
    Ok(zone.map_or("public", str::trim).to_owned())
}

/// The zone NetworkManager puts an interface into: in its connections, or in the older files of
/// the RHEL family.
fn of_connection(machine: &Machine, interface: &str) -> Result<Option<String>> {
    const DIRECTORIES: [&str; 3] = [
        "/etc/NetworkManager/system-connections",
        "/run/NetworkManager/system-connections",
        "/usr/lib/NetworkManager/system-connections",
    ];
    let value = |text: &str, name: &str| {
        let lines = text.lines().filter_map(|line| line.trim().split_once('='));
        let mut found =
            lines.filter(|(key, _)| key.trim() == name).map(|(_, of)| of.trim().trim_matches('"').to_owned());
        found.next().filter(|text| !text.is_empty())
    };
    for directory in DIRECTORIES {
        for file in machine.list(directory) {
            let text = machine.text(&format!("{directory}/{file}"))?.unwrap_or_default();
            let names = ["interface-name", "id"].iter().find_map(|name| value(&text, name));
            if names.as_deref() == Some(interface)
                && let Some(zone) = value(&text, "zone")
            {
                return Ok(Some(zone));
            }
        }
    }
    let text =
        machine.text(&format!("/etc/sysconfig/network-scripts/ifcfg-{interface}"))?.unwrap_or_default();
    Ok(value(&text, "ZONE"))
}

/// Adds the missing elements to a zone, and removes those that node-prep added earlier and no longer
/// needs. Updates `added`, and returns whether the zone needs no change.
fn converge(
    machine: &Machine,
    zone: &str,
    elements: &[String],
    added: &mut Vec<String>,
    report: &mut InspectionReport,
) -> Result<bool> {
    let own = zone_file(zone);
    let current = match machine.text(&own)? {
        Some(text) => text,
        None => {
            machine.text(&format!("/usr/lib/firewalld/zones/{zone}.xml"))?.unwrap_or_else(|| EMPTY.to_owned())
        }
    };
    let mut text = current.clone();
    for element in added.iter().filter(|element| !elements.contains(element)) {
        if let Some(found) = find(&text, element) {
            let start = text[..found.start].trim_end().len();
            text.replace_range(start..found.end, "");
        }
    }
    added.retain(|element| elements.contains(element));
    for element in elements {
        if has(&text, element) {
            continue;
        }
        let Some(end) = text.rfind("</zone>") else {
            report.fail("firewall", "the zone's file does not end with </zone>").file(&own);
            return Ok(false);
        };
        text.insert_str(end, &format!("  {element}\n"));
        if !added.contains(element) {
            added.push(element.clone());
        }
    }
    if text == current {
        return Ok(true);
    }
    let wanted =
        if machine.exists(&own) { machine.edited(&own, text) } else { DesiredEntry::file(&own, text, 0o600) };
    report.desired.push(wanted);
    Ok(false)
}

fn has(zone: &str, element: &str) -> bool {
    find(zone, element).is_some()
}

/// Returns the bytes of an element, however it is indented. What is inside a rich rule holds for that
/// rule alone, and a comment holds for nothing.
fn find(zone: &str, element: &str) -> Option<Range<usize>> {
    let visible = zone.char_indices().filter(|(_, character)| !character.is_whitespace());
    let offsets: Vec<usize> = visible.flat_map(|(at, character)| at..at + character.len_utf8()).collect();
    let (zone, element) = (bare(zone), bare(element));
    let is_inside = |at: usize, open: &str, close: &str| zone[..at].rfind(open) > zone[..at].rfind(close);
    let mut found = zone.match_indices(&element).map(|(at, _)| at);
    let start = found.find(|at| !is_inside(*at, "<rule", "</rule>") && !is_inside(*at, "<!--", "-->"))?;
    Some(offsets[start]..offsets[start + element.len() - 1] + 1)
}

/// A zone (without blanks) without its rich rules.
fn without_rules(zone: &str) -> String {
    let own = zone.split("<rule").enumerate().map(|(number, part)| match part.split_once("</rule>") {
        Some((_, behind)) if number > 0 => behind,
        _ => part,
    });
    own.collect()
}

/// XML without the blanks between and within its elements: firewalld writes its
/// files anew whenever somebody uses `firewall-cmd --permanent`.
fn bare(xml: &str) -> String {
    xml.split_whitespace().collect()
}

/// The elements of a rule: a plain port, or a rich rule for each source.
fn elements(rule: &Rule) -> Vec<String> {
    let what = match (rule.proto, rule.range("-")) {
        (Proto::Other(_, name), _) => format!("<protocol value=\"{name}\"/>"),
        (proto, range) => {
            format!("<port port=\"{}\" protocol=\"{}\"/>", range.unwrap_or_default(), proto.name())
        }
    };
    if rule.from.is_empty() {
        return vec![what];
    }
    let rich = |cidr: &Cidr| {
        let family = if cidr.family() == Family::V4 { "ipv4" } else { "ipv6" };
        format!("<rule family=\"{family}\"><source address=\"{cidr}\"/>{what}<accept/></rule>")
    };
    rule.from.iter().map(rich).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::Options;

    const EXAMPLE: &str = include_str!("../../../../../tests/fixtures/examples/platform.yaml");

    /// The zones that take what comes to w1 in a tree of these files.
    fn zones(files: &[(&str, &str)]) -> Vec<String> {
        let tree = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = tree.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let text = EXAMPLE.replace("{name: w1,", "{name: w1, interface: ens3,");
        let platform = platform::parse(&text).unwrap();
        let want =
            Want { platform: &platform, host: platform.host("w1").unwrap(), options: Options::default() };
        taking(&Machine::tree(tree.path()), &want, &mut InspectionReport::new("t", "w1")).unwrap()
    }

    #[test]
    fn a_zone_takes_traffic_by_its_sources_and_by_the_interface() {
        let home = |inside: &str| ("etc/firewalld/zones/home.xml", format!("<zone>\n{inside}\n</zone>"));
        let (path, source) = home("<source address=\"10.77.0.0/16\"/>");
        assert_eq!(zones(&[(path, &source)]), ["home", "public"]);
        let (path, rule) = home("<rule><source address=\"10.77.0.0/16\"/><accept/></rule>");
        assert_eq!(zones(&[(path, &rule)]), ["public"], "a rule's source is a condition");
        let (path, interface) = home("<interface name=\"ens3\"/>");
        assert_eq!(zones(&[(path, &interface)]), ["home"]);
        let connection = "[connection]\ninterface-name=ens3\nzone=work\n";
        let connection = ("etc/NetworkManager/system-connections/a.nmconnection", connection);
        assert_eq!(zones(&[(path, &interface), connection]), ["work"], "NetworkManager's word goes first");
    }

    #[test]
    fn a_port_that_is_open_to_some_is_not_open_to_all() {
        let ssh = "<port port=\"22\" protocol=\"tcp\"/>";
        let some = format!("<rule family=\"ipv4\">\n<source address=\"10.0.0.0/8\"/>{ssh}<accept/></rule>");
        let zone = |inside: &str| format!("<zone>\n  <short>Public</short>\n  {inside}\n</zone>\n");
        assert!(!has(&zone(&some), ssh) && has(&zone(&some), &some));
        assert!(has(&zone(&format!("{some}\n  {ssh}")), ssh) && has(&zone(&format!("{ssh}{some}")), ssh));
    }

    #[test]
    fn an_element_is_found_as_firewalld_indents_it_but_not_in_a_comment() {
        let rule = "<rule family=\"ipv4\"><source address=\"10.0.0.0/8\"/><accept/></rule>";
        let indented =
            "<rule family=\"ipv4\">\n    <source address=\"10.0.0.0/8\"/>\n    <accept/>\n  </rule>";
        let zone = format!("<zone>\n  <short>Büro</short>\n  <!-- {rule} -->\n  {indented}\n</zone>\n");
        assert_eq!(find(&zone, rule).map(|found| &zone[found]), Some(indented));
        assert!(!has(&zone.replace(indented, ""), rule));
    }
}
