//! A hidden subcommand that sends and receives TCP streams inside a node, and probes their paths.
//!
//! iperf3 needs two processes for each stream, which start at different times on a busy machine, so
//! the sum of their rates overstates the throughput. Here all nodes count during the same period.
//!
//! A node listens, connects and measures. It prints a [`NodeMessage`] after each step, and then
//! waits for a line on standard input. The streams last until the process exits.

use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, TcpListener, TcpStream};
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, bail, ensure};
use clap::Args;
use nix::errno::Errno;
use nix::libc;
use serde::{Deserialize, Serialize};

use longhaul_core::units::{Rate, Rtt, Span};
use longhaul_measure::{IcmpProber, ProbePattern, ProbeRequest, Prober, StopSignal};

const PORT: u16 = 5200;
/// Bytes per system call.
const BLOCK: usize = 128 << 10;
/// Time to wait for replies after the last probe.
const GRACE: Span = Span::from_millis(1_000);

#[derive(Debug, Args)]
pub(super) struct StreamsArgs {
    /// Configuration of the node, as JSON.
    config: String,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Load {
    /// Pacing rate of each stream, or `None` for no limit.
    pub(super) rate: Option<Rate>,
    /// Time for the TCP windows to grow before measuring.
    pub(super) settle: Span,
    pub(super) length: Span,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct NodeConfig {
    pub(super) load: Load,
    /// Receivers of the node's streams and probes.
    pub(super) peers: Vec<Ipv4Addr>,
    /// Time between two probes of a path.
    pub(super) interval: Span,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum NodeMessage {
    Ready,
    Measured(NodeReport),
    Failed(String),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct NodeReport {
    pub(super) received: Rate,
    /// One entry for each probe, which is `None` if it got no reply.
    pub(super) round_trips: Vec<Option<Rtt>>,
}

/// State shared by the threads of a node's streams.
#[derive(Debug, Default)]
struct Streams {
    received_bytes: AtomicU64,
    first_error: OnceLock<io::Error>,
}

pub(super) fn run(args: &StreamsArgs, out: &mut dyn Write) -> anyhow::Result<()> {
    let config: NodeConfig =
        longhaul_core::json::from_str(&args.config).context("cannot parse the configuration")?;
    match measure(&config, out) {
        Ok(report) => finish_step(&NodeMessage::Measured(report), out),
        Err(error) => {
            print(&NodeMessage::Failed(format!("{error:#}")), out)?;
            Err(error)
        }
    }
}

fn print(message: &NodeMessage, out: &mut dyn Write) -> anyhow::Result<()> {
    writeln!(out, "{}", serde_json::to_string(message)?)?;
    Ok(out.flush()?)
}

/// Prints `message`, and waits until all other nodes have finished the same step.
fn finish_step(message: &NodeMessage, out: &mut dyn Write) -> anyhow::Result<()> {
    print(message, out)?;
    let length = io::stdin().read_line(&mut String::new())?;
    ensure!(length > 0, "the benchmark has ended");
    Ok(())
}

fn measure(config: &NodeConfig, out: &mut dyn Write) -> anyhow::Result<NodeReport> {
    let load = config.load;
    let streams = Arc::new(Streams::default());
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT))
        .with_context(|| format!("cannot listen on port {PORT}"))?;
    streams.in_background(move |streams| streams.accept(&listener));
    finish_step(&NodeMessage::Ready, out)?;

    let mut sockets = Vec::new();
    for peer in &config.peers {
        let socket = TcpStream::connect((*peer, PORT))
            .with_context(|| format!("cannot connect to {peer}"))?;
        if let Some(rate) = load.rate {
            pace(&socket, rate).with_context(|| format!("cannot pace a stream at {rate}"))?;
        }
        sockets.push(socket);
    }
    finish_step(&NodeMessage::Ready, out)?;

    let shared = Arc::clone(&streams);
    let counter = thread::spawn(move || shared.received_rate(load));
    for socket in sockets {
        streams.in_background(move |_| send(&socket));
    }
    let round_trips = probe(config)?;
    let Ok(received) = counter.join() else {
        bail!("the thread that counts bytes panicked")
    };
    if let Some(error) = streams.first_error.get() {
        bail!("a stream failed: {error}");
    }
    Ok(NodeReport {
        received,
        round_trips,
    })
}

impl Streams {
    fn in_background(
        self: &Arc<Self>,
        task: impl FnOnce(&Arc<Self>) -> io::Result<()> + Send + 'static,
    ) {
        let streams = Arc::clone(self);
        thread::spawn(move || {
            if let Err(error) = task(&streams) {
                streams.first_error.get_or_init(|| error);
            }
        });
    }

    fn accept(self: &Arc<Self>, listener: &TcpListener) -> io::Result<()> {
        loop {
            let (socket, _) = listener.accept()?;
            self.in_background(move |streams| streams.receive(&socket));
        }
    }

    fn receive(&self, mut socket: &TcpStream) -> io::Result<()> {
        let mut block = vec![0; BLOCK];
        loop {
            let bytes = socket.read(&mut block)?;
            if bytes == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            self.received_bytes
                .fetch_add(bytes as u64, Ordering::Relaxed);
        }
    }

    fn received_rate(&self, load: Load) -> Rate {
        thread::sleep(load.settle.as_duration());
        let start = Instant::now();
        let before = self.received_bytes.load(Ordering::Relaxed);
        thread::sleep(load.length.as_duration());
        let bytes = self.received_bytes.load(Ordering::Relaxed) - before;
        let rate = u128::from(bytes) * 8_000_000_000 / start.elapsed().as_nanos().max(1);
        Rate::from_bits_per_second(u64::try_from(rate).unwrap_or(u64::MAX))
    }
}

fn send(mut socket: &TcpStream) -> io::Result<()> {
    let block = vec![0; BLOCK];
    loop {
        socket.write_all(&block)?;
    }
}

/// Lets the kernel pace the stream, as `iperf3 --fq-rate` does.
#[allow(unsafe_code)] // `SO_MAX_PACING_RATE` has no safe wrapper.
fn pace(socket: &TcpStream, rate: Rate) -> anyhow::Result<()> {
    let bytes = u32::try_from(rate.bytes_per_second()).context("the rate is too high")?;
    let length = libc::socklen_t::try_from(size_of_val(&bytes))?;
    // SAFETY: the pointer and the length describe `bytes`, which outlives the call.
    let result = unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            libc::SOL_SOCKET,
            libc::SO_MAX_PACING_RATE,
            (&raw const bytes).cast(),
            length,
        )
    };
    Errno::result(result)?;
    Ok(())
}

