//! The format-independent model of VEX statements, and their lookup by finding.

use std::collections::HashMap;

use crate::Purl;
use delivery_records::Vulnerability;
use files::text::ForeignFormat;
use serde::Deserialize;
use serde_json::Value;

use crate::vex::product::{Product, package_keys};
use crate::vex::{Error, ScannedImage, csaf, cyclonedx, openvex};

/// The statements of one VEX document, sorted from oldest to newest and indexed for lookup.
#[derive(Clone, Debug)]
pub struct Vex {
    statements: Vec<Statement>,
    /// Maps each lowercased vulnerability name to internal IDs. Statements with identical name lists share an
    /// ID.
    vulnerability_ids: HashMap<String, Vec<usize>>,
    /// Maps a vulnerability ID and a product key to the matching products, in statement order.
    product_index: HashMap<(usize, String), Vec<ProductRef>>,
}

/// The indexes of a statement, one of its products, and optionally one of that product's subcomponents.
#[derive(Clone, Copy, Debug)]
struct ProductRef {
    statement: usize,
    product: usize,
    subcomponent: Option<usize>,
}

/// A VEX statement: the status of one vulnerability in a set of products.
#[derive(Clone, Debug)]
pub struct Statement {
    /// The vulnerability's ID and aliases.
    pub(crate) names: Vec<String>,
    pub(crate) products: Vec<Product>,
    /// The status of the vulnerability in the products.
    pub status: Status,
    /// The reason that the products are not affected, as a justification label or free text, if given.
    pub reason: Option<String>,
    pub(crate) timestamp: Option<String>,
}

/// The status of a vulnerability in a product.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The product is not affected.
    NotAffected,
    /// The product is affected.
    Affected,
    /// This version of the product contains a fix.
    Fixed,
    /// The impact is not yet known.
    UnderInvestigation,
}

impl Vex {
    /// Parses OpenVEX, CSAF, or `CycloneDX` (JSON or XML). The document may be wrapped in a signed
    /// attestation.
    ///
    /// # Errors
    /// Fails if the input is in none of these formats.
    pub fn parse(input: &[u8]) -> Result<Self, Error> {
        let document_text = str::from_utf8(input).unwrap_or_default();
        let document = match serde_json::from_slice(input) {
            Ok(document) => crate::unwrap_envelopes(document),
            Err(error) => match cyclonedx::xml_to_json(document_text)? {
                Some(document) => document,
                None => {
                    return Err(ForeignFormat::detect_text(document_text)
                        .map_or(Error::Json(error), Error::ForeignFormat));
                }
            },
        };

        let context = document["@context"].as_str().unwrap_or_default();
        let mut statements = if context.starts_with("https://openvex.dev/ns") {
            openvex::read_statements(document)?
        } else if document["document"].get("csaf_version").is_some() {
            csaf::read_statements(&document)
        } else if document["bomFormat"] == "CycloneDX" && document["vulnerabilities"].is_array() {
            cyclonedx::read(&document)
        } else if document["bomFormat"] == "CycloneDX" {
            return Err(Error::NoVulnerabilities);
        } else {
            return Err(Error::UnknownFormat);
        };

        // The newest statement wins. The sort is stable, so on a tie the later one in the document wins.
        statements.sort_by_cached_key(Statement::timestamp_micros);
        Ok(Self::from_statements(statements))
    }

    fn from_statements(statements: Vec<Statement>) -> Self {
        let mut ids_by_names: HashMap<Vec<String>, usize> = HashMap::new();
        let mut product_index: HashMap<(usize, String), Vec<ProductRef>> = HashMap::new();
        for (statement_index, statement) in statements.iter().enumerate() {
            let names = statement.names.iter().map(|name| name.to_ascii_lowercase()).collect();
            let next_id = ids_by_names.len();
            let vulnerability = *ids_by_names.entry(names).or_insert(next_id);
            for (product, declared_product) in statement.products.iter().enumerate() {
                for (subcomponent, key) in declared_product.lookup_keys() {
                    let product_ref = ProductRef { statement: statement_index, product, subcomponent };
                    product_index.entry((vulnerability, key)).or_default().push(product_ref);
                }
            }
        }

        let mut vulnerability_ids: HashMap<String, Vec<usize>> = HashMap::new();
        for (names, id) in ids_by_names {
            for name in names {
                vulnerability_ids.entry(name).or_default().push(id);
            }
        }
        Self { statements, vulnerability_ids, product_index }
    }

