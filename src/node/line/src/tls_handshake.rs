//! Tells a TLS server's handshake from its replies, by its own segments alone. Performs no I/O.
//!
//! TLS 1.3 disguises most of its handshake as application data, but sends all of it before the
//! client's second message. TLS 1.2 has a second flight, whose records show their type.

use super::tcp_segment::{Sequence, TcpSegment};

const CHANGE_CIPHER_SPEC: u8 = 20;
const HANDSHAKE: u8 = 22;
const SERVER_HELLO: u8 = 2;
const RECORD_HEADER: usize = 5;
/// The length of the record that some TLS 1.3 clients send as soon as they have the `ServerHello`.
const EARLY_RECORD: usize = 6;

#[derive(Debug, Default)]
pub(crate) struct ServerHandshake(Option<Progress>);

#[derive(Debug)]
struct Progress {
    /// The end of the `ClientHello` that the server is answering.
    client_hello: Sequence,
    /// The end of the server's bytes that are known to be part of the handshake.
    end: Sequence,
}

impl ServerHandshake {
    /// Takes the connection's next segment with data, and returns `true` if all of it belongs to
    /// the handshake.
    pub(crate) fn includes(&mut self, segment: &TcpSegment<'_>) -> bool {
        let is_hello = matches!(
            segment.data,
            [HANDSHAKE, 3, _, _, _, SERVER_HELLO, 0, _, _, 3, ..]
        );
        // A server that asks for another key share sends a second hello.
        if is_hello && self.0.as_ref().is_none_or(|it| it.end == segment.start) {
            self.0 = Some(Progress {
                client_hello: segment.acknowledged,
                end: segment.start,
            });
        }
        let Some(Progress { client_hello, end }) = &mut self.0 else {
            return false;
        };

        let answered = segment.acknowledged.since(*client_hello);
        if answered.is_some_and(|bytes| bytes <= EARLY_RECORD) {
            if segment.end().since(*end).is_some() {
                *end = segment.end();
            }
            return true;
        }
        while let Some(offset) = end.since(segment.start)
            && let Some(&[CHANGE_CIPHER_SPEC | HANDSHAKE, 3, _, high, low, ..]) =
                segment.data.get(offset..)
        {
            *end = end.plus(RECORD_HEADER + usize::from(u16::from_be_bytes([high, low])));
        }
        end.since(segment.end()).is_some()
    }
}
