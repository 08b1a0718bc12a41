//! Collects the records and options of all commands from their manifests and man pages, and the options of the
//! flows from their headers.

use std::error::Error;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::{env, fs};

fn main() -> Result<(), Box<dyn Error>> {
    let root = Path::new(&env::var("CARGO_MANIFEST_DIR")?).join("../../..");
    // Adding a command changes both.
    println!("cargo::rerun-if-changed={}", root.join("man").display());
    println!("cargo::rerun-if-changed={}", root.join("Cargo.lock").display());

    let mut commands = String::new();
    for area in subdirectories(&root.join("tools"))? {
        for tool in subdirectories(&area)? {
            let Ok(manifest) = fs::read_to_string(tool.join("Cargo.toml")) else { continue };
            let name = tool.file_name().ok_or("a folder has a name")?.to_string_lossy().into_owned();
            writeln!(
                commands,
                "command\t{name}\t{}\t{}",
                manifest_list(&manifest, "reads"),
                manifest_list(&manifest, "writes")
            )?;

            // A new command has no man page yet.
            let page = fs::read_to_string(root.join(format!("man/{name}.1"))).unwrap_or_default();
            write_options(&page, &name, &mut commands)?;
            write_usages(&page, &name, &mut commands)?;
            for usage in manifest_list(&manifest, "prints-text").split(',').filter(|usage| !usage.is_empty())
            {
                writeln!(commands, "text\t{usage}")?;
            }
        }
    }

    println!("cargo::rerun-if-changed={}", root.join("scripts/flows").display());
    for line in fs::read_to_string(root.join("scripts/flows"))?.lines().filter(|line| !line.starts_with('#'))
    {
        let name = line.split(' ').next().unwrap_or_default();
        // The flows of the cluster have a man page instead of a header.
        if let Ok(page) = fs::read_to_string(root.join(format!("man/{name}.1"))) {
            writeln!(commands, "command\t{name}\tany\t")?;
            write_options(&page, name, &mut commands)?;
            continue;
        }

        let path = root.join("scripts").join(name);
        println!("cargo::rerun-if-changed={}", path.display());
        write_flow(&fs::read_to_string(path)?, name, &mut commands)?;
    }

    fs::write(PathBuf::from(env::var("OUT_DIR")?).join("commands"), commands)?;
    Ok(())
}

fn subdirectories(parent: &Path) -> Result<Vec<PathBuf>, Box<dyn Error>> {
    let mut dirs =
        fs::read_dir(parent)?.map(|entry| Ok(entry?.path())).collect::<std::io::Result<Vec<_>>>()?;
    dirs.retain(|path| path.is_dir());
    dirs.sort();
    Ok(dirs)
}

/// Returns the names in `KEY = ["a", "b"]`, joined by commas.
fn manifest_list(manifest: &str, key: &str) -> String {
    let list_text = manifest.split_once(&format!("\n{key} = [")).map_or("", |(_, list_text)| list_text);
    let names = list_text.split(']').next().unwrap_or_default().split('"').skip(1).step_by(2);
    names.collect::<Vec<_>>().join(",")
}

/// Appends a `verb` line for each subcommand of a man page, and an `option` line for each option: its
/// subcommands, its names, and whether it takes a value.
fn write_options(page: &str, tool: &str, commands: &mut String) -> std::fmt::Result {
    let unescaped_page = page.replace("\\-", "-");
    let section = unescaped_page.split_once("\n.SH OPTIONS\n").map_or("", |(_, section)| section);
    let section = section.split("\n.SH ").next().unwrap_or_default();
    let mut subcommands = String::new();
    let mut lines = section.lines();
    while let Some(line) = lines.next() {
        if let Some(heading) = line.strip_prefix(".SS ") {
            let heading_names =
                heading.trim_matches('"').split(", ").filter_map(|name| name.strip_prefix(tool));
            subcommands = heading_names.map(str::trim).collect::<Vec<_>>().join(",");
        } else if line == ".TP" {
            let tag_line = lines.next().unwrap_or_default();
            if let Some(subcommand) = tag_line.strip_prefix(&format!("\\fB{tool} ")) {
                writeln!(commands, "verb\t{}", subcommand.trim_end_matches("\\fR"))?;
            }
            let names = tag_line.split("\\fB").filter_map(|name| name.split("\\fR").next());
            let names: Vec<_> = names.filter(|name| name.starts_with('-')).collect();
            if !names.is_empty() {
                let value_marker = if tag_line.contains(" \\fI") { "value" } else { "" };
                writeln!(commands, "option\t{subcommands}\t{}\t{value_marker}", names.join(","))?;
            }
        }
    }

    Ok(())
}

/// Appends a `usage` line for each line of the synopsis: its subcommand, and the options that it requires.
fn write_usages(page: &str, tool: &str, commands: &mut String) -> std::fmt::Result {
    let unescaped_page = page.replace("\\-", "-");
    let section = unescaped_page.split_once("\n.SH SYNOPSIS\n").map_or("", |(_, section)| section);
    let prefix = format!("\\fB{tool}");
    for line in section
        .split("\n.SH ")
        .next()
        .unwrap_or_default()
        .lines()
        .filter_map(|line| line.strip_prefix(&prefix))
    {
        let (subcommand, arguments) = line.split_once("\\fR").unwrap_or_default();
        let required = arguments.split(" \\fB").skip(1).filter_map(|option| option.split("\\fR").next());
        let required: Vec<_> = required.filter(|option| option.starts_with("--")).collect();
        writeln!(commands, "usage\t{}\t{}", subcommand.trim(), required.join(","))?;
    }

    Ok(())
}

/// Appends a flow with the options that its header mentions. One takes a value if a placeholder follows it.
fn write_flow(script: &str, name: &str, commands: &mut String) -> std::fmt::Result {
    writeln!(commands, "command\t{name}\tany\t\noption\t\t-h,--help,-V,--version\t")?;
    let header = script.lines().take_while(|line| line.starts_with('#'));
    if header.clone().any(|line| line.contains(", -v ")) {
        writeln!(commands, "option\t\t-v,--verbose\t")?;
    }
    for option in header.flat_map(|line| line.match_indices("--").map(|(start, _)| &line[start..])) {
        let (option, rest) = option
            .split_at(option.find(|c: char| !c.is_ascii_lowercase() && c != '-').unwrap_or(option.len()));
        let takes_value =
            rest.strip_prefix(' ').is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_uppercase()));
        writeln!(commands, "option\t\t{option}\t{}", if takes_value { "value" } else { "" })?;
    }

    Ok(())
}
