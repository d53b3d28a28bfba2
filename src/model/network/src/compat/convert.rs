//! Conversions between released types and the engine's, also inside containers.

use std::collections::BTreeMap;

/// A released type that can be made from the engine's. It drops what it has no field for.
pub trait FromEngine {
    type Engine;

    fn from_engine(engine: Self::Engine) -> Self;
}

/// A released type that can be passed to the engine.
pub trait ToEngine: FromEngine {
    fn to_engine(&self) -> Self::Engine;
}

/// Converts a value of the engine to the released type that the caller expects.
pub fn released<T: FromEngine>(engine: T::Engine) -> T {
    T::from_engine(engine)
}

impl<T: FromEngine> FromEngine for Option<T> {
    type Engine = Option<T::Engine>;

    fn from_engine(engine: Self::Engine) -> Self {
        engine.map(released)
    }
}

impl<T: ToEngine> ToEngine for Option<T> {
    fn to_engine(&self) -> Self::Engine {
        self.as_ref().map(T::to_engine)
    }
}

impl<T: FromEngine, E> FromEngine for Result<T, E> {
    type Engine = Result<T::Engine, E>;

    fn from_engine(engine: Self::Engine) -> Self {
        engine.map(released)
    }
}

impl<T: ToEngine, E: Clone> ToEngine for Result<T, E> {
    fn to_engine(&self) -> Self::Engine {
        self.as_ref().map(T::to_engine).map_err(E::clone)
    }
}

impl<T: FromEngine> FromEngine for Box<T> {
    type Engine = Box<T::Engine>;

    fn from_engine(engine: Self::Engine) -> Self {
        Self::new(released(*engine))
    }
}

impl<T: ToEngine> ToEngine for Box<T> {
    fn to_engine(&self) -> Self::Engine {
        Box::new(T::to_engine(self))
    }
}

impl<T: FromEngine> FromEngine for Vec<T> {
    type Engine = Vec<T::Engine>;

    fn from_engine(engine: Self::Engine) -> Self {
        engine.into_iter().map(released).collect()
    }
}

impl<T: ToEngine> ToEngine for Vec<T> {
    fn to_engine(&self) -> Self::Engine {
        self.iter().map(T::to_engine).collect()
    }
}

impl<K, T: FromEngine> FromEngine for (K, T) {
    type Engine = (K, T::Engine);

    fn from_engine((key, value): Self::Engine) -> Self {
        (key, released(value))
    }
}

impl<K: Copy, T: ToEngine> ToEngine for (K, T) {
    fn to_engine(&self) -> Self::Engine {
        (self.0, self.1.to_engine())
    }
}

impl<K: Ord, T: FromEngine> FromEngine for BTreeMap<K, T> {
    type Engine = BTreeMap<K, T::Engine>;

    fn from_engine(engine: Self::Engine) -> Self {
        engine.into_iter().map(released::<(K, T)>).collect()
    }
}

impl<K: Ord + Copy, T: ToEngine> ToEngine for BTreeMap<K, T> {
    fn to_engine(&self) -> Self::Engine {
        self.iter()
            .map(|(key, value)| (*key, value.to_engine()))
            .collect()
    }
}

/// Either the engine's type `E` itself or its released form. The compiler infers `CONVERTED`, so
/// the macros need not know which fields differ.
pub trait FieldFrom<E, const CONVERTED: bool> {
    fn convert(engine: E) -> Self;
}

impl<T> FieldFrom<T, false> for T {
    fn convert(engine: T) -> T {
        engine
    }
}

impl<T: FromEngine> FieldFrom<T::Engine, true> for T {
    fn convert(engine: T::Engine) -> T {
        released(engine)
    }
}

/// The reverse of [`FieldFrom`].
pub trait FieldTo<E, const CONVERTED: bool> {
    fn convert(&self) -> E;
}

impl<T: Clone> FieldTo<T, false> for T {
    fn convert(&self) -> T {
        self.clone()
    }
}

impl<T: ToEngine> FieldTo<T::Engine, true> for T {
    fn convert(&self) -> T::Engine {
        self.to_engine()
    }
}

pub fn field_from_engine<E, T: FieldFrom<E, CONVERTED>, const CONVERTED: bool>(engine: E) -> T {
    <T as FieldFrom<E, CONVERTED>>::convert(engine)
}

pub fn field_to_engine<E, T: FieldTo<E, CONVERTED>, const CONVERTED: bool>(field: &T) -> E {
    FieldTo::convert(field)
}
