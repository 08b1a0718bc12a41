//! Embeds the files of `schemas/` that a command's Cargo.toml names, so that each schema is stored once.
//!
//! This is a crate of its own only because Rust requires that of a procedural macro. Use `cli::tool!`.

use std::fmt::Write;

use proc_macro::TokenStream;

/// Expands to the pairs of name and schema for the list `reads` or `writes` of the calling crate.
///
/// # Panics
/// Fails the build if the manifest lacks that list.
#[proc_macro]
pub fn schemas(key: TokenStream) -> TokenStream {
    let directory = std::env::var("CARGO_MANIFEST_DIR").expect("Cargo sets the variable");
    let manifest =
        std::fs::read_to_string(format!("{directory}/Cargo.toml")).expect("a crate has a manifest");
    let (_, list) = manifest.split_once(&format!("\n{key} = [")).expect("a command lists its records");
    let mut pairs = String::new();
    for name in list.split(']').next().unwrap_or_default().split('"').skip(1).step_by(2) {
        let _ = match name {
            "text" => write!(pairs, r##"("text", r#"{{"title": "text", "type": "string"}}"#),"##),
            "any" => write!(pairs, r##"("any", r#"{{"title": "any"}}"#),"##),
            "platform" | "pipeline" => {
                write!(pairs, r#"("{name}", include_str!("../../../../schemas/{name}.json")),"#)
            }
            _ => write!(pairs, r#"("{name}", include_str!("../../../../schemas/records/{name}.json")),"#),
        };
    }

    // Including the manifest makes Cargo compile the command again when a list changes.
    format!(r#"{{ const _: &str = include_str!("../Cargo.toml"); &[{pairs}] }}"#)
        .parse()
        .expect("the text is Rust")
}
