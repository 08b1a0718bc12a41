//! Matches paths against a `.dockerignore` file (<https://docs.docker.com/build/concepts/context/>).

use values::wildcard::Syntax;

/// The patterns of an ignore file.
#[derive(Clone, Debug, Default)]
pub struct Ignore(Vec<Pattern>);

#[derive(Clone, Debug)]
struct Pattern {
    /// Whether it starts with `!`, and includes paths again.
    is_exception: bool,
    components: Vec<String>,
}

impl Ignore {
    /// Parses an ignore file.
    pub fn parse(text: &str) -> Self {
        let lines = text.trim_start_matches('\u{feff}').lines().filter(|line| !line.starts_with('#'));
        Self(lines.map(Pattern::parse).filter(|pattern| !pattern.components.is_empty()).collect())
    }

    /// Whether a path, relative to the context, is excluded. The last pattern that matches it or one of its
    /// parents decides.
    pub fn excludes(&self, path: &str) -> bool {
        self.0.iter().rfind(|pattern| pattern.run(path).0).is_some_and(|pattern| !pattern.is_exception)
    }

    /// Whether an exception may match something below a directory.
    pub fn may_include_below(&self, directory: &str) -> bool {
        self.0.iter().any(|pattern| pattern.is_exception && pattern.run(directory).1)
    }
}

impl Pattern {
    fn parse(line: &str) -> Self {
        let exception = line.trim().strip_prefix('!');
        let mut components = Vec::new();
        for component in exception.unwrap_or(line).trim().split('/') {
            match component {
                "" | "." => {}
                ".." if !components.is_empty() => drop(components.pop()),
                // `**.log` matches in every directory.
                _ if component.len() > 2 && component.starts_with("**") => {
                    components.extend(["**".to_owned(), unescape(&component[1..])]);
                }
                _ => components.push(unescape(component)),
            }
        }

        // `logs/**` matches the content, not the directory. Matching one level covers all below it.
        if let Some(last) = components.last_mut().filter(|last| *last == "**") {
            last.pop();
        }
        Self { is_exception: exception.is_some(), components }
    }

    /// Returns whether the pattern matches the path or a parent, and whether it could match a longer path.
    fn run(&self, path: &str) -> (bool, bool) {
        let is_any_depth =
            |index: usize| self.components.get(index).is_some_and(|component| component == "**");
        let mut states = vec![0];
        for name in path.split('/').filter(|name| !name.is_empty()) {
            let mut next_states = Vec::new();
            for mut index in states {
                while is_any_depth(index) {
                    next_states.push(index);
                    index += 1;
                }
                next_states.extend(Syntax::Glob.matches(&self.components[index], name).then_some(index + 1));
            }

            if next_states.contains(&self.components.len()) {
                return (true, true);
            }

            next_states.sort_unstable();
            next_states.dedup();
            states = next_states;
        }

        (false, !states.is_empty())
    }
}

/// Replaces each backslash escape by a text that matches only the escaped character.
fn unescape(component: &str) -> String {
    let mut chars = component.chars();
    let mut pattern = String::new();
    while let Some(c) = chars.next() {
        match if c == '\\' { chars.next() } else { None } {
            Some(special @ ('*' | '?' | '[')) => pattern.extend(['[', special, ']']),
            escaped => pattern.push(escaped.unwrap_or(c)),
        }
    }
    if pattern == "**" && component != "**" { "*".to_owned() } else { pattern }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn follows_the_examples_of_the_documentation() {
        for (text, excluded, included) in [
            ("# comment\n*/temp*", "somedir/temporary.txt", "temporary.txt"),
            ("temp?", "tempa/file", "a/tempa"),
            ("**/*.go", "main.go", "main.got"),
            ("**.log", "a/b.log", "a/log"),
            ("/foo/bar/", "foo/bar", "foo"),
            ("logs/**", "logs/a/b", "logs"),
            ("*.md\n!README*.md\nREADME-secret.md", "README-secret.md", "README.md"),
            ("*\r\n!target/*.jar\r\n", "target/classes", "target/app.jar"),
            (r"a\*", "a*", "ab"),
        ] {
            let ignore = Ignore::parse(text);
            assert!(ignore.excludes(excluded) && !ignore.excludes(included), "{text}");
        }
    }

    #[test]
    fn an_excluded_directory_is_entered_only_for_an_exception() {
        let ignore = Ignore::parse("*\n!target/*.jar");
        assert!(ignore.excludes("target") && ignore.may_include_below("target"));
        assert!(!ignore.may_include_below("node_modules"));
    }
}
