//! The daemon: a single-threaded loop that feeds packets and time to the manager and executes its
//! outputs.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::File;
use std::io::{self, Write};
use std::net::{SocketAddr, UdpSocket};
use std::path::Path;
use std::sync::mpsc::Receiver;
use std::time::{Duration, SystemTime};

use anyhow::Context;
use serde_json::json;

use longhaul_consensus::manager::{
    DomainManager, MAX_PACKET_BYTES, ManagerInput, ManagerOutput, election_rng,
};
use longhaul_consensus::raft::StateRecord;
use longhaul_consensus::{DomainIndex, DomainModel, EventRecord, NamedEvent, NamedMigration};
use longhaul_core::host_info::monotonic_ns;
use longhaul_core::remedy;
use longhaul_core::storage::overwrite_policy::OutputKind;
use longhaul_core::units::Moment;
use longhaul_core::{formats, storage, terminal};

use crate::config::Config;
use crate::disk::{ConsensusGroup, OpenedStateFile, StateFile};
use crate::execute::{ExecuteConfig, MigrationWorker};
use crate::hmac_key::TAG_BYTES;
use crate::idle_filter::IdleFilter;
use crate::traffic_affinity::TrafficObservation;

/// Minimum socket timeout, because a zero timeout is invalid.
const MIN_READ_TIMEOUT: Duration = Duration::from_micros(1);

/// Interval between attempts to write to a full disk.
const WRITE_RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Maximum number of migrations listed in a warning.
const MAX_LISTED_MIGRATIONS: usize = 20;

/// A manager with its socket and its state file.
///
/// A record is confirmed to `manager` only after it has been appended to `state_file`. If that
/// fails, it stays at the front of `unpersisted` and is retried. The loop keeps running meanwhile,
/// but Raft holds back the packets that depend on the record.
struct Daemon<'a> {
    config: &'a Config,
    domains: &'a DomainModel,
    manager: DomainManager,
    socket: UdpSocket,
    state_file: StateFile,
    /// Records that are not persisted yet.
    unpersisted: VecDeque<(u64, StateRecord)>,
    write_error_logged: bool,
    worker: Option<MigrationWorker>,
    observations: Option<Receiver<anyhow::Result<TrafficObservation>>>,
    /// Causes that were already logged as warnings and still apply.
    warnings: BTreeSet<String>,
    /// Number of packets with a wrong authentication tag. `suspects` holds the domains they claimed
    /// to come from.
    unauthenticated: u64,
    suspects: BTreeSet<DomainIndex>,
    idle_filter: IdleFilter,
    log: &'a mut dyn Write,
}

fn now() -> io::Result<Moment> {
    Ok(Moment::from_nanos(monotonic_ns()?))
}

/// Fails if writing the view file would overwrite an unrelated file.
fn check_view(view: Option<&Path>) -> anyhow::Result<()> {
    let Some(path) = view else { return Ok(()) };
    anyhow::ensure!(
        storage::may_replace(path, OutputKind::Json, false).unwrap_or(true),
        "view: refusing to overwrite {}, which was not written by a manager; choose another file, \
         or remove this one",
        path.display()
    );
    Ok(())
}

