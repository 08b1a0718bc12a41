//! Detects versions that lack a part because a variable was unset.

/// Whether a version, tag or digest looks like a template such as `v$VERSION` or `main-$SHA` whose variable
/// was empty, or like the output of `jq -r` for a missing field.
///
/// ```
/// for text in ["", " ", "v", "main-", "-3f2a", "1.4.", "1..2", "v-rc1", "sha256:", "1.4@", "1.4+", "null"] {
///     assert!(version::is_incomplete(text), "{text}");
/// }
/// for text in ["1.4.2", "v2", "dev", "main-3f2a", "release/1.x", "_internal", ">=1.2 <2", "*", "sha256:3f2a"] {
///     assert!(!version::is_incomplete(text), "{text}");
/// }
/// ```
pub fn is_incomplete(text: &str) -> bool {
    const SEPARATORS: [char; 6] = ['-', '.', '+', ':', '@', '/'];
    let text = text.trim();
    matches!(text, "" | "v" | "V" | "null")
        || text.starts_with(SEPARATORS)
        || text.ends_with(SEPARATORS)
        || text.ends_with('_')
        || text.contains("..")
        || text.starts_with("v-")
        || text.starts_with("v@")
}
