//! Parsers for exploit data: CISA's Known Exploited Vulnerabilities (KEV) catalog and FIRST's EPSS scores.

use serde::Deserialize;

use super::FeedError;

/// The content of the KEV catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExploitedVulnerabilities {
    /// The release time of the catalog in RFC 3339; empty if it has none.
    pub date: String,
    /// The IDs of the exploited CVEs.
    pub cves: Vec<String>,
}

#[derive(Deserialize)]
struct Catalog {
    #[serde(rename = "dateReleased", default)]
    date: String,
    vulnerabilities: Vec<CatalogEntry>,
}

#[derive(Deserialize)]
struct CatalogEntry {
    #[serde(rename = "cveID")]
    cve: String,
}

/// Parses CISA's KEV catalog, in JSON or CSV.
///
/// # Errors
/// Fails if the text is not a KEV catalog.
pub fn parse_kev(text: &str) -> Result<ExploitedVulnerabilities, FeedError> {
    if text.trim_start().starts_with('{') {
        let catalog: Catalog = serde_json::from_str(text)?;
        let cves = catalog.vulnerabilities.into_iter().map(|entry| entry.cve).collect();
        return Ok(ExploitedVulnerabilities { date: catalog.date, cves });
    }

    let (header, rows) = text.split_once('\n').unwrap_or((text, ""));
    let first_column =
        |text: &str| text.split(',').next().unwrap_or_default().trim().trim_matches('"').to_owned();
    if first_column(header) != "cveID" {
        return Err("its first column is not cveID".into());
    }

    // Later columns may contain line breaks; such continuation lines do not start with a CVE.
    let cves = rows.lines().map(first_column).filter(|cve| cve.starts_with("CVE-")).collect();
    Ok(ExploitedVulnerabilities { date: String::new(), cves })
}

/// The probability that a vulnerability is exploited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpssScore<'a> {
    /// The CVE ID.
    pub cve: &'a str,
    /// The probability of exploitation within 30 days, in parts per million.
    pub ppm: u32,
}

/// Parses EPSS scores, calls `on_score` for each, and returns their date (RFC 3339; empty if missing).
///
/// ```text
/// #model_version:v2025.03.14,score_date:2026-11-20T00:00:00+0000
/// cve,epss,percentile
/// CVE-1999-0001,0.01141,0.77655
/// ```
///
/// # Errors
/// Fails with the line number if a line is not a CVE with a probability.
pub fn parse_epss<'a>(text: &'a str, mut on_score: impl FnMut(EpssScore<'a>)) -> Result<String, FeedError> {
    let mut date = String::new();
    for (number, line) in text.lines().enumerate() {
        if let Some(comment) = line.strip_prefix('#') {
            let score_date = comment.split(',').find_map(|part| part.strip_prefix("score_date:"));
            date = score_date
                .and_then(|score_date| score_date.get(..19))
                .map_or(date, |score_date| format!("{score_date}Z"));
            continue;
        }
        if line.starts_with("cve,") || line.is_empty() {
            continue;
        }

        let mut csv_columns = line.split(',');
        let cve = csv_columns.next().filter(|cve| cve.starts_with("CVE-"));
        let probability = csv_columns.next().and_then(|field| field.parse::<f64>().ok());

        match (cve, probability) {
            (Some(cve), Some(probability)) if (0.0..=1.0).contains(&probability) => {
                let ppm = format!("{:.0}", probability * 1e6).parse().unwrap_or_default();
                on_score(EpssScore { cve, ppm });
            }
            _ => return Err(format!("line {}: no CVE with its probability", number + 1).into()),
        }
    }

    Ok(date)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_and_csv_catalogs_yield_the_same_cves() {
        let json =
            r#"{"dateReleased":"2026-11-20T10:00:00Z","vulnerabilities":[{"cveID":"CVE-2021-44228"}]}"#;
        let csv = "cveID,vendorProject,notes\nCVE-2021-44228,Apache,\"two\nlines\"\n";
        assert_eq!(parse_kev(json).unwrap().cves, parse_kev(csv).unwrap().cves);
        assert!(parse_kev("cve,epss\n").is_err());
    }

    #[test]
    fn converts_probabilities_to_parts_per_million() {
        let text =
            "#model_version:v1,score_date:2026-11-20T00:00:00+0000\ncve,epss,percentile\nCVE-1,0.01141,0.7\n";
        let mut scores = Vec::new();
        assert_eq!(parse_epss(text, |score| scores.push(score)).unwrap(), "2026-11-20T00:00:00Z");
        assert_eq!(scores, [EpssScore { cve: "CVE-1", ppm: 11410 }]);
        assert!(parse_epss("CVE-1,2\n", |_| ()).unwrap_err().0.contains("line 1"));
        assert!(parse_epss("CVE-1,NaN\n", |_| ()).is_err());
    }
}
