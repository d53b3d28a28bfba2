//! A netlink socket that sends requests in batches and reports each rejected one.

use std::os::fd::{AsFd, AsRawFd};
use std::time::Instant;

use netlink_packet_core::{
    Emitable, NLM_F_ACK, NLM_F_CREATE, NLM_F_DUMP, NLM_F_DUMP_INTR, NLM_F_ECHO, NLM_F_EXCL,
    NLM_F_REPLACE, NLM_F_REQUEST, NetlinkBuffer, NetlinkDeserializable, NetlinkHeader,
    NetlinkMessage, NetlinkPayload,
};
use netlink_packet_route::RouteNetlinkMessage;
use netlink_sys::{Socket, SocketAddr};
use nix::sys::socket::{MsgFlags, recv, send, setsockopt, sockopt};
use nix::sys::time::{TimeVal, TimeValLike};

use super::error::{BatchError, NetlinkError, RejectedRequest};

/// Maximum number of requests per batch. The default receive buffer of 212,992 bytes holds 256
/// error replies; using half of that leaves room for the kernel's error texts.
const BATCH_MESSAGES: usize = 128;

/// Maximum size of a batch in bytes. A batch larger than the send buffer is not sent at all.
const BATCH_BYTES: usize = 96 * 1024;

/// Size of the receive buffer; the kernel sends dumps in datagrams of up to 32 KiB.
const RECEIVE_BYTES: usize = 64 * 1024;

/// Maximum number of attempts at a dump that concurrent changes keep interrupting.
const DUMP_ATTEMPTS: usize = 16;

#[derive(Debug, Clone)]
pub struct Request {
    pub message: RouteNetlinkMessage,
    /// Description for error messages: "add class 1:5 on lh0".
    pub what: String,
    flags: u16,
}

impl Request {
    pub fn create(message: RouteNetlinkMessage, what: impl Into<String>) -> Self {
        Self {
            message,
            what: what.into(),
            flags: NLM_F_CREATE | NLM_F_EXCL,
        }
    }

    /// Returns a request that creates an object or replaces an existing one.
    pub fn replace(message: RouteNetlinkMessage, what: impl Into<String>) -> Self {
        Self {
            message,
            what: what.into(),
            flags: NLM_F_CREATE | NLM_F_REPLACE,
        }
    }

    /// Returns a request that changes an object, and fails if it does not exist.
    pub fn change(message: RouteNetlinkMessage, what: impl Into<String>) -> Self {
        Self {
            message,
            what: what.into(),
            flags: 0,
        }
    }

    pub fn delete(message: RouteNetlinkMessage, what: impl Into<String>) -> Self {
        Self::change(message, what)
    }
}

/// A route-netlink socket in the network namespace of the thread that opened it.
pub struct Connection {
    socket: Socket,
    sequence: u32,
    buffer: Vec<u8>,
}

fn log_batch(batch: &[Request], refused: usize, started: Instant) {
    let [first, others @ ..] = batch else { return };
    tracing::debug!(requests = batch.len(), refused, took = ?started.elapsed(), "netlink: {}{}", first.what, if others.is_empty() { "" } else { ", …" });
    for request in others {
        tracing::trace!("netlink: {}", request.what);
    }
}

fn io_error(operation: &'static str) -> impl Fn(std::io::Error) -> NetlinkError {
    move |source| NetlinkError::Io { operation, source }
}

impl Connection {
    pub fn open() -> Result<Self, NetlinkError> {
        let socket = Socket::new(libc::NETLINK_ROUTE).map_err(io_error("open a netlink socket"))?;
        socket
            .bind_auto()
            .map_err(io_error("bind a netlink socket"))?;
        socket
            .connect(&SocketAddr::new(0, 0))
            .map_err(io_error("connect a netlink socket to the kernel"))?;
        // Both options only improve error replies, so it does not matter if the kernel lacks them.
        let _ = socket.set_ext_ack(true);
        let _ = socket.set_cap_ack(true);
        setsockopt(
            &socket.as_fd(),
            sockopt::ReceiveTimeout,
            &TimeVal::seconds(10),
        )
        .map_err(|errno| NetlinkError::io("set the timeout of a netlink socket", errno))?;
        Ok(Self {
            socket,
            sequence: 0,
            buffer: vec![0; RECEIVE_BYTES],
        })
    }

