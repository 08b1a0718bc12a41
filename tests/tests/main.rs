//! Tests of the built commands, as one test program.
//!
//! | variable | effect |
//! |---|---|
//! | `BAREPLANE_ONLY` | recorded runs, contract and examples cover only these commands |
//! | `BAREPLANE_SKIP` | these commands are left out of those, and of the stored samples |
//! | `BAREPLANE_BIN` | the commands are taken from this directory; cargo is never called |

mod common;
mod connection_options;
mod contract;
mod document_hints;
mod examples;
mod former_keys;
mod ha_notify;
mod healthy;
mod hints;
mod interrupted;
mod killed_node_prep;
mod oracle_apt;
mod oracle_calico;
mod oracle_containerd;
mod oracle_fstab;
mod oracle_kubeadm;
mod oracle_lb_render;
mod oracle_record_clean;
mod oracle_versions;
mod piped_record_clean;
mod recorded;
mod stored;
