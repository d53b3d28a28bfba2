//! Decodes bytes as text: byte-order marks, UTF-16, spreadsheet code pages and size limits.

use std::borrow::Cow;
use std::io::Read;

use encoding_rs::{WINDOWS_1250, WINDOWS_1252};

use crate::remedy;
use crate::sanitize::excerpt;

/// Number of bytes checked before the rest of a stream is read; enough to detect binary data and to
/// cover any header.
pub const HEAD_BYTES: u64 = 4 << 20;

/// An error reading or decoding text.
#[derive(Debug, thiserror::Error)]
pub enum TextDecodeError {
    #[error("{}", describe_io(.0))]
    Io(#[from] std::io::Error),
    #[error("the file exceeds the size limit of {0} bytes")]
    TooLarge(u64),
    #[error(
        "the file is binary (NUL byte at offset {0}); expected a text file, such as CSV, JSON or \
         YAML"
    )]
    Binary(usize),
    #[error("the file is truncated UTF-16; save it as UTF-8")]
    Utf16,
    #[error(
        "byte {byte:#04x} at offset {offset} is not UTF-8{}; save the file as UTF-8 text (\"CSV UTF-8\" in spreadsheets)",
        near.as_ref().map_or(String::new(), |near| format!(" (in `{near}`, read as Windows-1252)"))
    )]
    NotUtf8 {
        /// The 0-based offset of the first byte that is not UTF-8.
        offset: usize,
        byte: u8,
        /// The word around the invalid byte, decoded as Windows-1252, if it is alphanumeric.
        near: Option<String>,
    },
}

/// Returns a user-facing message for an error that occurred while reading a file.
pub fn describe_io(error: &std::io::Error) -> String {
    match error.kind() {
        std::io::ErrorKind::NotFound => {
            let suffix = remedy::missing_path(error).map(remedy::missing_file_suffix);
            format!("there is no such file{}", suffix.unwrap_or_default())
        }
        std::io::ErrorKind::PermissionDenied => {
            "permission denied; check the file's mode and owner".to_owned()
        }
        _ => format!("cannot be read: {error}"),
    }
}

/// Reads a stream of at most `max_bytes` bytes and returns it as UTF-8.
///
/// Stops after [`HEAD_BYTES`] if the data is binary or `check_head` fails, so an endless stream is
/// rejected early.
pub fn collect<E: From<TextDecodeError>>(
    mut reader: impl Read,
    max_bytes: u64,
    check_head: impl FnOnce(&[u8]) -> Result<(), E>,
) -> Result<Vec<u8>, E> {
    let mut bytes = Vec::new();
    reader
        .by_ref()
        .take(HEAD_BYTES)
        .read_to_end(&mut bytes)
        .map_err(TextDecodeError::Io)?;
    if Encoding::detect(&bytes) == Encoding::Bytes {
        check_binary(&bytes)?;
        if bytes.len() as u64 == HEAD_BYTES {
            check_head(&bytes)?;
        }
    }
    reader
        .take(max_bytes)
        .read_to_end(&mut bytes)
        .map_err(TextDecodeError::Io)?;
    if bytes.len() as u64 > max_bytes {
        return Err(TextDecodeError::TooLarge(max_bytes).into());
    }
    if std::str::from_utf8(&bytes).is_ok() && !bytes.contains(&0) {
        return Ok(bytes);
    }
    Ok(decode(&bytes)?.into_owned().into_bytes())
}

/// Decodes `bytes` and strips any byte-order mark.
///
/// UTF-8 and UTF-16 are detected with or without a mark. Other input is read as Windows-1252 (a
/// superset of Latin-1) if Windows-1250 gives the same characters and they form plausible Latin
/// words. Anything else is rejected.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, TextDecodeError> {
    match Encoding::detect(bytes) {
        Encoding::Utf16Little => return from_utf16(bytes, u16::from_le_bytes).map(Cow::Owned),
        Encoding::Utf16Big => return from_utf16(bytes, u16::from_be_bytes).map(Cow::Owned),
        Encoding::Bytes => {}
    }
    check_binary(bytes)?;
    match std::str::from_utf8(bytes) {
        Ok(text) => Ok(Cow::Borrowed(text.strip_prefix('\u{feff}').unwrap_or(text))),
        Err(error) => from_code_page(bytes)
            .map(Cow::Owned)
            .ok_or_else(|| not_utf8(bytes, error.valid_up_to())),
    }
}

fn check_binary(bytes: &[u8]) -> Result<(), TextDecodeError> {
    if bytes.starts_with(b"PK\x03\x04") {
        return Err(TextDecodeError::Io(std::io::Error::other(
            "the file is a workbook or another ZIP archive, but a text file is expected; save the \
             table as CSV",
        )));
    }
    bytes
        .iter()
        .position(|byte| *byte == 0)
        .map_or(Ok(()), |offset| Err(TextDecodeError::Binary(offset)))
}

/// A Unicode encoding, identified by the width and byte order of its code units.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Encoding {
    Bytes,
    Utf16Little,
    Utf16Big,
}

impl Encoding {
    /// Detects the encoding from the byte-order mark, or from the alternating NUL bytes of ASCII
    /// text in UTF-16.
    fn detect(bytes: &[u8]) -> Self {
        if bytes.starts_with(b"\xff\xfe") {
            return Self::Utf16Little;
        }
        if bytes.starts_with(b"\xfe\xff") {
            return Self::Utf16Big;
        }
        let head = &bytes[..bytes.len().min(1 << 10)];
        let [even, odd] = [0, 1].map(|parity| {
            head.iter()
                .skip(parity)
                .step_by(2)
                .filter(|byte| **byte == 0)
                .count()
        });
        match (even, odd) {
            (0, odd) if head.len() >= 4 && 4 * odd >= head.len() => Self::Utf16Little,
            (even, 0) if head.len() >= 4 && 4 * even >= head.len() => Self::Utf16Big,
            _ => Self::Bytes,
        }
    }
}

fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, TextDecodeError> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let text: Result<String, _> =
        char::decode_utf16(pairs.iter().map(|pair| unit(*pair))).collect();
    let text = text
        .ok()
        .filter(|_| rest.is_empty())
        .ok_or(TextDecodeError::Utf16)?;
    check_binary(text.as_bytes())?;
    Ok(text
        .strip_prefix('\u{feff}')
        .map(str::to_owned)
        .unwrap_or(text))
}

/// Decodes the bytes as Windows-1252, unless another common code page would yield different but
/// equally plausible text.
fn from_code_page(bytes: &[u8]) -> Option<String> {
    let (western, _) = WINDOWS_1252.decode_without_bom_handling(bytes);
    let (central, _) = WINDOWS_1250.decode_without_bom_handling(bytes);
    let mut before = [' '; 2];
    let mut rest = western.chars().zip(central.chars()).peekable();
    while let Some((c, other)) = rest.next() {
        let next = rest.peek().map_or(' ', |(next, _)| *next);
        if c != other || !c.is_ascii() && !is_plausible(before, c, next) {
            return None;
        }
        before = [before[1], c];
    }
    Some(western.into_owned())
}

/// Returns `true` if `c` is plausible in a Latin word, rather than an artefact of another code page
/// or script.
fn is_plausible(before: [char; 2], c: char, next: char) -> bool {
    let last = before[1];
    match c {
        '°' | '±' | 'µ' => true,
        '\u{a0}' | '–' | '—' => !last.is_alphabetic() && !next.is_alphabetic(),
        _ if !('\u{c0}'..='\u{ff}').contains(&c) => false,
        _ => {
            let foreign_run = [before[0], last, next]
                .iter()
                .filter(|near| !near.is_ascii())
                .count()
                > 1;
            !(foreign_run || last.is_lowercase() && c.is_uppercase())
        }
    }
}

fn is_word_boundary(byte: u8) -> bool {
    byte.is_ascii() && !byte.is_ascii_alphanumeric()
}

fn not_utf8(bytes: &[u8], offset: usize) -> TextDecodeError {
    let start = bytes[..offset]
        .iter()
        .rposition(|byte| is_word_boundary(*byte))
        .map_or(0, |index| index + 1);
    let end = bytes[offset..]
        .iter()
        .position(|byte| is_word_boundary(*byte))
        .map_or(bytes.len(), |index| offset + index);
    let (word, _) = WINDOWS_1252.decode_without_bom_handling(&bytes[start..end]);
    let near = word
        .chars()
        .all(char::is_alphanumeric)
        .then(|| excerpt(&word));
    TextDecodeError::NotUtf8 {
        offset,
        byte: bytes[offset],
        near,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn decodes_all_supported_encodings() {
        let text = "ort,Zürich\r\nZürich,0\r\n";
        let latin: Vec<u8> = text
            .chars()
            .map(|c| u8::try_from(u32::from(c)).unwrap())
            .collect();
        let marked = format!("\u{feff}{text}");
        for bytes in [
            text.as_bytes().to_vec(),
            marked.clone().into_bytes(),
            utf16(text, u16::to_le_bytes),
            utf16(text, u16::to_be_bytes),
            utf16(&marked, u16::to_le_bytes),
            utf16(&marked, u16::to_be_bytes),
            latin,
        ] {
            assert_eq!(decode(&bytes).unwrap(), text);
            assert_eq!(
                decode(&collect::<TextDecodeError>(&bytes[..], 1 << 20, |_| Ok(())).unwrap())
                    .unwrap(),
                text
            );
        }
    }

    #[test]
    fn rejects_ambiguous_code_pages() {
        // "São" in Windows-1252 (which is "Săo" in Windows-1250), "Łódź", Cyrillic text, and "Köln"
        // in code page 850 and Mac Roman.
        for bytes in [
            &b"a,S\xe3o"[..],
            b"\xa3\xf3d\x9f",
            b"\xcc\xee\xf1\xea\xe2\xe0",
            b"K\x94ln",
            b"K\x9aln",
            b"Orl\x8eans",
        ] {
            let message = decode(bytes).unwrap_err().to_string();
            assert!(
                message.ends_with("save the file as UTF-8 text (\"CSV UTF-8\" in spreadsheets)"),
                "{message}"
            );
        }
        assert!(
            decode(b"a,S\xe3o")
                .unwrap_err()
                .to_string()
                .contains("in `São`")
        );
    }

    #[test]
    fn rejects_binary_and_oversized_input() {
        let error =
            collect::<TextDecodeError>(std::io::repeat(0), 1 << 30, |_| Ok(())).unwrap_err();
        assert!(
            error
                .to_string()
                .starts_with("the file is binary (NUL byte at offset 0)"),
            "{error}"
        );
        let error = decode(b"PK\x03\x04\0").unwrap_err().to_string();
        assert!(error.contains("the file is a workbook"), "{error}");
        let error = collect(std::io::repeat(b'1'), 1 << 30, |_| {
            Err(TextDecodeError::Utf16)
        })
        .unwrap_err();
        assert!(matches!(error, TextDecodeError::Utf16));
        let error = collect::<TextDecodeError>(&b"0,1,2"[..], 4, |_| Ok(())).unwrap_err();
        let found = error.to_string();
        assert_eq!(found, "the file exceeds the size limit of 4 bytes");
    }
}
