//! A scripted HTTP/2 server that answers each HEADERS frame with raw frames.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;

use crate::programs::TIMEOUT;

/// Encodes a frame (RFC 9113, section 4.1).
pub(crate) fn frame(kind: u8, flags: u8, stream: u32, bytes: &[u8]) -> Vec<u8> {
    let length = u32::try_from(bytes.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), bytes].concat()
}

/// A received HEADERS frame, identified by its stream and the zero-based index of its connection.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RequestId {
    pub(crate) connection: usize,
    pub(crate) stream: u32,
}

/// An action of the server in response to a request.
pub(crate) enum Action {
    Frame(Vec<u8>),
    /// Closes the connection.
    End,
}

/// An HTTP/2 server that responds according to a script. Its threads run until the test process
/// exits.
pub(crate) struct Scripted {
    pub(crate) address: SocketAddr,
    seen: Arc<(Mutex<Seen>, Condvar)>,
}

#[derive(Default)]
struct Seen {
    connections: usize,
    heads: Vec<RequestId>,
    /// The type and payload of every received frame.
    frames: Vec<(u8, Vec<u8>)>,
}

impl Scripted {
    pub(crate) fn start(script: impl Fn(RequestId) -> Vec<Action> + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let origin = Self {
            address: listener.local_addr().unwrap(),
            seen: Arc::default(),
        };
        let (seen, script) = (Arc::clone(&origin.seen), Arc::new(script));
        thread::spawn(move || {
            for (connection, stream) in listener.incoming().map_while(Result::ok).enumerate() {
                let (seen, script) = (Arc::clone(&seen), Arc::clone(&script));
                seen.0.lock().unwrap().connections += 1;
                // Ignore errors here. If a connection ends early, the test detects that on the
                // client side.
                thread::spawn(move || serve(stream, connection, &seen, &*script));
            }
        });
        origin
    }

    pub(crate) fn connections(&self) -> usize {
        self.seen.0.lock().unwrap().connections
    }

    pub(crate) fn heads(&self) -> Vec<RequestId> {
        self.seen.0.lock().unwrap().heads.clone()
    }

    /// Waits until the received frames satisfy `wanted`.
    pub(crate) fn wait_for(&self, wanted: impl Fn(&[(u8, Vec<u8>)]) -> bool) {
        let (seen, changed) = &*self.seen;
        let result = changed
            .wait_timeout_while(seen.lock().unwrap(), TIMEOUT, |seen| !wanted(&seen.frames))
            .unwrap();
        assert!(!result.1.timed_out(), "{:?}", result.0.frames);
    }
}

fn serve(
    mut stream: TcpStream,
    connection: usize,
    seen: &(Mutex<Seen>, Condvar),
    script: &dyn Fn(RequestId) -> Vec<Action>,
) -> std::io::Result<()> {
    stream.write_all(&frame(4, 0, 0, &[]))?;
    let mut preface = [0; 24];
    stream.read_exact(&mut preface)?;
    assert_eq!(&preface, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    loop {
        let mut head = [0; 9];
        stream.read_exact(&mut head)?;
        let mut bytes = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        stream.read_exact(&mut bytes)?;
        let request = RequestId {
            connection,
            stream: u32::from_be_bytes([head[5], head[6], head[7], head[8]]),
        };
        if head[3] == 1 {
            seen.0.lock().unwrap().heads.push(request);
        }
        seen.0.lock().unwrap().frames.push((head[3], bytes));
        seen.1.notify_all();
        match (head[3], head[4]) {
            // Acknowledge SETTINGS frames.
            (4, 0) => stream.write_all(&frame(4, 1, 0, &[]))?,
            (1, _) => {
                for action in script(request) {
                    match action {
                        Action::Frame(bytes) => stream.write_all(&bytes)?,
                        Action::End => return Ok(()),
                    }
                }
            }
            _ => {}
        }
    }
}
