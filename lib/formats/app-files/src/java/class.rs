//! Reads the constant pool of a class file (The Java Virtual Machine Specification, section 4.4).

use std::collections::{BTreeMap, BTreeSet};

use crate::java::Error;

const MAGIC: [u8; 4] = [0xca, 0xfe, 0xba, 0xbe];
/// The major version of a class file is the version of Java plus this.
const MAJOR_VERSION_OFFSET: u16 = 44;

/// The facts of a class file that decide whether it can be loaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Class {
    /// The oldest version of Java that loads it, such as 17.
    pub java_version: u16,
    /// The classes that it extends, calls or creates, such as `java/lang/Object`.
    pub references: BTreeSet<String>,
    /// Its superclass and its interfaces, which are loaded with it.
    pub supertypes: Vec<String>,
}

impl Class {
    /// Parses a class file.
    ///
    /// # Errors
    /// Fails if it is none, or ends within its constant pool.
    pub fn parse(bytes: &[u8]) -> Result<Self, Error> {
        parse(bytes).ok_or_else(|| Error("not a class file".to_owned()))
    }
}

fn take_number(rest: &mut &[u8]) -> Option<u16> {
    Some(u16::from_be_bytes(rest.split_off(..2)?.try_into().ok()?))
}

fn parse(bytes: &[u8]) -> Option<Class> {
    let rest = &mut bytes.strip_prefix(&MAGIC)?;
    let _minor_version = take_number(rest)?;
    let java_version = take_number(rest)?.saturating_sub(MAJOR_VERSION_OFFSET);
    let count = u32::from(take_number(rest)?);
    let mut texts = BTreeMap::new();
    let mut name_indexes = BTreeMap::new();
    let mut index = 1;

    while index < count {
        let tag = *rest.split_off_first()?;
        match tag {
            1 => {
                let length = usize::from(take_number(rest)?);
                texts.insert(index, rest.split_off(..length)?);
            }
            7 => drop(name_indexes.insert(index, u32::from(take_number(rest)?))),
            8 | 16 | 19 | 20 => *rest = rest.get(2..)?,
            15 => *rest = rest.get(3..)?,
            3 | 4 | 9..=12 | 17 | 18 => *rest = rest.get(4..)?,
            5 | 6 => *rest = rest.get(8..)?,
            _ => return None,
        }

        // A long or a double takes two entries.
        index += if matches!(tag, 5 | 6) { 2 } else { 1 };
    }

    let name_at =
        |index: u32| Some(String::from_utf8_lossy(texts.get(name_indexes.get(&index)?)?).into_owned());

    // The name of an array type starts with a bracket.
    let references = name_indexes.keys().copied().filter_map(name_at).filter(|name| !name.starts_with('['));

    let supertypes =
        supertype_indexes(rest).unwrap_or_default().into_iter().map(u32::from).filter_map(name_at);
    Some(Class { java_version, references: references.collect(), supertypes: supertypes.collect() })
}

/// Reads the part that follows the constant pool.
fn supertype_indexes(rest: &mut &[u8]) -> Option<Vec<u16>> {
    let _access_flags = take_number(rest)?;
    let _own_class = take_number(rest)?;
    let mut indexes = vec![take_number(rest)?];
    for _ in 0..take_number(rest)? {
        indexes.push(take_number(rest)?);
    }
    Some(indexes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_classes_after_a_constant_of_two_entries() {
        let bytes =
            b"\xca\xfe\xba\xbe\0\0\0\x3d\0\x07\x0512345678\x07\0\x04\x01\0\x03a/B\x07\0\x06\x01\0\x02[I\0\x21\0\x05\0\x03\0\0";
        assert_eq!(
            Class::parse(bytes),
            Ok(Class {
                java_version: 17,
                references: ["a/B".to_owned()].into(),
                supertypes: vec!["a/B".to_owned()]
            })
        );
        let pool_end = bytes.len() - 8;
        assert!((0..pool_end).all(|length| Class::parse(&bytes[..length]).is_err()));
    }
}
