//! Serves an agent's session: answers requests in order, and clears the node when the client
//! leaves.

use std::collections::BTreeSet;
use std::io::{self, BufRead, Write};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use super::line_io::{InputLine, MAX_LINE, TOO_LONG, read_line, write_json};
use super::peer_version::PROTOCOL;
use super::protocol::{
    ApplyOutcome, CancelMessage, HeartbeatMessage, InterfaceInfo, NodeStatus, ReplayRequest,
    ReplayResumption, ReplayState, Request, RequestMessage, Response, ResponseMessage, RowDiff,
    is_alive,
};
use super::replay::now_ns;
use super::request_failure::RequestFailure;
use crate::host_protocol::HostSettings;
use crate::intent::NodeIntent;
use longhaul_core::log::{OrLog, capture};
use longhaul_core::remedy;
use longhaul_core::sanitize::excerpt;
use longhaul_core::sync::lock;
use longhaul_core::units::Span;
use longhaul_measure::{PacketSink, ProbeReport, ProbeRequest, send_large};
use longhaul_shaping::{BackendChoice, KernelCapabilities, Row};

pub trait NodeControl {
    fn abilities(&mut self) -> KernelCapabilities;
    fn place(&mut self) -> Result<InterfaceInfo, RequestFailure>;
    /// Replaces the node's current impairments with those of `intent`.
    fn apply(
        &mut self,
        intent: NodeIntent,
        backend: BackendChoice,
    ) -> Result<ApplyOutcome, RequestFailure>;
    /// Removes all delays from the node, and returns the number of kernel operations performed.
    fn clear(&mut self) -> Result<usize, RequestFailure>;
    /// Clears the node at the end of the session.
    fn shut_down(&mut self) -> Result<usize, RequestFailure> {
        self.clear()
    }
    fn status(&mut self) -> Result<NodeStatus, RequestFailure>;
    /// Returns the changes that [`apply`](Self::apply) would make, without making them.
    fn compare(&mut self, row: &Row, backend: BackendChoice) -> Result<RowDiff, RequestFailure>;
    /// Validates and stores a timeline. Returns the response to [`Request::Replay`].
    fn replay(&mut self, order: ReplayRequest) -> Result<Response, RequestFailure>;
    fn begin_replay(&mut self, start_realtime_ns: u64) -> Result<(), RequestFailure>;
    /// Returns the phase of the replay, with the timestamps of the step changes numbered `from` or
    /// higher.
    fn switches(&mut self, from: u64) -> ReplayState;
    fn stop_replay(&mut self);
    /// Resumes a replay that another agent started.
    fn take_up(&mut self, taken: ReplayResumption) -> Result<ReplayState, RequestFailure>;

    /// Takes the settings of a host, for the intent that follows.
    fn configure(&mut self, _settings: HostSettings) {}

    /// Returns the reason why the node can only measure round trips, if that is so.
    fn missing_privileges(&self) -> Option<&str> {
        None
    }

    /// Returns the response to [`Request::EndNetwork`].
    fn end_network(&mut self) -> Result<Response, RequestFailure> {
        Err("this agent keeps no network".into())
    }

    /// Ends the rules that are due. Returns the time until the next call, if any rule has an end.
    fn end_due_rules(&mut self) -> Option<Duration> {
        None
    }
}

/// Runs the measurements of a node, concurrently with other requests.
pub trait MeasurementRunner: Send + 'static {
    fn probe(&mut self, order: &ProbeRequest) -> Result<ProbeReport, RequestFailure>;
    /// Clears a pending interrupt, so that it does not stop the next measurement.
    fn resume(&mut self);
    /// Returns a prober that can run during a measurement. Without one, spot checks are queued.
    fn spot_checker(&self) -> Option<SpotCheckFn> {
        None
    }
}

