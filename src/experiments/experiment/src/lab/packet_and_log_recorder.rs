//! Records the packets that a lab's nodes receive and the output of their programs, with timestamps
//! from the same clock.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, IoSliceMut, PipeReader, PipeWriter, Write};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::thread::{self, JoinHandle};
use std::time::{Duration, SystemTime};

use anyhow::{Context, anyhow, bail};
use nix::ifaddrs::getifaddrs;
use nix::poll::{PollFd, PollFlags};
use nix::sys::inotify::{AddWatchFlags, InitFlags, Inotify};
use nix::sys::socket::{
    AddressFamily, ControlMessageOwned, LinkAddr, MsgFlags, SockFlag, SockProtocol, SockType, bind,
    recvmsg, setsockopt, socket, sockopt,
};
use nix::sys::time::TimeSpec;

use longhaul_agent::process_control::ready;
use longhaul_netns::program::LOGS;
use longhaul_netns::{NODE_INTERFACE, enter_network};
use longhaul_testbed::port::ProgramLauncher;

/// Names of the packet capture and the merged log in a trial's folder.
pub(crate) const FILES: [&str; 2] = ["packets.pcap", "all.log"];

/// Capture limits in bytes, per packet and in total. The oldest packets are dropped first.
const SNAP_LENGTH: u32 = 2_048;
const MAX_CAPTURED: usize = 64 << 20;

/// A capture socket in a node, and the index of the node's interface.
struct CaptureSocket(OwnedFd, usize);

#[allow(unsafe_code)] // The macro wraps `setsockopt`, for an option that nix lacks.
mod option {
    use nix::{libc, setsockopt_impl, sockopt_impl};

    sockopt_impl!(
        IgnoreOutgoing,
        SetOnly,
        libc::SOL_PACKET,
        libc::PACKET_IGNORE_OUTGOING,
        bool
    );
}

struct CapturedPacket {
    time: Duration,
    length: usize,
    bytes: Vec<u8>,
}

#[derive(Clone, Copy)]
enum LogSource {
    Stop,
    Logs,
    Node(usize),
}

pub(crate) struct TrialRecorder {
    stop: PipeWriter,
    thread: JoinHandle<io::Result<()>>,
}

impl TrialRecorder {
    /// Starts recording into `folder`, and tails the logs in its log subfolder.
    pub(crate) fn start(launcher: &ProgramLauncher, folder: &Path) -> anyhow::Result<Self> {
        let ProgramLauncher::Local(nodes) = launcher else {
            bail!("only trials in a lab can be recorded");
        };
        // Use a separate thread, since it switches network namespaces.
        let sockets = thread::scope(|scope| {
            scope
                .spawn(|| {
                    nodes
                        .iter()
                        .map(|node| open_tap(&node.net))
                        .collect::<anyhow::Result<Vec<_>>>()
                })
                .join()
        })
        .map_err(|_| anyhow!("the recorder thread panicked"))?
        .context("cannot capture packets")?;
        let logs = LogMerger::follow(folder).context("cannot follow the logs")?;
        let (stopped, stop) = io::pipe()?;
        let capture = folder.join(FILES[0]);
        let thread = thread::spawn(move || record(&sockets, logs, &stopped, &capture));
        Ok(Self { stop, thread })
    }

    pub(crate) fn finish(self) -> anyhow::Result<()> {
        drop(self.stop);
        self.thread
            .join()
            .map_err(|_| anyhow!("the recorder thread panicked"))?
            .context("cannot record the trial")
    }
}

fn open_tap(network: &OwnedFd) -> anyhow::Result<CaptureSocket> {
    enter_network(network)?;
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    let tap = socket(
        AddressFamily::Packet,
        SockType::Raw,
        flags,
        SockProtocol::EthAll,
    )?;
    let interface = getifaddrs()?
        .filter(|interface| interface.interface_name == NODE_INTERFACE)
        .find_map(|interface| interface.address?.as_link_addr().copied())
        .context("the node has no interface")?;
    bind(tap.as_raw_fd(), &interface)?;
    setsockopt(&tap, option::IgnoreOutgoing, &true)?;
    setsockopt(&tap, sockopt::ReceiveTimestampns, &true)?;
    setsockopt(&tap, sockopt::RcvBufForce, &(16 << 20))?;
    Ok(CaptureSocket(tap, interface.ifindex()))
}

