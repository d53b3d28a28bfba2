//! [`ProgramConnection`]: a thread that exchanges messages with an external policy program.
//!
//! Queries are pipelined, and replies arrive in query order.

use std::collections::VecDeque;
use std::io::{Read, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::LiveBalancerConfig;
use crate::balancing_protocol::{QueryKind, ready};
use crate::error::MAX_LINE_CHARS;
use crate::policy_process::{
    PolicyProcess, RECEIVED_PREFIX, REPLY_TIMEOUT, SENT_PREFIX, UNSOLICITED_OUTPUT,
};
use crate::{PolicyConnection, ProgramError, ReplyError};
use longhaul_core::sanitize::short;
use longhaul_core::sync::lock;

/// Callback that receives a reply and its response time.
pub(super) type ReplyCallback = Box<dyn FnOnce(String, Duration) + Send>;

/// Interval between checks that the program is still running, while a query is pending.
const BUSY_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Interval between checks that the program is still running, while no query is pending.
const IDLE_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum size of the transcript kept for error reports. A proxy may run for months.
const MAX_TRANSCRIPT_BYTES: usize = 2_000_000;

/// Number of recent queries kept with their replies, which the balancer validates later.
const MAX_RECENT: usize = 64;

/// A line for the connection thread to send to the program.
enum OutgoingLine {
    Tell(String),
    Ask(String, Instant, ReplyCallback),
}

/// State shared between the connection thread and the load balancer.
#[derive(Debug, Default)]
struct SharedConnectionState {
    /// Send times of the unanswered queries.
    pending: VecDeque<Instant>,
    /// The most recent queries with their replies.
    recent: VecDeque<(String, String)>,
    /// The beginning of the transcript, kept for error reports.
    conversation: String,
    /// The reason why the program stopped answering.
    failure: Option<String>,
}

impl SharedConnectionState {
    fn record(&mut self, prefix: &str, line: &str) {
        if self.failure.is_none() && self.conversation.len() < MAX_TRANSCRIPT_BYTES {
            self.conversation.extend([prefix, line, "\n"]);
        }
    }

    fn answered(&mut self, question: String, answer: &str) {
        self.pending.pop_front();
        self.record(RECEIVED_PREFIX, answer);
        self.recent.truncate(MAX_RECENT - 1);
        self.recent.push_front((question, answer.to_owned()));
    }
}

/// A query that is waiting for its reply.
struct PendingQuery {
    line: String,
    asked: Instant,
    reply: ReplyCallback,
}

pub(super) struct ProgramConnection {
    /// Command line of the program.
    program: String,
    /// Channel to the connection thread. It is set to `None` on drop, which stops the thread.
    commands: Option<Sender<OutgoingLine>>,
    /// Socket that wakes the connection thread when written to.
    waker: UnixStream,
    shared: Arc<Mutex<SharedConnectionState>>,
}

/// Handles of all connection threads. A thread ends when its balancer is dropped or its program
/// exits.
static THREADS: Mutex<Vec<JoinHandle<()>>> = Mutex::new(Vec::new());

/// Waits until the programs of all dropped balancers have exited.
pub fn finish() {
    let threads = std::mem::take(&mut *lock(&THREADS));
    for thread in threads {
        // A thread that panicked has already dropped its program.
        let _ = thread.join();
    }
}

impl ProgramConnection {
    /// Starts a program and waits for the handshake. Also returns the kind of query that the
    /// program subscribes to, or `None` if the handshake fails.
    pub(super) fn start(
        config: &LiveBalancerConfig,
        hello: String,
    ) -> std::io::Result<(Self, Option<QueryKind>)> {
        let (waker, wakeups) = UnixStream::pair()?;
        waker.set_nonblocking(true)?;
        wakeups.set_nonblocking(true)?;
        let (commands, receiver) = channel();
        let (sender, asks) = channel();
        let shared = Arc::<Mutex<SharedConnectionState>>::default();
        let program = config.command.join(" ");
        let config = config.clone();
        let thread_shared = Arc::clone(&shared);
        // The program is killed when its spawning thread exits, so spawn it in this one.
        let thread = thread::spawn(move || {
            let result = handshake(&config, &hello, &thread_shared).and_then(|(process, asks)| {
                let _ = sender.send(asks);
                serve(process, &receiver, &wakeups, &thread_shared)
            });
            if let Err(failure) = result {
                lock(&thread_shared)
                    .failure
                    .get_or_insert(failure.to_string());
            }
            // Drop the sender only now, so that the failure is recorded when `recv` returns.
            drop(sender);
        });
        let mut threads = lock(&THREADS);
        threads.retain(|thread| !thread.is_finished());
        threads.push(thread);
        drop(threads);
        let connection = Self {
            program,
            commands: Some(commands),
            waker,
            shared,
        };
        Ok((connection, asks.recv().ok()))
    }

    /// Queues a notification, which needs no reply. It is flushed with the next query.
    pub(super) fn tell(&self, line: String) {
        self.send(OutgoingLine::Tell(line));
    }

    /// Sends a query without waiting. `reply` is dropped if the program fails first.
    pub(super) fn ask(&self, line: String, reply: ReplyCallback) {
        let now = Instant::now();
        lock(&self.shared).pending.push_back(now);
        self.send(OutgoingLine::Ask(line, now, reply));
        self.wake();
    }

    fn send(&self, command: OutgoingLine) {
        if let Some(commands) = &self.commands {
            // If the thread has exited, the line is dropped.
            let _ = commands.send(command);
        }
    }

    fn wake(&self) {
        // Ignore errors: if the pipe is full, the thread wakes up anyway.
        let _ = (&self.waker).write_all(&[0]);
    }

    /// Returns `true` if the program has failed, or if a query has been pending for longer than
    /// `limit`, so that a new query would be answered late too.
    pub(super) fn is_behind(&self, limit: Duration) -> bool {
        let shared = lock(&self.shared);
        let oldest = shared.pending.front();
        shared.failure.is_some() || oldest.is_some_and(|asked| asked.elapsed() > limit)
    }

    pub(super) fn failure(&self) -> Option<String> {
        lock(&self.shared).failure.clone()
    }

    pub(super) fn conversation(&self) -> String {
        lock(&self.shared).conversation.clone()
    }

    /// Records an invalid reply as the program's failure, unless a failure is already recorded.
    pub(super) fn fail(&self, error: &ReplyError, answer: &str) {
        let mut shared = lock(&self.shared);
        let asked = shared.recent.iter().rfind(|(_, line)| line == answer);
        let question =
            asked.map(|(line, _)| format!("\n  question: {}", short(line, MAX_LINE_CHARS)));
        let message = format!(
            "`{}` {error}{}\n  answer: {}",
            short(&self.program, MAX_LINE_CHARS),
            question.unwrap_or_default(),
            short(answer, MAX_LINE_CHARS)
        );
        shared.failure.get_or_insert(message);
    }
}

impl Drop for ProgramConnection {
    fn drop(&mut self) {
        self.commands = None;
        self.wake();
    }
}

/// Starts a program and returns it with the kind of query that it subscribes to.
fn handshake(
    config: &LiveBalancerConfig,
    hello: &str,
    shared: &Mutex<SharedConnectionState>,
) -> Result<(PolicyProcess, QueryKind), Box<ProgramError>> {
    let mut process = PolicyProcess::start(&config.command, &config.folder, REPLY_TIMEOUT)?;
    let asks = process.ask(hello).and_then(|line| ready(&line));
    lock(shared).conversation = String::from_utf8_lossy(process.conversation()).into_owned();
    match asks {
        Ok(asks) => Ok((process, asks)),
        Err(error) => Err(Box::new(process.failure(error))),
    }
}

/// Relays queries to the program and its replies back, until the command channel closes or the
/// program fails.
fn serve(
    mut process: PolicyProcess,
    commands: &Receiver<OutgoingLine>,
    wakeups: &UnixStream,
    shared: &Mutex<SharedConnectionState>,
) -> Result<(), Box<ProgramError>> {
    process.forget_conversation();
    let mut pending = VecDeque::new();
    let result = exchange(&mut process, &mut pending, commands, wakeups, shared)
        .and_then(|()| process.end());
    result.map_err(|error| {
        let mut error = process.failure(error);
        if let Some(first) = pending.pop_front() {
            error.question = Some(first.line);
            error.answer = None;
        }
        Box::new(error)
    })
}

fn exchange(
    process: &mut PolicyProcess,
    pending: &mut VecDeque<PendingQuery>,
    commands: &Receiver<OutgoingLine>,
    mut wakeups: &UnixStream,
    shared: &Mutex<SharedConnectionState>,
) -> Result<(), ReplyError> {
    // The timeout starts no earlier than the last reply, because queries queue behind each other.
    let mut last_reply = Instant::now();
    loop {
        let is_over = loop {
            match commands.try_recv() {
                Ok(OutgoingLine::Tell(line)) => {
                    process.tell(&line);
                    lock(shared).record(SENT_PREFIX, &line);
                }
                Ok(OutgoingLine::Ask(line, asked, reply)) => {
                    process.tell(&line);
                    lock(shared).record(SENT_PREFIX, &line);
                    pending.push_back(PendingQuery { line, asked, reply });
                }
                Err(TryRecvError::Empty) => break false,
                Err(TryRecvError::Disconnected) => break true,
            }
        };
        if is_over && pending.is_empty() {
            return Ok(());
        }
        if pending
            .front()
            .is_some_and(|first| first.asked.max(last_reply).elapsed() > REPLY_TIMEOUT)
        {
            return Err(ReplyError::silent(REPLY_TIMEOUT));
        }
        let timeout = if pending.is_empty() {
            IDLE_POLL_INTERVAL
        } else {
            BUSY_POLL_INTERVAL
        };
        // A closed socket is always readable, so stop polling it.
        let waker = (!is_over).then(|| wakeups.as_fd());
        if let Some(line_read) = process.poll_line(waker, timeout)? {
            let Some(PendingQuery { line, asked, reply }) = pending.pop_front() else {
                return Err(ReplyError::Wrong(UNSOLICITED_OUTPUT.to_owned()));
            };
            lock(shared).answered(line, &line_read);
            last_reply = Instant::now();
            reply(line_read, asked.elapsed());
        }
        while matches!(wakeups.read(&mut [0; 64]), Ok(64)) {}
    }
}