pub(crate) type SpotCheckFn = fn(&ProbeRequest) -> Result<ProbeReport, RequestFailure>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MeasurementInterrupt {
    /// The measurement is cancelled, or the input has ended.
    Abandon,
    /// The measurement should stop and return its results so far.
    Finish,
}

/// Maximum time that a node listens for large packets.
const MAX_SINK_LIFETIME: Span = Span::from_millis(120_000);

/// Serves requests from `input` until it ends, then clears the node.
///
/// A separate thread reads the input and answers pings, so that a long request does not look like a
/// hung agent. Measurements run on another thread, so other requests are answered meanwhile.
/// `interrupt` is called, possibly from another thread, to stop a running measurement.
pub fn serve(
    input: impl BufRead + Send + 'static,
    output: impl Write + Send + 'static,
    node: &mut dyn NodeControl,
    runner: impl MeasurementRunner,
    interrupt: impl Fn(MeasurementInterrupt) + Send + Sync + 'static,
) -> io::Result<()> {
    let session = Arc::new(Session {
        output: Mutex::new(output),
        probes: Mutex::default(),
        spot_checker: runner.spot_checker(),
        interrupt,
    });
    let (sender, requests) = mpsc::channel();
    let reader = Arc::clone(&session);
    thread("session", 128 * 1024).spawn(move || reader.read_all(input, &sender))?;
    let (measurements, waiting) = mpsc::channel();
    let prober = Arc::clone(&session);
    let prober =
        thread("probes", 2 * 1024 * 1024).spawn(move || prober.measure_all(&waiting, runner))?;
    let served = session.answer_all(&requests, node, &measurements);
    drop(measurements);
    // A panic has already been reported.
    let _ = prober.join();
    node.shut_down().or_log("cannot clear the node");
    served
}

/// Waits for a request, and meanwhile ends rules at their times. Returns `None` after the last.
fn next_request(requests: &mpsc::Receiver<String>, node: &mut dyn NodeControl) -> Option<String> {
    while let Some(wait) = node.end_due_rules() {
        match requests.recv_timeout(wait) {
            Err(mpsc::RecvTimeoutError::Timeout) => {}
            received => return received.ok(),
        }
    }
    requests.recv().ok()
}

fn thread(name: &str, stack: usize) -> std::thread::Builder {
    std::thread::Builder::new()
        .name(name.to_owned())
        .stack_size(stack)
}

/// State that the threads of a session share.
struct Session<W, I> {
    output: Mutex<W>,
    probes: Mutex<ProbeTracker>,
    spot_checker: Option<SpotCheckFn>,
    interrupt: I,
}

/// A task for the measuring thread: a request ID, and a measurement or `None` for a `Ready`
/// request.
type MeasurementTask = (u64, Option<ProbeRequest>);

impl<W: Write + Send + 'static, I: Fn(MeasurementInterrupt) + Send + Sync + 'static> Session<W, I> {
    fn answer(&self, id: u64, response: Response) -> io::Result<()> {
        write_json(
            &mut *lock(&self.output),
            &ResponseMessage::new(id, response),
        )
    }

