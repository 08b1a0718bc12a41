//! Profiles that are embedded in the binary.

use cli::{Error, Result};

use crate::profile::Profile;

macro_rules! profiles {
    ($($name:literal)*) => { &[$(($name, include_str!(concat!("../profiles/", $name, ".yaml")))),*] };
}

const PROFILES: &[(&str, &str)] = profiles!("host" "ucd" "interfaces" "entity" "entity-sensor" "cisco-sensor" "ups" "apc-ups" "eaton-ups"
        "apc-pdu" "apc-pdu-old" "eaton-pdu" "raritan" "sentry3" "sentry4" "hpe" "dell" "lenovo" "lenovo-imm" "supermicro");

pub(crate) fn profile_yaml(name: &str) -> Result<&'static str> {
    PROFILES.iter().find(|(candidate, _)| *candidate == name).map(|(_, text)| *text).ok_or_else(|| {
        let names: Vec<_> = PROFILES.iter().map(|(name, _)| *name).collect();
        let hint =
            format!("there are {}; a path to your own file must contain a `.` or a `/`", names.join(", "));
        Error::invalid("reading arguments", format!("no bundled profile named `{name}`")).hint(hint)
    })
}

pub(crate) fn parse_all_profiles() -> Result<Vec<Profile>> {
    PROFILES.iter().map(|(name, text)| Profile::parse(name, text)).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn all_bundled_profiles_parse() {
        for profile in super::parse_all_profiles().unwrap() {
            assert!(!profile.groups.is_empty(), "{}", profile.name);
        }
    }
}