    /// Executes all requests in order, in batches. Every request is tried; the error lists the
    /// rejected ones.
    pub fn execute(&mut self, requests: &[Request]) -> Result<(), NetlinkError> {
        let mut rejections = Vec::new();
        let mut done = 0;
        while done < requests.len() {
            let started = Instant::now();
            let earlier = rejections.len();
            let count = self.send_batch(&requests[done..])?;
            self.await_answers(&requests[done..done + count], done, &mut rejections)?;
            log_batch(
                &requests[done..done + count],
                rejections.len() - earlier,
                started,
            );
            done += count;
        }
        if rejections.is_empty() {
            Ok(())
        } else {
            Err(BatchError {
                refusals: rejections,
            }
            .into())
        }
    }

    pub fn execute_one(&mut self, request: Request) -> Result<(), NetlinkError> {
        self.execute(&[request])
    }

    /// Dumps a list of objects, retrying if it changed during the dump.
    pub fn dump(
        &mut self,
        message: &RouteNetlinkMessage,
    ) -> Result<Vec<RouteNetlinkMessage>, NetlinkError> {
        self.dump_as(message)
    }

    /// Like [`dump`](Self::dump), but parses the objects as `T`. Use it for lists that may contain
    /// foreign objects which netlink-packet-route cannot parse, so that one of them does not hide
    /// the rest.
    pub fn dump_as<T: NetlinkDeserializable>(
        &mut self,
        message: &RouteNetlinkMessage,
    ) -> Result<Vec<T>, NetlinkError> {
        for _ in 0..DUMP_ATTEMPTS {
            if let Some(objects) = self.dump_once(message)? {
                return Ok(objects);
            }
        }
        Err(NetlinkError::Malformed(
            "the kernel's state changes faster than it can be listed".to_owned(),
        ))
    }

    /// Queries one object. Returns `None` if it does not exist (`ENODEV` or `ENOENT`).
    pub fn get(
        &mut self,
        message: &RouteNetlinkMessage,
    ) -> Result<Option<RouteNetlinkMessage>, NetlinkError> {
        self.get_as(message, NLM_F_REQUEST)
    }

    /// Queries one qdisc and parses it as `T`. The kernel only replies to this query if
    /// `NLM_F_ECHO` is set.
    pub fn get_qdisc_as<T: NetlinkDeserializable>(
        &mut self,
        message: &RouteNetlinkMessage,
    ) -> Result<Option<T>, NetlinkError> {
        self.get_as(message, NLM_F_REQUEST | NLM_F_ECHO | NLM_F_ACK)
    }

    fn get_as<T: NetlinkDeserializable>(
        &mut self,
        message: &RouteNetlinkMessage,
        flags: u16,
    ) -> Result<Option<T>, NetlinkError> {
        let sequence = self.send_message(message, flags)?;
        loop {
            for answer in self.receive()? {
                if answer.header.sequence_number != sequence {
                    continue;
                }
                match answer.payload {
                    NetlinkPayload::InnerMessage(inner) => return Ok(Some(inner)),
                    NetlinkPayload::Error(error) => {
                        return match -error.code {
                            0 | libc::ENODEV | libc::ENOENT => Ok(None),
                            errno => Err(refusal(
                                "look up a netlink object",
                                errno,
                                error.extended_ack_message(),
                            )),
                        };
                    }
                    _ => {}
                }
            }
        }
    }

    /// Sends as many requests as fit in one batch, and returns their number.
    ///
    /// Only the last asks for an acknowledgement: the kernel works in order and reports errors
    /// regardless, and reading a reply per request would take longer than executing the batch.
    fn send_batch(&mut self, requests: &[Request]) -> Result<usize, NetlinkError> {
        let mut bytes = Vec::new();
        let mut count = 0;
        let mut last = 0;
        for request in requests.iter().take(BATCH_MESSAGES) {
            let start = bytes.len();
            let sequence = self.sequence.wrapping_add(1);
            encode(
                &mut bytes,
                &request.message,
                request.flags | NLM_F_REQUEST,
                sequence,
            )?;
            if count > 0 && bytes.len() > BATCH_BYTES {
                bytes.truncate(start);
                break;
            }
            self.sequence = sequence;
            last = start;
            count += 1;
        }

        let mut last = NetlinkBuffer::new(&mut bytes[last..])?;
        last.set_flags(last.flags() | NLM_F_ACK);
        self.send_bytes(&bytes)?;
        Ok(count)
    }

