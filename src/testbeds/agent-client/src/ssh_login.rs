//! Paces the ssh logins of this process, and retries those that the server drops.
//!
//! A default sshd drops connections at random once ten are unauthenticated (`MaxStartups`), and a
//! jump host sees the logins to all hosts. A login is complete when [`MARK`] arrives.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::SigSet;

use super::ssh_diagnosis::{LOGIN_TIMED_OUT, describe, is_dropped_login};
use super::ssh_scripts::{CONNECTION_PREFIX, MARK, prints_mark, starts_session};
use super::stderr_tail::{STDERR_TIMEOUT, StderrTail};
use longhaul_core::child::{Child, Start};
use longhaul_core::log::OrLog;
use longhaul_core::sanitize::OneLine;
use longhaul_core::sync::lock;
use longhaul_testbed::layout::SshConnection;

const MAX_CONCURRENT_LOGINS: usize = 8;
const MAX_ATTEMPTS: u32 = 5;

/// The pause before the second attempt. It doubles with each further one.
const FIRST_BACKOFF: Duration = Duration::from_millis(250);

/// A request without effect. Its reply shows the login where a forced command replaces the script.
const GREETING: &str = r#"{"id":0,"request":"release"}"#;
const GREETING_REPLY: &str = r#"{"id":0,"response":"#;

/// Timeout for one attempt. ssh's `ConnectTimeout` covers neither authentication nor the shell.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);

const INITIAL_STALL_TIME: Duration = Duration::from_secs(2);
const MIN_STALL_TIME: Duration = Duration::from_secs(1);
const MAX_STALL_TIME: Duration = Duration::from_secs(5);

const POLL_INTERVAL_MS: u8 = 20;

/// Number of bytes that are kept of a line before [`MARK`], and that are read in one step.
const MAX_LINE: usize = 1024;

const IO_STACK_SIZE: usize = 128 * 1024;

static GATE: Mutex<LoginGate> = Mutex::new(LoginGate::new());

/// Admits logins in the order of their arrival.
struct LoginGate {
    last_id: u64,
    /// The time at which each login was admitted, or `None` while it waits.
    logins: BTreeMap<u64, Option<Instant>>,
    /// The age at which a login stops counting, as its host is probably down. Otherwise, each batch
    /// of dead hosts would close the gate for a whole `ConnectTimeout`.
    stall_time: Duration,
}

impl LoginGate {
    const fn new() -> Self {
        Self {
            last_id: 0,
            logins: BTreeMap::new(),
            stall_time: INITIAL_STALL_TIME,
        }
    }

    fn enqueue(&mut self) -> u64 {
        self.last_id += 1;
        self.logins.insert(self.last_id, None);
        self.last_id
    }

    fn try_admit(&mut self, id: u64, now: Instant) -> bool {
        let mut ahead = self.logins.iter().filter(|&(other, admitted)| {
            admitted.map_or(*other < id, |at| now < at + self.stall_time)
        });
        let has_room = ahead.nth(MAX_CONCURRENT_LOGINS - 1).is_none();
        if has_room {
            self.logins.insert(id, Some(now));
        }
        has_room
    }

    fn record_login_time(&mut self, took: Duration) {
        self.stall_time = (took * 2).clamp(MIN_STALL_TIME, MAX_STALL_TIME);
    }
}

/// A login's place at the gate, which is given up on drop.
struct GateTicket(u64);

impl Drop for GateTicket {
    fn drop(&mut self) {
        lock(&GATE).logins.remove(&self.0);
    }
}

/// A process whose login has completed, or which has exited because its login failed.
pub struct Login {
    /// Its standard input and output are pipes. The output continues after [`MARK`].
    pub child: Child,
    pub stderr: Arc<StderrTail>,
    pub(super) connection: Option<SshConnection>,
    is_complete: bool,
}

impl Login {
    /// Returns `true` if `command` runs one of longhaul's scripts through ssh.
    pub fn is_needed_by(command: &Command) -> bool {
        let remote = command.get_args().last().unwrap_or_default();
        remote.to_str().is_some_and(prints_mark)
    }

