//! JSON Schemas of types that implement `Deserialize` by hand. Pure.
//!
//! Other types derive their schema, and editors show the doc comments of their fields. Run
//! `schemas/update` after changing either.

use std::collections::BTreeMap;

use schemars::{JsonSchema, Schema};

use crate::yaml::{FromStrValue, Located, OneOrMany, OrderedMap};

/// Implements `JsonSchema` for a type that is written like any of the listed types.
#[macro_export]
macro_rules! written_as {
    (impl[$($generics:tt)*] $type:ty: $($form:ty),+) => {
        impl<$($generics)*> schemars::JsonSchema for $type {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> std::borrow::Cow<'static, str> {
                std::any::type_name::<Self>().into()
            }

            fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
                $crate::schema::any_of(&[$(generator.subschema_for::<$form>()),+])
            }
        }
    };
    ($type:ty: $($form:ty),+) => {
        $crate::written_as!(impl[] $type: $($form),+);
    };
}

/// The two forms of a field, for `#[schemars(with = "…")]`.
pub struct Either<A, B>(std::marker::PhantomData<(A, B)>);

written_as!(impl[A: JsonSchema, B: JsonSchema] Either<A, B>: A, B);
written_as!(impl[T: JsonSchema] Located<T>: T);
written_as!(impl[T: JsonSchema] OneOrMany<T>: T, Vec<T>);
written_as!(impl[T: JsonSchema] OrderedMap<T>: BTreeMap<String, T>);
written_as!(impl[T] FromStrValue<T>: String);

pub fn any_of(forms: &[Schema]) -> Schema {
    match forms {
        [only] => only.clone(),
        _ => schemars::json_schema!({ "anyOf": forms }),
    }
}

/// Returns a transform that adds another name of a field, as schemars ignores `#[serde(alias)]`.
pub fn alias(alias: &'static str, field: &'static str) -> impl FnMut(&mut Schema) {
    move |schema| {
        if let Some(fields) = schema.get_mut("properties") {
            fields[alias] = fields[field].clone();
            fields[alias]["description"] = format!("Another name for `{field}`.").into();
        }
    }
}
