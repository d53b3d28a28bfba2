//! Brings the counts of a wrapped command's loopback packets to the ledger of its lab.
//!
//! Only `wrap` knows the direction of such a packet, and whether it takes the path. It writes its
//! totals to each client of a socket in the lab's folder.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::AsRawFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::thread;
use std::time::Duration;

use longhaul_core::log::OrLog;
use longhaul_network::intended::PacketClass;
use longhaul_tc::line::loopback::CarriedClass;
use longhaul_testbed::evidence::FaultMeter;

const SOCKET: &str = "counts";
const TIMEOUT: Duration = Duration::from_secs(5);

/// The direction, protocol number and server of some packets, and their number.
type WrittenCount = (bool, u8, (IpAddr, u16), u64);

/// Returns the address of the socket. The folder's own path may be too long for one.
fn address(folder: &File) -> String {
    format!("/proc/self/fd/{}/{SOCKET}", folder.as_raw_fd())
}

/// Answers with the result of `totals` until this process exits.
pub fn serve(
    folder: &Path,
    totals: impl Fn() -> BTreeMap<CarriedClass, u64> + Send + 'static,
) -> io::Result<()> {
    let folder = File::open(folder)?;
    let listener = UnixListener::bind(address(&folder))?;
    thread::Builder::new().spawn(move || {
        for mut client in listener.incoming().flatten() {
            let counts: Vec<WrittenCount> = totals()
                .into_iter()
                .map(|(class, total)| {
                    let server = (class.host, class.port);
                    (class.is_upstream, class.protocol, server, total)
                })
                .collect();
            client
                .write_all(serde_json::json!(counts).to_string().as_bytes())
                .or_log("cannot send the counts of packets");
        }
    })?;
    Ok(())
}

pub(super) struct LoopbackCounter {
    folder: File,
    taken: BTreeMap<PacketClass, [u64; 2]>,
}

impl LoopbackCounter {
    pub(super) fn new(folder: &Path) -> io::Result<Self> {
        Ok(Self {
            folder: File::open(folder)?,
            taken: BTreeMap::new(),
        })
    }

    /// Credits the packets since the last call.
    pub(super) fn collect(&mut self, meter: &mut FaultMeter) {
        let counts = self.read().unwrap_or_else(|error| {
            for sender in 0..2 {
                meter.mark_uncounted(sender, &format!("`wrap` did not answer: {error}"));
            }
            Vec::new()
        });

        let client = (Ipv4Addr::UNSPECIFIED.into(), 0);
        for (is_upstream, protocol, server, total) in counts {
            let (path, [(source, source_port), (destination, destination_port)]) = if is_upstream {
                ((0, 1), [client, server])
            } else {
                ((1, 0), [server, client])
            };
            let class = PacketClass {
                source,
                destination,
                protocol,
                source_port,
                destination_port,
            };
            let taken = &mut self.taken.entry(class).or_default()[path.0];
            meter.credit(path, class, total.saturating_sub(*taken));
            *taken = total;
        }
    }

    fn read(&self) -> io::Result<Vec<WrittenCount>> {
        let mut stream = match UnixStream::connect(address(&self.folder)) {
            // The command has not started yet.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            result => result?,
        };
        stream.set_read_timeout(Some(TIMEOUT))?;
        let mut text = Vec::new();
        stream.read_to_end(&mut text)?;
        Ok(longhaul_core::json::from_slice(&text)?)
    }
}
