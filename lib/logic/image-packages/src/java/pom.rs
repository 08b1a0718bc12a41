//! Parser for `META-INF/maven/GROUP/ARTIFACT/pom.xml`, for archives without `pom.properties`.

use xml::Node;

pub(super) struct Pom {
    /// The group ID from the POM's path.
    pub(super) group: String,
    /// The artifact ID from the POM's path.
    pub(super) artifact: String,
    pub(super) xml_bytes: Vec<u8>,
}

/// Returns the group and artifact in the path of a POM; `None` for other paths.
pub(super) fn parse_path(name: &str) -> Option<(&str, &str)> {
    name.strip_circumfix("META-INF/maven/", "/pom.xml")?.split_once('/')
}

impl Pom {
    /// Returns `GROUP:ARTIFACT` and the version; `None` if the version cannot be resolved from this POM
    /// alone.
    pub(super) fn coordinates(&self) -> Option<(String, String)> {
        let pom_xml = String::from_utf8_lossy(&self.xml_bytes);
        let document = xml::parse(pom_xml.trim_start_matches('\u{feff}')).ok()?;
        let project = document.root_element();
        let parent = child(project, "parent");
        let own_or_inherited = |name: &str| child_text(project, name).or_else(|| child_text(parent?, name));
        let artifact = child_text(project, "artifactId").unwrap_or(&self.artifact);
        let group = own_or_inherited("groupId").filter(|group| !group.contains("${")).unwrap_or(&self.group);
        let mut version = own_or_inherited("version")?.to_owned();

        // A property may refer to another property.
        for _ in 0..4 {
            let Some((before, name, after)) = split_placeholder(&version) else {
                return if version.is_empty() {
                    None
                } else {
                    Some((format!("{group}:{artifact}"), version))
                };
            };
            let property_value = match name {
                "project.parent.version" | "parent.version" => child_text(parent?, "version")?,
                _ => child_text(child(project, "properties")?, name)?,
            };
            version = format!("{before}{property_value}{after}");
        }

        None
    }
}

/// Splits a text at its first `${NAME}` into the prefix, the name and the suffix.
fn split_placeholder(text: &str) -> Option<(&str, &str, &str)> {
    let (before, rest) = text.split_once("${")?;
    let (name, after) = rest.split_once('}')?;
    Some((before, name, after))
}

fn child<'a, 'b>(node: Node<'a, 'b>, name: &str) -> Option<Node<'a, 'b>> {
    node.children().find(|child| child.tag_name().name() == name)
}

fn child_text<'a>(node: Node<'a, '_>, name: &str) -> Option<&'a str> {
    child(node, name)?.text().map(str::trim).filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolves_coordinates_from_the_parent_and_properties() {
        for (text, expected) in [
            ("<groupId>a</groupId><artifactId>b</artifactId><version>1</version>", Some("a:b@1")),
            (
                "<parent><groupId>p</groupId><version>2</version></parent><artifactId>b</artifactId>",
                Some("p:b@2"),
            ),
            (
                "<parent><version>2</version></parent><artifactId>b</artifactId><version>${revision}-${x.y}</version>\
                 <properties><revision>${project.parent.version}</revision><x.y>rc</x.y></properties>",
                Some("g:b@2-rc"),
            ),
            ("<artifactId>b</artifactId><version>${revision}</version>", None),
            ("<version>${a}</version><properties><a>${a}</a></properties>", None),
            ("", None),
        ] {
            let pom_xml = format!("<project xmlns='http://maven.apache.org/POM/4.0.0'>{text}</project>");
            let pom =
                Pom { group: "g".into(), artifact: "b".into(), xml_bytes: pom_xml.clone().into_bytes() };
            let actual = pom.coordinates().map(|(name, version)| format!("{name}@{version}"));
            assert_eq!(actual.as_deref(), expected, "{pom_xml}");
        }
    }
}
