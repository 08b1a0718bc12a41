//! Links the `small` profile without unwinding tables, a tenth of its size. It aborts on a panic, and never unwinds.

fn main() {
    println!("cargo::rerun-if-changed=small.ld");
    if std::env::var("OPT_LEVEL").is_ok_and(|level| level == "z") {
        println!("cargo::rustc-link-arg-bins=-Wl,--no-eh-frame-hdr");
        println!("cargo::rustc-link-arg-bins=-T{}/small.ld", env!("CARGO_MANIFEST_DIR"));
    }
}
