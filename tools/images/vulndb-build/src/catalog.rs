//! The public feeds: their names, formats and addresses.

use std::time::SystemTime;

use cli::{Context, Error, Result};

use crate::download::FeedCache;
use crate::entries::FeedFormat;

#[derive(Clone, Copy, Debug)]
pub(crate) struct PublicFeed {
    /// The name in `--fetch` and in the database.
    pub(crate) name: &'static str,
    pub(crate) format: FeedFormat,
    address: Address,
}

#[derive(Clone, Copy, Debug)]
enum Address {
    /// The export of this ecosystem on OSV.dev.
    Osv(&'static str),
    /// Files at fixed addresses.
    Files(&'static [&'static str]),
    /// One file, with a second address.
    Mirrored(&'static str, &'static str),
    /// An index page that links to a directory for each release.
    Alpine(&'static str),
    /// For each release, a list of repositories whose metadata names the file.
    MirrorLists(&'static [&'static str]),
    /// A directory with a list of releases and a file for each.
    Photon(&'static str),
    /// A directory with a file for each year.
    Nvd(&'static str),
}

const fn osv(name: &'static str, ecosystem: &'static str) -> PublicFeed {
    feed(name, FeedFormat::Osv, Address::Osv(ecosystem))
}

const fn feed(name: &'static str, format: FeedFormat, address: Address) -> PublicFeed {
    PublicFeed { name, format, address }
}

const NVD_FIRST_YEAR: u16 = 2002;

const PUBLIC_FEEDS: [PublicFeed; 33] = [
    osv("almalinux", "AlmaLinux"),
    osv("alpaquita", "Alpaquita"),
    feed("alpine", FeedFormat::Secdb, Address::Alpine("https://secdb.alpinelinux.org/")),
    feed(
        "amazon",
        FeedFormat::Updateinfo,
        Address::MirrorLists(&[
            "https://cdn.amazonlinux.com/2/core/latest/x86_64/mirror.list",
            "https://cdn.amazonlinux.com/al2023/core/mirrors/latest/x86_64/mirror.list",
        ]),
    ),
    feed(
        "azurelinux",
        FeedFormat::Oval,
        Address::Files(&[
            "https://raw.githubusercontent.com/microsoft/AzureLinuxVulnerabilityData/main/azurelinux-3.0-oval.xml",
            "https://raw.githubusercontent.com/microsoft/AzureLinuxVulnerabilityData/main/cbl-mariner-2.0-oval.xml",
        ]),
    ),
    osv("bitnami", "Bitnami"),
    osv("chainguard", "Chainguard"),
    osv("cran", "CRAN"),
    osv("crates.io", "crates.io"),
    feed(
        "debian",
        FeedFormat::Tracker,
        Address::Files(&["https://security-tracker.debian.org/tracker/data/json"]),
    ),
    osv("echo", "Echo"),
    feed(
        "epss",
        FeedFormat::Epss,
        Address::Files(&["https://epss.empiricalsecurity.com/epss_scores-current.csv.gz"]),
    ),
    osv("go", "Go"),
    osv("julia", "Julia"),
    feed(
        "kev",
        FeedFormat::Kev,
        // CISA's own server refuses the addresses of some hosting providers.
        Address::Mirrored(
            "https://www.cisa.gov/sites/default/files/feeds/known_exploited_vulnerabilities.json",
            "https://raw.githubusercontent.com/cisagov/kev-data/main/known_exploited_vulnerabilities.json",
        ),
    ),
    osv("mageia", "Mageia"),
    osv("maven", "Maven"),
    osv("minimos", "MinimOS"),
    osv("npm", "npm"),
    osv("nuget", "NuGet"),
    feed("nvd", FeedFormat::Nvd, Address::Nvd("https://nvd.nist.gov/feeds/json/cve/2.0/")),
    osv("openeuler", "openEuler"),
    osv("opensuse", "openSUSE"),
    feed(
        "oracle",
        FeedFormat::Oval,
        Address::Files(&["https://linux.oracle.com/security/oval/com.oracle.elsa-all.xml.bz2"]),
    ),
    osv("packagist", "Packagist"),
    feed(
        "photon",
        FeedFormat::Photon,
        Address::Photon("https://packages.broadcom.com/photon/photon_cve_metadata/"),
    ),
    osv("pypi", "PyPI"),
    osv("redhat", "Red%20Hat"),
    osv("rocky", "Rocky%20Linux"),
    osv("rubygems", "RubyGems"),
    osv("suse", "SUSE"),
    osv("ubuntu", "Ubuntu"),
    osv("wolfi", "Wolfi"),
];

/// Returns the feeds with these names, in any case; `all` stands for every feed.
pub(crate) fn select(names: &[String]) -> Result<Vec<PublicFeed>> {
    let matches = |name: &String, feed: &PublicFeed| name == "all" || name.eq_ignore_ascii_case(feed.name);
    if let Some(unknown) = names.iter().find(|name| !PUBLIC_FEEDS.iter().any(|feed| matches(name, feed))) {
        let hint = format!("use all, or some of {}", PUBLIC_FEEDS.map(|feed| feed.name).join(", "));
        return Err(Error::invalid("reading --fetch", format!("there is no feed {unknown:?}")).hint(hint));
    }
    Ok(PUBLIC_FEEDS.into_iter().filter(|feed| names.iter().any(|name| matches(name, feed))).collect())
}

impl PublicFeed {
    /// Brings the feed's files in `cache` up to date.
    pub(crate) fn download(&self, cache: &mut FeedCache) -> Result<()> {
        match self.address {
            Address::Osv(ecosystem) => cache
                .require(&format!("https://osv-vulnerabilities.storage.googleapis.com/{ecosystem}/all.zip")),
            Address::Files(urls) => urls.iter().try_for_each(|url| cache.require(url)),
            Address::Mirrored(url, other) => {
                cache.require(url).or_else(|error| cache.require(other).map_err(|_| error))
            }
            Address::Alpine(base) => {
                for release in alpine_releases(&cache.text(base)?) {
                    cache.require(&format!("{base}{release}/main.json"))?;
                    // The first releases had no community repository.
                    cache.add_if_present(&format!("{base}{release}/community.json"))?;
                }
                Ok(())
            }
            Address::MirrorLists(lists) => lists.iter().try_for_each(|list| {
                let url = updateinfo_url(cache, list)?;
                cache.require(&url)
            }),
            Address::Photon(base) => {
                let url = format!("{base}photon_versions.json");
                let list: PhotonVersions =
                    serde_json::from_str(&cache.text(&url)?).invalid(format!("reading {url}"))?;
                let mut releases = list.branches.iter().filter(|branch| branch.parse::<f32>().is_ok());
                releases
                    .try_for_each(|release| cache.require(&format!("{base}cve_data_photon{release}.json")))
            }
            Address::Nvd(base) => {
                let now = cli::rfc3339(SystemTime::now()).to_string();
                let this_year = now.get(..4).and_then(|year| year.parse().ok()).unwrap_or(NVD_FIRST_YEAR);
                let url = |year: u16| format!("{base}nvdcve-2.0-{year}.json.gz");
                for year in NVD_FIRST_YEAR..this_year {
                    cache.require(&url(year))?;
                }
                // A year's file appears with its first CVE.
                cache.add_if_present(&url(this_year))
            }
        }
    }
}

#[derive(serde::Deserialize)]
struct PhotonVersions {
    branches: Vec<String>,
}

/// Returns the directories that an index page links to: `edge`, `v3.22` and so on.
fn alpine_releases(page: &str) -> std::collections::BTreeSet<&str> {
    let links = page.split("href=\"").skip(1).filter_map(|rest| rest.split('"').next());
    let is_release = |name: &&str| {
        *name == "edge" || name.strip_prefix('v').is_some_and(|number| number.parse::<f32>().is_ok())
    };
    links.map(|link| link.trim_start_matches("./").trim_end_matches('/')).filter(is_release).collect()
}

/// Follows a mirror list to a repository, and its `repomd.xml` to the advisories.
fn updateinfo_url(cache: &FeedCache, mirror_list: &str) -> Result<String> {
    let mirrors = cache.text(mirror_list)?;
    let repository = mirrors.split_whitespace().find(|url| url.starts_with("https://"));
    let repository = repository
        .ok_or_else(|| Error::invalid(format!("reading {mirror_list}"), "it names no repository with TLS"))?;
    let repository = repository.trim_end_matches('/');
    let url = format!("{repository}/repodata/repomd.xml");
    let text = cache.text(&url)?;
    let context = format!("reading {url}");
    let document = xml::parse(&text).invalid(&context)?;
    let data = xml::children(document.root_element(), "data")
        .find(|data| data.attribute("type") == Some("updateinfo"));
    let location = data.and_then(|data| xml::children(data, "location").next()?.attribute("href"));
    Ok(format!("{repository}/{}", location.ok_or_else(|| Error::invalid(context, "it names no updateinfo"))?))
}
