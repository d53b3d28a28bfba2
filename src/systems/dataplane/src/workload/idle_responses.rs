//! Draws the response times of an application on a network without delays. Performs no I/O.

use rand_chacha::ChaCha8Rng;

use super::ServiceTime;
use longhaul_application::{Application, CallTime};
use longhaul_core::units::Span;
use longhaul_sim::RandomStreams;

/// Approximate number of requests that are drawn.
const REQUESTS: f64 = 20_000.0;

impl From<CallTime> for ServiceTime {
    fn from(CallTime { mean, cv }: CallTime) -> Self {
        Self::LogNormal { mean, cv }
    }
}

/// Returns the response times of requests in the application's mix, from the times of its calls.
pub fn idle_response_times(application: &Application) -> Vec<Span> {
    let mut rng = RandomStreams::new(1).stream("call time", 0);
    let mut times = Vec::new();
    let mut due = 0.0;
    for (kind, share) in application.mix().into_iter().enumerate() {
        due += share * REQUESTS;
        while (times.len() as f64) < due.round() {
            times.push(draw_call(application, (kind, 0), &mut rng));
        }
    }
    times
}

fn draw_call(application: &Application, call: (usize, usize), rng: &mut ChaCha8Rng) -> Span {
    let (kind, index) = call;
    let own = application.times.get(&call);
    let mut total = own.map_or(Span::ZERO, |time| ServiceTime::from(*time).draw(rng));
    for step in &application.graph.requests[kind].calls[index].steps {
        let calls = step
            .iter()
            .map(|inner| draw_call(application, (kind, *inner), rng));
        total = total + calls.max().unwrap_or_default();
    }
    total
}