    /// Reads replies until the one for the batch's last request arrives, which means that the whole
    /// batch is done.
    fn await_answers(
        &mut self,
        batch: &[Request],
        offset: usize,
        rejections: &mut Vec<RejectedRequest>,
    ) -> Result<(), NetlinkError> {
        let first = self
            .sequence
            .wrapping_sub(u32::try_from(batch.len()).unwrap_or(u32::MAX))
            .wrapping_add(1);
        let mut done = batch.is_empty();
        while !done {
            for answer in self.receive::<RouteNetlinkMessage>()? {
                let NetlinkPayload::Error(error) = answer.payload else {
                    continue;
                };
                let index = answer.header.sequence_number.wrapping_sub(first) as usize;
                let Some(request) = batch.get(index) else {
                    continue;
                };
                done |= index + 1 == batch.len();
                if !error.is_ack() {
                    rejections.push(RejectedRequest {
                        index: offset + index,
                        what: request.what.clone(),
                        errno: -error.code,
                        text: error.extended_ack_message().map(str::to_owned),
                    });
                }
            }
        }
        Ok(())
    }

    fn dump_once<T: NetlinkDeserializable>(
        &mut self,
        message: &RouteNetlinkMessage,
    ) -> Result<Option<Vec<T>>, NetlinkError> {
        const LIST: &str = "list netlink objects";

        let sequence = self.send_message(message, NLM_F_REQUEST | NLM_F_DUMP)?;
        let mut objects = Vec::new();
        let mut interrupted = false;
        loop {
            for answer in self.receive()? {
                if answer.header.sequence_number != sequence {
                    continue;
                }
                interrupted |= answer.header.flags & NLM_F_DUMP_INTR != 0;
                match answer.payload {
                    NetlinkPayload::InnerMessage(inner) => objects.push(inner),
                    NetlinkPayload::Done(done) => {
                        return match done.code {
                            Some(code @ ..0) => {
                                Err(refusal(LIST, -code, done.extended_ack_message()))
                            }
                            _ => Ok((!interrupted).then_some(objects)),
                        };
                    }
                    NetlinkPayload::Error(error) => {
                        return Err(refusal(LIST, -error.code, error.extended_ack_message()));
                    }
                    _ => {}
                }
            }
        }
    }

    fn send_message(
        &mut self,
        message: &RouteNetlinkMessage,
        flags: u16,
    ) -> Result<u32, NetlinkError> {
        let mut bytes = Vec::new();
        self.sequence = self.sequence.wrapping_add(1);
        encode(&mut bytes, message, flags, self.sequence)?;
        self.send_bytes(&bytes)?;
        Ok(self.sequence)
    }

    fn send_bytes(&self, bytes: &[u8]) -> Result<(), NetlinkError> {
        send(self.socket.as_raw_fd(), bytes, MsgFlags::empty())
            .map(|_| ())
            .map_err(|errno| NetlinkError::io("send a netlink request", errno))
    }

    fn receive<T: NetlinkDeserializable>(
        &mut self,
    ) -> Result<Vec<NetlinkMessage<T>>, NetlinkError> {
        let length = loop {
            match recv(
                self.socket.as_raw_fd(),
                &mut self.buffer,
                MsgFlags::MSG_TRUNC,
            ) {
                Err(nix::Error::EINTR) => {}
                Err(nix::Error::EAGAIN) => return Err(NetlinkError::TimedOut),
                Err(errno) => return Err(NetlinkError::io("receive a netlink reply", errno)),
                Ok(length) if length > self.buffer.len() => {
                    return Err(NetlinkError::Malformed(format!(
                        "{length} bytes do not fit in the receive buffer"
                    )));
                }
                Ok(length) => break length,
            }
        };
        read_messages(&self.buffer[..length])
    }
}

/// Appends a message with its header and padding.
fn encode(
    bytes: &mut Vec<u8>,
    message: &RouteNetlinkMessage,
    flags: u16,
    sequence: u32,
) -> Result<(), NetlinkError> {
    let mut message = NetlinkMessage::from(message.clone());
    message.header.flags = flags;
    message.header.sequence_number = sequence;
    message.emit(bytes)?;
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    Ok(())
}

pub(super) fn read_messages<T: NetlinkDeserializable>(
    mut rest: &[u8],
) -> Result<Vec<NetlinkMessage<T>>, NetlinkError> {
    let mut messages = Vec::new();
    while rest.len() >= NetlinkHeader::LEN {
        let message = NetlinkMessage::<T>::deserialize(rest)?;
        let used = (message.header.length as usize)
            .next_multiple_of(4)
            .max(NetlinkHeader::LEN);
        messages.push(message);
        rest = rest.get(used..).unwrap_or_default();
    }
    Ok(messages)
}

fn refusal(what: &str, errno: i32, text: Option<&str>) -> NetlinkError {
    BatchError {
        refusals: vec![RejectedRequest {
            index: 0,
            what: what.to_owned(),
            errno,
            text: text.map(str::to_owned),
        }],
    }
    .into()
}
