//! Measures records scanned per CPU-second: `cargo run --release -p ndjson --example rate [FILE]`.
//!
//! Without a file, it generates a million lines of 155 bytes, each with six fields, one of them an object.

use std::io::{Read, Write};

use ndjson::{FieldSelector, LineReader};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut ndjson_bytes = Vec::new();
    match std::env::args().nth(1) {
        Some(path) => {
            std::fs::File::open(path)?.read_to_end(&mut ndjson_bytes)?;
        }
        None => {
            (0..1_000_000).for_each(|number| ndjson_bytes.extend_from_slice(sample_line(number).as_bytes()));
        }
    }
    let mut selector = FieldSelector::new();
    for path in ["ts", "amount", "country"] {
        selector.select(path)?;
    }
    for _ in 0..5 {
        let start_cpu_ns = cpu_ns()?;
        let mut lines = LineReader::new(&ndjson_bytes[..], 1 << 20);
        let (mut record_count, mut invalid_count) = (0_u64, 0_u64);
        while lines.fill()? {
            let mut slots = selector.empty_slots();
            while let Some(line) = lines.next_line() {
                let mut line_slots = ndjson::recycle_slots(slots);
                record_count += 1;
                invalid_count += u64::from(selector.extract(line.bytes, &mut line_slots).is_err());
                slots = ndjson::recycle_slots(line_slots);
            }
        }
        let elapsed_ns = cpu_ns()? - start_cpu_ns;
        let report = serde_json::json!({
            "records": record_count, "broken": invalid_count, "bytes": ndjson_bytes.len(),
            "cpu_ns_per_record": elapsed_ns / record_count.max(1), "records_per_cpu_s": record_count * 1_000_000_000 / elapsed_ns.max(1),
        });
        writeln!(std::io::stdout(), "{report}")?;
    }
    Ok(())
}

/// Returns the CPU time that this thread has used, in nanoseconds.
fn cpu_ns() -> Result<u64, Box<dyn std::error::Error>> {
    let schedstat = std::fs::read_to_string("/proc/thread-self/schedstat")?;
    Ok(schedstat.split(' ').next().unwrap_or_default().parse()?)
}

fn sample_line(number: u64) -> String {
    let (second, ms) = (number / 1000 % 60, number % 1000);
    format!(
        "{{\"ts\":\"2026-01-01T{:02}:{:02}:{second:02}.{ms:03}Z\",\"id\":{number},\"user\":\"user{}\",\"amount\":{}.{:02},\"country\":\"{}\",\"meta\":{{\"source\":\"web\",\"version\":3,\"ok\":true}}}}\n",
        number / 3_600_000 % 24,
        number / 60_000 % 60,
        number * 7919 % 10_000,
        number * 31 % 1000,
        number * 17 % 100,
        ["SE", "DE", "FR", "US", "BR"][(number % 5) as usize],
    )
}
