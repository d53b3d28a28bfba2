//! Reads a value together with its location.
//!
//! The parser reports locations through [`Spanned`], whose code is large. So it is compiled for a
//! [`Placeholder`] only, and the path tracker reads the real value when the placeholder asks for
//! its own. The type receives an enum whose variant is the value and whose content is the location.

use std::cell::RefCell;
use std::fmt;
use std::marker::PhantomData;

use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer, SeqDeserializer};
use serde::de::{
    EnumAccess, Error, IgnoredAny, IntoDeserializer, MapAccess, SeqAccess, VariantAccess, Visitor,
};
use serde::{Deserialize, Deserializer};
use serde_saphyr::Spanned;

use super::path_tracking::{ParsePass, Position};
use super::{Located, YamlLocation};
use crate::decode::{
    DecodeError, Outcome, Part, Parts, Reader, Seed, Sink, Source, Token, with_source,
};

/// The name of the newtype with which a [`Located`] asks for its location.
pub(super) const REQUEST: &str = "$longhaul::Located";

/// The name of the newtype with which a [`Placeholder`] asks for its value.
pub(super) const PLACEHOLDER: &str = "$longhaul::Placeholder";

struct Placeholder;

impl<'de> Deserialize<'de> for Placeholder {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_newtype_struct(PLACEHOLDER, IgnoredAny)?;
        Ok(Self)
    }
}

pub(super) fn fill_placeholder(sink: &mut dyn Sink) -> Outcome {
    with_source(().into_deserializer(), &mut |unit| {
        sink.accept(Token::Newtype(unit))
    })
}

/// Answers a [`REQUEST`].
pub(super) fn read(source: &mut dyn Source, position: Position, sink: &mut dyn Sink) -> Outcome {
    sink.accept(Token::Enum(&mut LocatedParts {
        source,
        position,
        location: YamlLocation::File,
    }))
}

struct LocatedParts<'a> {
    source: &'a mut dyn Source,
    position: Position<'a>,
    location: YamlLocation,
}

impl Parts for LocatedParts<'_> {
    fn next(&mut self, part: Part, seed: Seed<'_>) -> Outcome {
        if part == Part::Value {
            let numbers = match self.location {
                YamlLocation::At { line, column } => [line, column],
                _ => [0, 0],
            };
            let numbers = SeqDeserializer::<_, DecodeError>::new(numbers.into_iter());
            return with_source(numbers, seed);
        }
        let seed = RefCell::new(seed);
        let own = self.position;
        // The parser wraps the value in a map, whose entries are no part of the document.
        let untracked = ParsePass::without(&[]);
        let position = Position {
            pending: Some(&|source| seed.borrow_mut()(&mut own.track(source))),
            ..Position::root(&untracked)
        };
        let spanned =
            Spanned::<Placeholder>::deserialize(Reader(&mut position.track(self.source)))?;
        // For an alias this is where it is used, not where its anchor is.
        self.location = YamlLocation::from_location(spanned.referenced);
        Ok(())
    }
}

/// Only [`parse`](super::parse) and [`check`](super::check) know locations. With other parsers, the
/// location is the whole file.
impl<'de, T: Deserialize<'de>> Deserialize<'de> for Located<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_newtype_struct(REQUEST, LocatedVisitor(PhantomData))
    }
}

struct LocatedVisitor<T>(PhantomData<T>);

/// Defines visitor methods for deserializers that pass on the content of a newtype.
macro_rules! without_location {
    ($($method:ident: $type:ty),*) => {
        $(fn $method<E: Error>(self, value: $type) -> Result<Located<T>, E> {
            self.visit_newtype_struct(value.into_deserializer())
        })*
    };
}

impl<'de, T: Deserialize<'de>> Visitor<'de> for LocatedVisitor<T> {
    type Value = Located<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_enum<A: EnumAccess<'de>>(self, parts: A) -> Result<Located<T>, A::Error> {
        let (value, location) = parts.variant()?;
        let location = match location.newtype_variant()? {
            (0, _) => YamlLocation::File,
            (line, column) => YamlLocation::At { line, column },
        };
        Ok(Located {
            value,
            spot: location,
        })
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, value: D) -> Result<Located<T>, D::Error> {
        Ok(Located {
            value: T::deserialize(value)?,
            spot: YamlLocation::File,
        })
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Located<T>, A::Error> {
        self.visit_newtype_struct(SeqAccessDeserializer::new(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Located<T>, A::Error> {
        self.visit_newtype_struct(MapAccessDeserializer::new(map))
    }

    without_location! {
        visit_bool: bool, visit_i64: i64, visit_u64: u64, visit_f64: f64, visit_str: &str
    }
}
