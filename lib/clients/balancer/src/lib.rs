//! The clients of a load balancer: [`haproxy`] over its runtime socket, [`keepalived`] by signals and its dumps, and
//! [`arp_ndp`], which asks the network who holds a virtual address.

pub mod arp_ndp;
pub mod haproxy;
pub mod keepalived;
