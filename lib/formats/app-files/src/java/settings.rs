//! Reads `application.properties` and `application.yml`, with their profiles and placeholders
//! (<https://docs.spring.io/spring-boot/reference/features/external-config.html>).

use std::collections::{BTreeMap, BTreeSet};

use yaml::edit::{Node, Stream};

/// The keys of the HTTP port in Spring Boot, Quarkus and Micronaut.
const PORT_KEYS: [&str; 4] =
    ["server.port", "%prod.quarkus.http.port", "quarkus.http.port", "micronaut.server.port"];
/// The keys that limit a document to some profiles.
const PROFILE_KEYS: [&str; 2] = ["spring.config.activate.on-profile", "spring.profiles"];
/// The limit for the placeholders of one setting.
const MAX_PLACEHOLDERS: usize = 32;

/// Environment variables, or settings, by name.
pub type Variables = BTreeMap<String, String>;

/// The settings that an application starts with.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    values: Variables,
    environment: Variables,
    unreadable_files: Vec<String>,
}

impl Settings {
    /// Reads the settings. `read` returns the text of a resource, such as `application.yml`.
    pub fn read(read: impl Fn(&str) -> Option<String>, environment: &Variables) -> Self {
        let mut settings = Self { environment: environment.clone(), ..Self::default() };
        let documents = read_documents(&read, "application", &mut settings.unreadable_files);
        settings.add(&documents, None);

        let profiles = settings.get("spring.profiles.active").unwrap_or_else(|| "default".to_owned());
        for profile in profiles.split(',').map(str::trim) {
            settings.add(&documents, Some(profile));
            let own =
                read_documents(&read, &format!("application-{profile}"), &mut settings.unreadable_files);
            settings.add(&own, None);
        }
        settings
    }

    /// Adds the documents of a profile, or those without one.
    fn add(&mut self, documents: &[Variables], profile: Option<&str>) {
        for document in documents {
            let is_selected = match PROFILE_KEYS.iter().find_map(|key| document.get(*key)) {
                Some(names) => names.split(',').any(|name| Some(name.trim()) == profile),
                None => profile.is_none(),
            };
            if is_selected {
                self.values.extend(document.clone());
            }
        }
    }

    /// Returns the names of the files that could not be parsed, whose settings are therefore missing.
    pub fn unreadable_files(&self) -> &[String] {
        &self.unreadable_files
    }

    /// Returns the keys of the files.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.values.keys().map(String::as_str)
    }

    /// Returns a setting with its placeholders replaced; `None` if it is unset, or needs an unset variable.
    pub fn get(&self, key: &str) -> Option<String> {
        self.expand(self.raw(key)?, &mut 0)
    }

    /// Returns the environment variables that a setting needs, and that have no default.
    pub fn required_variables(&self) -> BTreeSet<&str> {
        let unresolved = self.values.iter().filter(|(key, _)| self.get(key).is_none());
        let names = unresolved
            .flat_map(|(_, text)| text.split("${").skip(1))
            .filter_map(|rest| rest.split('}').next());
        names
            .filter(|name| {
                !name.is_empty()
                    && name.chars().all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_')
            })
            .collect()
    }

    /// Returns the key by which the environment or a file sets the HTTP port, even if its value is unknown.
    pub fn port_key(&self) -> Option<&'static str> {
        PORT_KEYS.into_iter().find(|key| self.raw(key).is_some())
    }

    /// Returns the key and the number of the HTTP port, if a fixed one is set.
    pub fn port(&self) -> Option<(&'static str, u16)> {
        let key = self.port_key()?;
        Some((
            key.trim_start_matches("%prod."),
            self.get(key)?.trim().parse().ok().filter(|port| *port != 0)?,
        ))
    }

    /// Returns the name of the environment variable that overrides a key.
    pub fn variable_for(key: &str) -> String {
        key.trim_start_matches("%prod.").to_uppercase().replace('-', "").replace('.', "_")
    }

    fn raw(&self, key: &str) -> Option<&String> {
        let variable = self.environment.get(key).or_else(|| self.environment.get(&Self::variable_for(key)));
        variable.or_else(|| self.values.get(key))
    }

    /// Replaces each `${NAME}` and `${NAME:DEFAULT}`, recursively; `None` if one has no value or no end. `count` is the
    /// number of placeholders so far, whose limit ends a cycle.
    fn expand(&self, text: &str, count: &mut usize) -> Option<String> {
        let Some((before, rest)) = text.split_once("${") else { return Some(text.to_owned()) };
        *count += 1;
        if *count > MAX_PLACEHOLDERS {
            return None;
        }

        // Find the matching brace: a default may hold placeholders too.
        let mut depth = 1;
        let end = rest.find(|character| {
            depth += i32::from(character == '{') - i32::from(character == '}');
            depth == 0
        })?;
        let placeholder = &rest[..end];
        let (name, default) =
            placeholder.split_once(':').map_or((placeholder, None), |(name, default)| (name, Some(default)));
        let value = self.expand(self.raw(name).map(String::as_str).or(default)?, count)?;
        Some(format!("{before}{value}{}", self.expand(&rest[end + 1..], count)?))
    }
}

