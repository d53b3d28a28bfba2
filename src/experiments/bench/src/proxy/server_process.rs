//! Child processes of the proxy benchmark, monitored through `/proc`.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use longhaul_core::child::{Child, Start};

use crate::setup::process_stats::{busy_nanos, cpu_time, resident_bytes};

/// Timeout for starting a program.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A listening child process, killed on drop.
#[derive(Debug)]
pub(super) struct ServerProcess {
    child: Child,
    pub(super) address: SocketAddr,
}

impl ServerProcess {
    /// Starts a synthetic service that responds immediately.
    pub(super) fn service(name: &str) -> anyhow::Result<Self> {
        Self::longhaul(None, &["service", "--time", "0ms", "--name", name])
    }

    /// Starts a longhaul `program`, or this executable for `None`, and reads its listening address
    /// from the first line of JSON.
    pub(super) fn longhaul(program: Option<&Path>, args: &[&str]) -> anyhow::Result<Self> {
        // `/proc/self/exe` works even if the file was replaced since.
        let mut command = Command::new(program.unwrap_or(Path::new("/proc/self/exe")));
        command.args(args).stdout(Stdio::piped());
        // Wrap the child right away, so that it is killed if parsing fails.
        let mut process = Self::spawn(command, ([127, 0, 0, 1], 0).into())?;
        let stdout = process
            .child
            .stdout
            .take()
            .context("cannot read the child process's output")?;
        let mut line = String::new();
        BufReader::new(stdout).read_line(&mut line)?;
        let ready: serde_json::Value = longhaul_core::json::from_str(&line)
            .with_context(|| format!("{} did not start", args[0]))?;
        let address = ready["listening"].as_str().unwrap_or_default();
        process.address = address.parse().with_context(|| {
            format!(
                "{} reported the invalid listen address `{address}`",
                args[0]
            )
        })?;
        Ok(process)
    }

    /// Starts a third-party program and waits until it listens on `address`.
    pub(super) fn other(mut command: Command, address: SocketAddr) -> anyhow::Result<Self> {
        command.stdout(Stdio::null()).stderr(Stdio::null());
        let what = format!("{command:?}");
        let mut process = Self::spawn(command, address)?;
        let started = Instant::now();
        while TcpStream::connect(address).is_err() {
            if let Some(status) = process.child.try_wait()? {
                bail!("{what}: {status}");
            }
            if started.elapsed() > TIMEOUT {
                bail!("{what} did not start listening in time");
            }
            std::thread::sleep(Duration::from_millis(5));
        }
        Ok(process)
    }

    fn spawn(mut command: Command, address: SocketAddr) -> anyhow::Result<Self> {
        let child = command
            .stdin(Stdio::null())
            .start()
            .with_context(|| format!("cannot start {command:?}"))?;
        Ok(Self { child, address })
    }

    fn pid(&self) -> i32 {
        self.child.id().cast_signed()
    }

    /// Returns the CPU time of all threads, with nanosecond precision if the kernel provides it.
    pub(super) fn used(&self) -> Duration {
        busy_nanos(&[self.pid()]).map_or_else(|| cpu_time(self.pid()), Duration::from_nanos)
    }

    pub(super) fn resident_mb(&self) -> anyhow::Result<f64> {
        let bytes =
            resident_bytes(self.pid()).context("cannot read the process's VmRSS from /proc")?;
        Ok(bytes as f64 / 1e6)
    }

    /// Returns the number of requests that this synthetic service has answered.
    pub(super) fn answered(&self) -> anyhow::Result<u64> {
        let mut stream = TcpStream::connect(self.address)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        write!(
            stream,
            "GET /metrics HTTP/1.1\r\nHost: s\r\nConnection: close\r\n\r\n"
        )?;
        let text = std::io::read_to_string(stream)?;
        text.lines()
            .find_map(|line| line.strip_prefix("longhaul_service_answered_total "))
            .context("the service did not report how many requests it answered")?
            .parse()
            .context("the service reported an invalid request count")
    }
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        self.child.stop();
    }
}

/// Returns a free local address, for programs that cannot pick a port themselves.
pub(super) fn free_address() -> anyhow::Result<SocketAddr> {
    Ok(TcpListener::bind("127.0.0.1:0")?.local_addr()?)
}
