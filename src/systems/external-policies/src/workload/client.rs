//! One client of a workload, with its own adapter.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant, UNIX_EPOCH};

use serde_json::{Value, json};

use super::{DataType, DriverConfig, DriverError, MAX_STARTUP};
use crate::policy_process::PolicyProcess;
use crate::{PolicyConnection, ReplyError};
use longhaul_core::random::{RandomStreams, below, unit_interval};
use longhaul_core::sanitize::excerpt;

/// The pause between attempts while the system recovers.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// One in so many operations on a small set is a read. The share falls as the set grows.
const SET_READS: usize = 10;

#[derive(Clone, Copy)]
struct Operation {
    kind: DataType,
    key: usize,
    is_read: bool,
}

/// A sequential client, which appends one line to `history` for each operation.
///
/// If the adapter times out or exits, the outcome is recorded as unknown, and the next operation
/// starts a new adapter. A late reply therefore cannot answer another operation.
pub(super) struct WorkloadClient<'a> {
    config: &'a DriverConfig,
    command: &'a [String],
    history: &'a File,
    number: usize,
    adapter: Option<PolicyProcess>,
    /// The extra time for the first answer of an adapter that connects only after it has read a
    /// request. Once one has answered, it stays fixed during the load, where faults cause timeouts.
    startup_allowance: Duration,
    has_answered: bool,
    is_load_over: bool,
    /// Number of attempted writes. It is part of each written value, so even a retry has its own.
    writes: usize,
}

fn unix_time() -> f64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64()
}

impl<'a> WorkloadClient<'a> {
    pub(super) const fn new(
        config: &'a DriverConfig,
        command: &'a [String],
        history: &'a File,
        number: usize,
    ) -> Self {
        Self {
            config,
            command,
            history,
            number,
            adapter: None,
            startup_allowance: Duration::ZERO,
            has_answered: false,
            is_load_over: false,
            writes: 0,
        }
    }

    pub(super) fn run(mut self) -> Result<(), DriverError> {
        let DriverConfig {
            settings,
            duration,
            servers,
            ..
        } = self.config;
        if let Some(duration) = duration {
            self.load(Instant::now() + *duration)?;
        }
        if self.number >= servers.len() {
            return Ok(());
        }
        self.is_load_over = true;
        let deadline = Instant::now() + settings.recovery;
        for &kind in &settings.types {
            // These reads also precede the last write, which would hide what a register has lost.
            for key in 0..settings.keys {
                self.insist(
                    Operation {
                        kind,
                        key,
                        is_read: true,
                    },
                    deadline,
                )?;
            }
            if duration.is_some() {
                self.insist(
                    Operation {
                        kind,
                        key: 0,
                        is_read: false,
                    },
                    deadline,
                )?;
            }
        }
        Ok(())
    }

    fn load(&mut self, end: Instant) -> Result<(), DriverError> {
        let DriverConfig {
            settings,
            node,
            seed,
            ..
        } = self.config;
        let rng = &mut RandomStreams::new(*seed).stream(node, self.number as u64);
        while Instant::now() < end {
            let kind = settings.types[below(rng, settings.types.len())];
            let odds = match kind {
                DataType::Register => 2,
                DataType::Set => SET_READS.max(self.writes / SET_READS),
            };
            let operation = Operation {
                kind,
                key: below(rng, settings.keys),
                is_read: below(rng, odds) == 0,
            };
            // A read right after a write finds the shortest lags.
            if self.perform(operation)?
                && kind == DataType::Register
                && !operation.is_read
                && below(rng, 2) == 0
            {
                self.perform(Operation {
                    is_read: true,
                    ..operation
                })?;
            }
            thread::sleep(
                settings
                    .interval
                    .mul_f64(2.0 * unit_interval(rng))
                    .min(end.saturating_duration_since(Instant::now())),
            );
        }
        Ok(())
    }

    fn insist(&mut self, operation: Operation, deadline: Instant) -> Result<(), DriverError> {
        // An adapter that has never answered would only time out again for each key.
        if !self.startup_allowance.is_zero() && !self.has_answered && Instant::now() >= deadline {
            return Ok(());
        }
        while !self.perform(operation)? && Instant::now() < deadline {
            thread::sleep(RETRY_PAUSE);
        }
        Ok(())
    }