    /// Starts `commands` as children of the calling thread, and passes each to `adopt`, with its
    /// index, as soon as its login is over. Commands that need no login start at once.
    pub fn start_all<T>(
        commands: Vec<Command>,
        mut adopt: impl FnMut(usize, Self) -> io::Result<T>,
    ) -> Vec<io::Result<T>> {
        let mut pending: BTreeMap<usize, PendingLogin> = commands
            .into_iter()
            .map(PendingLogin::new)
            .enumerate()
            .collect();
        let mut results = BTreeMap::new();
        loop {
            pending.retain(|&index, login| {
                let Some(result) = login.advance().transpose() else {
                    return true;
                };
                results.insert(index, result.and_then(|login| adopt(index, login)));
                false
            });
            if pending.is_empty() {
                return results.into_values().collect();
            }
            wait_for_output(pending.values());
        }
    }

    /// Returns the process, or the reason why its login failed.
    pub fn into_child(mut self) -> io::Result<Child> {
        if self.is_complete {
            return Ok(self.child);
        }
        let loss = describe(self.child.wait()?.code(), &self.stderr.text());
        Err(io::Error::other(loss.message))
    }

    /// Starts `command`, and waits until its login is over.
    pub(super) fn start(command: Command) -> io::Result<Self> {
        PendingLogin::new(command).finish(&AtomicBool::new(false))
    }
}

/// A login on a thread of its own. The thread ends with the login, so the command must not have a
/// parent-death signal.
pub struct BackgroundLogin {
    thread: JoinHandle<io::Result<Login>>,
    is_cancelled: Arc<AtomicBool>,
}

impl BackgroundLogin {
    /// Starts `command`, and copies its standard error to a file.
    pub fn start(command: Command, stderr_copy: File) -> io::Result<Self> {
        let mut pending = PendingLogin::new(command);
        pending.stderr_copy = Some(stderr_copy);
        let is_cancelled = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&is_cancelled);
        let span = tracing::Span::current();
        let thread = thread::Builder::new()
            .name("ssh login".to_owned())
            .spawn(move || span.in_scope(|| pending.finish(&flag)))?;
        Ok(Self {
            thread,
            is_cancelled,
        })
    }

    pub fn is_finished(&self) -> bool {
        self.thread.is_finished()
    }

    pub fn wait(self) -> io::Result<Login> {
        self.thread
            .join()
            .map_err(|_| io::Error::other("the login thread panicked"))?
    }

    /// Abandons the login, and kills and reaps its process.
    pub fn cancel(self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
        if let Ok(mut login) = self.wait() {
            login.child.stop();
        }
    }
}

struct PendingLogin {
    command: Command,
    stderr_copy: Option<File>,
    failures: u32,
    not_before: Instant,
    ticket: Option<GateTicket>,
    attempt: Option<LoginAttempt>,
}

impl PendingLogin {
    fn new(mut command: Command) -> Self {
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        Self {
            command,
            stderr_copy: None,
            failures: 0,
            not_before: Instant::now(),
            ticket: None,
            attempt: None,
        }
    }

    fn finish(mut self, is_cancelled: &AtomicBool) -> io::Result<Login> {
        while !is_cancelled.load(Ordering::Relaxed) {
            if let Some(login) = self.advance()? {
                return Ok(login);
            }
            wait_for_output(std::iter::once(&self));
        }
        if let Some(attempt) = &mut self.attempt {
            attempt.login.child.stop();
        }
        Err(io::ErrorKind::Interrupted.into())
    }

    /// Makes progress without blocking. Returns the login once it is over.
    fn advance(&mut self) -> io::Result<Option<Login>> {
        let Some(mut attempt) = self.attempt.take() else {
            if !Login::is_needed_by(&self.command) {
                return self.start_process().map(Some);
            }
            if self.try_pass_gate() {
                let mut login = self.start_process()?;
                let remote = self.command.get_args().last().unwrap_or_default();
                if let Some(stdin) = &mut login.child.stdin
                    && remote.to_str().is_some_and(starts_session)
                {
                    writeln!(stdin, "{GREETING}").or_log("cannot greet the agent");
                }
                self.attempt = Some(LoginAttempt {
                    login,
                    started_at: Instant::now(),
                    output_ended_at: None,
                    line: Vec::new(),
                });
            }
            return Ok(None);
        };
        if attempt.read_to_mark() {
            attempt.login.is_complete = true;
            lock(&GATE).record_login_time(attempt.started_at.elapsed());
            return Ok(Some(attempt.login));
        }
        if let Some(status) = attempt.failure_status() {
            return Ok(self.retry_if_dropped(attempt.login, status.code()));
        }
        if attempt.started_at.elapsed() > LOGIN_TIMEOUT {
            attempt.login.child.stop();
            let message = format!("\n{LOGIN_TIMED_OUT} {LOGIN_TIMEOUT:?}\n");
            attempt.login.stderr.append(message.as_bytes());
            attempt.login.stderr.close();
            return Ok(Some(attempt.login));
        }
        self.attempt = Some(attempt);
        Ok(None)
    }

