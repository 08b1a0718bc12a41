//! Converts encapsulation and autodetection values between the syntaxes of the platform document, Calico's
//! environment variables and the operator.

use platform::Encap;

/// Each encapsulation with its name in the platform document and in the operator's API.
const ENCAPS: [(Encap, &str, &str); 5] = [
    (Encap::None, "none", "None"),
    (Encap::Ipip, "ipip", "IPIP"),
    (Encap::IpipCrossSubnet, "ipip-cross-subnet", "IPIPCrossSubnet"),
    (Encap::Vxlan, "vxlan", "VXLAN"),
    (Encap::VxlanCrossSubnet, "vxlan-cross-subnet", "VXLANCrossSubnet"),
];

/// Returns the name of an encapsulation in the platform document.
pub fn encap_name(encap: Encap) -> &'static str {
    ENCAPS.iter().find(|(candidate, ..)| *candidate == encap).map_or("none", |(_, name, _)| name)
}

/// Parses the name of an encapsulation in the platform document.
///
/// # Errors
/// Fails with a message that lists the valid names.
pub fn parse_encap(name: &str) -> Result<Encap, String> {
    let matching_encap = ENCAPS.iter().find(|(_, candidate, _)| *candidate == name).map(|(encap, ..)| *encap);
    matching_encap
        .ok_or_else(|| format!("`{name}` is not one of: {}", ENCAPS.map(|(_, name, _)| name).join(", ")))
}

pub(crate) fn operator_encap_name(encap: Encap) -> &'static str {
    ENCAPS.iter().find(|(candidate, ..)| *candidate == encap).map_or("None", |(.., name)| name)
}

pub(crate) fn parse_operator_encap(name: &str) -> Option<Encap> {
    ENCAPS.iter().find(|(.., candidate)| *candidate == name).map(|(encap, ..)| *encap)
}

/// The traffic that is encapsulated: the value of `CALICO_IPV4POOL_IPIP` or `CALICO_IPV4POOL_VXLAN`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EncapMode {
    /// No traffic is encapsulated.
    Never,
    /// Only traffic between subnets is encapsulated.
    CrossSubnet,
    /// All traffic between nodes is encapsulated.
    Always,
}

/// Parses the value of an IP-in-IP or VXLAN mode variable; `None` if Calico would refuse to start with it.
pub fn parse_encap_mode(value: &str) -> Option<EncapMode> {
    // These are the spellings that calico/node's createIPPool accepts.
    match value.to_lowercase().as_str() {
        "" | "off" | "never" => Some(EncapMode::Never),
        "crosssubnet" | "cross-subnet" => Some(EncapMode::CrossSubnet),
        "always" => Some(EncapMode::Always),
        _ => None,
    }
}

/// Combines the IP-in-IP and VXLAN modes into an encapsulation; `None` if both are enabled.
pub fn encap_from_modes(ipip: EncapMode, vxlan: EncapMode) -> Option<Encap> {
    match (ipip, vxlan) {
        (EncapMode::Never, EncapMode::Never) => Some(Encap::None),
        (EncapMode::Always, EncapMode::Never) => Some(Encap::Ipip),
        (EncapMode::CrossSubnet, EncapMode::Never) => Some(Encap::IpipCrossSubnet),
        (EncapMode::Never, EncapMode::Always) => Some(Encap::Vxlan),
        (EncapMode::Never, EncapMode::CrossSubnet) => Some(Encap::VxlanCrossSubnet),
        _ => None,
    }
}

/// Returns the values of `CALICO_IPV4POOL_IPIP` and `CALICO_IPV4POOL_VXLAN` for an encapsulation.
pub(crate) fn mode_values(encap: Encap) -> (&'static str, &'static str) {
    match encap {
        Encap::None => ("Never", "Never"),
        Encap::Ipip => ("Always", "Never"),
        Encap::IpipCrossSubnet => ("CrossSubnet", "Never"),
        Encap::Vxlan => ("Never", "Always"),
        Encap::VxlanCrossSubnet => ("Never", "CrossSubnet"),
    }
}

