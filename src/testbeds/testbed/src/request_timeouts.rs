//! Timeouts for requests to agents. Performs no I/O.

use std::time::Duration;

use longhaul_agent::protocol::Request;

/// Time allowed for an agent's response, in addition to the expected duration of the request.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the timeout for these requests: the duration of the longest, plus a large reserve for
/// busy machines.
pub fn for_requests<'a>(requests: impl Iterator<Item = &'a Request>) -> Duration {
    let (count, longest) = requests.fold((0, Duration::ZERO), |(count, longest), request| {
        (count + 1, longest.max(task_duration(request)))
    });
    longest + ANSWER_TIMEOUT + Duration::from_millis(200) * count
}

fn task_duration(request: &Request) -> Duration {
    match request {
        Request::Probe(order) => order.plan().duration().as_duration() + order.grace.as_duration(),
        _ => Duration::ZERO,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_scales_with_request_duration() {
        let quick = for_requests([Request::Ready].iter());
        assert!((60..120).contains(&quick.as_secs()), "{quick:?}");
        let order = longhaul_measure::ProbeRequest {
            run: 1,
            me: 0,
            addresses: vec![std::net::Ipv4Addr::LOCALHOST.into(); 2],
            probes: 1_000,
            warm_up: 0,
            interval: longhaul_core::units::Span::from_millis(1_000),
            pattern: longhaul_measure::ProbePattern::Rounds,
            start_realtime_ns: 0,
            grace: longhaul_core::units::Span::from_millis(5_000),
        };
        assert!(for_requests([Request::Probe(order)].iter()) > quick + Duration::from_secs(1_000));
    }
}
