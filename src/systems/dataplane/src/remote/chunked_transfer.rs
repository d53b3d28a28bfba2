//! Chunked file transfer over a line-based connection.
//!
//! Each chunk follows a line with its length, and a final line reports success or failure. A file
//! can therefore be sent between any two other messages.

use std::io::{self, BufRead, Read, Write};

use longhaul_core::remedy;

/// Maximum size of a chunk in bytes.
const MAX_CHUNK: usize = 65_536;

/// Maximum length of a received line in bytes.
const MAX_LINE: u64 = 1_024;

/// Final line after a complete file.
const END_MARKER: &str = "end";

/// Prefix of the line that ends a transfer when the sender could not read the file.
const ERROR_PREFIX: &str = "broken ";

/// Reason why a transfer failed while the connection stayed usable.
pub type TransferError = String;

/// Sends a whole file. The outer error is a connection error. The inner one is a read error, which
/// is also sent to the peer.
pub fn send(file: &mut impl Read, to: &mut impl Write) -> io::Result<Result<(), TransferError>> {
    let mut chunk = vec![0; MAX_CHUNK];
    let outcome = loop {
        match file.read(&mut chunk) {
            Ok(0) => break Ok(()),
            Ok(length) => {
                writeln!(to, "{length}")?;
                to.write_all(&chunk[..length])?;
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => break Err(error.to_string().replace('\n', " ")),
        }
    };
    match &outcome {
        Ok(()) => writeln!(to, "{END_MARKER}")?,
        Err(why) => writeln!(to, "{ERROR_PREFIX}{why}")?,
    }
    to.flush()?;
    Ok(outcome)
}

/// Receives a file. After a write error the remaining chunks are discarded, so that the connection
/// stays usable.
pub fn receive(
    from: &mut impl BufRead,
    file: &mut impl Write,
) -> io::Result<Result<(), TransferError>> {
    let mut outcome = Ok(());
    loop {
        let mut line = String::new();
        from.by_ref().take(MAX_LINE).read_line(&mut line)?;
        let line = line.trim_end();
        if line == END_MARKER {
            return Ok(outcome);
        }
        if let Some(why) = line.strip_prefix(ERROR_PREFIX) {
            return Ok(Err(why.to_owned()));
        }
        let length = line.parse().ok().filter(|length| *length <= MAX_CHUNK);
        let length = length.ok_or(io::ErrorKind::InvalidData)?;
        let mut chunk = vec![0; length];
        from.read_exact(&mut chunk)?;
        if outcome.is_ok() {
            outcome = file
                .write_all(&chunk)
                .map_err(|error| remedy::writing(error).to_string());
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// A reader and writer that fails after a number of bytes.
    struct Fragile(usize);

    impl Read for Fragile {
        fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
            if self.0 == 0 {
                return Err(io::Error::other("bad\nsector"));
            }
            let length = self.0.min(into.len());
            self.0 -= length;
            Ok(length)
        }
    }

    impl Write for Fragile {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let length = self.0.min(bytes.len());
            self.0 -= length;
            Ok(length)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn files_round_trip_between_text_messages() {
        for length in [0, 1, MAX_CHUNK, 3 * MAX_CHUNK + 7] {
            let file: Vec<u8> = (0..=250).cycle().take(length).collect();
            let mut sent = Vec::new();
            send(&mut file.as_slice(), &mut sent).unwrap().unwrap();
            sent.extend(b"next\n");
            let mut from = sent.as_slice();
            let mut arrived = Vec::new();
            receive(&mut from, &mut arrived).unwrap().unwrap();
            assert!(arrived == file, "{length}");
            assert_eq!(from, b"next\n");
        }
    }

    #[test]
    fn file_errors_keep_connection_usable() {
        let mut sent = Vec::new();
        let why = send(&mut Fragile(MAX_CHUNK + 1), &mut sent).unwrap();
        assert_eq!(why, Err("bad sector".to_owned()));
        let arrived = receive(&mut sent.as_slice(), &mut Vec::new()).unwrap();
        assert_eq!(arrived, Err("bad sector".to_owned()));

        let mut sent = Vec::new();
        let file = vec![1; 3 * MAX_CHUNK];
        send(&mut file.as_slice(), &mut sent).unwrap().unwrap();
        let mut from = sent.as_slice();
        assert!(receive(&mut from, &mut Fragile(5)).unwrap().is_err());
        assert_eq!(from, b"");
    }

    #[test]
    fn rejects_truncated_or_malformed_stream() {
        for sent in ["", "5\nabc", "65537\n", "-1\n", "hello\n"] {
            let received = receive(&mut sent.as_bytes(), &mut Vec::new());
            assert!(received.is_err(), "{sent}");
        }
    }
}