    /// Reads the input, handles cancellations and pings, and queues all other requests.
    fn read_all(&self, mut input: impl BufRead, requests: &mpsc::Sender<String>) {
        while let Ok(Some(line)) = read_line(&mut input, MAX_LINE) {
            // Invalid UTF-8 gets an error, like any malformed request. Write errors are ignored, as
            // the input then ends too.
            let line = match line {
                InputLine::Whole(line) => String::from_utf8(line)
                    .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned()),
                InputLine::TooLong(beginning) => {
                    let id = id_from_prefix(&beginning);
                    let _ = self.answer(id, Response::Failed(TOO_LONG.into()));
                    continue;
                }
            };
            if let Some(line) = CancelMessage::read(&line) {
                lock(&self.probes).cancel(line.cancel, &self.interrupt);
            } else if let Some(beat) = HeartbeatMessage::read(&line) {
                let _ = write_json(&mut *lock(&self.output), &beat);
            } else if !is_alive(&line) && requests.send(line).is_err() {
                break;
            }
        }
        lock(&self.probes).ended = true;
        (self.interrupt)(MeasurementInterrupt::Abandon);
    }

    fn answer_all(
        self: &Arc<Self>,
        requests: &mpsc::Receiver<String>,
        node: &mut dyn NodeControl,
        measurements: &mpsc::Sender<MeasurementTask>,
    ) -> io::Result<()> {
        let mut sink = None;
        while let Some(line) = next_request(requests, node) {
            let _span = tracing::debug_span!("request", line = %excerpt(&line)).entered();
            let (id, request, verbosity) =
                match longhaul_core::json::from_str::<RequestMessage<Request>>(&line) {
                    Ok(line) => (line.id, line.request, line.log),
                    Err(error) => {
                        let failure = RequestFailure::invalid_request(error);
                        tracing::warn!(%failure, "request failed");
                        self.answer(request_id(&line), Response::Failed(failure))?;
                        continue;
                    }
                };
            // A timeline is larger as text, and takes long to validate.
            drop(line);
            let mut log = Vec::new();
            let mut response = match request {
                Request::Probe(order) => {
                    match self.spot_checker.filter(|_| order.is_spot_check()) {
                        Some(check) => self.answer_later(id, "spot check", move || {
                            check(&order)
                                .map(Box::new)
                                .map_or_else(Response::Failed, Response::Probed)
                        }),
                        // A panic of the thread has been reported, and the client times out.
                        None => drop(measurements.send((id, Some(order)))),
                    }
                    continue;
                }
                Request::Ready => {
                    let _ = measurements.send((id, None));
                    continue;
                }
                Request::SendLarge(order) => {
                    self.answer_later(id, "large packets", move || {
                        Response::LargeSent(send_large(&order))
                    });
                    continue;
                }
                Request::Survey(request) => {
                    self.answer_later(id, "survey", move || match crate::survey::run(&request) {
                        Ok(survey) => Response::Surveyed(Box::new(survey)),
                        Err(error) => {
                            Response::Failed(format!("cannot list the networks: {error}").into())
                        }
                    });
                    continue;
                }
                Request::FinishProbe { run } => {
                    lock(&self.probes).finish(run, &self.interrupt);
                    Response::ProbeFinishes
                }
                Request::OpenSink { address, lifetime } => {
                    let opened = PacketSink::open(address, lifetime.min(MAX_SINK_LIFETIME))
                        .map_err(remedy::listening);
                    let response = match &opened {
                        Ok(sink) => Response::SinkOpen(sink.ports()),
                        Err(error) => {
                            Response::Failed(format!("cannot listen on {address}: {error}").into())
                        }
                    };
                    sink = opened.ok();
                    response
                }
                request => {
                    let (answered, lines) = capture(verbosity, || answer(request, node));
                    log = lines;
                    answered.unwrap_or_else(Response::Failed)
                }
            };
            if let Response::Switched(state) = &mut response {
                state.is_idle = lock(&self.probes).running.is_none();
            }
            if let Response::Failed(failure) = &response {
                tracing::warn!(id, %failure, "request failed");
            } else {
                tracing::debug!(id, "request answered");
            }
            write_json(
                &mut *lock(&self.output),
                &ResponseMessage { id, response, log },
            )?;
        }
        drop(sink);
        Ok(())
    }

    /// Answers a slow request on a detached thread.
    fn answer_later(
        self: &Arc<Self>,
        id: u64,
        name: &str,
        work: impl FnOnce() -> Response + Send + 'static,
    ) {
        let session = Arc::clone(self);
        // A write error is ignored, as the client then closes the input too.
        let spawned = thread(name, 256 * 1024).spawn(move || drop(session.answer(id, work())));
        if let Err(error) = spawned {
            let message = format!("cannot start a thread for {name}: {error}");
            let _ = self.answer(id, Response::Failed(message.into()));
        }
    }

    fn measure_all(
        &self,
        measurements: &mpsc::Receiver<MeasurementTask>,
        mut runner: impl MeasurementRunner,
    ) {
        for (id, order) in measurements {
            let response = match order {
                None => Response::Ready {
                    now_realtime_ns: now_ns(),
                },
                Some(order) => match self.probe(id, &order, &mut runner) {
                    Ok(report) => Response::Probed(Box::new(report)),
                    Err(failure) => Response::Failed(failure),
                },
            };
            // Write errors are ignored, as the input then ends too.
            let _ = self.answer(id, response);
        }
    }

    fn probe(
        &self,
        id: u64,
        order: &ProbeRequest,
        runner: &mut impl MeasurementRunner,
    ) -> Result<ProbeReport, RequestFailure> {
        let is_wanted = lock(&self.probes).begin(id, order.run);
        let result = if is_wanted {
            runner.probe(order)
        } else {
            Err("the measurement was cancelled".into())
        };
        let mut probes = lock(&self.probes);
        probes.running = None;
        if !probes.ended {
            runner.resume();
        }
        result
    }
}