/// Runs a manager until it is killed.
pub fn run(config: &Config, out: &mut dyn Write) -> anyhow::Result<()> {
    check_view(config.view.as_deref())?;
    let domains = &config.settings.domains;
    let group = ConsensusGroup {
        domains,
        own: config.settings.own,
        view: config.view.as_deref(),
    };
    let OpenedStateFile {
        state_file,
        records: kept,
        read,
        renamed,
    } = StateFile::open(&config.state, config.sync, group)?;
    let own = config.settings.address;
    let socket = UdpSocket::bind(own)
        .map_err(remedy::listening)
        .with_context(|| format!("cannot listen on {own}"))?;
    let rng = election_rng(config.seed, config.settings.own, read);
    let mut settings = config.settings.clone();
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let life = since.map_or(0, |since| since.as_millis());
    settings.life = u64::try_from(life).unwrap_or(u64::MAX);
    let mut manager = DomainManager::start(settings, &kept, rng, now()?).with_context(|| {
        format!(
            "cannot start from the state file {}",
            config.state.display()
        )
    })?;
    drop(kept);
    manager.set_limits(config.limits.clone());
    let mut worker = None;
    if let Some(execute) = &config.execute {
        manager.execute(execute.timeout(), now()?, u64::try_from(life / 1_000)?);
        worker = Some(MigrationWorker::start(execute, &config.state)?);
    }
    let observations = config.observation.clone().map(|observe| {
        manager.propose_nothing();
        let zone = config.execute.as_ref().and_then(ExecuteConfig::zone);
        observe.start(domains.clone(), zone.map(str::to_owned))
    });
    let handshake = formats::line(formats::MANAGER, json!({ "listening": own.to_string() }));
    writeln!(out, "{}", terminal::json(&handshake))?;
    out.flush()?;
    let mut file;
    let log: &mut dyn Write = match &config.log {
        None => out,
        Some(path) => {
            file = File::options()
                .append(true)
                .create(true)
                .open(path)
                .map_err(remedy::writing);
            file.as_mut()
                .map_err(|error| anyhow::anyhow!("cannot write {}: {error}", path.display()))?
        }
    };
    let mut daemon = Daemon {
        config,
        domains,
        manager,
        socket,
        state_file,
        unpersisted: VecDeque::new(),
        write_error_logged: false,
        worker,
        observations,
        warnings: BTreeSet::new(),
        unauthenticated: 0,
        suspects: BTreeSet::new(),
        idle_filter: IdleFilter::default(),
        log,
    };
    if !renamed.is_empty() {
        let text = describe_upgrade(&config.state, &renamed);
        daemon.log(now()?, NamedEvent::Warning { text })?;
    }
    daemon.listen()
}

/// Lists the migrations read from a version 1 state, so that the operator can notice if the
/// application has changed since.
fn describe_upgrade(state: &Path, renamed: &[NamedMigration]) -> String {
    let shown: Vec<String> = renamed
        .iter()
        .take(MAX_LISTED_MIGRATIONS)
        .map(|migration| {
            format!(
                "{} from {} to {}",
                migration.service, migration.from, migration.to
            )
        })
        .collect();
    let more = match renamed.len().saturating_sub(MAX_LISTED_MIGRATIONS) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    format!(
        "{} is from an older longhaul, which refers to services by position; with the current \
         application file, it records these migrations: {}{more}",
        state.display(),
        shown.join(", ")
    )
}

