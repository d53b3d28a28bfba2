//! The event streams of container engines.
//!
//! Events announce containers before they start, and reveal those that exit before any listing
//! could show them.

use std::collections::{BTreeMap, VecDeque};
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::process::{ChildStdout, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use longhaul_core::child::{Child, Start, die_with_parent};
use nix::sys::signal::{SigSet, Signal};
use serde_json::Value;

use super::compose::Labels;
use longhaul_agent_client::inventory::Engine;

/// A container lifecycle event reported by an engine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ContainerEvent {
    pub(super) id: String,
    pub(super) action: ContainerAction,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ContainerAction {
    Created {
        labels: Labels,
    },
    Started {
        name: String,
        labels: Labels,
    },
    /// A client of the engine has signalled or stopped the container.
    Stopped,
    /// The kernel has killed one of its processes. Only Docker reports this.
    OutOfMemory,
    Exited {
        code: i64,
    },
    NetworksChanged,
    Removed,
}

impl ContainerAction {
    /// Returns a word for the log. Labels may hold secrets.
    const fn name(&self) -> &'static str {
        match self {
            Self::Created { .. } => "created",
            Self::Started { .. } => "started",
            Self::Stopped => "stopped",
            Self::OutOfMemory => "out of memory",
            Self::Exited { .. } => "exited",
            Self::NetworksChanged => "networks changed",
            Self::Removed => "removed",
        }
    }
}

/// Number of removed containers whose source is remembered, as the other stream may lag behind.
const KEPT_REMOVALS: usize = 1_000;

/// The stream that first reported each container. `docker` may be an alias of Podman, and then both
/// streams have the same events.
#[derive(Default)]
struct EventSources {
    engines: BTreeMap<String, Engine>,
    removed: VecDeque<String>,
}

impl EventSources {
    /// Returns `false` for an event that the other stream reports too.
    fn accept(&mut self, engine: Engine, event: &ContainerEvent) -> bool {
        if *self.engines.entry(event.id.clone()).or_insert(engine) != engine {
            return false;
        }
        if event.action == ContainerAction::Removed {
            self.removed.push_back(event.id.clone());
        }
        if self.removed.len() > KEPT_REMOVALS
            && let Some(oldest) = self.removed.pop_front()
        {
            self.engines.remove(&oldest);
        }
        true
    }
}

/// The running event streams. Dropping this value stops them.
pub(super) struct EventStreams {
    events: Receiver<(Engine, ContainerEvent)>,
    sources: EventSources,
    children: EventProcesses,
}

/// The latest `events` process of each engine; `None` once the streams have been stopped.
type EventProcesses = Arc<Mutex<Option<Vec<(Engine, Child)>>>>;

/// A stream that ends sooner than this, and without an event, is not started again.
const MIN_LIFETIME: Duration = Duration::from_secs(1);

impl EventStreams {
    /// Subscribes to future events. `on_event` is called for each one on the stream's own thread.
    pub(super) fn subscribe(on_event: impl Fn(&ContainerEvent) + Clone + Send + 'static) -> Self {
        let (sender, events) = channel();
        let children = Arc::new(Mutex::new(Some(Vec::new())));
        let since = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        let since = format!("{}.{:09}", since.as_secs(), since.subsec_nanos());
        for engine in [Engine::Docker, Engine::Podman] {
            let (started, has_started) = channel::<()>();
            let mut since = since.clone();
            let sender = sender.clone();
            let on_event = on_event.clone();
            let children = Arc::clone(&children);
            // The child is started on this thread, as it is killed when its parent thread ends.
            thread::spawn(move || {
                let _ = SigSet::all().thread_block();
                super::start_gate::raise_priority();
                let mut stream = start(engine, &since, &children);
                drop(started);
                // Podman ends the stream whenever it rotates its log.
                while let Some(stdout) = stream.take() {
                    let began = Instant::now();
                    let earlier = since.clone();
                    for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                        since = timestamp(&line).unwrap_or(since);
                        if let Some(notice) = parse(&line) {
                            on_event(&notice);
                            tracing::debug!(
                                container = notice.id,
                                "{} reports: {}",
                                engine.program(),
                                notice.action.name()
                            );
                            let _ = sender.send((engine, notice));
                        }
                    }
                    if since != earlier || began.elapsed() >= MIN_LIFETIME {
                        stream = start(engine, &since, &children);
                    }
                }
            });
            let _ = has_started.recv();
        }
        Self {
            events,
            sources: EventSources::default(),
            children,
        }
    }

    /// Returns the events since the last call.
    pub(super) fn take(&mut self) -> Vec<ContainerEvent> {
        self.events
            .try_iter()
            .filter(|(engine, event)| self.sources.accept(*engine, event))
            .map(|(_, notice)| notice)
            .collect()
    }

    /// Returns `true` if the stream of an engine is running.
    pub(super) fn covers(&self, engine: Engine) -> bool {
        let mut children = self.children.lock().unwrap_or_else(PoisonError::into_inner);
        children
            .iter_mut()
            .flatten()
            .any(|(own, child)| *own == engine && matches!(child.try_wait(), Ok(None)))
    }
}

impl Drop for EventStreams {
    fn drop(&mut self) {
        let children = self
            .children
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        children.into_iter().flatten().for_each(stop);
    }
}

fn stop((_, mut child): (Engine, Child)) {
    child.stop();
}