    /// Performs and records an operation, and returns `true` if it has succeeded.
    fn perform(&mut self, operation: Operation) -> Result<bool, DriverError> {
        let DriverConfig { node, servers, .. } = self.config;
        let Operation { kind, key, is_read } = operation;
        let (write, prefix) = match kind {
            DataType::Register => ("write", 'r'),
            DataType::Set => ("add", 's'),
        };
        let op = if is_read { "read" } else { write };
        let client = format!("{node}-{}", self.number);
        let mut line =
            json!({ "op": op, "type": kind, "key": format!("{prefix}{key}"), "client": client });
        line["node"] = json!(servers[self.number % servers.len()]);
        if !is_read {
            self.writes += 1;
            line["value"] = format!("{client}-{}", self.writes).into();
        }
        let start = unix_time();
        let answer = self.ask(&line.to_string());
        line["end"] = unix_time().max(start).into();
        line["start"] = start.into();
        let errors = self
            .adapter
            .as_mut()
            .map_or_default(PolicyProcess::take_errors);
        io::stderr().write_all(&errors)?;
        let mut reply = match answer {
            Ok(answer) => parse_reply(&answer, operation)?,
            Err(error @ (ReplyError::Silent(_) | ReplyError::Ended(_))) => {
                self.adapter = None;
                let errors = String::from_utf8_lossy(&errors);
                let why = match (error, errors.lines().next_back()) {
                    (ReplyError::Silent(time), _) if self.has_answered => {
                        format!("no answer within {time}")
                    }
                    (error, Some(last)) => format!("the adapter {error}: {last}"),
                    (error, None) => format!("the adapter {error}"),
                };
                json!({ "outcome": "unknown", "error": why })
            }
            Err(error) if self.adapter.is_none() => {
                return Err(DriverError::Start(self.command.join(" "), error));
            }
            Err(error) => return Err(error.into()),
        };
        let is_ok = reply["outcome"] == "ok";
        line["outcome"] = reply["outcome"].take();
        if is_read && is_ok {
            line["value"] = reply["value"].take();
        }
        if !reply["error"].is_null() {
            io::stderr().write_all(format!("{op} of {client}: {}\n", reply["error"]).as_bytes())?;
            line["error"] = reply["error"].take();
        }
        self.history.write_all(format!("{line}\n").as_bytes())?;
        Ok(is_ok)
    }

    fn ask(&mut self, request: &str) -> Result<String, ReplyError> {
        let timeout = self.config.settings.timeout;
        let adapter = match &mut self.adapter {
            Some(adapter) => adapter,
            none => none.insert(
                PolicyProcess::start(
                    self.command,
                    Path::new("."),
                    timeout + self.startup_allowance,
                )
                .map_err(|error| error.cause)?
                .with_startup_time(MAX_STARTUP.saturating_sub(self.startup_allowance)),
            ),
        };
        adapter.forget_conversation();
        let answer = adapter.ask(request);
        adapter.set_timeout(timeout);
        self.has_answered |= answer.is_ok();
        if (self.is_load_over || !self.has_answered) && matches!(answer, Err(ReplyError::Silent(_)))
        {
            self.startup_allowance = MAX_STARTUP
                .min(self.config.settings.recovery)
                .min(2 * self.startup_allowance + timeout);
        }
        answer
    }
}

fn parse_reply(answer: &str, operation: Operation) -> Result<Value, ReplyError> {
    let reply: Value = longhaul_core::json::from_str(answer).unwrap_or_default();
    let expected = match (
        reply["outcome"].as_str(),
        operation.kind,
        reply.get("value"),
    ) {
        (Some("ok"), ..) if !operation.is_read => return Ok(reply),
        (Some("failed" | "fail" | "unknown" | "info"), ..)
        | (Some("ok"), DataType::Register, Some(Value::Null | Value::String(_)))
        | (Some("ok"), DataType::Set, Some(Value::Null | Value::Array(_))) => return Ok(reply),
        (Some("ok"), DataType::Register, _) => {
            "a `value` that is a string, or null before any write"
        }
        (Some("ok"), DataType::Set, _) => "a `value` that is a list",
        _ => "JSON whose `outcome` is ok, failed or unknown",
    };
    Err(ReplyError::Wrong(format!(
        "`{}`; expected {expected}",
        excerpt(answer)
    )))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::WorkloadSettings;

    #[test]
    fn every_new_adapter_starts_outside_the_timeout() {
        let config = DriverConfig {
            settings: WorkloadSettings {
                types: vec![DataType::Register],
                clients: 1,
                keys: 1,
                interval: Duration::ZERO,
                timeout: Duration::from_secs(1),
                recovery: Duration::ZERO,
            },
            node: "a".to_owned(),
            servers: vec!["a".to_owned()],
            history: "unused".into(),
            duration: None,
            seed: 1,
        };
        // Each process answers once, and then hangs.
        let script = r#"sleep 1.5; read -r line; echo '{"outcome": "ok"}'; exec sleep 99"#;
        let command = ["sh", "-c", script].map(str::to_owned);
        let history = tempfile::tempfile().expect("a file");
        let mut client = WorkloadClient::new(&config, &command, &history, 0);
        let write = Operation {
            kind: DataType::Register,
            key: 0,
            is_read: false,
        };
        for expected in [true, false, true] {
            assert_eq!(client.perform(write).expect("an outcome"), expected);
        }
    }
}
