//! Decodes users' files as text: UTF-8, or UTF-16 with a byte-order mark. Nothing is guessed.

use std::borrow::Cow;
use std::io::{self, BufRead, Read};

use encoding_rs::{Decoder, Encoding, UTF_8};

use crate::remedy;
use crate::sanitize::excerpt;

/// Number of bytes checked before the rest of a stream is read; enough to cover any header.
pub const HEAD_BYTES: u64 = 4 << 20;

/// Number of bytes of a stream that are decoded at a time.
const CHUNK_BYTES: u64 = 64 << 10;

/// An error reading or decoding text.
#[derive(Debug, thiserror::Error)]
pub enum TextDecodeError {
    #[error("{}", describe_io(.0))]
    Io(#[source] io::Error),
    #[error("the file exceeds the size limit of {0} bytes")]
    TooLarge(u64),
    #[error(
        "the file is a workbook or another ZIP archive, but a text file is expected; save the \
         table as CSV"
    )]
    Archive,
    #[error(
        "line {line} has a NUL byte, so the file is binary, or UTF-16 without a byte-order mark; \
         pass a text file, or convert it with `iconv -f UTF-16LE -t UTF-8 OLD > NEW`"
    )]
    Binary { line: u64 },
    #[error(
        "line {line} is not valid UTF-16, so the file is cut off or damaged; save it again, or \
         keep its valid part with `iconv -c -f UTF-16 -t UTF-8 OLD > NEW`"
    )]
    Utf16 { line: u64 },
    #[error(
        "line {line} is not UTF-8 (in `{word}`); save the file as UTF-8 (\"CSV UTF-8\" in \
         spreadsheets), or convert it from its encoding, as in `iconv -f WINDOWS-1252 -t UTF-8 OLD > NEW`"
    )]
    NotUtf8 { line: u64, word: String },
}

impl From<io::Error> for TextDecodeError {
    /// Unwraps the error of a [`TextReader`].
    fn from(error: io::Error) -> Self {
        error.downcast().unwrap_or_else(Self::Io)
    }
}

/// Returns a user-facing message for an error that occurred while reading a file.
pub fn describe_io(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::NotFound => {
            let suffix = remedy::missing_path(error).map(remedy::missing_file_suffix);
            format!("there is no such file{}", suffix.unwrap_or_default())
        }
        io::ErrorKind::PermissionDenied => {
            "permission denied; check the file's mode and owner".to_owned()
        }
        _ => format!("cannot be read: {error}"),
    }
}

/// Decodes a whole file, without its byte-order mark. UTF-8 is not copied.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, TextDecodeError> {
    decode_at(bytes, 1)
}

/// Decodes a part of a file, which starts in line `line`.
pub fn decode_at(bytes: &[u8], line: u64) -> Result<Cow<'_, str>, TextDecodeError> {
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    check(&text, line, is_malformed.then_some(encoding))?;
    Ok(text)
}

/// Fails if decoded `text` is binary data, or was `malformed` in that encoding.
fn check(
    text: &str,
    first_line: u64,
    malformed: Option<&'static Encoding>,
) -> Result<(), TextDecodeError> {
    let line_at = |offset| first_line + count_lines(&text[..offset]);
    if let Some(offset) = text.find('\0') {
        if text.starts_with("PK\x03\x04") {
            return Err(TextDecodeError::Archive);
        }
        let line = line_at(offset);
        return Err(TextDecodeError::Binary { line });
    }
    let Some(encoding) = malformed else {
        return Ok(());
    };

    let offset = text.find(char::REPLACEMENT_CHARACTER).unwrap_or(0);
    let line = line_at(offset);
    if encoding != UTF_8 {
        return Err(TextDecodeError::Utf16 { line });
    }
    let is_boundary = |c: char| c.is_ascii() && !c.is_ascii_alphanumeric();
    let start = text[..offset].rfind(is_boundary).map_or(0, |at| at + 1);
    let word = excerpt(text[start..].split(is_boundary).next().unwrap_or_default());
    Err(TextDecodeError::NotUtf8 { line, word })
}

fn count_lines(text: &str) -> u64 {
    text.matches('\n').count() as u64
}

/// Decodes a stream as [`decode`] does, in constant memory. Its errors convert to
/// [`TextDecodeError`].
pub struct TextReader<'a> {
    source: Box<dyn Read + 'a>,
    /// `None` after the end of the source.
    decoder: Option<Decoder>,
    chunk: io::Cursor<String>,
    /// The line in which the next chunk starts.
    line: u64,
}

impl<'a> TextReader<'a> {
    pub fn new(source: impl Read + 'a) -> Self {
        Self {
            source: Box::new(source),
            decoder: Some(UTF_8.new_decoder()),
            chunk: io::Cursor::default(),
            line: 1,
        }
    }

