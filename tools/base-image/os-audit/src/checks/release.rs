//! Checks whether the release has reached its end of life.
//!
//! The dates come from `SUPPORT_END` in os-release(5), or else from Debian's `distro-info-data` package on
//! the audited system or on this host. Dates compiled into the program would become outdated.

use std::fs;
use std::time::SystemTime;

use hardening::Files;
use records::Status;

use super::Outcome;
use crate::facts::Facts;

const DISTRO_INFO_DIR: &str = "/usr/share/distro-info";

pub(super) fn check(facts: &Facts) -> Result<Outcome, String> {
    let Some(os_release_text) = facts.system.read_text("/etc/os-release")? else {
        return Err("there is no /etc/os-release".to_owned());
    };
    let os = conf::os_release::OsRelease::parse(&os_release_text);
    let name = format!("{} {}", os.id, os.version.as_deref().unwrap_or("without a version"));
    let support_end = os_release_text.lines().find_map(|line| line.strip_prefix("SUPPORT_END="));
    if let Some(end) = support_end.map(|end| end.trim_matches(['"', '\'', ' '])) {
        return Ok(check_eol_dates(&name, &[("its end", end)], facts.now).at("/etc/os-release", None));
    }
    let file = format!("{DISTRO_INFO_DIR}/{}.csv", os.id);
    let system_table = facts.system.read_text(&file)?;
    // An ID with a slash is not a distribution name, and must not become a path on this host.
    let release_csv =
        system_table.or_else(|| (!os.id.contains('/')).then(|| fs::read_to_string(&file).ok()).flatten());
    let Some(release_csv) = release_csv else {
        return Err(format!(
            "no end-of-life date known for {name}; distro-info-data covers Debian and Ubuntu"
        ));
    };
    let Some(dates) = eol_dates(&release_csv, os.codename.as_deref().unwrap_or_default()) else {
        return if os.version.is_none() {
            Ok(Outcome::not_applicable(format!("{name} has no end-of-life date")))
        } else {
            Err(format!("{name} is newer than the table {file}"))
        };
    };
    let dates: Vec<_> = dates.iter().map(|(name, date)| (name.as_str(), date.as_str())).collect();
    Ok(check_eol_dates(&name, &dates, facts.now))
}

/// Returns a release's end-of-life dates in order: regular support first, then LTS.
fn eol_dates(table: &str, codename: &str) -> Option<Vec<(String, String)>> {
    let mut rows = table.lines().map(|line| line.split(',').collect::<Vec<_>>());
    let header = rows.next()?;
    let series_column = header.iter().position(|name| *name == "series")?;
    let row = rows.find(|row| row.get(series_column) == Some(&codename))?;
    let column = |name: &str| {
        let date = row.get(header.iter().position(|title| *title == name)?)?;
        (!date.is_empty()).then(|| (name.to_owned(), (*date).to_owned()))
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
        (None, _) => return Outcome::not_applicable(format!("{name} has no end-of-life date yet")),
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