/// Starts an engine's stream in place of its previous one, unless the streams have been stopped.
fn start(engine: Engine, since: &str, children: &EventProcesses) -> Option<ChildStdout> {
    let mut children = children.lock().unwrap_or_else(PoisonError::into_inner);
    let children = children.as_mut()?;
    children
        .extract_if(.., |(own, _)| *own == engine)
        .for_each(stop);
    let mut child = command(engine, since).start().ok()?;
    let stdout = child.stdout.take();
    children.push((engine, child));
    stdout
}

/// Returns the value of `--since` that continues after the event in `line`.
fn timestamp(line: &str) -> Option<String> {
    let event: Value = longhaul_core::json::from_str(line).ok()?;
    let Some(nanos) = event["timeNano"].as_u64() else {
        return event["Time"].as_str().map(str::to_owned);
    };
    let next = Duration::from_nanos(nanos.saturating_add(1));
    Some(format!("{}.{:09}", next.as_secs(), next.subsec_nanos()))
}

fn command(engine: Engine, since: &str) -> Command {
    let mut command = Command::new(engine.program());
    command
        .args(["events", "--since", since, "--format", "{{json .}}"])
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    die_with_parent(&mut command, Signal::SIGKILL);
    command
}

/// Parses a Docker or Podman event. Returns `None` for irrelevant events.
fn parse(line: &str) -> Option<ContainerEvent> {
    let event: Value = longhaul_core::json::from_str(line).ok()?;
    let attributes = event
        .pointer("/Actor/Attributes")
        .or(event.get("Attributes"));
    let labels = attributes
        .and_then(|all| longhaul_core::json::from_value(all.clone()).ok())
        .unwrap_or_default();
    let name = text_at(&event, &["/Actor/Attributes/name", "/Name"]);
    let kind = text_at(&event, &["/Type"]);
    let action = match (
        kind.as_str(),
        text_at(&event, &["/Action", "/Status"]).as_str(),
    ) {
        ("container", "create") => ContainerAction::Created { labels },
        ("container", "start") => ContainerAction::Started { name, labels },
        ("container", "die" | "died") => {
            let code = text_at(
                &event,
                &[
                    "/Actor/Attributes/exitCode",
                    "/Actor/Attributes/containerExitCode",
                ],
            );
            // Podman leaves out a code of 0.
            ContainerAction::Exited {
                code: code
                    .parse()
                    .ok()
                    .or(event["ContainerExitCode"].as_i64())
                    .unwrap_or(0),
            }
        }
        // Servers reload on these signals. If one stops a container, a `stop` event follows.
        ("container", "kill")
            if matches!(
                text_at(&event, &["/Actor/Attributes/signal"]).parse::<i32>(),
                Ok(libc::SIGHUP | libc::SIGUSR1 | libc::SIGUSR2)
            ) =>
        {
            return None;
        }
        ("container", "kill" | "stop") => ContainerAction::Stopped,
        ("container", "oom") => ContainerAction::OutOfMemory,
        ("container", "destroy" | "remove") => ContainerAction::Removed,
        ("network", "connect" | "disconnect") => ContainerAction::NetworksChanged,
        _ => return None,
    };
    let id = match kind.as_str() {
        "network" => text_at(&event, &["/Actor/Attributes/container", "/ID"]),
        _ => text_at(&event, &["/Actor/ID", "/ID"]),
    };
    Some(ContainerEvent { id, action })
}

/// Returns the first string found at one of the JSON `pointers`, or an empty string.
fn text_at(event: &Value, pointers: &[&str]) -> String {
    pointers
        .iter()
        .find_map(|pointer| event.pointer(pointer)?.as_str())
        .unwrap_or_default()
        .to_owned()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn parses_docker_and_podman_events() {
        for line in [
            r#"{"Type":"container","Action":"start","Actor":{"ID":"7","Attributes":{"name":"db","longhaul.region":"us"}}}"#,
            r#"{"ID":"7","Name":"db","Status":"start","Type":"container","Attributes":{"longhaul.region":"us"}}"#,
        ] {
            let ContainerEvent {
                id,
                action: ContainerAction::Started { name, labels },
            } = parse(line).unwrap()
            else {
                panic!("{line}");
            };
            assert_eq!(
                [id, name, labels["longhaul.region"].clone()],
                ["7", "db", "us"]
            );
        }
        for line in [
            r#"{"Type":"network","Action":"connect","Actor":{"ID":"1","Attributes":{"name":"net","container":"7"}}}"#,
            r#"{"ID":"7","network":"net","Status":"connect","Type":"network"}"#,
        ] {
            let event = parse(line).unwrap();
            assert_eq!(
                (event.id.as_str(), event.action),
                ("7", ContainerAction::NetworksChanged)
            );
        }
        assert_eq!(
            parse(r#"{"Type":"container","Action":"exec_start: sh"}"#),
            None
        );
        assert_eq!(parse("Cannot connect"), None);
    }

    #[test]
    fn sources_of_removed_containers_are_bounded() {
        let mut sources = EventSources::default();
        for action in ["destroy", "remove"] {
            let line = format!(r#"{{"Type":"container","Status":"{action}"}}"#);
            let mut event = parse(&line).unwrap();
            for number in 0..KEPT_REMOVALS {
                event.id = format!("{action}{number}");
                assert!(sources.accept(Engine::Docker, &event));
                assert!(!sources.accept(Engine::Podman, &event));
            }
        }
        assert_eq!(sources.engines.len(), KEPT_REMOVALS);
    }
}