/// Tracks which measurements are running or cancelled, by request ID. Request IDs increase over
/// time.
#[derive(Default)]
struct ProbeTracker {
    /// The request ID and run ID of the running measurement.
    running: Option<(u64, u64)>,
    last: u64,
    cancelled: BTreeSet<u64>,
    ended: bool,
}

impl ProbeTracker {
    fn cancel(&mut self, id: u64, interrupt: &impl Fn(MeasurementInterrupt)) {
        if self.running.is_some_and(|(known, _)| known == id) {
            interrupt(MeasurementInterrupt::Abandon);
        } else if id > self.last {
            self.cancelled.insert(id);
        }
    }

    fn finish(&self, run: u64, interrupt: &impl Fn(MeasurementInterrupt)) {
        if self.running.is_some_and(|(_, known)| known == run) {
            interrupt(MeasurementInterrupt::Finish);
        }
    }

    /// Marks a measurement as running. Returns `false` if it was cancelled.
    fn begin(&mut self, id: u64, run: u64) -> bool {
        self.running = Some((id, run));
        self.last = id;
        // Earlier IDs belong to requests that were not measurements.
        self.cancelled.retain(|cancelled| *cancelled >= id);
        !self.cancelled.remove(&id)
    }
}

/// Returns the ID of a request that cannot be parsed fully, so that its client still gets a
/// response.
pub(crate) fn request_id(line: &str) -> u64 {
    longhaul_core::json::from_str::<RequestMessage<serde::de::IgnoredAny>>(line)
        .map_or(0, |line| line.id)
}

