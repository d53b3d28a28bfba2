//! The thread that releases requests on schedule. It sleeps until shortly before each deadline and
//! then spins, because tokio's timers have a resolution of a millisecond and kernel wake-ups are
//! tens of microseconds late.

use std::io;
use std::thread;

use nix::sys::prctl;
use tokio::sync::mpsc::UnboundedSender;

use super::{RequestSource, ScheduledRequest};
use crate::serving::Clock;
use longhaul_core::units::{Moment, Span};

/// Time before a deadline that is spent in a busy loop.
const SPIN: Span = Span::from_micros(60);

/// Starts the pacer thread. It exits after the last request, or when the receiver is dropped.
pub(super) fn start(
    source: RequestSource,
    clock: Clock,
    start: Moment,
    to: UnboundedSender<ScheduledRequest>,
) -> io::Result<()> {
    thread::Builder::new()
        .name("pacer".to_owned())
        .spawn(move || pace(&source, clock, start, &to))
        .map(drop)
}

fn pace(
    source: &RequestSource,
    clock: Clock,
    start: Moment,
    to: &UnboundedSender<ScheduledRequest>,
) {
    // The default timer slack of 50 µs would show up as lateness.
    let _ = prctl::set_timerslack(1);
    for request in source.slots() {
        let at = start + request.at.since(Moment::START);
        let left = at.since(clock.now()).saturating_sub(SPIN);
        if left > Span::ZERO {
            thread::sleep(left.as_duration());
        }
        while clock.now() < at {
            std::hint::spin_loop();
        }
        if to.send(ScheduledRequest { at, ..request }).is_err() {
            break;
        }
    }
}
