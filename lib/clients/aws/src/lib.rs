//! A blocking AWS client: settings, credentials, request signing, API calls and their errors.
//!
//! - [`SharedConfig`] holds the settings of the AWS CLI: profile, region, endpoints and CA bundle.
//! - [`CredentialsProvider`] finds [`Credentials`] where the CLI does, and renews them. Roles, IAM Identity
//!   Center and `credential_process` are those of `aws-config`, whose requests go through our HTTP client.
//!   That library reads the variables for container credentials and STS endpoints itself.
//! - [`UnsignedRequest`] signs a request, for callers that send it themselves, such as the S3 client.
//! - [`Service`] calls any other service. An [`Api`] describes the service's endpoint and protocol: JSON,
//!   REST, or Query (forms with XML responses).
//!
//! A call is repeated only with renewed credentials. [`ApiError::retry_reason`] tells the caller whether a
//! retry could help.
//!
//! ```
//! let options = aws::Options::new(aws::CredentialsProvider::from_keys("k", "s"), "us-east-1");
//! // Nothing listens on local port 1.
//! let options = aws::Options { endpoint: Some("http://127.0.0.1:1".into()), ..options };
//! let service = aws::Service::new(aws::DYNAMODB, options).unwrap();
//! let error = service.call("ListTables", &serde_json::json!({})).unwrap_err();
//! assert_eq!(error.retry_reason(), Some("network"));
//! ```
//!
//! [`ServiceClient`] adds retries to a service, [`change`] has the checks before an account is changed, and [`s3`] is
//! the client of object stores.

mod api;
pub mod change;
mod config;
#[cfg(not(minimal_build))]
mod connector;
mod credentials;
mod error;
mod ini;
#[cfg_attr(minimal_build, path = "no_loader.rs")]
mod loader;
mod msk;
mod partition;
mod query_protocol;
mod response;
pub mod s3;
mod service;
mod service_client;
mod sign;
mod source;

pub use api::{
    ATHENA, AUTOSCALING, Api, DYNAMODB, EC2, EndpointVariant, GLUE, IMAGEBUILDER, REDSHIFT_DATA, S3, SSM, STS,
};
pub use aws_credential_types::Credentials;
pub use config::SharedConfig;
pub use credentials::{CredentialsProvider, instance_region};
pub use error::{ApiError, EXPIRED_HINT, ErrorClass, is_expired_code, is_stale_credentials_code};
pub use msk::{msk_region, msk_token};
pub use partition::Partition;
pub use response::{parse_field, parse_optional_field, parse_response};
pub use service::{Options, Service};
pub use service_client::{ServiceClient, StsOptions};
pub use sign::UnsignedRequest;