    fn try_pass_gate(&mut self) -> bool {
        let now = Instant::now();
        if now < self.not_before {
            return false;
        }
        let mut gate = lock(&GATE);
        let ticket = self
            .ticket
            .get_or_insert_with(|| GateTicket(gate.enqueue()));
        gate.try_admit(ticket.0, now)
    }

    fn start_process(&mut self) -> io::Result<Login> {
        let copy = self.stderr_copy.as_ref().map(File::try_clone).transpose()?;
        let mut child = self.command.start()?;
        let stderr = Arc::new(StderrTail::default());
        if let Some(pipe) = child.stderr.take() {
            let tail = Arc::clone(&stderr);
            io_thread("stderr", move || tail.collect(pipe, copy)).inspect_err(|_| child.stop())?;
        }
        Ok(Login {
            child,
            stderr,
            connection: None,
            is_complete: !Login::is_needed_by(&self.command),
        })
    }

    /// Schedules another attempt, or returns the `failed` login if its failure is final.
    fn retry_if_dropped(&mut self, failed: Login, code: Option<i32>) -> Option<Login> {
        self.ticket = None;
        self.failures += 1;
        failed.stderr.close();
        let stderr = failed.stderr.text();
        if self.failures == MAX_ATTEMPTS || !is_dropped_login(code, &stderr) {
            return Some(failed);
        }
        let backoff = FIRST_BACKOFF * 2_u32.pow(self.failures - 1);
        self.not_before = Instant::now() + backoff;
        let arguments: Vec<_> = self.command.get_args().collect();
        let destination = arguments.iter().nth_back(1).copied().unwrap_or_default();
        tracing::debug!(
            attempt = self.failures,
            "the login to {} was dropped; retrying in {backoff:?}: {}",
            destination.to_string_lossy(),
            OneLine(stderr.trim())
        );
        None
    }
}

struct LoginAttempt {
    login: Login,
    started_at: Instant,
    output_ended_at: Option<Instant>,
    line: Vec<u8>,
}

impl LoginAttempt {
    fn poll_fd(&self) -> Option<PollFd<'_>> {
        let stdout = self.login.child.stdout.as_ref()?;
        self.output_ended_at
            .is_none()
            .then(|| PollFd::new(stdout.as_fd(), PollFlags::POLLIN))
    }

    /// Reads without a buffer, as the output after [`MARK`] must stay in the pipe.
    fn try_read_byte(&mut self) -> Option<u8> {
        if poll(&mut [self.poll_fd()?], PollTimeout::ZERO) != Ok(1) {
            return None;
        }
        let mut byte = [0];
        if self
            .login
            .child
            .stdout
            .as_mut()?
            .read_exact(&mut byte)
            .is_err()
        {
            self.output_ended_at = Some(Instant::now());
            return None;
        }
        Some(byte[0])
    }

    /// Reads pending output, and returns `true` once [`MARK`] has arrived.
    fn read_to_mark(&mut self) -> bool {
        for _ in 0..MAX_LINE {
            let Some(byte) = self.try_read_byte() else {
                break;
            };
            if byte != b'\n' {
                self.line.push(byte);
                self.line.truncate(MAX_LINE);
                continue;
            }
            let bytes = std::mem::take(&mut self.line);
            let line = String::from_utf8_lossy(&bytes);
            if line.trim_end() == MARK || line.starts_with(GREETING_REPLY) {
                return true;
            }
            if let Some(value) = line.strip_prefix(CONNECTION_PREFIX) {
                self.login.connection = SshConnection::parse(value);
            }
        }
        false
    }

    /// Returns the exit status once the process and its output have ended.
    fn failure_status(&mut self) -> Option<ExitStatus> {
        let waited = self.output_ended_at?.elapsed();
        if waited < STDERR_TIMEOUT && !*lock(&self.login.stderr.is_closed) {
            return None;
        }
        self.login.child.try_wait().ok().flatten()
    }
}

