//! Creates a new command from templates: a crate, recorded runs, an end-to-end test and schema stubs.

use std::fs;
use std::path::Path;

use crate::workspace::Workspace;
use crate::{Report, Result};

/// A template file: its destination path and its content.
type Template = (&'static str, &'static str);

/// Lists the templates of a command that connects to a server.
macro_rules! server_templates {
    ($kind:literal $(, $more:expr)*) => {
        &[
            ("Cargo.toml", include_str!(concat!("../templates/", $kind, "/Cargo.toml.in"))),
            ("src/main.rs", include_str!(concat!("../templates/", $kind, "/main.rs"))),
            (
                "tests/cmd/connection-refused.toml",
                include_str!(concat!("../templates/", $kind, "/connection-refused.toml")),
            ),
            (
                "tests/cmd/no-password-in-the-url.toml",
                include_str!(concat!("../templates/", $kind, "/no-password-in-the-url.toml")),
            ),
            (
                "tests/cmd/no-such-authority.toml",
                include_str!(concat!("../templates/", $kind, "/no-such-authority.toml")),
            ),
            (E2E_TEMPLATE, include_str!(concat!("../templates/", $kind, "/e2e.sh"))),
            $($more,)*
        ]
    };
}

/// The template that becomes an end-to-end test of the area, instead of a file of the crate.
const E2E_TEMPLATE: &str = "e2e.sh";

/// The template that becomes the command's plug-in for the conformance suites.
const PLUGIN_TEMPLATE: &str = "conformance.py";

const TEMPLATES_BY_KIND: &[(&str, &[Template])] = &[
    (
        "text",
        &[
            ("Cargo.toml", include_str!("../templates/text/Cargo.toml.in")),
            ("src/main.rs", include_str!("../templates/text/main.rs")),
            ("tests/cmd/found.toml", include_str!("../templates/text/found.toml")),
            ("tests/cmd/not-found.toml", include_str!("../templates/text/not-found.toml")),
            ("tests/cmd/not-text.toml", include_str!("../templates/text/not-text.toml")),
        ],
    ),
    ("check", server_templates!("check")),
    (
        "watch",
        server_templates!("watch", (PLUGIN_TEMPLATE, include_str!("../templates/watch/conformance.py"))),
    ),
    (
        "change",
        server_templates!("change", (PLUGIN_TEMPLATE, include_str!("../templates/change/conformance.py"))),
    ),
];

/// Writes the skeleton of `tools/AREA/TOOL`.
pub(crate) fn create(workspace: &Workspace, area: &str, tool: &str, kind: &str) -> Result<Report> {
    let is_valid_name = |name: &str| {
        let is_lowercase =
            name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
        is_lowercase && name.starts_with(|first: char| first.is_ascii_lowercase())
    };
    if !is_valid_name(area) || !is_valid_name(tool) {
        return Err("names are lower case with hyphens: cargo xtask new cluster net-plan".into());
    }

    let Some((_, files)) = TEMPLATES_BY_KIND.iter().find(|(name, _)| *name == kind) else {
        let kinds: Vec<_> = TEMPLATES_BY_KIND.iter().map(|(name, _)| *name).collect();
        return Err(format!("no such kind: {kind}; there are: {}", kinds.join(", ")));
    };

    let crate_dir = format!("tools/{area}/{tool}");
    if workspace.root.join(&crate_dir).exists() {
        return Err(format!("{crate_dir} exists"));
    }

    let mut lines = Vec::new();
    for (name, template) in *files {
        let path = match *name {
            E2E_TEMPLATE => format!("tests/e2e/{area}/{tool}.sh"),
            PLUGIN_TEMPLATE => format!("tests/conformance/commands/{}.py", tool.replace('-', "_")),
            name => format!("{crate_dir}/{name}"),
        };
        write_file(&workspace.root.join(&path), &template.replace("{{tool}}", tool))?;
        lines.push(path);
    }

    lines.push("next: just man; then just try {tool}".replace("{tool}", tool));
    Ok(Report { lines, is_success: true })
}

fn write_file(path: &Path, content: &str) -> Result<()> {
    let describe_error = |error| format!("writing {}: {error}", path.display());
    path.parent().map_or(Ok(()), fs::create_dir_all).map_err(describe_error)?;
    fs::write(path, content).map_err(describe_error)
}
