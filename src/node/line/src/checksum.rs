//! The Internet checksum (RFC 1071). Performs no I/O.

/// Folds a sum of 16-bit words into 16 bits by adding the carries back in.
pub(crate) fn fold(mut sum: u64) -> u16 {
    while sum > 0xffff {
        sum = (sum >> 16) + (sum & 0xffff);
    }
    #[allow(clippy::cast_possible_truncation)] // The loop has reduced it to 16 bits.
    let folded = sum as u16;
    folded
}
