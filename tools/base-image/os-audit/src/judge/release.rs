//! Whether the release still gets updates.
//!
//! The dates are Debian's package `distro-info-data`, as it is on the system itself or on this
//! machine; a date that was compiled in would be wrong one day. os-release(5) may say one too.

use std::fs;
use std::time::SystemTime;

use hardening::Files;
use records::Status;

use super::Found;
use crate::facts::Facts;

const FOLDER: &str = "/usr/share/distro-info";

pub(super) fn look(facts: &Facts) -> Result<Found, String> {
    let Some(text) = facts.system.text("/etc/os-release")? else {
        return Err("there is no /etc/os-release".to_owned());
    };
    let os = conf::os_release::OsRelease::parse(&text);
    let name = format!("{} {}", os.id, os.version.as_deref().unwrap_or("without a version"));
    let said = text.lines().find_map(|line| line.strip_prefix("SUPPORT_END="));
    if let Some(end) = said.map(|end| end.trim_matches(['"', '\'', ' '])) {
        return Ok(judged(&name, &[("its end", end)], facts.now).at("/etc/os-release", None));
    }
    let file = format!("{FOLDER}/{}.csv", os.id);
    let own = facts.system.text(&file)?;
    // A name with a slash is none of a distribution.
    let table = own.or_else(|| (!os.id.contains('/')).then(|| fs::read_to_string(&file).ok()).flatten());
    let Some(table) = table else {
        return Err(format!(
            "no end-of-life date known for {name}; distro-info-data covers Debian and Ubuntu"
        ));
    };
    let Some(ends) = ends(&table, os.codename.as_deref().unwrap_or_default()) else {
        return if os.version.is_none() {
            Ok(Found::not_applicable(format!("{name} has no end-of-life date")))
        } else {
            Err(format!("{name} is newer than the table {file}"))
        };
    };
    let ends: Vec<_> = ends.iter().map(|(name, end)| (name.as_str(), end.as_str())).collect();
    Ok(judged(&name, &ends, facts.now))
}

/// The ends of a release, the first one first: of Debian's own support, then of LTS.
fn ends(table: &str, codename: &str) -> Option<Vec<(String, String)>> {
    let mut rows = table.lines().map(|line| line.split(',').collect::<Vec<_>>());
    let header = rows.next()?;
    let series = header.iter().position(|name| *name == "series")?;
    let row = rows.find(|row| row.get(series) == Some(&codename))?;
    let named = |name: &str| {
        let end = row.get(header.iter().position(|found| *found == name)?)?;
        (!end.is_empty()).then(|| (name.to_owned(), (*end).to_owned()))
    };
    // What others sell (`eol-elts`, `eol-esm`) is not what everybody gets.
    Some(["eol", "eol-server", "eol-lts"].into_iter().filter_map(named).collect())
}

fn judged(name: &str, ends: &[(&str, &str)], now: SystemTime) -> Found {
    let today = cli::rfc3339(now).to_string();
    let is_over = |end: &str| today.get(..10).is_some_and(|today| today > end);
    let last = ends.iter().map(|(_, end)| *end).max();
    let status = match (ends.first(), last) {
        (Some((_, first)), Some(last)) if is_over(first) => {
            if is_over(last) {
                Status::Fail
            } else {
                Status::Warn
            }
        }
        (None, _) => return Found::not_applicable(format!("{name} has no end-of-life date yet")),
        _ => Status::Pass,
    };
    let said: Vec<_> = ends.iter().map(|(kind, end)| format!("{kind} {end}")).collect();
    Found::new(status).is(format!("{name}: {}", said.join(", ")))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn day(number: u64) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(number * 86400)
    }

    #[test]
    fn a_release_has_several_ends() {
        let table = "version,codename,series,created,release,eol,eol-lts,eol-elts\n\
                     12,Bookworm,bookworm,2021-08-14,2023-06-10,2026-06-10,2028-06-30,2033-06-30\n\
                     15,Duke,duke,2027-01-01\n";
        let ends = ends(table, "bookworm").unwrap();
        let ends: Vec<_> = ends.iter().map(|(name, end)| (name.as_str(), end.as_str())).collect();
        // 2026-06-10, a day later, and 2028-07-01.
        let status = [20614, 20615, 21366].map(|number| judged("debian 12", &ends, day(number)).status);
        assert_eq!(status, [Status::Pass, Status::Warn, Status::Fail]);
        assert_eq!(super::ends(table, "duke"), Some(Vec::new()));
        assert_eq!(super::ends(table, "sid"), None);
    }
}
