//! A new command: a crate, its first recorded runs, a story, its man page; all pass.

use std::fs;
use std::path::Path;

use crate::workspace::Workspace;
use crate::{Report, Result};

/// A file of a skeleton: where it goes, and what is in it.
type File = (&'static str, &'static str);

/// The files of a command that asks a server.
macro_rules! beside_a_server {
    ($kind:literal $(, $more:expr)*) => {
        &[
            ("Cargo.toml", include_str!(concat!("../templates/", $kind, "/Cargo.toml"))),
            ("src/main.rs", include_str!(concat!("../templates/", $kind, "/main.rs"))),
            (
                "tests/cmd/nobody-answers.toml",
                include_str!(concat!("../templates/", $kind, "/nobody-answers.toml")),
            ),
            (
                "tests/cmd/no-password-in-the-url.toml",
                include_str!(concat!("../templates/", $kind, "/no-password-in-the-url.toml")),
            ),
            (
                "tests/cmd/no-such-authority.toml",
                include_str!(concat!("../templates/", $kind, "/no-such-authority.toml")),
            ),
            (STORY, include_str!(concat!("../templates/", $kind, "/story.sh"))),
            $($more,)*
        ]
    };
}

/// What becomes a story of the area instead of a file of the crate.
const STORY: &str = "story.sh";

/// Becomes the command's plug-in for the conformance suites.
const PLUGIN: &str = "conformance.py";

/// Every kind of command, by what it does.
const KINDS: &[(&str, &[File])] = &[
    (
        "text",
        &[
            ("Cargo.toml", include_str!("../templates/text/Cargo.toml")),
            ("src/main.rs", include_str!("../templates/text/main.rs")),
            ("tests/cmd/found.toml", include_str!("../templates/text/found.toml")),
            ("tests/cmd/not-found.toml", include_str!("../templates/text/not-found.toml")),
            ("tests/cmd/not-text.toml", include_str!("../templates/text/not-text.toml")),
        ],
    ),
    ("check", beside_a_server!("check")),
    ("watch", beside_a_server!("watch", (PLUGIN, include_str!("../templates/watch/conformance.py")))),
    ("change", beside_a_server!("change", (PLUGIN, include_str!("../templates/change/conformance.py")))),
];

/// Writes the skeleton of `tools/AREA/TOOL`.
pub(crate) fn create(workspace: &Workspace, area: &str, tool: &str, kind: &str) -> Result<Report> {
    let valid = |name: &str| {
        let lower =
            name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
        lower && name.starts_with(|first: char| first.is_ascii_lowercase())
    };
    if !valid(area) || !valid(tool) {
        return Err("names are lower case with hyphens: cargo xtask new cluster net-plan".into());
    }
    let Some((_, files)) = KINDS.iter().find(|(name, _)| *name == kind) else {
        let kinds: Vec<_> = KINDS.iter().map(|(name, _)| *name).collect();
        return Err(format!("no such kind: {kind}; there are: {}", kinds.join(", ")));
    };
    let crate_folder = format!("tools/{area}/{tool}");
    if workspace.root.join(&crate_folder).exists() {
        return Err(format!("{crate_folder} exists"));
    }
    let mut lines = Vec::new();
    for (name, template) in *files {
        let path = match *name {
            STORY => format!("tests/e2e/{area}/{tool}.sh"),
            PLUGIN => format!("tests/conformance/commands/{}.py", tool.replace('-', "_")),
            name => format!("{crate_folder}/{name}"),
        };
        put(&workspace.root.join(&path), &template.replace("{{tool}}", tool))?;
        lines.push(path);
    }
    for side in ["in", "out"] {
        let path = format!("schemas/{tool}.{side}.json");
        put(&workspace.root.join(&path), "true\n")?;
        lines.push(path);
    }
    lines.push("next: just man; then just try {tool}".replace("{tool}", tool));
    Ok(Report { lines, well: true })
}

fn put(path: &Path, content: &str) -> Result<()> {
    let say = |error| format!("writing {}: {error}", path.display());
    path.parent().map_or(Ok(()), fs::create_dir_all).map_err(say)?;
    fs::write(path, content).map_err(say)
}
