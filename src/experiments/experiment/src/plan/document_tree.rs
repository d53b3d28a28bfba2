//! [`DocumentTree`]: a mutable representation of a plan that can be serialized again.

use std::fmt;

use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

/// A document tree that preserves field order, unlike [`Value`], which sorts fields.
#[derive(Debug, Clone, PartialEq)]
pub enum DocumentTree {
    Scalar(Value),
    List(Vec<DocumentTree>),
    Fields(Vec<(String, DocumentTree)>),
}

impl DocumentTree {
    /// Sets a field, appending it if it is new. Does nothing on scalars and lists.
    pub fn insert(&mut self, name: &str, value: Value) {
        let Self::Fields(fields) = self else {
            return;
        };
        match fields.iter().position(|(field, _)| field == name) {
            Some(index) => fields[index].1 = value.into(),
            None => fields.push((name.to_owned(), value.into())),
        }
    }

    /// Sets the value at a dot-separated path, and adds the fields that are missing. Returns `None`
    /// if the path leads past the end of a list, or into a scalar.
    pub(super) fn put(&mut self, path: &str, value: Value) -> Option<()> {
        let mut node = self;
        for part in path.split('.') {
            if node.part_mut(part).is_none() {
                node.insert(part, Value::Object(serde_json::Map::new()));
            }
            node = node.part_mut(part)?;
        }
        *node = value.into();
        Some(())
    }

    /// Returns the dot-separated paths of all fields and list entries.
    pub(super) fn paths(&self) -> Vec<String> {
        let parts: Vec<(String, &Self)> = match self {
            Self::Scalar(_) => Vec::new(),
            Self::List(entries) => entries
                .iter()
                .enumerate()
                .map(|(index, entry)| (index.to_string(), entry))
                .collect(),
            Self::Fields(fields) => fields
                .iter()
                .map(|(name, field)| (name.clone(), field))
                .collect(),
        };
        let mut paths = Vec::new();
        for (name, part) in parts {
            paths.extend(part.paths().iter().map(|inner| format!("{name}.{inner}")));
            paths.push(name);
        }
        paths
    }

    /// Returns the field with this name or the list entry with this index.
    pub(crate) fn part_mut(&mut self, part: &str) -> Option<&mut Self> {
        match self {
            Self::Scalar(_) => None,
            Self::List(entries) => {
                let number: usize = part.parse().ok()?;
                entries.get_mut(number)
            }
            Self::Fields(fields) => {
                let index = fields.iter().position(|(field, _)| field == part)?;
                Some(&mut fields[index].1)
            }
        }
    }
}

impl From<Value> for DocumentTree {
    fn from(value: Value) -> Self {
        match value {
            Value::Array(entries) => Self::List(entries.into_iter().map(Self::from).collect()),
            Value::Object(fields) => Self::Fields(
                fields
                    .into_iter()
                    .map(|(name, own)| (name, own.into()))
                    .collect(),
            ),
            scalar => Self::Scalar(scalar),
        }
    }
}

/// Formats the tree as JSON, which is valid YAML.
impl fmt::Display for DocumentTree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&serde_json::to_string(self).map_err(|_| fmt::Error)?)
    }
}

impl Serialize for DocumentTree {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Scalar(value) => value.serialize(serializer),
            Self::List(entries) => entries.serialize(serializer),
            Self::Fields(fields) => {
                serializer.collect_map(fields.iter().map(|(name, value)| (name, value)))
            }
        }
    }
}

impl<'de> Deserialize<'de> for DocumentTree {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TreeVisitor)
    }
}

struct TreeVisitor;

impl<'de> Visitor<'de> for TreeVisitor {
    type Value = DocumentTree;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a scalar, a list or a map")
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<DocumentTree, E> {
        Ok(DocumentTree::Scalar(value.into()))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<DocumentTree, E> {
        Ok(DocumentTree::Scalar(value.into()))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<DocumentTree, E> {
        Ok(DocumentTree::Scalar(value.into()))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<DocumentTree, E> {
        Ok(DocumentTree::Scalar(value.into()))
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<DocumentTree, E> {
        Ok(DocumentTree::Scalar(value.into()))
    }

    fn visit_unit<E: Error>(self) -> Result<DocumentTree, E> {
        Ok(DocumentTree::Scalar(Value::Null))
    }

    fn visit_none<E: Error>(self) -> Result<DocumentTree, E> {
        self.visit_unit()
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<DocumentTree, D::Error> {
        DocumentTree::deserialize(deserializer)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<DocumentTree, A::Error> {
        let mut entries = Vec::new();
        while let Some(entry) = list.next_element()? {
            entries.push(entry);
        }
        Ok(DocumentTree::List(entries))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<DocumentTree, A::Error> {
        let mut fields = Vec::new();
        while let Some(field) = map.next_entry()? {
            fields.push(field);
        }
        Ok(DocumentTree::Fields(fields))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_core::yaml;

    #[test]
    fn tree_preserves_field_order() {
        let text = "b: {z: 1, a: [x, 2.5, null]}\na: {\"q\\\"\": true}\n";
        let tree: DocumentTree = yaml::parse(text.as_bytes()).expect("YAML");
        let written = r#"{"b":{"z":1,"a":["x",2.5,null]},"a":{"q\"":true}}"#;
        assert_eq!(tree.to_string(), written);
    }
}
