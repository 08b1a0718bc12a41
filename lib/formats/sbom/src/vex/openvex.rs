//! Parses OpenVEX documents of specification versions 0.2.0 and 0.0.1.

use serde::Deserialize;
use serde_json::Value;

use crate::vex::product::Product;
use crate::vex::{Statement, Status};

#[derive(Deserialize)]
struct Document {
    timestamp: Option<String>,
    statements: Vec<RawStatement>,
}

#[derive(Deserialize)]
struct RawStatement {
    vulnerability: VulnerabilityId,
    #[serde(default)]
    products: Vec<Component>,
    /// Version 0.0.1 lists subcomponents here, and they apply to all products.
    #[serde(default)]
    subcomponents: Vec<Component>,
    status: Status,
    justification: Option<String>,
    impact_statement: Option<String>,
    timestamp: Option<String>,
}

/// The name and aliases of a vulnerability. A plain string in version 0.0.1.
#[derive(Deserialize)]
#[serde(untagged)]
enum VulnerabilityId {
    Name(String),
    Full {
        name: String,
        #[serde(default)]
        aliases: Vec<String>,
    },
}

/// A product or subcomponent. A plain string in version 0.0.1.
#[derive(Clone, Deserialize)]
#[serde(untagged)]
enum Component {
    Id(String),
    Full {
        #[serde(rename = "@id")]
        id: Option<String>,
        #[serde(default)]
        identifiers: Identifiers,
        #[serde(default)]
        hashes: Hashes,
        #[serde(default)]
        subcomponents: Vec<Component>,
    },
}

#[derive(Clone, Default, Deserialize)]
struct Identifiers {
    purl: Option<String>,
}

#[derive(Clone, Default, Deserialize)]
struct Hashes {
    #[serde(rename = "sha-256")]
    sha256: Option<String>,
}

pub(crate) fn read_statements(document: Value) -> serde_json::Result<Vec<Statement>> {
    let Document { timestamp, statements } = serde_json::from_value(document)?;
    Ok(statements.into_iter().map(|raw| raw.into_statement(timestamp.as_ref())).collect())
}

impl RawStatement {
    fn into_statement(self, document_timestamp: Option<&String>) -> Statement {
        let subcomponents = self.subcomponents;
        let products = self.products.into_iter().map(|component| {
            let mut product = Product::from(component);
            product.subcomponents.extend(subcomponents.iter().cloned().map(Product::from));
            product
        });
        Statement {
            products: products.collect(),
            names: match self.vulnerability {
                VulnerabilityId::Name(name) => vec![name],
                VulnerabilityId::Full { name, aliases } => [vec![name], aliases].concat(),
            },
            status: self.status,
            reason: self.impact_statement.or(self.justification),
            timestamp: self.timestamp.or_else(|| document_timestamp.cloned()),
        }
    }
}

impl From<Component> for Product {
    fn from(component: Component) -> Self {
        match component {
            Component::Id(id) => Self::named(id),
            Component::Full { id, identifiers, hashes, subcomponents } => Self {
                names: id.into_iter().chain(identifiers.purl).collect(),
                sha256: hashes.sha256,
                subcomponents: subcomponents.into_iter().map(Self::from).collect(),
                ..Self::default()
            },
        }
    }
}
