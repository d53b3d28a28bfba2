//! [`run`]: start-up, periodic work and shutdown of the proxy.

mod reload;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, Hasher};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc::Receiver;

use self::reload::loaded;
use super::access_log::AccessLog;
use super::admin_socket;
use super::balanced_service::{BalancedService, InstanceIdAllocator};
use super::config::{AdminAddress, BalancerConfig, ConfigError, ProxyConfig, parse};
use super::fast_path;
use super::instance_file::{InstanceEntry, InstanceList, parse_list};
use super::metrics::Metrics;
use super::rtt_probes::{self, Prober};
use super::shared_state::{ProxyState, RoutingTable};
use super::watch::watch;
use crate::serving::{self, Clock, ConnectionLimits, HttpListener, ShutdownSender};
use longhaul_core::limited_reader;
use longhaul_core::remedy;
use longhaul_core::text_decoding::TextDecodeError;
use longhaul_core::units::{Moment, Span};

/// Interval for closing idle connections and flushing the access log.
const CLEANUP_INTERVAL: Span = Span::from_secs(1);

/// Maximum size of a configuration or instance file. A file with 10,000 instances is about a tenth
/// of this size.
const MAX_FILE_BYTES: u64 = 16 * 1024 * 1024;

/// An error from running a proxy.
#[derive(Debug, thiserror::Error)]
pub enum ProxyError {
    #[error(transparent)]
    File(#[from] ConfigError),
    #[error("{}: {error}", .path.display())]
    Read { path: PathBuf, error: io::Error },
    #[error("{what} {address}: {error}")]
    Listen {
        what: &'static str,
        address: String,
        error: io::Error,
    },
    #[error("cannot run the proxy: {0}")]
    System(#[from] io::Error),
}

/// The addresses that a running proxy listens on.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct ListenAddresses {
    pub listening: SocketAddr,
    /// Address of the admin socket.
    pub admin: Option<String>,
    /// Address at which RTT probes from other proxies are answered.
    pub probes: Option<SocketAddr>,
}

/// Reads a configuration and its instance file, and resolves relative paths.
pub(super) fn load(path: &Path) -> Result<(ProxyConfig, InstanceList), ProxyError> {
    let mut config = parse(&path.display().to_string(), &read(path)?)?;
    let folder = path.parent().unwrap_or(Path::new(""));
    config.instances = folder.join(&config.instances);
    config.access_log = config.access_log.map(|log| folder.join(log));
    for service in config.services.values_mut() {
        if let BalancerConfig::Program(program) = &mut service.decider {
            program.folder = folder.join(&program.folder);
        }
    }
    let instances = instances(&config)?;
    Ok((config, instances))
}

fn instances(config: &ProxyConfig) -> Result<InstanceList, ProxyError> {
    let path = &config.instances;
    Ok(parse_list(&path.display().to_string(), &read(path)?)?)
}

fn read(path: &Path) -> Result<String, ProxyError> {
    let length = std::fs::metadata(path)
        .map_err(|error| unreadable(path, error))?
        .len();
    if length > MAX_FILE_BYTES {
        return Err(unreadable(
            path,
            io::Error::other(format!(
                "the file has {length} bytes, but the limit is {MAX_FILE_BYTES}"
            )),
        ));
    }
    limited_reader::read(path).map_err(|problem| match problem {
        TextDecodeError::Io(error) => unreadable(path, error),
        problem => unreadable(path, io::Error::other(problem)),
    })
}

/// Validates a configuration and its instance file. Returns the numbers of services and instances.
pub fn check(path: &Path) -> Result<(usize, usize), ProxyError> {
    let (config, list) = load(path)?;
    Ok((config.services.len(), list.instances.len()))
}

/// Runs a proxy until SIGTERM or SIGINT, then drains its requests. `ready` is called once it
/// listens, and `warn` for each non-fatal problem.
pub fn run(
    path: &Path,
    ready: &mut dyn FnMut(&ListenAddresses) -> io::Result<()>,
    warn: fn(&str),
) -> Result<(), ProxyError> {
    let (mut config, list) = load(path)?;
    // Without a random default, all proxies with the same file would make the same choices.
    config.seed.get_or_insert_with(random_u64);
    let clock = Clock::start();
    let runtime = serving::runtime()?;
    let ended = runtime.block_on(async {
        let signalled = serving::signalled()?;
        let hangups = signal(SignalKind::hangup())?;
        let watched =
            watch(&config.instances).map_err(|error| unreadable(&config.instances, error))?;
        let metrics = Arc::new(Metrics::new());
        let log = config
            .access_log
            .as_ref()
            .map(|path| AccessLog::open(path).map_err(|error| unreadable(path, error)));
        let routes = routes(&config, &BTreeMap::new(), &metrics);
        report_failures(&routes, warn);
        let proxy = Arc::new(ProxyState::new(clock, metrics, log.transpose()?, routes));
        let listener = serving::bind(config.listen)
            .map_err(remedy::listening)
            .map_err(|error| listen_error("cannot listen on", config.listen, error))?;
        let addresses = ListenAddresses {
            listening: listener.local_addr()?,
            probes: match config.probes {
                Some(probes) => Some(answer_probes(probes.listen).await?),
                None => None,
            },
            admin: match &config.admin {
                Some(admin) => Some(open_admin(admin, &proxy)?),
                None => None,
            },
        };
        let bounds = bounds(&config);
        let lame_duck = config.timeouts.lame_duck.as_duration();
        let mut housekeeper =
            MaintenanceTask::new(path.to_owned(), config, list, Arc::clone(&proxy), warn).await?;
        housekeeper.sync_instances();
        tokio::spawn(housekeeper.run(hangups, watched));
        let (shutdown, shutdown_receiver) = ShutdownSender::new();
        tokio::spawn(stop_after(signalled, lame_duck, shutdown));
        ready(&addresses)?;
        HttpListener { bounds, clock }
            .accept(listener, shutdown_receiver, |client| {
                fast_path::serve(Arc::clone(&proxy), client)
            })
            .await?;
        if let Some(log) = &proxy.log {
            log.flush();
        }
        Ok(())
    });
    // Dropping the tasks drops the balancers, which tells their external programs to exit.
    drop(runtime);
    longhaul_external_policies::live_balancer::finish();
    ended
}

/// Waits for a termination signal, keeps serving for the `lame_duck` period, then stops the
/// listener.
async fn stop_after(
    signalled: impl Future<Output = ()>,
    lame_duck: Duration,
    shutdown: ShutdownSender,
) {
    signalled.await;
    shutdown.announce();
    tokio::time::sleep(lame_duck).await;
    shutdown.stop();
}

/// Warns about each external balancing program that has failed.
fn report_failures(routes: &RoutingTable, warn: fn(&str)) {
    for (name, service) in &routes.services {
        let questions = service.questions();
        if let Some(why) = questions.and_then(|questions| questions.failure) {
            warn(&format!(
                "{name}: {why}; this service's requests now go to the nearest instance"
            ));
        }
    }
}

fn bounds(config: &ProxyConfig) -> ConnectionLimits {
    let limits = &config.limits;
    let timeouts = &config.timeouts;
    ConnectionLimits {
        connections: limits.connections,
        head_bytes: limits.head_bytes,
        head: timeouts.head,
        piece: timeouts.body,
        idle: timeouts.idle,
        drain: timeouts.drain,
    }
}

async fn answer_probes(listen: SocketAddr) -> Result<SocketAddr, ProxyError> {
    let socket = UdpSocket::bind(listen)
        .await
        .map_err(|error| listen_error("cannot listen for probes on", listen, error))?;
    let address = socket.local_addr()?;
    tokio::spawn(rtt_probes::respond(socket));
    Ok(address)
}

fn open_admin(admin: &AdminAddress, proxy: &Arc<ProxyState>) -> Result<String, ProxyError> {
    let (socket, address) = admin_socket::open(admin)
        .map_err(|error| listen_error("cannot open the admin socket", admin, error))?;
    tokio::spawn(admin_socket::serve(socket, Arc::clone(proxy)));
    Ok(address)
}

fn unreadable(path: &Path, error: io::Error) -> ProxyError {
    ProxyError::Read {
        path: path.to_owned(),
        error: remedy::reading(path, error),
    }
}

fn listen_error(
    what: &'static str,
    address: impl std::fmt::Display,
    error: io::Error,
) -> ProxyError {
    ProxyError::Listen {
        what,
        address: address.to_string(),
        error,
    }
}

/// Builds the routes of a configuration. Unchanged services are reused, so they keep their learned
/// state.
fn routes(
    config: &ProxyConfig,
    before: &BTreeMap<String, Arc<BalancedService>>,
    metrics: &Metrics,
) -> RoutingTable {
    let mut services = BTreeMap::new();
    for (name, wanted) in &config.services {
        let before = before.get(name);
        let kept = before.filter(|service| service.config == *wanted).cloned();
        let service = kept.unwrap_or_else(|| {
            let seed = config.seed.unwrap_or_default();
            Arc::new(BalancedService::new(wanted.clone(), seed, metrics))
        });
        services.insert(name.clone(), service);
    }
    RoutingTable {
        header: config.service_header.clone(),
        services,
        limits: config.limits,
        timeouts: config.timeouts,
    }
}

/// The background task that probes other proxies, runs the policies' periodic updates and reloads
/// files.
struct MaintenanceTask {
    path: PathBuf,
    config: ProxyConfig,
    instances: InstanceList,
    proxy: Arc<ProxyState>,
    ids: InstanceIdAllocator,
    prober: Prober,
    sockets: (UdpSocket, Option<UdpSocket>),
    /// Time of the next probe, which is before `next_round` only for recently added peers.
    next_probe: Moment,
    /// Time of the next round of probes to all peers.
    next_round: Moment,
    next_cleanup: Moment,
    /// Time of each policy's next periodic update, by service name.
    next_maintenance: BTreeMap<String, Moment>,
    warn: fn(&str),
}

impl MaintenanceTask {
    async fn new(
        path: PathBuf,
        config: ProxyConfig,
        instances: InstanceList,
        proxy: Arc<ProxyState>,
        warn: fn(&str),
    ) -> io::Result<Self> {
        let now = proxy.clock.now();
        Ok(Self {
            path,
            config,
            instances,
            ids: InstanceIdAllocator::default(),
            prober: Prober::new(proxy.clock, random_u64()),
            proxy,
            sockets: rtt_probes::sockets().await?,
            next_probe: now,
            next_round: now,
            next_cleanup: now,
            next_maintenance: BTreeMap::new(),
            warn,
        })
    }

