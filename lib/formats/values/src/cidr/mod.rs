//! IPv4 and IPv6 networks in CIDR notation: parsing, overlap checks and sizes.
//!
//! [`Cidr`] is parsed strictly: the prefix length is required, and an address with host bits set is an error
//! that names the enclosing network. [`limits`] checks networks against the size limits of kubeadm and
//! Calico. [`ReservedRange`] describes a special-purpose range that a cluster should avoid.
//!
//! ```
//! let pods: values::cidr::Cidr = "10.244.0.0/16".parse().unwrap();
//! assert!(pods.contains("10.244.3.7".parse().unwrap()));
//! let wrong = "192.167.0.0/12".parse::<values::cidr::Cidr>().unwrap_err();
//! assert_eq!(wrong.to_string(), "192.167.0.0/12 has host bits set: the network is 192.160.0.0/12");
//! ```

pub mod limits;
mod network;
mod reserved;

pub use network::{Cidr, Error, Family, families};
pub use reserved::{ReservedRange, reserved_ranges};
