//! [`CallTraffic`]: the calls between two services, and the bytes with which placers weigh them.

/// Approximate size of the headers of an HTTP request or response.
pub const HTTP_HEADER_BYTES: u64 = 150;

/// The calls from one service to another, with the bytes of their bodies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CallTraffic {
    pub calls: u64,
    pub request: u64,
    pub response: u64,
}

impl CallTraffic {
    /// Returns `true` if no call has a size. Each message then counts with its headers, as a call
    /// that cost nothing would make all placements equal.
    pub const fn is_without_sizes(self) -> bool {
        self.request == 0 && self.response == 0
    }

    /// Returns the bytes of the requests and of the responses. If `message_bytes` is given, every
    /// message has that size.
    pub fn bytes(self, message_bytes: Option<u64>) -> (u64, u64) {
        message_bytes.map_or((self.request, self.response), |bytes| {
            (self.calls * bytes, self.calls * bytes)
        })
    }
}
