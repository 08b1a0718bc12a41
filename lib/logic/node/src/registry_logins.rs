//! The block of containerd's configuration that has the registries' logins.

/// The first line of the block.
pub const BEGIN: &str = "# BEGIN logins of cluster.registries, written by runtime-config\n";
/// Its last line.
pub const END: &str = "# END logins of cluster.registries\n";

/// Returns the text without the block, and the block.
pub fn split(text: &str) -> (String, String) {
    let parts = text.split_once(BEGIN).and_then(|(before, rest)| Some((before, rest.split_once(END)?)));
    match parts {
        Some((before, (tables, after))) => (format!("{before}{after}"), format!("{BEGIN}{tables}{END}")),
        None => (text.to_owned(), String::new()),
    }
}
