//! A blocking AWS client: credential lookup, request signing, API calls and their errors.
//!
//! - [`CredentialChain`] looks for [`Credentials`] and the region in the same places as the AWS CLI.
//! - [`SignableRequest`] computes the Signature Version 4 headers, for callers that send requests themselves,
//!   such as the S3 client.
//! - [`Service`] calls any other service. An [`Api`] describes the service's endpoint and protocol: JSON,
//!   REST, or Query (forms with XML responses).
//!
//! A call is sent once and never retried. [`ApiError::retry_reason`] tells the caller whether a retry could
//! help.
//!
//! ```
//! let credentials = aws::Credentials { access_key_id: "k".into(), secret_access_key: "s".into(), session_token: None };
//! // Nothing listens on local port 1.
//! let options = aws::Options { endpoint: Some("http://127.0.0.1:1".into()), ..aws::Options::new(credentials, "us-east-1") };
//! let service = aws::Service::new(aws::DYNAMODB, options).unwrap();
//! let error = service.call("ListTables", &serde_json::json!({})).unwrap_err();
//! assert_eq!(error.retry_reason(), Some("network"));
//! ```

mod api;
mod credential_chain;
mod credentials;
mod error;
mod metadata;
mod profile;
mod query_protocol;
mod response;
mod service;
mod sign;

pub use api::{AUTOSCALING, Api, DYNAMODB, EC2, IAM, IMAGEBUILDER, REDSHIFT_DATA, SSM, STS};
pub use credential_chain::CredentialChain;
pub use credentials::Credentials;
pub use error::{ApiError, ErrorClass};
pub use response::{empty_as_default, parse_field, parse_response};
pub use service::{Options, Service};
pub use sign::SignableRequest;
