//! Checks whether the release has reached its end of life.
//!
//! The dates come from `SUPPORT_END` in os-release(5), or else from Debian's `distro-info-data` package on
//! the audited system or on this host. Alpine and the Enterprise Linux family publish no date in their
//! files, but follow a fixed schedule.

use std::fs;
use std::time::SystemTime;

use conf::os_release::OsRelease;
use hardening::{Files, init};
use records::Status;

use super::Outcome;
use crate::facts::Facts;

const DISTRO_INFO_DIR: &str = "/usr/share/distro-info";

pub(super) fn check(facts: &Facts) -> Result<Outcome, String> {
    let Some((os_release_path, os_release_text)) = init::os_release_file(facts.system)? else {
        return Err("there is no /etc/os-release".to_owned());
    };
    let os = OsRelease::parse(&os_release_text);
    let name = format!("{} {}", os.id, os.version.as_deref().unwrap_or("without a version"));
    let support_end = os_release_text.lines().find_map(|line| line.strip_prefix("SUPPORT_END="));
    if let Some(end) = support_end.map(|end| end.trim_matches(['"', '\'', ' '])) {
        return Ok(check_eol_dates(&name, &[("its end", end)], facts.now).at(os_release_path, None));
    }

    if let Some(end) = scheduled_end(&os) {
        return Ok(check_eol_dates(&name, &[("scheduled end", &end)], facts.now));
    }
    if os.id == "alpine" && os.version.as_ref().is_some_and(|version| version.contains('_')) {
        return Ok(Outcome::not_applicable("edge is not a release"));
    }

    let file = format!("{DISTRO_INFO_DIR}/{}.csv", os.id);
    // An ID with a slash is not a distribution name, and must not become a path on this host.
    let host_table = if os.id.contains('/') { None } else { fs::read_to_string(&file).ok() };
    let tables: Vec<_> = facts.system.read_text(&file)?.into_iter().chain(host_table).collect();
    if tables.is_empty() {
        return Err(format!(
            "no end-of-life date known for {name}; distro-info-data covers Debian and Ubuntu"
        ));
    }

    // A table that predates the release lacks its row, or its dates.
    let codename = os.codename.as_deref().unwrap_or_default();
    let mut candidates = tables.iter().filter_map(|table| eol_dates(table, codename));
    let Some(dates) = candidates.find(|dates| !dates.is_empty()) else {
        return if os.version.is_none() {
            Ok(Outcome::not_applicable(format!("{name} has no end-of-life date")))
        } else {
            Err(format!("{name} is newer than the table {file}; upgrade the package distro-info-data"))
        };
    };
    let dates: Vec<_> = dates.iter().map(|(name, date)| (name.as_str(), date.as_str())).collect();
    Ok(check_eol_dates(&name, &dates, facts.now))
}

/// Returns the 22 of a stable Alpine 3.22.1. Versions of edge have a suffix such as `_alpha20250612`.
pub(super) fn alpine_minor_version(os: &OsRelease) -> Option<u32> {
    let version = os.version.as_ref().filter(|version| !version.contains('_'))?;
    version.strip_prefix("3.")?.split('.').next()?.parse().ok()
}

/// Returns the end of life by the distribution's release schedule.
fn scheduled_end(os: &OsRelease) -> Option<String> {
    match os.id.as_str() {
        // A release every May and November, with two years of support. 3.20 ended a month early.
        "alpine" => Some(match alpine_minor_version(os)? {
            20 => "2026-04-01".to_owned(),
            minor => format!("{}-{}-01", 2016 + minor / 2, if minor % 2 == 0 { "05" } else { "11" }),
        }),
        // Since 8, a major release every three years, with ten years of support.
        "almalinux" | "rhel" | "rocky" => {
            let major: u16 = os.version.as_ref()?.split('.').next()?.parse().ok()?;
            Some(format!("{}-05-31", 2029 + 3 * u32::from(major.checked_sub(8)?)))
        }
        _ => None,
    }
}

/// Returns a release's end-of-life dates in order: regular support first, then LTS.
fn eol_dates(table: &str, codename: &str) -> Option<Vec<(String, String)>> {
    let mut rows = table.lines().map(|line| line.split(',').collect::<Vec<_>>());
    let header = rows.next()?;
    let series_column = header.iter().position(|name| *name == "series")?;
    let row = rows.find(|row| row.get(series_column) == Some(&codename))?;
    let column = |name: &str| {
        let date = row.get(header.iter().position(|title| *title == name)?)?;
        if date.is_empty() { None } else { Some((name.to_owned(), (*date).to_owned())) }
    };
    // Paid extended support (`eol-elts`, `eol-esm`) is not available to every user, so it does not count.
    Some(["eol", "eol-server", "eol-lts"].into_iter().filter_map(column).collect())
}

fn check_eol_dates(name: &str, dates: &[(&str, &str)], now: SystemTime) -> Outcome {
    let today = cli::rfc3339(now).to_string();
    let is_past = |end: &str| today.get(..10).is_some_and(|today| today > end);
    let last_eol_date = dates.iter().map(|(_, end)| *end).max();
    let status = match (dates.first(), last_eol_date) {
        (Some((_, first)), Some(last_eol_date)) if is_past(first) => {
            if is_past(last_eol_date) {
                Status::Fail
            } else {
                Status::Warn
            }
        }
        _ => Status::Pass,
    };
    let labels: Vec<_> = dates.iter().map(|(kind, end)| format!("{kind} {end}")).collect();
    Outcome::new(status).with_current(format!("{name}: {}", labels.join(", ")))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn day(number: u64) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(number * 86400)
    }

    // The expected dates are those of endoflife.date.
    #[test]
    fn schedules_give_the_published_dates() {
        for (id, version, expected) in [
            ("alpine", "3.21.4", Some("2026-11-01")),
            ("alpine", "3.22.0", Some("2027-05-01")),
            ("alpine", "3.23.0_alpha20250612", None),
            ("rocky", "9.0", Some("2032-05-31")),
            ("rocky", "10.1", Some("2035-05-31")),
        ] {
            let os = OsRelease::parse(&format!("ID={id}\nVERSION_ID={version}\n"));
            assert_eq!(scheduled_end(&os).as_deref(), expected, "{id} {version}");
        }
    }

    #[test]
    fn warns_after_regular_support_and_fails_after_lts() {
        let table = "version,codename,series,created,release,eol,eol-lts,eol-elts\n\
                     12,Bookworm,bookworm,2021-08-14,2023-06-10,2026-06-10,2028-06-30,2033-06-30\n\
                     15,Duke,duke,2027-01-01\n";
        let dates = eol_dates(table, "bookworm").unwrap();
        let dates: Vec<_> = dates.iter().map(|(name, end)| (name.as_str(), end.as_str())).collect();

        // 2026-06-10, a day later, and 2028-07-01.
        let status =
            [20614, 20615, 21366].map(|number| check_eol_dates("debian 12", &dates, day(number)).status);
        assert_eq!(status, [Status::Pass, Status::Warn, Status::Fail]);
        assert_eq!(super::eol_dates(table, "duke"), Some(Vec::new()));
        assert_eq!(super::eol_dates(table, "sid"), None);
    }
}
