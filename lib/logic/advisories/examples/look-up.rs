//! Benchmarks the work that img-scan does for every image: opening the database and looking up all packages.
//!
//! ```sh
//! img-sbom app.tar | cargo run --release -p advisories --example look-up -- v.db
//! ```
//!
//! Reads package records from stdin, one per line, and prints the median of 101 rounds in µs.

use std::io::{self, BufRead, Write};
use std::time::Instant;

use advisories::Database;
use delivery_records::Package;

fn main() -> io::Result<()> {
    let path = std::env::args_os().nth(1).ok_or_else(|| io::Error::other("which database?"))?;
    let lines = io::stdin().lock().lines().collect::<io::Result<Vec<_>>>()?;
    let packages: Vec<Package> = lines.iter().filter_map(|line| serde_json::from_str(line).ok()).collect();
    let mut round_micros = Vec::new();
    let mut hits = 0;
    for _ in 0..101 {
        let started_at = Instant::now();
        let database = Database::open(path.as_ref()).map_err(io::Error::other)?;
        hits = 0;
        for package in &packages {
            hits += database.find_vulnerabilities(package).map_err(io::Error::other)?.len();
        }
        round_micros.push(started_at.elapsed().as_micros());
    }

    round_micros.sort_unstable();
    writeln!(io::stdout(), "{} packages, {hits} hits: {} µs", packages.len(), round_micros[50])
}