fn record(
    sockets: &[CaptureSocket],
    mut logs: LogMerger,
    stopped: &PipeReader,
    capture: &Path,
) -> io::Result<()> {
    let mut packets = std::collections::VecDeque::new();
    let mut captured = 0;
    let mut is_stopped = false;
    while !is_stopped {
        let files = sockets
            .iter()
            .enumerate()
            .map(|(index, tap)| (LogSource::Node(index), tap.0.as_fd()))
            .chain([
                (LogSource::Logs, logs.changes.as_fd()),
                (LogSource::Stop, stopped.as_fd()),
            ]);
        for source in ready(
            files
                .map(|(source, file)| (source, PollFd::new(file, PollFlags::POLLIN)))
                .collect(),
            Duration::MAX,
        )? {
            match source {
                LogSource::Stop => is_stopped = true,
                LogSource::Logs => logs.copy_new_lines()?,
                LogSource::Node(index) => {
                    while let Ok(packet) = receive(&sockets[index]) {
                        captured += packet.as_ref().map_or(0, |packet| packet.bytes.len());
                        packets.extend(packet);
                    }
                }
            }
        }
        while captured > MAX_CAPTURED {
            captured -= packets
                .pop_front()
                .map_or(captured, |packet| packet.bytes.len());
        }
    }
    logs.finish()?;
    packets.make_contiguous().sort_by_key(|packet| packet.time);
    fs::write(capture, pcap(packets.make_contiguous()))
}

/// Receives a packet. Returns `None` if it is outgoing or belongs to another interface.
fn receive(CaptureSocket(tap, interface): &CaptureSocket) -> nix::Result<Option<CapturedPacket>> {
    let mut bytes = vec![0; SNAP_LENGTH as usize];
    let mut parts = [IoSliceMut::new(&mut bytes)];
    let mut space = nix::cmsg_space!(TimeSpec);
    let message = recvmsg::<LinkAddr>(
        tap.as_raw_fd(),
        &mut parts,
        Some(&mut space),
        MsgFlags::MSG_TRUNC,
    )?;
    let is_incoming = message.address.is_some_and(|from| {
        from.ifindex() == *interface && from.pkttype() != nix::libc::PACKET_OUTGOING
    });
    let time = message.cmsgs()?.find_map(|control| match control {
        ControlMessageOwned::ScmTimestampns(time) if is_incoming => Some(Duration::from(time)),
        _ => None,
    });
    let length = message.bytes;
    bytes.truncate(length);
    bytes.shrink_to_fit();
    Ok(time.map(|time| CapturedPacket {
        time,
        length,
        bytes,
    }))
}

/// Returns a pcap file of Ethernet frames with times in nanoseconds.
fn pcap(packets: &[CapturedPacket]) -> Vec<u8> {
    let mut file: Vec<u8> = [0xa1b2_3c4d, 4 << 16 | 2, 0, 0, SNAP_LENGTH.into(), 1]
        .into_iter()
        .flat_map(pcap_word)
        .collect();
    for CapturedPacket {
        time,
        length,
        bytes,
    } in packets
    {
        file.extend(
            [
                time.as_secs(),
                time.subsec_nanos().into(),
                bytes.len() as u64,
                *length as u64,
            ]
            .into_iter()
            .flat_map(pcap_word),
        );
        file.extend(bytes);
    }
    file
}

fn pcap_word(number: u64) -> [u8; 4] {
    u32::try_from(number).unwrap_or(u32::MAX).to_le_bytes()
}

/// Merges the logs of all programs, line by line as they are written.
struct LogMerger {
    folder: PathBuf,
    changes: Inotify,
    /// A reader for each log that has changed so far, with its incomplete last line.
    readers: BTreeMap<OsString, (BufReader<File>, Vec<u8>)>,
    merged: io::BufWriter<File>,
}