    /// Runs the background loop forever.
    async fn run(mut self, mut hangups: Signal, mut watched: Receiver<()>) {
        let mut loading = None;
        loop {
            tokio::select! {
                _ = hangups.recv() => loading = self.load().or(loading.take()),
                Some(()) = watched.recv() => self.reload_instances(),
                loaded = loaded(&mut loading) => self.reload(loaded),
                () = self.work() => {}
            }
        }
    }

    /// Updates each service's instances from the most recently loaded instance file.
    fn sync_instances(&mut self) {
        let routes = self.proxy.routes();
        let now = self.proxy.clock.now();
        for (name, service) in &routes.services {
            let own: Vec<InstanceEntry> = self
                .instances
                .instances
                .iter()
                .filter(|instance| instance.service == *name)
                .cloned()
                .collect();
            service.set_instances(
                now,
                &own,
                &mut self.ids,
                &|instance| self.prober.rtt(instance.probe?),
                &self.proxy.metrics,
            );
            service.set_generation(self.instances.generation);
        }
        self.proxy.metrics.instances_valid.set(1);
        self.next_maintenance
            .retain(|name, _| routes.services.contains_key(name));
        for (name, service) in &routes.services {
            if let Some(interval) = service.interval().filter(|_| service.has_instances()) {
                self.next_maintenance
                    .entry(name.clone())
                    .or_insert(now + service.config.phase.unwrap_or(interval));
            }
        }
        // Probe new peers immediately.
        self.next_probe = now;
        self.next_round = now;
    }

