//! [`CellPosition`]: the address of a cell, such as `B3`.

use std::fmt;

/// The 0-based row and column of a cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct CellPosition {
    pub(super) row: u32,
    pub(super) column: u32,
}

impl CellPosition {
    pub(super) fn parse(address: &str) -> Option<Self> {
        let (letters, digits) = address.split_at(address.find(|c: char| c.is_ascii_digit())?);
        let mut column = 0u32;
        for letter in letters.bytes().filter(u8::is_ascii_alphabetic) {
            let value = u32::from(letter.to_ascii_uppercase() - b'A') + 1;
            column = column.checked_mul(26)?.checked_add(value)?;
        }
        Some(Self {
            row: digits.parse::<u32>().ok()?.checked_sub(1)?,
            column: column.checked_sub(1)?,
        })
    }
}

impl fmt::Display for CellPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut letters = Vec::new();
        let mut rest = u64::from(self.column) + 1;
        while rest > 0 {
            rest -= 1;
            letters.push(char::from(b'A' + u8::try_from(rest % 26).unwrap_or(0)));
            rest /= 26;
        }
        let letters: String = letters.iter().rev().collect();
        write!(f, "{letters}{}", u64::from(self.row) + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_round_trip() {
        for (address, row, column) in [("A1", 0, 0), ("AB3", 2, 27), ("ZZ9", 8, 701)] {
            let position = CellPosition { row, column };
            assert_eq!(CellPosition::parse(address), Some(position));
            assert_eq!(position.to_string(), address);
        }
        for address in ["", "A", "7", "A0", "AAAAAAAAAA1"] {
            assert_eq!(CellPosition::parse(address), None, "{address}");
        }
    }
}