impl LogMerger {
    fn follow(trial: &Path) -> io::Result<Self> {
        let folder = trial.join(LOGS);
        fs::create_dir_all(&folder)?;
        let changes = Inotify::init(InitFlags::IN_CLOEXEC)?;
        changes.add_watch(&folder, AddWatchFlags::IN_MODIFY)?;
        let merged = io::BufWriter::new(File::create(trial.join(FILES[1]))?);
        Ok(Self {
            folder,
            changes,
            readers: BTreeMap::new(),
            merged,
        })
    }

    fn copy_new_lines(&mut self) -> io::Result<()> {
        let time = time_of_day();
        let events = self.changes.read_events()?;
        for name in events.into_iter().filter_map(|event| event.name) {
            self.copy_lines_of(&name, &time)?;
        }
        Ok(())
    }

    fn copy_lines_of(&mut self, name: &OsString, time: &str) -> io::Result<()> {
        if !self.readers.contains_key(name)
            && let Ok(file) = File::open(self.folder.join(name))
        {
            let reader = (BufReader::new(file), Vec::new());
            self.readers.insert(name.clone(), reader);
        }
        let Some((reader, line)) = self.readers.get_mut(name) else {
            return Ok(());
        };
        while reader.read_until(b'\n', line)? > 0 && line.ends_with(b"\n") {
            let merged = merged_line(time, name, &std::mem::take(line));
            self.merged.write_all(&merged)?;
        }
        Ok(())
    }

    /// Copies the rest of all logs, including last lines that lack a line break.
    fn finish(mut self) -> io::Result<()> {
        let time = time_of_day();
        let names = fs::read_dir(&self.folder)?.map(|entry| Ok(entry?.file_name()));
        for name in names.collect::<io::Result<BTreeSet<_>>>()? {
            self.copy_lines_of(&name, &time)?;
        }
        for (name, (_, line)) in &self.readers {
            if !line.is_empty() {
                self.merged.write_all(&merged_line(&time, name, line))?;
                self.merged.write_all(b"\n")?;
            }
        }
        self.merged.flush()?;
        let file = self.folder.with_file_name(FILES[1]);
        with_trial_times(&fs::read(&file)?).map_or(Ok(()), |log| fs::write(file, log))
    }
}

/// Adds the time since the start of the load, which figures and tables use, to each line of a
/// merged log. Returns `None` if the load has not started.
fn with_trial_times(log: &[u8]) -> Option<Vec<u8>> {
    const DAY: f64 = 86_400.0;
    let mut lines = Vec::new();
    let mut seconds = 0.0;
    for line in log.split_inclusive(|byte| *byte == b'\n') {
        let (time, rest) = line.split_at(line.iter().position(|byte| *byte == b' ')?);
        let of_day = str::from_utf8(time)
            .ok()?
            .split(':')
            .try_fold(0.0, |sum, part| {
                Some(60.0 * sum + part.parse::<f64>().ok()?)
            })?;
        seconds = of_day + DAY * ((seconds - of_day) / DAY).round();
        lines.push((time, seconds, rest));
    }
    let mark = format!(" timeline: {}\n", super::fault_tables::CLOCK_STARTS);
    let (_, start, _) = lines.iter().find(|(.., rest)| *rest == mark.as_bytes())?;
    Some(
        lines
            .iter()
            .flat_map(|(time, seconds, rest)| {
                [time, format!(" {:+.3}s", seconds - start).as_bytes(), rest].concat()
            })
            .collect(),
    )
}

fn time_of_day() -> String {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let seconds = now.as_secs();
    format!(
        "{:02}:{:02}:{:02}.{:06} ",
        seconds / 3_600 % 24,
        seconds / 60 % 60,
        seconds % 60,
        now.subsec_micros()
    )
}

fn merged_line(time: &str, log: &OsString, line: &[u8]) -> Vec<u8> {
    let name = log.as_bytes();
    let program = name.strip_suffix(b".log").unwrap_or(name);
    [time.as_bytes(), program, b": ", line].concat()
}