impl Daemon<'_> {
    fn listen(&mut self) -> anyhow::Result<()> {
        let mut buffer = [0; MAX_PACKET_BYTES + TAG_BYTES + 1];
        loop {
            let wait = self.manager.wake_at().since(now()?).as_duration();
            let wait = if self.unpersisted.is_empty() {
                wait
            } else {
                wait.min(WRITE_RETRY_INTERVAL)
            };
            let input = if wait.is_zero() {
                ManagerInput::Time
            } else {
                self.socket
                    .set_read_timeout(Some(wait.max(MIN_READ_TIMEOUT)))?;
                match self.socket.recv_from(&mut buffer) {
                    Ok((length, from)) => match self.open(from, &buffer[..length])? {
                        Some(input) => input,
                        None => continue,
                    },
                    // A peer that is not running causes `ConnectionRefused`.
                    Err(error) if is_transient(&error) => ManagerInput::Time,
                    Err(error) => {
                        return Err(error).context("cannot receive packets from other managers");
                    }
                }
            };
            if let Some(record) = self.idle_filter.take_settled(now()?) {
                self.write_record(&record)?;
            }
            self.take(input)?;
            self.persist()?;
            self.execute()?;
            self.observe()?;
        }
    }

    /// Converts a packet to an input for the manager. Returns `None` if the sender is unknown or
    /// the authentication tag is wrong.
    fn open(&mut self, from: SocketAddr, bytes: &[u8]) -> anyhow::Result<Option<ManagerInput>> {
        let Some(key) = &self.config.key else {
            let sender = self.manager.sender(from, bytes);
            return Ok(sender.map(|domain| ManagerInput::Packet(domain, bytes.to_vec())));
        };
        let (packet, tag) = bytes.split_at(bytes.len().saturating_sub(TAG_BYTES));
        let Some(domain) = self.manager.sender(from, packet) else {
            return Ok(None);
        };
        let names = &self.domains.names;
        if key.verifies(
            &names[domain],
            &names[self.config.settings.own],
            packet,
            tag,
        ) {
            return Ok(Some(ManagerInput::Packet(domain, packet.to_vec())));
        }
        self.unauthenticated += 1;
        if self.suspects.insert(domain) {
            self.warn(format!(
                "packets from the address of {} fail authentication; give all managers the same \
                 key, and set `execute` on all of them or on none",
                names[domain]
            ))?;
        }
        Ok(None)
    }

    fn send(&self, to: DomainIndex, mut bytes: Vec<u8>) {
        if let Some(key) = &self.config.key {
            let names = &self.domains.names;
            bytes.extend(key.tag(&names[self.config.settings.own], &names[to], &bytes));
        }
        if let Some(address) = self.manager.address(to) {
            // Send errors are ignored, because lost packets are retransmitted.
            let _ = self.socket.send_to(&bytes, address);
        }
    }

    /// Logs committed migration steps, passes jobs from the manager to the worker thread, and
    /// passes their outcomes back.
    fn execute(&mut self) -> anyhow::Result<()> {
        for step in self.manager.take_steps() {
            if let Some(record) = self.idle_filter.resume() {
                self.write_record(&record)?;
            }
            let mut event = json!(step);
            event["atNs"] = now()?.as_nanos().into();
            event["manager"] = json!(self.domains.names[self.config.settings.own]);
            event["event"] = "step".into();
            self.write_line(&event.to_string())?;
            self.update_view()?;
        }
        let Some(worker) = &self.worker else {
            return Ok(());
        };
        if let Some(step) = self.manager.take_job() {
            worker
                .steps
                .send(step)
                .context("the thread that executes migrations has stopped")?;
        }
        if let Ok((step, outcome)) = worker.outcomes.try_recv() {
            self.manager.finish_job(now()?, outcome.is_ok());
            if let Err(error) = outcome {
                let verb = step.verb().name();
                self.warn(format!(
                    "migration {}: cannot {verb} `{}`: {error:#}",
                    step.id, step.moved.service
                ))?;
            }
        }
        Ok(())
    }

    /// Applies a new traffic observation, if any. After a failed observation, no service of this
    /// domain is proposed for migration.
    fn observe(&mut self) -> anyhow::Result<()> {
        let Some(observation) = self
            .observations
            .as_ref()
            .and_then(|all| all.try_recv().ok())
        else {
            return Ok(());
        };
        let mut warnings = BTreeSet::new();
        match observation {
            Ok(TrafficObservation { links, immovable }) => {
                let mut fixed = self.domains.fixed.clone();
                for (service, cause) in immovable.iter().enumerate() {
                    let name = &self.domains.services[service];
                    let is_own = self.manager.homes().real[service] == self.config.settings.own;
                    if is_own && !fixed[service] && self.manager.open_migration().is_none() {
                        warnings.extend(
                            cause
                                .as_ref()
                                .map(|cause| format!("`{name}` cannot be migrated: {cause}")),
                        );
                    }
                    fixed[service] |= cause.is_some();
                }
                self.manager.observe(links, fixed);
            }
            Err(error) => {
                warnings.insert(format!("cannot observe the traffic: {error:#}"));
                self.manager.propose_nothing();
            }
        }
        let earlier = std::mem::replace(&mut self.warnings, warnings.clone());
        for text in warnings.difference(&earlier) {
            self.warn(text.clone())?;
        }
        self.update_view()
    }

    fn warn(&mut self, text: String) -> anyhow::Result<()> {
        self.log(now()?, NamedEvent::Warning { text })?;
        self.update_view()
    }

    fn update_view(&self) -> anyhow::Result<()> {
        self.config
            .view
            .as_ref()
            .map_or(Ok(()), |path| self.write_view(path))
    }

    fn take(&mut self, input: ManagerInput) -> anyhow::Result<()> {
        let mut outputs = Vec::new();
        let at = now()?;
        self.manager.take(at, input, &mut outputs);
        let mut has_changed = false;
        for output in outputs {
            match output {
                ManagerOutput::Send(to, bytes) => self.send(to, bytes),
                ManagerOutput::Keep(number, record) => self.unpersisted.push_back((number, record)),
                ManagerOutput::Event(event) => {
                    self.log(at, NamedEvent::new(self.domains, event))?;
                    has_changed = true;
                }
                ManagerOutput::Warning(text) => {
                    self.log(at, NamedEvent::Warning { text })?;
                    has_changed = true;
                }
            }
        }
        if has_changed {
            self.update_view()?;
        }
        Ok(())
    }

    fn log(&mut self, at: Moment, events: NamedEvent) -> anyhow::Result<()> {
        let entry = EventRecord {
            at_ns: at.as_nanos(),
            manager: self.domains.names[self.config.settings.own].clone(),
            happened: events,
        };
        if self.config.log_idle {
            return self.write_record(&entry);
        }
        for record in self.idle_filter.pass(entry) {
            self.write_record(&record)?;
        }
        Ok(())
    }

    fn write_record(&mut self, record: &EventRecord) -> anyhow::Result<()> {
        self.write_line(&serde_json::to_string(record)?)
    }

    fn write_line(&mut self, line: &str) -> anyhow::Result<()> {
        writeln!(self.log, "{}", terminal::json(line))?;
        Ok(self.log.flush()?)
    }

    /// Persists the queued records in order. Packets that depend on them are sent afterwards.
    fn persist(&mut self) -> anyhow::Result<()> {
        while let Some((number, record)) = self.unpersisted.pop_front() {
            if let Err(error) = self.state_file.append(&record) {
                self.unpersisted.push_front((number, record));
                if !self.write_error_logged {
                    let path = self.config.state.display();
                    let _ = writeln!(
                        terminal::errors(),
                        "longhaul-manager: cannot write {path}, waiting to retry: {error}"
                    );
                }
                self.write_error_logged = true;
                return Ok(());
            }
            self.write_error_logged = false;
            self.take(ManagerInput::Kept(number))?;
        }
        Ok(())
    }

    /// Writes the manager's current view to `path`.
    fn write_view(&self, path: &Path) -> anyhow::Result<()> {
        let homes = self.manager.homes();
        let names = &self.domains.names;
        let services = self
            .domains
            .services
            .iter()
            .zip(&homes.real)
            .map(|(service, home)| (service, &names[*home]));
        let present = self.manager.present().map(|domain| &names[domain]);
        let mut view = json!({
            "manager": names[self.config.settings.own],
            "leader": self.manager.leader().map(|leader| &names[leader]),
            "cut": self.manager.cut(),
            "services": services.collect::<BTreeMap<_, _>>(),
            "managers": present.collect::<Vec<_>>(),
            "unmatched": self.manager.unmatched().collect::<BTreeMap<_, _>>(),
            "refusedPackets": self.manager.refused() + self.unauthenticated,
        });
        if let Some(step) = self.manager.open_migration() {
            view["migration"] = json!(step);
        }
        Ok(storage::write(path, format!("{view:#}\n"))?)
    }
}

fn is_transient(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionRefused, Interrupted, TimedOut, WouldBlock};
    matches!(
        error.kind(),
        ConnectionRefused | Interrupted | TimedOut | WouldBlock
    )
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn check_view_text(file: &Path, text: &str) -> Result<(), String> {
        std::fs::write(file, text).unwrap();
        check_view(Some(file)).map_err(|error| error.to_string())
    }

    #[test]
    fn view_file_never_overwrites_unrelated_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        assert_eq!(check_view_text(file.path(), ""), Ok(()));
        let view = r#"{"cut": 1, "leader": null, "manager": "a", "services": {}}"#;
        assert_eq!(check_view_text(file.path(), view), Ok(()));
        let message = check_view_text(file.path(), "apiVersion: longhaul/v1\n").unwrap_err();
        assert!(message.contains("not written by a manager"), "{message}");
        assert!(
            check_view(Some(Path::new("/nowhere/view.json"))).is_ok(),
            "its first write tells"
        );
    }
}