    /// Reloads the instance file. An invalid file changes nothing.
    fn reload_instances(&mut self) {
        match instances(&self.config) {
            Ok(list) => {
                self.instances = list;
                self.sync_instances();
            }
            Err(error) => {
                self.proxy.metrics.instances_valid.set(0);
                (self.warn)(&format!("{error}; keeping the previous instances"));
            }
        }
    }

    /// Waits for the next due task or probe reply, and handles it.
    async fn work(&mut self) {
        let maintenance = self.next_maintenance.values().copied();
        let probe = self.config.probes.map(|_| self.next_probe);
        let next = maintenance
            .chain(probe)
            .fold(self.next_cleanup, Moment::min);
        let until = self.proxy.clock.instant(next);
        let mut ipv4 = [0; 64];
        let mut ipv6 = [0; 64];
        let datagram = tokio::select! {
            () = tokio::time::sleep_until(until.into()) => None,
            Ok(length) = self.sockets.0.recv(&mut ipv4) => Some(&ipv4[..length]),
            Ok(length) = receive(self.sockets.1.as_ref(), &mut ipv6) => Some(&ipv6[..length]),
        };
        let now = self.proxy.clock.now();
        if let Some(bytes) = datagram {
            if let Some((peer, rtt)) = self.prober.receive(bytes) {
                for service in self.proxy.routes().services.values() {
                    service.measured(now, peer, rtt);
                }
            }
            return;
        }
        self.run_due_tasks(now).await;
    }