    fn decode_chunk(&mut self, mut decoder: Decoder) -> io::Result<()> {
        let mut bytes = Vec::new();
        let mut source = self.source.by_ref().take(CHUNK_BYTES);
        source.read_to_end(&mut bytes)?;
        let is_last = source.limit() > 0;

        let capacity = decoder.max_utf8_buffer_length(bytes.len());
        let mut text = String::with_capacity(capacity.expect("a chunk is small"));
        let (_, _, is_malformed) = decoder.decode_to_string(&bytes, &mut text, is_last);
        check(&text, self.line, is_malformed.then(|| decoder.encoding()))
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;

        self.line += count_lines(&text);
        self.chunk = io::Cursor::new(text);
        self.decoder = (!is_last).then_some(decoder);
        Ok(())
    }
}

impl Read for TextReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.chunk.fill_buf()?.is_empty()
            && let Some(decoder) = self.decoder.take()
        {
            self.decode_chunk(decoder)?;
        }
        self.chunk.read(buffer)
    }
}

/// Reads a stream that has at most `max_bytes` bytes of text.
///
/// Stops after [`HEAD_BYTES`] if `check_head` fails, so an endless stream is rejected early.
#[expect(clippy::missing_panics_doc, reason = "the reader gives only UTF-8")]
pub fn collect<E: From<TextDecodeError>>(
    reader: impl Read,
    max_bytes: u64,
    check_head: impl FnOnce(&[u8]) -> Result<(), E>,
) -> Result<String, E> {
    let mut reader = TextReader::new(reader);
    let mut bytes = Vec::new();
    let mut append = |bytes: &mut Vec<u8>, limit| {
        let result = reader.by_ref().take(limit).read_to_end(bytes);
        result.map_err(TextDecodeError::from)
    };
    if append(&mut bytes, HEAD_BYTES)? as u64 == HEAD_BYTES {
        check_head(&bytes)?;
    }
    append(&mut bytes, max_bytes)?;
    if bytes.len() as u64 > max_bytes {
        return Err(TextDecodeError::TooLarge(max_bytes).into());
    }
    Ok(String::from_utf8(bytes).expect("all that the reader has decoded is UTF-8"))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::assert_matches;

    use super::*;

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    /// Decodes `bytes` whole and as a stream, which must agree.
    fn read(bytes: &[u8]) -> Result<String, String> {
        let whole = decode(bytes).map(Cow::into_owned);
        let streamed = collect::<TextDecodeError>(bytes, 1 << 30, |_| Ok(()));
        let [whole, streamed] =
            [whole, streamed].map(|result| result.map_err(|error| error.to_string()));
        assert_eq!(whole, streamed);
        whole
    }

    #[test]
    fn decodes_utf8_and_marked_utf16() {
        // Chunks of the long text end at every offset within its characters.
        let long = "Genève 🌍\n".repeat(70_000);
        for text in ["", "ort,Zürich\r\n", "a real \u{fffd}", &long] {
            let marked = format!("\u{feff}{text}");
            for bytes in [
                text.as_bytes(),
                marked.as_bytes(),
                &utf16(&marked, u16::to_le_bytes),
                &utf16(&marked, u16::to_be_bytes),
            ] {
                assert_eq!(read(bytes).unwrap(), text);
            }
        }
    }

    #[test]
    fn other_bytes_get_their_cause_place_and_remedy() {
        let late = [&b"a,b\n".repeat(50_000)[..], b"a,Gen\xe8ve,1"].concat();
        let unmarked = utf16("Zürich\n", u16::to_le_bytes);
        for (bytes, start, command) in [
            (
                &b"a\nZ\xfcrich,1"[..],
                "line 2 is not UTF-8 (in `Z\u{fffd}rich`)",
                "-f WINDOWS-1252",
            ),
            (
                &late,
                "line 50001 is not UTF-8 (in `Gen\u{fffd}ve`)",
                "-f WINDOWS-1252",
            ),
            (b"cut \xc3", "line 1 is not UTF-8", "-f WINDOWS-1252"),
            (&unmarked, "line 1 has a NUL byte", "-f UTF-16LE"),
            (
                b"\xff\xfea\0\n\0b",
                "line 2 is not valid UTF-16",
                "-c -f UTF-16",
            ),
        ] {
            let message = read(bytes).unwrap_err();
            assert!(message.starts_with(start), "{message}");
            let remedy = format!("`iconv {command} -t UTF-8 OLD > NEW`");
            assert!(message.ends_with(&remedy), "{message}");
        }
        assert_matches!(decode(b"PK\x03\x04\0"), Err(TextDecodeError::Archive));
    }

    #[test]
    fn endless_and_oversized_streams_are_rejected() {
        let zeros = collect(io::repeat(0), u64::MAX, |_| Ok(()));
        assert_matches!(zeros, Err(TextDecodeError::Binary { line: 1 }));
        let refused = collect(io::repeat(b'1'), u64::MAX, |_| {
            Err(TextDecodeError::Archive)
        });
        assert_matches!(refused, Err(TextDecodeError::Archive));
        let long = collect(&b"0,1,2"[..], 4, |_| Ok(()));
        assert_matches!(long, Err(TextDecodeError::TooLarge(4)));
    }
}
