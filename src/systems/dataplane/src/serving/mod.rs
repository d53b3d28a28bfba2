//! HTTP server infrastructure for the proxy and the synthetic service: one thread, a connection
//! limit, client timeouts and graceful shutdown.
//!
//! [`FramingParser`] is pure; the rest wraps hyper.

mod http1_framing;
mod listener;
mod monotonic_clock;
mod precise_timers;
mod shutdown;
mod stall_tracking;
mod validating_stream;

pub use http1_framing::{FramingError, FramingParser};
pub(crate) use http1_framing::{HeaderLines, content_length};
pub use listener::{ClientConnection, ConnectionLimits, HttpListener, bind};
pub use monotonic_clock::Clock;
pub use precise_timers::PreciseTimers;
pub use shutdown::{ShutdownReceiver, ShutdownSender, signalled};

use std::io;

/// Creates a single-threaded runtime, so that a proxy or service leaves the other CPUs to the
/// workload.
pub fn runtime() -> io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
}