/// Extracts the request ID from the beginning of a line.
fn id_from_prefix(line: &[u8]) -> u64 {
    let rest = line.strip_prefix(br#"{"id":"#).unwrap_or_default();
    let digits = rest.split(|byte| !byte.is_ascii_digit()).next();
    let digits = std::str::from_utf8(digits.unwrap_or_default());
    digits.unwrap_or_default().parse().unwrap_or_default()
}

/// Returns the kernel's boot ID, or an empty string if it is unavailable. An empty ID matches no
/// other.
fn boot() -> String {
    std::fs::read_to_string("/proc/sys/kernel/random/boot_id")
        .map_or_default(|id| id.trim().to_owned())
}

fn hello(node: &mut dyn NodeControl) -> Result<Response, RequestFailure> {
    let place = node.place()?;
    Ok(Response::Hello {
        version: longhaul_core::program::version().to_owned(),
        protocol: PROTOCOL,
        abilities: Box::new(node.abilities()),
        // A ping socket sees no arrivals, so a shared clock would give no one-way delays.
        boot: if node.missing_privileges().is_some() {
            String::new()
        } else {
            boot()
        },
        now_realtime_ns: now_ns(),
        place,
    })
}

fn answer(mut request: Request, node: &mut dyn NodeControl) -> Result<Response, RequestFailure> {
    if let Some(settings) = request.intent_mut().and_then(|intent| intent.host.take()) {
        node.configure(*settings);
    }
    match request {
        Request::Hello => hello(node),
        Request::Compare { intent, backend } => node
            .compare(intent.row(), backend)
            .map(|found| Response::Compared(Box::new(found))),
        Request::Replay(order) => node.replay(order),
        Request::BeginReplay { start_realtime_ns } => node
            .begin_replay(start_realtime_ns)
            .map(|()| Response::ReplayBegun),
        Request::Switches { from } => Ok(Response::Switched(node.switches(from))),
        Request::StopReplay => {
            node.stop_replay();
            Ok(Response::Switched(node.switches(0)))
        }
        Request::TakeUp(taken) => node.take_up(*taken).map(Response::Switched),
        Request::Apply { intent, backend } => node.apply(intent, backend).map(Response::Applied),
        Request::Clear => node
            .clear()
            .map(|operations| Response::Cleared { operations }),
        Request::Status => node
            .status()
            .map(|status| Response::Status(Box::new(status))),
        Request::EndNetwork => node.end_network(),
        // These are handled by `answer_all`.
        Request::Survey(_)
        | Request::Probe(_)
        | Request::Ready
        | Request::FinishProbe { .. }
        | Request::SendLarge(_)
        | Request::OpenSink { .. } => {
            Err("internal error: a measurement request reached the wrong request handler".into())
        }
        Request::Detach { .. } | Request::HandOver => Err(
            "a lab's delays cannot be detached or handed over; they last as long as the lab".into(),
        ),
        Request::Reserve { .. } | Request::Release => Err(node
            .missing_privileges()
            .unwrap_or("in a lab, locks are managed by the lab process, not by the agents")
            .into()),
    }
}

#[cfg(test)]
#[path = "../../../../tests/support/idle_node.rs"]
mod idle_node;

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::net::{IpAddr, Ipv4Addr};
    use std::sync::mpsc::{Receiver, Sender, channel};

    use super::idle_node::{IdleNode, SharedOutput};
    use super::*;
    use longhaul_core::units::Delay;
    use longhaul_shaping::{Impairment, RowPath};

    /// A fake prober whose measurements run until they are interrupted.
    struct Endless {
        began: Sender<()>,
        interrupted: Receiver<()>,
    }

    impl MeasurementRunner for Endless {
        fn probe(&mut self, _: &ProbeRequest) -> Result<ProbeReport, RequestFailure> {
            self.began.send(()).unwrap();
            self.interrupted.recv().unwrap();
            Err(RequestFailure::start_missed("5s"))
        }
        fn resume(&mut self) {
            while self.interrupted.try_recv().is_ok() {}
        }
    }

    fn order() -> ProbeRequest {
        ProbeRequest {
            run: 1,
            me: 0,
            addresses: vec![IpAddr::V4(Ipv4Addr::LOCALHOST)],
            probes: 1,
            warm_up: 0,
            interval: Span::ZERO,
            pattern: longhaul_measure::ProbePattern::Rounds,
            start_realtime_ns: 0,
            grace: Span::ZERO,
        }
    }

    fn ask(output: &mut impl Write, id: u64, request: Request) {
        write_json(
            output,
            &RequestMessage {
                id,
                request,
                log: None,
            },
        )
        .unwrap();
    }

    type End = std::thread::JoinHandle<()>;

    /// Starts a session on an idle node. Returns its input, a receiver for the starts of
    /// measurements, and its thread.
    fn session(output: impl Write + Send + 'static) -> (io::PipeWriter, Receiver<()>, End) {
        let (read, write) = std::io::pipe().unwrap();
        let (began, started) = channel();
        let (interrupt, interrupted) = channel();
        let session = std::thread::spawn(move || {
            let mut node = IdleNode::default();
            let prober = Endless { began, interrupted };
            let interrupt = move |_| interrupt.send(()).unwrap_or(());
            serve(
                io::BufReader::new(read),
                output,
                &mut node,
                prober,
                interrupt,
            )
            .unwrap();
        });
        (write, started, session)
    }

    #[test]
    fn cancelled_measurement_unblocks_next_request() {
        let output = SharedOutput::default();
        let (mut write, started, session) = session(output.clone());
        for id in [1, 2] {
            ask(&mut write, id, Request::Probe(order()));
        }
        started.recv().unwrap();
        // The first measurement is running, and the second is queued.
        for cancel in [2, 1] {
            write_json(&mut write, &CancelMessage { cancel }).unwrap();
        }
        ask(&mut write, 3, Request::Clear);
        ask(&mut write, 4, Request::Probe(order()));
        started.recv().unwrap();
        drop(write);
        session.join().unwrap();
        let output = output.text();
        let mut ids: Vec<&str> = output.lines().map(|line| &line[..7]).collect();
        // Other requests do not wait for a measurement.
        ids.sort_unstable();
        let expected = [1, 2, 3, 4].map(|id| format!(r#"{{"id":{id}"#));
        assert_eq!(ids, expected, "{output}");
        assert!(output.contains("was cancelled"), "{output}");
        assert!(
            output.contains(r#"{"cleared":{"operations":7}}"#),
            "{output}"
        );
    }

    #[test]
    fn accepts_large_requests_but_rejects_oversized_lines() {
        let paths = (0..10_000).map(|n: u32| RowPath {
            selectors: vec![
                Ipv4Addr::from_bits(0x0a00_0000 + n)
                    .to_string()
                    .parse()
                    .unwrap(),
            ],
            impairment: Impairment::delay(Delay::from_millis(u64::from(n) % 60)),
        });
        let apply = Request::Apply {
            intent: paths.collect::<Row>().into(),
            backend: BackendChoice::Auto,
        };
        let mut long = Vec::new();
        ask(&mut long, 11, apply);
        assert!(
            (500_000..MAX_LINE / 8).contains(&long.len()),
            "{}",
            long.len()
        );
        let mut longer = br#"{"id":12,"request":"#.to_vec();
        longer.resize(MAX_LINE + 1, b' ');
        longer.push(b'\n');
        let output = SharedOutput::default();
        let (mut write, _started, session) = session(output.clone());
        write.write_all(&long).unwrap();
        write.write_all(&longer).unwrap();
        ask(&mut write, 13, Request::Clear);
        drop(write);
        session.join().unwrap();
        let output = output.text();
        assert_eq!(output.lines().count(), 3, "{output}");
        for answer in [
            r#"{"id":11,"response":{"failed":{"message":"not here"}}}"#.to_owned(),
            format!(r#"{{"id":12,"response":{{"failed":{{"message":"{TOO_LONG}"}}}}}}"#),
            r#"{"id":13,"response":{"cleared":{"operations":7}}}"#.to_owned(),
        ] {
            assert!(
                output.lines().any(|line| line == answer),
                "{answer} in {output}"
            );
        }
    }

    #[test]
    fn pings_are_answered_during_measurement() {
        let (responses, output) = std::io::pipe().unwrap();
        let (mut write, started, session) = session(output);
        ask(&mut write, 1, Request::Probe(order()));
        started.recv().unwrap();
        write
            .write_all(b"{\"alive\":true}\n{\"beat\":5}\n")
            .unwrap();
        let mut responses = io::BufReader::new(responses).lines().map(Result::unwrap);
        assert_eq!(responses.next().unwrap(), r#"{"beat":5}"#);
        ask(&mut write, 2, Request::Clear);
        assert!(responses.next().unwrap().starts_with(r#"{"id":2,"#));
        drop(write);
        assert!(responses.next().unwrap().starts_with(r#"{"id":1,"#));
        session.join().unwrap();
        assert_eq!(responses.next(), None);
    }
}
