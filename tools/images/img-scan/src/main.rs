//! Finds known vulnerabilities of the packages in an image.
//!
//! It scans an image or a package list (`--sbom`) with a database of vulndb-build. No network is
//! needed, except for an image in a registry.
//!
//! A first scan, with the database in its default place:
//!
//! ```sh
//! $ vulndb-build --fetch all
//! $ img-scan --format text registry.lan/shop/api:1.4
//! ```
//!
//! To scan a package list and print a table:
//!
//! ```console
//! $ vulndb-build -o vulns.db --osv advisories --as-of 2026-05-31 2>counts >database
//! $ img-scan --db vulns.db --sbom packages.ndjson --at 2026-06-01T00:00:00Z --format text
//! SEVERITY  CHECK           PACKAGE                              CURRENT           WANT              LOCATION
//! critical  CVE-2021-44228  org.apache.logging.log4j:log4j-core  2.14.1            2.15.0            app/api.jar!/BOOT-INF/lib/log4j-core-2.14.1.jar
//! unknown   CVE-2023-0464   libssl1.1                            1.1.1n-0+deb11u4  1.1.1n-0+deb11u5  var/lib/dpkg/status
//! unknown   CVE-2023-2650   libssl1.1                            1.1.1n-0+deb11u4  1.1.1n-0+deb11u5  var/lib/dpkg/status
//! TYPE   DISTRO     PACKAGES  DATA  DATA_FROM
//! deb    debian-11  1         ok    2026-05-31T00:00:00Z
//! maven  -          1         ok    2026-05-31T00:00:00Z
//! ```
//!
//! To pass or fail an image, print a table, or write a report:
//!
//! ```sh
//! $ img-scan --db vulns.db registry.lan/shop/api:1.4 | scan-gate policy.yaml
//! $ img-scan --db vulns.db --format text oci-archive:app.tar
//! $ img-scan --db vulns.db --format sarif oci:build:1 >scan.sarif
//! ```
//!
//! # Findings
//! One per vulnerability and package, the worst first. The CVE, GHSA and DSA numbers of a vulnerability
//! are merged. Distribution packages are matched by source package, version and release, never by
//! similar names. `matched` names the database entry. With `--base`, `in_base` marks packages of the
//! base image.
//!
//! The coordinates of a Java archive without Maven metadata are guessed. If no feed knows them, it is matched by its
//! artifact alone, with the groups that it is named after: `ratpack-core-1.7.0.jar` is `io.ratpack:ratpack-core`, but
//! `core-1.0.jar` is not `com.google.zxing:core`.
//!
//! A distribution's verdict holds for the language packages that it owns, such as urllib3 in `python3-urllib3`.
//! If it has fixed the vulnerability, or reports it for its own package, the finding is `not_applicable`, and
//! `waived` says why. If it tracks its package but not this vulnerability, the finding has no fixed version.
//!
//! An RPM is compared only with fixes of its own line: the regular package, its module stream, or Oracle's
//! Ksplice or FIPS builds. Fixes for other products, such as Red Hat's Fast Datapath or SUSE's Real Time, do not
//! count; those of Ubuntu Pro and SUSE's LTSS do. SLES and Leap are matched by binary package.
//! `CentOS` Linux 6 to 8 is matched with Red Hat's data, and is past its end of life.
//!
//! Node.js, Python, Java, PHP, Ruby, nginx, PostgreSQL and Redis outside any package are matched with Bitnami's
//! feed. conda has no
//! feed: its Python packages are matched with that of `PyPI`, and its runtimes with Bitnami's. Its other
//! packages are named in a warning and in `unread`, and leave the status 0. So are runtimes, R and Julia
//! packages if the database lacks the feed `bitnami`, `cran` or `julia`.
//!
//! # Severity
//! The first of these that exists:
//!
//! - critical, if the package is malware. The field `malware` is then true. Feeds mark it by an ID or
//!   alias `MAL-…`, by CWE-506 or one of its children, by a category, or by a title such as
//!   "Malicious code in …"
//! - the distribution's own rating or urgency. Important is high, moderate is medium, and negligible
//!   and unimportant are info
//! - the band of the CVSS vector (version 2, 3 or 4) that any feed has for the vulnerability
//! - the feed's rating, such as GitHub's
//! - the band of NVD's vector
//!
//! Otherwise it is unknown. Alpine's secdb, and most entries of Debian, SUSE and Mageia, have no rating:
//! add the feed `nvd`. A database of an earlier release
//! lacks most ratings and the CWEs: build it again.
//!
//! # Missing data
//! The last record says which packages could be checked:
//!
//! - `none`, `stale`: no data for a release, data older than `--max-db-age`, or a release past its end
//!   of life (status 3, also for an image without packages)
//! - `unread`: package files that cannot be read, or listed packages without a package URL or, for
//!   Debian and Alpine, without a source package (status 2). Ubuntu's feed supplies the sources of a chiselled image
//!
//! `--allow-gaps` accepts all of these. Two more fields leave the status 0:
//!
//! - `guessed`: Java archives without Maven metadata, which no feed knows by their guessed coordinates or their
//!   artifact. Feeds list only libraries with advisories, so most have none; but they may be renamed, and are not
//!   counted as checked
//! - `exploited_data`: the state of the feed `kev`, which scan-gate's policy may need
//!
//! # Exceptions
//! `--vex` reads what vendors say about an image, a package or a part of them (OpenVEX, CSAF,
//! CycloneDX). `--ignore` reads your own list:
//!
//! ```yaml
//! version: 1
//! waivers:
//! - {id: CVE-2023-0464, package: openssl, reason: we verify no policies, expires: "2026-09-30"}
//! ```
//!
//! Such findings stay in the output as `not_applicable`, with the reason. An expired entry only gives a
//! warning.
//!
//! # Exit status
//! 0 the scan is complete, whatever it found: scan-gate decides; 2 invalid arguments, or the image, a
//! document, the database or some packages (`unreadable`) cannot be read; 3 the registry does not
//! answer, or data is missing or old.

