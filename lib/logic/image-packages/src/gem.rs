//! Parsers for the specifications of installed Ruby gems, which are Ruby code, and for `Gemfile.lock`.

use delivery_records::{Confidence, Package, PackageType};
use sbom::Purl;

use crate::new_package;

fn new_gem(name: &str, version: &str, platform: &str, path: &str) -> Package {
    let platform = if platform == "ruby" { "" } else { platform };
    let mut gem = new_package(PackageType::Gem, name, version, path);
    gem.purl = Purl::new(PackageType::Gem, name, version).with_qualifier("platform", platform).to_string();
    gem
}

/// Parses the specification of an installed gem. `RubyGems` generates these files with one field per line:
/// `s.version = "1.2.3".freeze`.
pub(crate) fn parse_gemspec(path: &str, text: &str) -> Result<Vec<Package>, String> {
    let field = |name: &str| {
        text.lines().find_map(|line| {
            let (field, value) = line.trim_start().split_once(" = ")?;
            let is_field = field.split_once('.').is_some_and(|(_, field)| field == name);
            if is_field { first_quoted(value) } else { None }
        })
    };
    match (field("name"), field("version")) {
        (Some(name), Some(version)) => {
            Ok(vec![new_gem(name, version, field("platform").unwrap_or_default(), path)])
        }
        _ => Err("no name or no version".to_owned()),
    }
}

/// Returns the first quoted string, as in `Gem::Version.new("1.2.3")` or `"1.2.3".freeze`.
fn first_quoted(value: &str) -> Option<&str> {
    let quote = value.find(['"', '\''])?;
    let after_quote = &value[quote + 1..];
    Some(&after_quote[..after_quote.find(&value[quote..=quote])?]).filter(|text| !text.is_empty())
}

/// Parses `Gemfile.lock`.
///
/// In the sections `GEM` and `GIT`, each gem is on a line indented by four spaces, and its dependencies are
/// indented further. Gems in `PATH` belong to the project and are skipped.
pub(crate) fn parse_lock(path: &str, text: &str) -> Result<Vec<Package>, String> {
    let mut packages = Vec::new();
    let mut section = "";
    for line in text.lines() {
        if !line.starts_with(' ') {
            section = line.trim_end();
        }
        let entry = line
            .strip_prefix("    ")
            .filter(|entry| !entry.starts_with(' ') && ["GEM", "GIT"].contains(&section));
        let Some((name, version)) = entry.and_then(|entry| entry.split_once(" (")) else { continue };
        let version = version.trim_end_matches(')');
        let (version, platform) = version.split_once('-').unwrap_or((version, ""));
        let mut package = new_gem(name, version, platform, path);
        package.confidence = Confidence::Low;
        packages.push(package);
    }

    if packages.is_empty() && !text.contains("DEPENDENCIES") {
        return Err("not a lock file of Bundler".to_owned());
    }
    Ok(packages)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_a_gemspec() {
        let gemspec_text = "# -*- encoding: utf-8 -*-\n# stub: nokogiri 1.13.10 x86_64-linux lib\n\nGem::Specification.new do |s|\n  s.name = \"nokogiri\".freeze\n  s.version = \"1.13.10\"\n  s.platform = \"x86_64-linux\".freeze\n\n  s.required_ruby_version = Gem::Requirement.new(\">= 2.6\".freeze)\n";
        assert_eq!(
            parse_gemspec("x", gemspec_text).unwrap()[0].purl,
            "pkg:gem/nokogiri@1.13.10?platform=x86_64-linux"
        );

        let legacy_gemspec = "  s.name = %q{a}\n  s.version = Gem::Version.new(\"1.0\")\n";
        assert!(parse_gemspec("x", legacy_gemspec).is_err());
        assert_eq!(
            parse_gemspec("x", "  s.name = 'a'\n  s.version = Gem::Version.new(\"1.0\")\n").unwrap()[0]
                .version,
            "1.0"
        );
    }

    #[test]
    fn lists_locked_gems_without_their_dependency_constraints() {
        let lock_text = "PATH\n  remote: .\n  specs:\n    mine (0.1.0)\n\nGEM\n  remote: https://rubygems.org/\n  specs:\n    nokogiri (1.13.10-x86_64-linux)\n      racc (~> 1.4)\n    racc (1.6.2)\n\nPLATFORMS\n  ruby\n\nDEPENDENCIES\n  nokogiri\n";
        let names: Vec<_> =
            parse_lock("Gemfile.lock", lock_text).unwrap().into_iter().map(|gem| gem.purl).collect();
        assert_eq!(names, ["pkg:gem/nokogiri@1.13.10?platform=x86_64-linux", "pkg:gem/racc@1.6.2"]);
        assert!(parse_lock("Gemfile.lock", "hello").is_err());
    }
}