/// Measures round trips to the peers once the load has settled. The kernel answers the probes and
/// takes both timestamps, so the results exclude the time that this process waits for a CPU.
fn probe(config: &NodeConfig) -> anyhow::Result<Vec<Option<Rtt>>> {
    if config.peers.is_empty() {
        return Ok(Vec::new());
    }
    // The prober does not use its own address.
    let mut addresses = vec![IpAddr::V4(Ipv4Addr::UNSPECIFIED)];
    addresses.extend(config.peers.iter().copied().map(IpAddr::V4));
    let count = config.load.length.as_nanos() / config.interval.as_nanos().max(1);
    let start = SystemTime::now().duration_since(UNIX_EPOCH)? + config.load.settle.as_duration();
    let request = ProbeRequest {
        run: u64::from(std::process::id()),
        me: 0,
        addresses,
        probes: u32::try_from(count)?,
        warm_up: 0,
        interval: config.interval,
        pattern: ProbePattern::Steady,
        start_realtime_ns: u64::try_from(start.as_nanos())?,
        grace: GRACE,
    };
    let report = IcmpProber::round_trips_only(StopSignal::new()?).run(&request)?;
    ensure!(
        report.user_stamped == 0,
        "{} probes got no timestamp from the kernel",
        report.user_stamped
    );
    Ok(report
        .sent
        .iter()
        .map(|probe| probe.rx_ns?.checked_sub(probe.tx_ns).map(Rtt::from_nanos))
        .collect())
}
