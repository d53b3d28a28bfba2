//! Netlink attributes: a writer with nesting, and a reader that never panics.

use super::TruncatedError;

/// `NLA_F_NESTED`. The kernel's traffic control does not require it; iproute2 sets it in some
/// places.
pub(super) const NESTED: u16 = 0x8000;
/// Mask that strips the flags from an attribute's type.
const KIND_MASK: u16 = 0x3fff;

#[derive(Debug, Default)]
pub(super) struct AttributeWriter(Vec<u8>);

impl AttributeWriter {
    /// Appends raw bytes, such as the structure that precedes the attributes.
    pub(super) fn raw(mut self, bytes: &[u8]) -> Self {
        self.0.extend(bytes);
        self
    }

    /// Appends an attribute, padded to four bytes.
    pub(super) fn attribute(mut self, kind: u16, value: &[u8]) -> Self {
        let length = u16::try_from(value.len() + 4).unwrap_or(u16::MAX);
        self.0.extend(length.to_ne_bytes());
        self.0.extend(kind.to_ne_bytes());
        self.0.extend(value);
        self.0.resize(self.0.len().next_multiple_of(4), 0);
        self
    }

    pub(super) fn number(self, kind: u16, value: u32) -> Self {
        self.attribute(kind, &value.to_ne_bytes())
    }

    /// Appends a NUL-terminated string attribute.
    pub(super) fn text(self, kind: u16, value: &str) -> Self {
        let mut bytes = value.as_bytes().to_vec();
        bytes.push(0);
        self.attribute(kind, &bytes)
    }

    pub(super) fn nest(self, kind: u16, inner: &Self) -> Self {
        self.attribute(kind, &inner.0)
    }

    pub(super) fn finish(self) -> Vec<u8> {
        self.0
    }
}

pub(super) fn words<const N: usize>(numbers: [u32; N]) -> Vec<u8> {
    numbers.into_iter().flat_map(u32::to_ne_bytes).collect()
}

/// Iterates over the attributes in `bytes`, stopping at the first malformed one.
pub(crate) fn read(mut bytes: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let length = usize::from(u16::from_ne_bytes(*bytes.first_chunk()?));
        let kind = u16::from_ne_bytes(*bytes.get(2..)?.first_chunk()?) & KIND_MASK;
        let value = bytes.get(4..length)?;
        bytes = bytes.get(length.next_multiple_of(4)..).unwrap_or_default();
        Some((kind, value))
    })
}

pub(crate) fn find(bytes: &[u8], kind: u16) -> Option<&[u8]> {
    read(bytes).find_map(|(found, value)| (found == kind).then_some(value))
}

/// Reads a `u32` from the start of an attribute's value.
pub(super) fn number(value: &[u8]) -> Option<u32> {
    value.first_chunk().map(|bytes| u32::from_ne_bytes(*bytes))
}

/// Reads a `u64` from the start of an attribute's value.
pub(super) fn long_number(value: &[u8]) -> Option<u64> {
    value.first_chunk().map(|bytes| u64::from_ne_bytes(*bytes))
}

/// Reads a string up to its first NUL.
pub(crate) fn text(value: &[u8]) -> String {
    String::from_utf8_lossy(value.split(|byte| *byte == 0).next().unwrap_or_default()).into_owned()
}

pub(super) struct StructReader<'a> {
    structure: &'static str,
    length: usize,
    rest: &'a [u8],
}

impl<'a> StructReader<'a> {
    pub(super) fn new(structure: &'static str, bytes: &'a [u8]) -> Self {
        Self {
            structure,
            length: bytes.len(),
            rest: bytes,
        }
    }

    fn take<const N: usize>(&mut self) -> Result<[u8; N], TruncatedError> {
        let short = TruncatedError {
            structure: self.structure,
            length: self.length,
        };
        let (head, tail) = self.rest.split_first_chunk().ok_or(short)?;
        self.rest = tail;
        Ok(*head)
    }

    pub(super) fn byte(&mut self) -> Result<u8, TruncatedError> {
        self.take::<1>().map(|[byte]| byte)
    }

    pub(super) fn short(&mut self) -> Result<u16, TruncatedError> {
        self.take().map(u16::from_ne_bytes)
    }

    pub(super) fn number(&mut self) -> Result<u32, TruncatedError> {
        self.take().map(u32::from_ne_bytes)
    }

    pub(super) fn numbers<const N: usize>(&mut self) -> Result<[u32; N], TruncatedError> {
        let mut numbers = [0; N];
        for number in &mut numbers {
            *number = self.number()?;
        }
        Ok(numbers)
    }

    pub(super) fn signed(&mut self) -> Result<i32, TruncatedError> {
        self.take().map(i32::from_ne_bytes)
    }

    pub(super) fn network(&mut self) -> Result<u32, TruncatedError> {
        self.take().map(u32::from_be_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn attributes_round_trip(values in prop::collection::vec((1u16..0x3fff, prop::collection::vec(any::<u8>(), 0..40)), 0..10)) {
            let writer = values.iter().fold(AttributeWriter::default(), |writer, (kind, value)| writer.attribute(*kind, value));
            let bytes = writer.finish();
            let found: Vec<(u16, Vec<u8>)> = read(&bytes).map(|(kind, value)| (kind, value.to_vec())).collect();
            prop_assert_eq!(found, values);
        }

        #[test]
        fn reader_accepts_arbitrary_bytes(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            prop_assert!(read(&bytes).count() <= bytes.len());
        }
    }
}