    /// Returns the newest statement that applies to a finding, if any.
    pub fn statement_for(&self, image: &ScannedImage, finding: &Vulnerability) -> Option<&Statement> {
        let matching_indexes = self.candidates(finding).filter_map(|refs| {
            let applies = |entry: &&ProductRef| {
                let product = &self.statements[entry.statement].products[entry.product];
                product.matches(entry.subcomponent, image, finding)
            };
            refs.iter().rev().find(applies).map(|entry| entry.statement)
        });
        matching_indexes.max().map(|index| &self.statements[index])
    }

    /// Returns the products of statements about this vulnerability whose key matches the package or an image.
    fn candidates(&self, finding: &Vulnerability) -> impl Iterator<Item = &[ProductRef]> {
        let names = [&finding.finding.check].into_iter().chain(&finding.aliases);
        let ids = names.filter_map(|name| self.vulnerability_ids.get(&name.to_ascii_lowercase()));
        let keys = package_keys(&finding.package);
        ids.flatten().flat_map(move |id| {
            let refs = keys.iter().filter_map(|key| self.product_index.get(&(*id, key.clone())));
            refs.map(Vec::as_slice).collect::<Vec<_>>()
        })
    }
}

impl Statement {
    /// Returns the statement's timestamp in microseconds since the Unix epoch, if it has a valid one.
    pub fn timestamp_micros(&self) -> Option<i64> {
        self.timestamp.as_deref().and_then(values::time::parse_micros)
    }

    /// Returns the reason for waiving the finding if the status is `Fixed` or `NotAffected`.
    pub fn waiver_reason(&self) -> Option<String> {
        match self.status {
            Status::Affected | Status::UnderInvestigation => None,
            Status::Fixed => Some("VEX: fixed".to_owned()),
            Status::NotAffected => Some(format!("VEX: {}", self.reason.as_deref().unwrap_or("not affected"))),
        }
    }
}

/// Returns a string field, or `None` if it is missing or empty.
pub(crate) fn string_field(value: &Value, name: &str) -> Option<String> {
    value[name].as_str().filter(|text| !text.is_empty()).map(str::to_owned)
}

/// Returns an array field, or an empty slice if it is missing.
pub(crate) fn array_field<'a>(value: &'a Value, name: &str) -> &'a [Value] {
    value[name].as_array().map_or(&[], Vec::as_slice)
}

/// Returns a package URL with its version replaced, or `None` if the URL is invalid.
pub(crate) fn with_version(url: &str, version: &str) -> Option<String> {
    let mut purl = url.parse::<Purl>().ok()?;
    purl.version = Some(version.to_owned());
    Some(purl.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of products that a lookup examines for a libssl3 finding.
    fn candidate_count(vex: &Vex) -> usize {
        let scan = include_str!("../../../../../tests/fixtures/examples/scan.ndjson");
        let finding = scan.lines().next().map(serde_json::from_str).unwrap().unwrap();
        vex.candidates(&finding).map(<[ProductRef]>::len).sum()
    }

    #[test]
    fn lookup_skips_unrelated_statements() {
        let statement = |number: usize, package: usize| {
            let cve = format!("CVE-2023-{number:04}");
            let package = format!("pkg:deb/debian/libssl{package}");
            serde_json::json!({"vulnerability": {"name": cve}, "products": [{"@id": package}], "status": "fixed"})
        };

        let document = |statements: Vec<Value>| {
            let document_json =
                serde_json::json!({"@context": "https://openvex.dev/ns/v0.2.0", "statements": statements});
            Vex::parse(document_json.to_string().as_bytes()).unwrap()
        };
        assert_eq!(candidate_count(&document((0..1000).map(|number| statement(number, 3)).collect())), 1);
        assert_eq!(candidate_count(&document((0..1000).map(|number| statement(464, number)).collect())), 1);

        let parts: Vec<_> = (0..1000).map(|number| format!("pkg:deb/debian/libssl{number}")).collect();
        let image_statement = serde_json::json!({"vulnerability": {"name": "CVE-2023-0464"}, "status": "fixed",
            "products": [{"@id": "pkg:oci/app", "subcomponents": parts.iter().map(|part| serde_json::json!({"@id": part})).collect::<Vec<_>>()}]});
        assert_eq!(candidate_count(&document(vec![image_statement])), 1);
    }
}
