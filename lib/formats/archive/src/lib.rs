//! Tar archives: [`tar_header`] reads and writes the header of an entry, and [`backup`] the archive of a cluster's backup.

pub mod backup;
pub mod tar_header;
