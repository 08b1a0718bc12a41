//! A Zabbix client: item keys, the sender (trapper) protocol, and the JSON-RPC API of 6.0 and 7.0.
//!
//! A [`Sender`] sends [`Value`]s to the first server or proxy that responds, and returns how many were
//! processed. [`Api`] calls the front end. [`KeyTemplate`] and [`MetricItem`] map a metric to its item, so
//! that discovery and sending agree on the keys.
//!
//! ```
//! let key: zabbix::KeyTemplate = "fan[{metric},{id}]".parse().unwrap();
//! let text = |name: &str| if name == "id" { "Fan 1, left".to_owned() } else { "rpm".to_owned() };
//! assert_eq!(key.render(text).unwrap(), r#"fan[rpm,"Fan 1, left"]"#);
//! ```

mod api;
mod bisect;
mod error;
mod frame;
mod key;
mod metric_item;
mod name;
mod sender;
mod sender_line;
mod tls;
mod value;
mod verify;

pub use api::{Api, RetryPolicy};
pub use bisect::find_rejected;
pub use error::{Error, Result};
pub use frame::{Counts, Reply, encode_frame, read_frame};
pub use key::{KeyTemplate, Template, quote_parameter};
pub use metric_item::MetricItem;
pub use name::DistinguishedName;
pub use sender::Sender;
pub use sender_line::split_fields;
pub use tls::Tls;
pub use value::{Value, encode_request};
pub use verify::ServerIdentity;

/// The key of the item that receives low-level discovery data.
pub const DISCOVERY_KEY: &str = "bareplane.discovery";
/// The port on which servers and proxies receive values.
pub const DEFAULT_PORT: u16 = 10051;
