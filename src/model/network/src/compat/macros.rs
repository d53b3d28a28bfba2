//! Macros that declare a released type in terms of the engine's.

/// Declares a released struct or enum, and converts it field by field.
///
/// A struct names one of three ways back to the engine's type: `exact` if that has the same fields,
/// `extended` if further fields take their defaults, and `output` if there is none. Except with
/// `exact`, `= name` after a field's type gives its name in the engine. After an enum, `else`
/// gives the value for variants that the engine has gained.
#[doc(hidden)]
#[macro_export]
macro_rules! compat_mirror {
    (
        $(#[$attribute:meta])*
        pub struct $name:ident: $way:ident $engine:path {
            $(pub $field:ident: $type:ty $(= $renamed:ident)?,)*
        }
    ) => {
        $(#[$attribute])*
        pub struct $name { $(pub $field: $type,)* }

        impl $crate::compat::FromEngine for $name {
            type Engine = $engine;

            fn from_engine(engine: $engine) -> Self {
                Self {$(
                    $field: $crate::compat::field_from_engine(
                        $crate::compat::mirror!(@field engine $($renamed)? $field)
                    ),
                )*}
            }
        }

        $crate::compat::mirror!(@$way $name $($field $(= $renamed)?)*);
    };
    (@field $engine:ident $field:ident $($released:ident)?) => { $engine.$field };
    (@output $($unused:tt)*) => {};
    (@exact $name:ident $($field:ident)*) => {
        impl $crate::compat::ToEngine for $name {
            fn to_engine(&self) -> Self::Engine {
                Self::Engine { $($field: $crate::compat::field_to_engine(&self.$field),)* }
            }
        }
    };
    (@extended $name:ident $($field:ident $(= $renamed:ident)?)*) => {
        impl $crate::compat::ToEngine for $name {
            fn to_engine(&self) -> Self::Engine {
                let mut engine = Self::Engine::default();
                $(
                    $crate::compat::mirror!(@field engine $($renamed)? $field) =
                        $crate::compat::field_to_engine(&self.$field);
                )*
                engine
            }
        }
    };
    (
        $(#[$attribute:meta])*
        pub enum $name:ident: $engine:path {$(
            $(#[$variant_attribute:meta])*
            $variant:ident
            $(($($item:ident: $item_type:ty),*))?
            $({ $($field:ident: $type:ty),* $(,)? })?,
        )*}
        $(else $fallback:expr)?
    ) => {
        $(#[$attribute])*
        pub enum $name {
            $($(#[$variant_attribute])* $variant $(($($item_type),*))? $({ $($field: $type),* })?,)*
        }

        const _: () = {
            use $crate::compat::{field_from_engine, field_to_engine};

            type Engine = $engine;

            impl $crate::compat::FromEngine for $name {
                type Engine = $engine;

                fn from_engine(engine: Engine) -> Self {
                    match engine {$(
                        Engine::$variant $(($($item),*))? $({ $($field),* })? => Self::$variant
                            $(($(field_from_engine($item)),*))?
                            $({ $($field: field_from_engine($field)),* })?,
                    )* $(_ => $fallback,)?}
                }
            }

            impl $crate::compat::ToEngine for $name {
                fn to_engine(&self) -> Engine {
                    match self {$(
                        Self::$variant $(($($item),*))? $({ $($field),* })? => Engine::$variant
                            $(($(field_to_engine($item)),*))?
                            $({ $($field: field_to_engine($field)),* })?,
                    )*}
                }
            }
        };
    };
}

/// Declares a released type without public fields as a newtype of the engine's.
#[doc(hidden)]
#[macro_export]
macro_rules! compat_wrapper {
    ($(#[$attribute:meta])* pub struct $name:ident($engine:ty);) => {
        $(#[$attribute])*
        pub struct $name($engine);

        impl $crate::compat::FromEngine for $name {
            type Engine = $engine;

            fn from_engine(engine: $engine) -> Self {
                Self(engine)
            }
        }
    };
}

/// Declares functions that pass their arguments unchanged to the engine's function of the same
/// name, and convert its result. The brackets lead from `self` to the engine's value.
#[doc(hidden)]
#[macro_export]
macro_rules! compat_forward {
    (to $target:tt $(
        $(#[$attribute:meta])* $visibility:vis fn $name:ident $parameters:tt $(-> $result:ty)?;
    )*) => {$(
        $crate::compat::forward!(
            @ $target [$(#[$attribute])* $visibility] $name $parameters [$(-> $result)?]
        );
    )*};
    (@ $target:tt [$($head:tt)*] $name:ident ($($argument:ident: $type:ty),*) [$($result:tt)*]) => {
        $($head)* fn $name($($argument: $type),*) $($result)* {
            $crate::compat::field_from_engine(
                <Self as $crate::compat::FromEngine>::Engine::$name($($argument),*),
            )
        }
    };
    (@ $target:tt $head:tt $name:ident (&mut self $($rest:tt)*) $result:tt) => {
        $crate::compat::forward!(@method [&mut] $target $head $name ($($rest)*) $result);
    };
    (@ $target:tt $head:tt $name:ident (&self $($rest:tt)*) $result:tt) => {
        $crate::compat::forward!(@method [&] $target $head $name ($($rest)*) $result);
    };
    (@ $target:tt $head:tt $name:ident (self $($rest:tt)*) $result:tt) => {
        $crate::compat::forward!(@method [] $target $head $name ($($rest)*) $result);
    };
    (
        @method [$($borrow:tt)*] [$($target:tt)*] [$($head:tt)*] $name:ident
        ($(, $argument:ident: $type:ty)*) [$($result:tt)*]
    ) => {
        $($head)* fn $name($($borrow)* self, $($argument: $type),*) $($result)* {
            $crate::compat::field_from_engine(self $($target)* .$name($($argument),*))
        }
    };
}

/// Gives released types the serialized form of the engine's.
#[doc(hidden)]
#[macro_export]
macro_rules! compat_serialized {
    ($($name:ty),*) => {$(
        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serde::Serialize::serialize(&$crate::compat::ToEngine::to_engine(self), serializer)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                serde::Deserialize::deserialize(from).map($crate::compat::released::<Self>)
            }
        }
    )*};
}

/// Gives released types the `Display` of the engine's.
#[doc(hidden)]
#[macro_export]
macro_rules! compat_display {
    ($($name:ty),*) => {$(
        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                std::fmt::Display::fmt(&$crate::compat::ToEngine::to_engine(self), f)
            }
        }
    )*};
}