// The image or `--sbom` gives a `Bom`. `Scanner` matches its packages against the database and computes the
// coverage, `Exceptions` applies VEX documents and waivers, and `report` formats the result.
mod distro_verdict;
mod exceptions;
mod report;
mod scan;
mod upstream;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::SystemTime;

use clap::Parser;
use cli::{Answer, Context, Error, Input, Out};
use delivery_records::{Coverage, CoveredSet, DataState};
use oci::{ImageLocation, Platform};
use sbom::Bom;

use crate::exceptions::Exceptions;
use crate::report::{OutputFormat, Row, ScanResult};

/// Size limit of an SBOM. A list of 100,000 packages takes 60 MB.
const MAX_SBOM_BYTES: u64 = 512 << 20;

#[derive(Parser)]
struct Args {
    /// Image to scan: in a registry, oci:DIR:NAME, oci-archive:FILE, docker-archive:FILE or tree:DIR
    #[arg(required_unless_present = "sbom")]
    image: Option<ImageLocation>,
    /// Scan this package list: from img-sbom, or as CycloneDX, SPDX or Syft JSON
    #[arg(long, value_name = "FILE", conflicts_with_all = ["image", "platform", "cache"])]
    sbom: Option<Input>,
    /// Vulnerability database made by vulndb-build [default: `BAREPLANE_VULNDB` from the environment, or ~/.cache/bareplane/vulns.db]
    #[arg(long, value_name = "FILE")]
    db: Option<PathBuf>,
    /// Treat older data as stale
    #[arg(long, value_name = "TIME", default_value = "7d")]
    max_db_age: cli::Duration,
    /// Exit with status 0 even if packages could not be read, or have no current data
    #[arg(long)]
    allow_gaps: bool,
    /// OpenVEX, CSAF or CycloneDX document; can be repeated
    #[arg(long, value_name = "FILE")]
    vex: Vec<Input>,
    /// File with vulnerabilities to ignore, each with a reason and an expiry date
    #[arg(long, value_name = "FILE")]
    ignore: Option<Input>,
    /// Base image, whose packages to mark in the findings
    #[arg(long, value_name = "IMAGE")]
    base: Option<ImageLocation>,
    /// Platform to scan, such as linux/arm64 [default: this machine's]
    #[arg(long, value_name = "PLATFORM")]
    platform: Option<Platform>,
    /// Cache the contents of layers in DIR
    #[arg(long, value_name = "DIR")]
    cache: Option<PathBuf>,
    /// Output format
    #[arg(long, value_enum, value_name = "FORMAT", default_value = "json")]
    format: OutputFormat,
    /// Use this as the current time (RFC 3339) [default: now]
    #[arg(long, value_name = "TIME")]
    at: Option<cli::Timestamp>,
    #[command(flatten)]
    registries: registry_options::RegistryArgs,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let now = args.at.map_or_else(SystemTime::now, Into::into);
    let exceptions = Exceptions::read(&args.vex, args.ignore.as_ref(), now)?;
    let database = open_database(args)?;
    let mut bom = load_packages(args)?;
    let base_diff_ids = match &args.base {
        Some(base) => Some(base_layers(args, base)?),
        None => None,
    };
    let scanner = scan::Scanner {
        database: &database,
        base_layers: base_diff_ids.as_ref(),
        now,
        max_age: *args.max_db_age,
    };