/// Validates a method for detecting a node's address, in the syntax of the platform document and of
/// `IP_AUTODETECTION_METHOD`.
///
/// # Errors
/// Fails with a message that lists the valid methods.
pub fn parse_autodetect_method(method: &str) -> Result<String, String> {
    let is_valid = match method.split_once('=') {
        None => ["first-found", "kubernetes-internal-ip"].contains(&method),
        Some(("cidr", list)) => list.split(',').all(|cidr| cidr.parse::<values::cidr::Cidr>().is_ok()),
        Some((name, argument)) => {
            ["can-reach", "interface", "skip-interface"].contains(&name) && !argument.is_empty()
        }
    };
    if is_valid && !method.contains(char::is_control) {
        return Ok(method.to_owned());
    }

    Err(format!(
        "`{method}` is not one of: first-found, kubernetes-internal-ip, can-reach=HOST, interface=REGEX, skip-interface=REGEX, cidr=NETWORK[,NETWORK]"
    ))
}

/// Formats an autodetection method as the YAML key and value inside `nodeAddressAutodetectionV4`.
pub(crate) fn format_operator_autodetect(method: &str) -> String {
    let quote = yaml::edit::double_quote;
    match method.split_once('=').unwrap_or((method, "")) {
        ("kubernetes-internal-ip", _) => "kubernetes: NodeInternalIP".into(),
        ("can-reach", host) => format!("canReach: {}", quote(host)),
        ("interface", regex) => format!("interface: {}", quote(regex)),
        ("skip-interface", regex) => format!("skipInterface: {}", quote(regex)),
        ("cidr", list) => format!("cidrs: [{}]", list.split(',').map(quote).collect::<Vec<_>>().join(", ")),
        _ => "firstFound: true".into(),
    }
}

/// Converts a `nodeAddressAutodetectionV4` mapping with one key to the syntax of `IP_AUTODETECTION_METHOD`.
pub(crate) fn parse_operator_autodetect(map: &yaml::edit::Node) -> Option<String> {
    let [(key, value)] = map.entries() else { return None };
    let value_text = value.text();
    Some(match key.text()? {
        "firstFound" if value_text == Some("true") => "first-found".into(),
        "kubernetes" if value_text == Some("NodeInternalIP") => "kubernetes-internal-ip".into(),
        "canReach" => format!("can-reach={}", value_text?),
        "interface" => format!("interface={}", value_text?),
        "skipInterface" => format!("skip-interface={}", value_text?),
        "cidrs" => {
            let cidrs: Option<Vec<_>> = value.items().iter().map(yaml::edit::Node::text).collect();
            format!("cidr={}", cidrs?.join(","))
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use yaml::edit::Stream;

    #[test]
    fn autodetection_methods_round_trip_through_the_operator_syntax() {
        for method in [
            "first-found",
            "kubernetes-internal-ip",
            "can-reach=10.0.0.1",
            "interface=^eth\\d+$",
            "skip-interface=br-.*",
            "cidr=10.0.0.0/24,fd00::/64",
        ] {
            assert_eq!(parse_autodetect_method(method).as_deref(), Ok(method));
            let autodetect_yaml = format_operator_autodetect(method);
            assert_eq!(
                parse_operator_autodetect(&Stream::parse(&autodetect_yaml).unwrap().documents[0].root)
                    .as_deref(),
                Some(method),
                "{autodetect_yaml}"
            );
        }

        for method in ["", "first", "interface=", "cidr=10.0.0.1/24", "cidr", "can-reach=\n"] {
            assert!(parse_autodetect_method(method).is_err(), "{method}");
        }
    }

    #[test]
    fn encapsulations_round_trip_through_modes_and_names() {
        for (encap, name, operator) in ENCAPS {
            let (ipip, vxlan) = mode_values(encap);
            assert_eq!(
                encap_from_modes(parse_encap_mode(ipip).unwrap(), parse_encap_mode(vxlan).unwrap()),
                Some(encap)
            );
            assert_eq!((parse_encap(name), parse_operator_encap(operator)), (Ok(encap), Some(encap)));
        }
        assert_eq!(encap_from_modes(EncapMode::Always, EncapMode::CrossSubnet), None);
        assert_eq!(parse_encap_mode("true"), None);
    }
}
