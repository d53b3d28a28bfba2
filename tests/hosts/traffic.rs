//! Judges the paths of a site as a user does, with `ping` and TCP connections.

use std::net::{TcpListener, TcpStream, ToSocketAddrs};
use std::process::Command;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use longhaul_harness::contract::fastest_ms;
use longhaul_harness::wait_until;

use crate::site::{Site, name};

/// The round-trip time of a path that is cut.
pub(crate) const CUT: f64 = f64::INFINITY;

/// Less than any delay in the tests, so that a packet that is delayed twice is too late.
const MARGIN_MS: f64 = 40.0;

/// Time in which a busy machine must let one probe be punctual.
const TIMEOUT: Duration = Duration::from_secs(20);

const PORT: u16 = 7000;

/// Accepts connections to all addresses of the calling thread's network namespace.
pub(crate) fn listen() {
    let listener = TcpListener::bind(("::", PORT)).unwrap();
    thread::spawn(move || listener.incoming().for_each(drop));
}

fn ping_ms(destination: &str) -> f64 {
    let output = Command::new("ping")
        .args(["-n", "-c1", "-W1", destination])
        .output()
        .unwrap();
    fastest_ms(&String::from_utf8_lossy(
        &[output.stdout, output.stderr].concat(),
    ))
}

fn connect_ms(destination: &str, port: u16) -> f64 {
    let address = (destination, port)
        .to_socket_addrs()
        .unwrap()
        .next()
        .unwrap();
    let start = Instant::now();
    TcpStream::connect_timeout(&address, Duration::from_millis(700))
        .map_or(CUT, |_| start.elapsed().as_secs_f64() * 1000.0)
}

fn is_punctual(measured_ms: f64, expected_ms: f64) -> bool {
    (expected_ms..=expected_ms + MARGIN_MS).contains(&measured_ms)
}

/// Repeats a probe until it is punctual. One that is early or crosses a cut fails at once, as load
/// can only make probes late.
fn judge(what: &str, expected_ms: f64, probe: impl Fn() -> f64) -> Result<(), String> {
    let start = Instant::now();
    loop {
        let measured_ms = probe();
        if is_punctual(measured_ms, expected_ms) {
            return Ok(());
        }
        if measured_ms < expected_ms || start.elapsed() > TIMEOUT {
            return Err(format!("{what} takes {measured_ms} ms, not {expected_ms}"));
        }
    }
}

#[track_caller]
fn assert_all_pass(threads: Vec<JoinHandle<Result<(), String>>>) {
    let problems: Vec<String> = threads
        .into_iter()
        .filter_map(|probes| probes.join().unwrap().err())
        .collect();
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

impl Site {
    fn start_probes(
        &self,
        from: usize,
        destination: String,
        expected_ms: f64,
    ) -> JoinHandle<Result<(), String>> {
        let path = format!("from {} to {destination}", name(from));
        let probes = move || {
            judge(&format!("ping {path}"), expected_ms, || {
                ping_ms(&destination)
            })?;
            judge(&format!("TCP {path}"), expected_ms, || {
                connect_ms(&destination, PORT)
            })
        };
        // A thread inherits the network namespace of the one that starts it.
        self.fixture.node(from).begin(move || thread::spawn(probes))()
    }

    /// Asserts the round-trip time from a host to one name or address.
    #[track_caller]
    pub(crate) fn assert_destination(&self, from: usize, destination: &str, expected_ms: f64) {
        let probes = self.start_probes(from, destination.to_owned(), expected_ms);
        assert_eq!(probes.join().unwrap(), Ok(()));
    }

    /// Asserts the round-trip times of pairs of hosts, from both ends and to all destinations.
    #[track_caller]
    pub(crate) fn assert_pairs(&self, pairs: &[(usize, usize, f64)]) {
        let mut threads = Vec::new();
        for &(first, second, expected_ms) in pairs {
            for (from, to) in [(first, second), (second, first)] {
                for destination in self.destinations(to) {
                    threads.push(self.start_probes(from, destination, expected_ms));
                }
            }
        }
        assert_all_pass(threads);
    }

    /// Asserts the round-trip times that `ping` measures from hosts to names or addresses.
    #[track_caller]
    pub(crate) fn assert_pings(&self, paths: impl Iterator<Item = (usize, String, f64)>) {
        let threads = paths.map(|(from, destination, expected_ms)| {
            let what = format!("ping from {} to {destination}", name(from));
            let probes = move || judge(&what, expected_ms, || ping_ms(&destination));
            self.fixture.node(from).begin(move || thread::spawn(probes))()
        });
        assert_all_pass(threads.collect());
    }

    /// Asserts the round-trip times h1–h2, h1–h3 and h2–h3.
    #[track_caller]
    pub(crate) fn assert_triangle(&self, times_ms: [f64; 3]) {
        self.assert_pairs(&[
            (0, 1, times_ms[0]),
            (0, 2, times_ms[1]),
            (1, 2, times_ms[2]),
        ]);
    }

    /// Returns the round-trip time of one ping to the name of a host.
    pub(crate) fn round_trip_ms(&self, from: usize, to: usize) -> f64 {
        self.fixture.node(from).begin(move || ping_ms(&name(to)))()
    }

    #[track_caller]
    pub(crate) fn wait_for_round_trip(&self, from: usize, to: usize, expected_ms: f64) {
        let what = format!("{} to {} takes {expected_ms} ms", name(from), name(to));
        wait_until(&what, || {
            thread::sleep(Duration::from_millis(100));
            is_punctual(self.round_trip_ms(from, to), expected_ms)
        });
    }

    pub(crate) fn reaches_ssh_port(&self, from: usize, to: usize) -> bool {
        self.fixture
            .node(from)
            .begin(move || connect_ms(&name(to), 22).is_finite())()
    }
}