    let without_source = scanner.packages_without_source(&bom).context("reading the database")?;
    bom.list.unread.extend(without_source);
    for note in scanner.packages_without_feed(&bom) {
        cli::warn(format!("{}: {}", note.location, note.why));
        bom.list.harmless.push(note);
    }

    let mut findings = scanner.findings(&bom).context("reading the database")?;
    let scanned_image = sbom::vex::ScannedImage::new(&bom);
    for vuln in &mut findings {
        exceptions.apply(&scanned_image, vuln);
    }

    let coverage =
        scanner.coverage(&bom, findings.len() as u64, args.allow_gaps).context("reading the database")?;
    warn_about_guessed_packages(&coverage);

    let scan_result = ScanResult { bom: &bom, findings: &findings, coverage: &coverage, now };
    print_result(&scan_result, args.format, out)?;
    exit_status(&coverage, &bom)
}

fn warn_about_guessed_packages(coverage: &Coverage) {
    let [first, others @ ..] = &coverage.guessed[..] else { return };

    let others =
        if others.is_empty() { String::new() } else { format!(" and {} more (see `guessed`)", others.len()) };
    cli::warn_with_hint(
        format!("{first}{others}: not checked, because no feed knows the guessed Maven coordinates"),
        "scan the build's own package list with --sbom, such as that of CycloneDX's Maven plugin",
    );
}

/// Prints one document in a report format, two tables, or the records.
fn print_result(result: &ScanResult, format: OutputFormat, out: &mut Out) -> cli::Result<()> {
    if let Some(report) = format.report(result) {
        out.write(report.as_bytes())?;
    } else if format == OutputFormat::Text {
        for vuln in result.findings {
            out.emit(&Row::from(vuln))?;
        }
        for set in &result.coverage.sets {
            out.emit(set)?;
        }
    } else {
        for vuln in result.findings {
            out.emit(vuln)?;
        }
        out.emit(result.coverage)?;
    }

    Ok(())
}

fn open_database(args: &Args) -> cli::Result<advisories::Database> {
    let path = cli::cache_path(args.db.as_deref(), "BAREPLANE_VULNDB", "vulns.db")?;
    let context = format!("opening {}", path.display());

    // If the path cannot be examined, opening it reports why.
    let is_missing = matches!(path.try_exists(), Ok(false));
    if is_missing {
        let output = args.db.as_ref().map_or_default(|path| format!(" -o {}", path.display()));
        let hint = format!(
            "download the public feeds with `vulndb-build --fetch all{output}`, or get your team's database with its --pull"
        );
        return Err(Error::invalid(context, "there is no vulnerability database").hint(hint));
    }

    advisories::Database::open(&path).context(context)
}