/// Returns the documents of all files of a name, the weakest first.
fn read_documents(
    read: &impl Fn(&str) -> Option<String>,
    name: &str,
    unreadable_files: &mut Vec<String>,
) -> Vec<Variables> {
    let mut documents = Vec::new();
    for directory in ["", "config/"] {
        for extension in ["yaml", "yml", "properties"] {
            let file_name = format!("{directory}{name}.{extension}");
            let Some(text) = read(&file_name) else { continue };
            let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
            if extension == "properties" {
                documents.extend(parse_properties(&text));
            } else if let Some(parsed) = parse_yaml(&text) {
                documents.extend(parsed);
            } else {
                unreadable_files.push(file_name);
            }
        }
    }

    documents
}

fn parse_properties(text: &str) -> Vec<Variables> {
    let parse_line = |line: &str| {
        let (key, value) = line.split_once(['=', ':', ' ', '\t'])?;
        Some((key.to_owned(), value.trim_start().trim_start_matches(['=', ':']).trim().replace("\\:", ":")))
    };
    let parse_document = |document: &str| {
        document
            .lines()
            .map(str::trim)
            .filter(|line| !line.starts_with(['#', '!']))
            .filter_map(parse_line)
            .collect()
    };
    text.replace("\\\n", "").split("\n#---\n").map(parse_document).collect()
}

fn parse_yaml(text: &str) -> Option<Vec<Variables>> {
    // A source file may have placeholders `@name@`, which Maven replaces in the build. A plain YAML value must not
    // start with `@`, so put `_` before it.
    let text = text.replace(" @", " _@").replace("[@", "[_@").replace(",@", ",_@");
    let stream = Stream::parse(&text).ok()?;
    let to_variables = |root| {
        let mut variables = Variables::new();
        flatten(root, "", &mut variables);
        variables
    };
    Some(stream.documents.iter().map(|document| to_variables(&document.root)).collect())
}

fn flatten(node: &Node, key: &str, variables: &mut Variables) {
    for (name, value) in node.entries() {
        let name = name.text().unwrap_or_default();
        flatten(value, &if key.is_empty() { name.to_owned() } else { format!("{key}.{name}") }, variables);
    }
    let items: Vec<_> = node.text().into_iter().chain(node.items().iter().filter_map(Node::text)).collect();
    if !items.is_empty() && !node.is_null() {
        variables.insert(key.to_owned(), items.join(","));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn port(files: &[(&str, &str)], environment: &[(&str, &str)]) -> Option<u16> {
        let environment =
            environment.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let read =
            |name: &str| files.iter().find(|(own, _)| *own == name).map(|(_, text)| (*text).to_owned());
        Settings::read(read, &environment).port().map(|(_, port)| port)
    }

    #[test]
    fn only_an_active_profile_changes_the_port() {
        let yaml = (
            "application.yml",
            "server: {port: 81}\nv: @version@\n---\nspring.config.activate.on-profile: eu\nserver.port: 82\n",
        );
        let files = [yaml, ("application-us.properties", "\u{feff}# server.port=1\r\nserver.port = 83\r\n")];
        assert_eq!(port(&files, &[]), Some(81));
        assert_eq!(port(&files, &[("SPRING_PROFILES_ACTIVE", "eu")]), Some(82));
        assert_eq!(port(&files, &[("SPRING_PROFILES_ACTIVE", "eu,us")]), Some(83));
        assert_eq!(port(&files, &[("SERVER_PORT", "84")]), Some(84));
    }

    #[test]
    fn a_placeholder_of_maven_hides_nothing_and_a_broken_file_is_named() {
        let text = "server: {port: 81}\nname:   @name@\nlist:\n  - @stage@\nflow: [@a@,@b@]\n";
        assert_eq!(port(&[("application.yml", text)], &[]), Some(81));
        let read = |name: &str| if name == "application.yml" { Some("a: [".to_owned()) } else { None };
        assert_eq!(Settings::read(read, &Variables::new()).unreadable_files(), ["application.yml"]);
    }

    #[test]
    fn a_placeholder_takes_a_variable_or_its_default() {
        let files = [("application.properties", "server.port=${PORT:${fallback:5000}}")];
        assert_eq!((port(&files, &[]), port(&files, &[("PORT", "6000")])), (Some(5000), Some(6000)));
        for value in ["${PORT}", "${server.port}", "0", "${"] {
            assert_eq!(
                port(&[("application.properties", &format!("server.port={value}"))], &[]),
                None,
                "{value}"
            );
        }
    }
}