/// Waits until one of the `logins` has output, or until the gate should be tried again.
fn wait_for_output<'a>(logins: impl Iterator<Item = &'a PendingLogin>) {
    let mut fds: Vec<PollFd<'_>> = logins
        .filter_map(|login| login.attempt.as_ref()?.poll_fd())
        .collect();
    // An interruption only shortens the wait.
    let _ = poll(&mut fds, POLL_INTERVAL_MS);
}

/// Starts a detached thread that serves a pipe.
pub(super) fn io_thread(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    thread::Builder::new()
        .name(format!("ssh {name}"))
        .stack_size(IO_STACK_SIZE)
        .spawn(move || {
            // Leave signals to the main thread, which may wait for them.
            let _ = SigSet::all().thread_block();
            work();
        })
        .map(drop)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::ssh_scripts::by_sh;

    /// Returns a stand-in for ssh that runs `prelude` before the remote command.
    fn fake_ssh(prelude: &str) -> Command {
        let script = format!("{prelude}; eval \"$1\"");
        let mut command = Command::new("sh");
        command.args(["-c", &script, "host", &by_sh("echo done")]);
        command
    }

    /// Logs in to a host that fails twice with `error`. Returns the attempts and the exit code.
    fn fail_twice(error: &str) -> (usize, Option<i32>) {
        let folder = tempfile::tempdir().unwrap();
        let mut command = fake_ssh(&format!(
            "echo >> log; [ $(wc -l < log) -gt 2 ] || {{ echo '{error}' >&2; exit 255; }}"
        ));
        command.current_dir(folder.path());
        let status = Login::start(command).unwrap().child.wait().unwrap();
        (
            std::fs::read(folder.path().join("log")).unwrap().len(),
            status.code(),
        )
    }

    #[test]
    fn retries_only_dropped_logins() {
        assert_eq!(
            fail_twice("Connection reset by 192.0.2.1 port 22"),
            (3, Some(0))
        );
        assert_eq!(
            fail_twice("h: Permission denied (publickey)."),
            (1, Some(255))
        );
    }

    #[test]
    fn gate_admits_eight_in_order_and_skips_stalled_logins() {
        let mut gate = LoginGate::new();
        let now = Instant::now();
        let ids: Vec<u64> = (0..10).map(|_| gate.enqueue()).collect();
        assert!(ids[..8].iter().all(|id| gate.try_admit(*id, now)));
        assert!(!gate.try_admit(ids[8], now));
        gate.logins.remove(&ids[0]);
        assert!(!gate.try_admit(ids[9], now));
        assert!(gate.try_admit(ids[8], now));
        assert!(gate.try_admit(ids[9], now + INITIAL_STALL_TIME));
    }

    #[test]
    fn reads_connection_and_leaves_output_after_mark() {
        let prelude = "printf Welcome; export SSH_CONNECTION='::ffff:192.0.2.1 5 fe80::2%eth0 22'";
        let expected = SshConnection {
            client: "192.0.2.1".parse().unwrap(),
            server: "[fe80::2]:22".parse().unwrap(),
        };
        let commands = (0..12).map(|_| fake_ssh(prelude)).collect();
        let outputs = Login::start_all(commands, |_, login| {
            assert_eq!(login.connection, Some(expected));
            login.child.wait_with_output()
        });
        assert_eq!(outputs.len(), 12);
        for output in outputs {
            assert_eq!(output.unwrap().stdout, b"done\n");
        }
    }

    #[test]
    fn hung_login_can_be_cancelled() {
        let start = Instant::now();
        let errors = tempfile::tempfile().unwrap();
        let login = BackgroundLogin::start(fake_ssh("read line"), errors).unwrap();
        assert!(!login.is_finished());
        login.cancel();
        assert!(start.elapsed() < LOGIN_TIMEOUT);
    }
}
