//! Amazon's services: who we are there, signed requests, calls and refusals.
//!
//! [`Signing`] makes the headers that every service wants; whoever sends the
//! request does the rest, as S3's client does. All others are called alike,
//! whether they speak JSON, have paths, or take forms and answer in XML: an
//! [`Api`] knows. A [`Service`] makes one call and tries nothing again: a
//! [`Refusal`] says whether another try could help. A [`Finder`] finds out who
//! we are as Amazon's own tools do.
//!
//! ```
//! let who = aws::Credentials { key_id: "k".into(), secret: "s".into(), session: None };
//! // Port 1 of this machine: nobody listens.
//! let options = aws::Options { endpoint: Some("http://127.0.0.1:1".into()), ..aws::Options::new(who, "us-east-1") };
//! let service = aws::Service::new(aws::DYNAMODB, options).unwrap();
//! let refusal = service.call("ListTables", &serde_json::json!({})).unwrap_err();
//! assert_eq!(refusal.again(), Some("network"));
//! ```

mod api;
mod credentials;
mod find;
mod form;
mod machine;
mod profile;
mod refusal;
mod response;
mod service;
mod sign;

pub use api::{AUTOSCALING, Api, DYNAMODB, EC2, IAM, IMAGEBUILDER, REDSHIFT_DATA, SSM, STS};
pub use credentials::Credentials;
pub use find::Finder;
pub use refusal::{Refusal, Why};
pub use response::{empty_as_default, parse_field, parse_response};
pub use service::{Options, Service};
pub use sign::Signing;