    async fn run_due_tasks(&mut self, now: Moment) {
        let routes = self.proxy.routes();
        for (name, next) in &mut self.next_maintenance {
            let Some(service) = routes.services.get(name).filter(|_| *next <= now) else {
                continue;
            };
            service.maintain(now);
            if let Some(interval) = service.interval() {
                *next = now + interval;
            }
        }
        if let Some(settings) = self.config.probes.filter(|_| self.next_probe <= now) {
            self.probe(now, settings.interval).await;
        }
        if self.next_cleanup <= now {
            for service in routes.services.values() {
                service.tidy(now, &self.proxy.metrics);
            }
            if let Some(log) = &self.proxy.log {
                log.flush();
            }
            self.proxy.metrics.expire(now);
            self.next_cleanup = now + CLEANUP_INTERVAL;
        }
    }

    /// Probes all peers if the probe interval has elapsed, and otherwise only the recently added
    /// ones.
    async fn probe(&mut self, now: Moment, interval: Span) {
        let peers: BTreeSet<SocketAddr> = self
            .instances
            .instances
            .iter()
            .filter_map(|instance| instance.probe)
            .collect();
        self.prober.retain_peers(&peers);
        let mut due_peers = self.prober.newcomers(&peers);
        if self.next_round <= now {
            due_peers.clone_from(&peers);
            self.next_round = now + interval;
        }
        let (ipv4, ipv6) = &self.sockets;
        self.prober.probe(&due_peers, ipv4, ipv6.as_ref()).await;
        self.next_probe = self.next_round;
        if !self.prober.newcomers(&peers).is_empty() {
            let soon = now + self.prober.newcomer_interval();
            self.next_probe = self.next_round.min(soon);
        }
    }
}

/// Returns an unpredictable number. The standard library seeds its hashers from the system's
/// randomness.
fn random_u64() -> u64 {
    std::hash::RandomState::new().build_hasher().finish()
}

async fn receive(socket: Option<&UdpSocket>, bytes: &mut [u8]) -> io::Result<usize> {
    match socket {
        Some(socket) => socket.recv(bytes).await,
        None => std::future::pending().await,
    }
}
