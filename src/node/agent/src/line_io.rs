//! Line-based I/O with a length limit, for blocking readers and non-blocking sockets.

use std::io::{self, BufRead, ErrorKind, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;

use nix::poll::{PollFd, PollFlags};
use serde::Serialize;

/// Maximum line length in bytes. Requests with 10,000 destinations or 10,000 timeline steps are far
/// shorter.
pub const MAX_LINE: usize = 64 * 1024 * 1024;

pub const TOO_LONG: &str = "the request exceeds the size limit of 64 MiB";

/// Number of leading bytes kept from an oversized line, enough to contain the request ID.
const KEPT_PREFIX: usize = 64;

/// Capacity that an empty write buffer keeps, so that one long line does not hold its memory.
const IDLE_CAPACITY: usize = 64 * 1024;

/// Length from which a line's buffer gets its maximum size at once.
const LONG_LINE: usize = 1024 * 1024;

/// Appends to an incomplete line. A long line is moved only once, as each move needs memory for two
/// copies, whereas unused capacity needs none.
fn extend_line(line: &mut Vec<u8>, bytes: &[u8], limit: usize) {
    if line.len() >= LONG_LINE {
        // With a limited address space, the buffer grows step by step instead.
        let _ = line.try_reserve_exact(limit.saturating_sub(line.len()));
    }
    line.extend_from_slice(bytes);
}

pub fn write_json(output: &mut (impl Write + ?Sized), value: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(value)?;
    line.push(b'\n');
    output.write_all(&line)?;
    output.flush()
}

/// Reads one line without buffering, so that the following bytes stay in `input`.
#[allow(clippy::unbuffered_bytes)] // Buffering would consume the following bytes.
pub fn read_only_line(input: impl Read) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    for byte in input.bytes() {
        match byte? {
            b'\n' => return Ok(line),
            byte => line.push(byte),
        }
    }
    Err(ErrorKind::UnexpectedEof.into())
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InputLine {
    /// A complete line, without its terminator.
    Whole(Vec<u8>),
    /// The beginning of a line that exceeded the limit.
    TooLong(Vec<u8>),
}

/// Reads a line of at most `limit` bytes. A longer line is consumed, but only its beginning is
/// kept.
///
/// Returns `None` at the end of the input. The last line needs no terminator.
pub fn read_line(input: &mut impl BufRead, limit: usize) -> io::Result<Option<InputLine>> {
    let mut line = Vec::new();
    let mut length = 0usize;
    let mut any = false;
    loop {
        let bytes = match input.fill_buf() {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            bytes => bytes?,
        };
        let end = bytes.iter().position(|byte| *byte == b'\n');
        let part = &bytes[..end.unwrap_or(bytes.len())];
        any |= !bytes.is_empty();
        length = length.saturating_add(part.len());
        if length <= limit {
            extend_line(&mut line, part, limit);
        } else {
            line.extend_from_slice(&part[..part.len().min(KEPT_PREFIX)]);
            // Free the excess memory immediately.
            line.truncate(KEPT_PREFIX);
            line.shrink_to_fit();
        }
        let is_over = end.is_some() || bytes.is_empty();
        let taken = part.len() + usize::from(end.is_some());
        input.consume(taken);
        if is_over {
            let line = if length > limit {
                InputLine::TooLong(line)
            } else {
                InputLine::Whole(line)
            };
            return Ok(any.then_some(line));
        }
    }
}

/// A non-blocking stream with buffers for incoming and outgoing lines.
pub struct LineStream {
    stream: UnixStream,
    read_buffer: Vec<u8>,
    /// Number of bytes at the start of `read_buffer` that are known to contain no newline.
    scanned: usize,
    write_buffer: Vec<u8>,
    received: u64,
}

impl LineStream {
    pub fn new(stream: UnixStream) -> io::Result<Self> {
        stream.set_nonblocking(true)?;
        Ok(Self {
            stream,
            read_buffer: Vec::new(),
            scanned: 0,
            write_buffer: Vec::new(),
            received: 0,
        })
    }

    /// Returns the underlying stream, for sending descriptors.
    pub fn stream(&self) -> &UnixStream {
        &self.stream
    }

    /// Returns the number of bytes received so far. On a slow connection, this shows progress
    /// within a long line.
    pub const fn received(&self) -> u64 {
        self.received
    }

    /// Returns a descriptor to poll: for input if `reads` is set, and for output while any is
    /// queued.
    pub fn poll_fd(&self, reads: bool) -> PollFd<'_> {
        let mut events = PollFlags::empty();
        events.set(PollFlags::POLLIN, reads);
        events.set(PollFlags::POLLOUT, self.wants_to_write());
        PollFd::new(self.stream.as_fd(), events)
    }

    pub fn wants_to_write(&self) -> bool {
        !self.write_buffer.is_empty()
    }

    /// Reads the available data. Returns the complete lines, and the error or end of input that
    /// ended the stream, if any.
    pub fn read_lines(&mut self) -> (Vec<Vec<u8>>, Option<io::Error>) {
        let end = self.fill();
        let mut lines = Vec::new();
        while let Some(length) = self.read_buffer[self.scanned..]
            .iter()
            .position(|byte| *byte == b'\n')
        {
            let rest = self.read_buffer.split_off(self.scanned + length + 1);
            let mut line = std::mem::replace(&mut self.read_buffer, rest);
            line.pop();
            lines.push(line);
            self.scanned = 0;
        }
        self.scanned = self.read_buffer.len();
        let too_long = self.read_buffer.len() > MAX_LINE;
        (
            lines,
            end.or_else(|| too_long.then(|| io::Error::new(ErrorKind::InvalidData, TOO_LONG))),
        )
    }

    fn fill(&mut self) -> Option<io::Error> {
        let mut chunk = [0u8; 16 * 1024];
        loop {
            match self.stream.read(&mut chunk) {
                Ok(0) => return Some(ErrorKind::UnexpectedEof.into()),
                Ok(length) => {
                    extend_line(&mut self.read_buffer, &chunk[..length], MAX_LINE);
                    self.received += length as u64;
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return None,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Some(error),
            }
            if self.read_buffer.len() > MAX_LINE {
                return None;
            }
        }
    }

    /// Queues bytes, and writes as many as possible without blocking.
    pub fn write_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write_buffer.extend_from_slice(bytes);
        self.flush()
    }

    /// Like [`write_bytes`](Self::write_bytes), but avoids a copy if nothing else is queued.
    pub fn write_owned(&mut self, bytes: Vec<u8>) -> io::Result<()> {
        if self.wants_to_write() {
            return self.write_bytes(&bytes);
        }
        self.write_buffer = bytes;
        self.flush()
    }

    /// Queues a value as a JSON line, and writes as much as possible without blocking.
    pub fn write_json(&mut self, value: &impl Serialize) -> io::Result<()> {
        let queued = self.write_buffer.len();
        if let Err(error) = serde_json::to_writer(&mut self.write_buffer, value) {
            self.write_buffer.truncate(queued);
            return Err(error.into());
        }
        self.write_buffer.push(b'\n');
        self.flush()
    }

    pub fn flush(&mut self) -> io::Result<()> {
        while !self.write_buffer.is_empty() {
            match self.stream.write(&self.write_buffer) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(length) => {
                    self.write_buffer.drain(..length);
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        self.write_buffer.shrink_to(IDLE_CAPACITY);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn reassembles_lines_split_across_reads() {
        let (mut near, far) = UnixStream::pair().unwrap();
        let mut lines = LineStream::new(far).unwrap();
        near.write_all(b"one\ntw").unwrap();
        assert_eq!(lines.read_lines().0, vec![b"one".to_vec()]);
        near.write_all(b"o\n\nthree\nfo").unwrap();
        assert_eq!(
            lines.read_lines().0,
            vec![b"two".to_vec(), b"".to_vec(), b"three".to_vec()]
        );
        drop(near);
        let (rest, end) = lines.read_lines();
        assert!(rest.is_empty() && end.is_some());
    }

    #[test]
    fn oversized_lines_are_skipped() {
        let text = [
            &b"one\n\n"[..],
            &[b'x'; 300],
            b"\ntwo\n",
            &[b'y'; 200],
            b"\nlast",
        ]
        .concat();
        let mut input = std::io::BufReader::with_capacity(7, &text[..]);
        let mut next = || read_line(&mut input, 200).unwrap();
        let whole = |text: &[u8]| Some(InputLine::Whole(text.to_vec()));
        assert_eq!([next(), next()], [whole(b"one"), whole(b"")]);
        let Some(InputLine::TooLong(kept)) = next() else {
            panic!("300 bytes are too long")
        };
        assert!(
            kept.len() <= KEPT_PREFIX && kept.iter().all(|byte| *byte == b'x') && !kept.is_empty()
        );
        assert_eq!(
            [next(), next(), next(), next()],
            [whole(b"two"), whole(&[b'y'; 200]), whole(b"last"), None]
        );
    }

    #[test]
    fn slow_reader_does_not_block_writer() {
        let (near, far) = UnixStream::pair().unwrap();
        let mut lines = LineStream::new(near).unwrap();
        let long = vec![b'x'; 4 * 1024 * 1024];
        lines.write_bytes(&long).unwrap();
        assert!(lines.wants_to_write());
        let reader = std::thread::spawn(move || {
            let mut far = far;
            let mut total = Vec::new();
            far.read_to_end(&mut total).unwrap();
            total.len()
        });
        while lines.wants_to_write() {
            lines.flush().unwrap();
            std::thread::yield_now();
        }
        assert!(lines.write_buffer.capacity() <= IDLE_CAPACITY);
        drop(lines);
        assert_eq!(reader.join().unwrap(), long.len());
    }
}