/// Reads the packages from `--sbom`, or else from the image.
fn load_packages(args: &Args) -> cli::Result<Bom> {
    if let Some(sbom_input) = &args.sbom {
        let text = sbom_input.read_text(MAX_SBOM_BYTES)?;
        return sbom::read(text.as_bytes()).context(format!("reading {sbom_input}"));
    }

    let Some(location) = &args.image else { return Err(Error::invalid("reading arguments", "no image")) };
    let image = open_image(args, location)?;
    image_packages::scan_image(&image, &location.to_string(), args.cache.as_deref())
        .context(format!("reading {location}"))
}

/// Opens an image. Registry credentials are loaded only for an image in a registry.
fn open_image(args: &Args, location: &ImageLocation) -> cli::Result<oci::Image> {
    let context = format!("opening {location}");
    let platform = args.platform.as_ref();
    registry::check_reference(location).context(&context)?;

    if registry::parse_reference(location).is_none() {
        return location.open_image(platform).context(context);
    }

    let registry_config = args.registries.access()?;
    let registries = registry::Registries::new(registry_config).context("reading arguments")?;
    registries
        .image(location, platform)
        .map_err(|error| registry_options::registry_error(context, error.code(), error))
}

/// Returns the diff IDs of the base image's layers.
fn base_layers(args: &Args, base: &ImageLocation) -> cli::Result<BTreeSet<String>> {
    let image = open_image(args, base)?;
    let diff_ids = image.layers.iter().filter_map(|layer| layer.diff_id.as_ref());
    Ok(diff_ids.map(ToString::to_string).collect())
}

/// Maps the coverage to the exit status. An incomplete scan is an error.
fn exit_status(coverage: &Coverage, bom: &Bom) -> cli::Result {
    let Some(code) = coverage.error.as_deref() else { return Ok(Answer::Yes) };
    let context = format!("judging {}", coverage.target);

    if code == "unreadable" {
        let messages = coverage.unread.iter().map(|unread| format!("{}: {}", unread.location, unread.why));
        return Err(Error::invalid_all(context, messages)
            .hint("repair or remove the named files, or continue with --allow-gaps"));
    }

    let unchecked_sets = coverage.sets.iter().filter(|set| set.data != DataState::Ok);
    let gaps: Vec<_> = unchecked_sets.map(|set| describe_gap(set, bom)).collect();
    if gaps.is_empty() {
        return Err(Error::unavailable(context, format!("{code}: no package in it can be checked"))
            .hint("some programs do not record their packages; continue with --allow-gaps"));
    }

    let hint = if code == "stale_data" {
        "rebuild the database (with --as-of for a feed that rarely changes), or raise --max-db-age; releases past their end of life get no new data: use a newer base image"
    } else {
        "add the missing feed with vulndb-build, or continue with --allow-gaps"
    };
    Err(Error::unavailable(context, format!("{code}: {}", gaps.join(", "))).hint(hint))
}

/// Describes a package set that could not be checked, with the date of its data and, for up to three
/// packages, their names.
fn describe_gap(set: &CoveredSet, bom: &Bom) -> String {
    let mut description = format!("{} {}", set.packages, scan::describe_set(set));

    let is_few = set.data == DataState::None && set.packages <= 3 && !set.kind.is_distro();
    if is_few {
        let packages = bom.packages.iter().filter(|package| package.kind == set.kind);
        let names: Vec<_> = packages.map(|package| package.name.as_str()).collect();
        if !names.is_empty() {
            description += &format!(" ({})", names.join(", "));
        }
    }

    if let Some(timestamp) = &set.data_from
        && let Some(day) = timestamp.get(.."YYYY-MM-DD".len())
    {
        description += &format!(" (data of {day})");
    }
    description
}
