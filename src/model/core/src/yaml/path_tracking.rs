//! Parser wrappers that track each value's path, skip excluded values, and record which value
//! failed.

use std::cell::RefCell;
use std::fmt;

use serde::de::{IgnoredAny, MapAccess, SeqAccess};

use super::located;
use crate::decode::{
    DecodeError, Hint, Outcome, Part, Parts, PartsReader, Seed, Sink, Source, Token,
};

/// The position of a value in a document, as its index in each enclosing list or map.
pub(super) type ValuePath = Vec<usize>;

/// State of one parsing pass over a file.
pub(super) struct ParsePass<'a> {
    pub(super) excluded: &'a [ValuePath],
    /// Path of the innermost value that failed to deserialize.
    pub(super) failed: RefCell<Option<ValuePath>>,
    /// Names of the fields that were skipped because they failed in an earlier pass.
    pub(super) skipped: RefCell<Vec<String>>,
}

impl<'a> ParsePass<'a> {
    pub(super) fn without(excluded: &'a [ValuePath]) -> Self {
        Self {
            excluded,
            failed: RefCell::default(),
            skipped: RefCell::default(),
        }
    }
}

/// A [`Seed`] that can be copied.
type SharedSeed<'a> = &'a dyn Fn(&mut dyn Source) -> Outcome;

/// The context in which a value is read.
#[derive(Clone, Copy)]
pub(super) struct Position<'a> {
    pub(super) pass: &'a ParsePass<'a>,
    pub(super) path: &'a [usize],
    /// The reader of the value whose location is being read; see [`located`].
    pub(super) pending: Option<SharedSeed<'a>>,
}

impl<'a> Position<'a> {
    pub(super) fn root(pass: &'a ParsePass<'a>) -> Self {
        Self {
            pass,
            path: &[],
            pending: None,
        }
    }

    pub(super) fn track(self, inner: &'a mut dyn Source) -> TrackedValue<'a> {
        TrackedValue {
            inner,
            position: self,
        }
    }

    /// Reads a part of a list, map or enum at this position.
    fn read_part(self, parts: &mut dyn Parts, part: Part, seed: Seed<'_>) -> Outcome {
        parts.next(part, &mut |source| seed(&mut self.track(source)))
    }

    /// Records that the value at this position failed. Only the first failure is kept, since it is
    /// the innermost.
    fn fail(self, error: DecodeError) -> DecodeError {
        let mut failed = self.pass.failed.borrow_mut();
        failed.get_or_insert_with(|| self.path.to_vec());
        error
    }
}

pub(super) struct TrackedValue<'a> {
    inner: &'a mut dyn Source,
    position: Position<'a>,
}

impl Source for TrackedValue<'_> {
    fn read(&mut self, hint: Hint, sink: &mut dyn Sink) -> Outcome {
        let position = self.position;
        match (hint, position.pending) {
            (Hint::Newtype(located::REQUEST), _) => located::read(self.inner, position, sink),
            (Hint::Newtype(located::PLACEHOLDER), Some(pending)) => {
                pending(self.inner)?;
                located::fill_placeholder(sink)
            }
            _ => self.inner.read(hint, &mut TrackedSink { sink, position }),
        }
    }
}

struct TrackedSink<'a> {
    sink: &'a mut dyn Sink,
    position: Position<'a>,
}

impl Sink for TrackedSink<'_> {
    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.sink.expecting(f)
    }

    fn accept(&mut self, token: Token<'_>) -> Outcome {
        let position = self.position;
        let sink = &mut *self.sink;
        match token {
            Token::Some(inner) => sink.accept(Token::Some(&mut position.track(inner))),
            Token::Newtype(inner) => sink.accept(Token::Newtype(&mut position.track(inner))),
            Token::List(inner) => {
                sink.accept(Token::List(&mut TrackedList(Entries::new(inner, position))))
            }
            Token::Map(inner) => {
                sink.accept(Token::Map(&mut TrackedMap(Entries::new(inner, position))))
            }
            Token::Enum(inner) => sink.accept(Token::Enum(&mut TrackedEnum { inner, position })),
            scalar => sink.accept(scalar),
        }
    }
}

/// The entries of a list or map.
struct Entries<'a> {
    inner: &'a mut dyn Parts,
    position: Position<'a>,
    /// Path of the next entry.
    next: ValuePath,
}

impl<'a> Entries<'a> {
    fn new(inner: &'a mut dyn Parts, position: Position<'a>) -> Self {
        Self {
            inner,
            position,
            next: [position.path, &[0]].concat(),
        }
    }

    fn is_next_excluded(&self) -> bool {
        self.position.pass.excluded.contains(&self.next)
    }

    fn advance(&mut self) {
        self.next[self.position.path.len()] += 1;
    }

    fn read_next(&mut self, part: Part, seed: Seed<'_>) -> Outcome {
        let entry = Position {
            path: &self.next,
            ..self.position
        };
        let outcome = entry.read_part(self.inner, part, seed);
        outcome.map_err(|error| entry.fail(error))?;
        self.advance();
        Ok(())
    }
}

struct TrackedList<'a>(Entries<'a>);

impl Parts for TrackedList<'_> {
    fn next(&mut self, part: Part, seed: Seed<'_>) -> Outcome {
        let entries = &mut self.0;
        while entries.is_next_excluded() {
            let Some(IgnoredAny) = PartsReader(entries.inner).next_element()? else {
                return Ok(());
            };
            entries.advance();
        }
        entries.read_next(part, seed)
    }
}

struct TrackedMap<'a>(Entries<'a>);

impl Parts for TrackedMap<'_> {
    fn next(&mut self, part: Part, seed: Seed<'_>) -> Outcome {
        let entries = &mut self.0;
        if part == Part::Value {
            return entries.read_next(part, seed);
        }
        while entries.is_next_excluded() {
            let Some((name, IgnoredAny)) = PartsReader(entries.inner).next_entry()? else {
                return Ok(());
            };
            entries.position.pass.skipped.borrow_mut().push(name);
            entries.advance();
        }
        // Values inside a key have no path, but may have a location.
        let untracked = ParsePass::without(&[]);
        let outcome = Position::root(&untracked).read_part(entries.inner, part, seed);
        let entry = Position {
            path: &entries.next,
            ..entries.position
        };
        outcome.map_err(|error| entry.fail(error))
    }
}

struct TrackedEnum<'a> {
    inner: &'a mut dyn Parts,
    position: Position<'a>,
}

impl Parts for TrackedEnum<'_> {
    fn next(&mut self, part: Part, seed: Seed<'_>) -> Outcome {
        self.position.read_part(self.inner, part, seed)
    }

    fn variant_fields(&mut self, hint: Hint, sink: &mut dyn Sink) -> Outcome {
        let position = self.position;
        self.inner
            .variant_fields(hint, &mut TrackedSink { sink, position })
    }
}
