//! [`TrialPrograms`]: a trial's services, proxies and load generators.
//!
//! Their configuration files are JSON, which is valid YAML.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use serde::Deserialize;
use serde_json::{Value, json};

use super::lab_trial::LabTrial;
use super::trial_files::admin_socket;
use super::trial_process::{TrialProcess, start_timeout};
use crate::time_scale::TimeScale;
use longhaul_core::csv_escape::unescape_formula;
use longhaul_core::host_info::monotonic_ns;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_core::units::{Moment, Span};

/// Name of the file that lists the instances for the proxies.
const INSTANCES: &str = "instances.yaml";

/// Address on which each node's proxy accepts local requests.
pub const PROXY: &str = "127.0.0.1:8080";

/// Port of the first instance. Later instances use the following ports.
const SERVICE_PORT: u16 = 10_000;

/// A limit that no trial reaches, so that no request is refused for lack of capacity.
const UNLIMITED: u32 = 1_000_000;

/// The largest idle timeout that a proxy accepts.
const MAX_TIMEOUT: &str = "86400s";

/// Delay from the moment when all programs are ready until the load generators start together.
pub const LEAD: Duration = Duration::from_millis(500);

/// Timeout for load generators to write their request records after the last response.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// Polling interval while waiting for load generators to exit.
const TICK: Duration = Duration::from_millis(50);

/// The services, proxies and load generators of a trial.
#[derive(Default)]
pub struct TrialPrograms {
    /// Service processes by instance index.
    pub services: BTreeMap<usize, TrialProcess>,
    pub(crate) proxies: Vec<TrialProcess>,
    loads: Vec<(NodeIndex, TrialProcess)>,
    /// The number that identifies each load generator in file names.
    load_numbers: Vec<usize>,
    /// Number of times that the instance file has been written.
    pub generation: u64,
}

impl Drop for TrialPrograms {
    fn drop(&mut self) {
        self.end_proxies();
    }
}

impl TrialPrograms {
    /// Kills the proxies and all processes that their policies have started.
    fn end_proxies(&mut self) {
        let pids: Vec<u32> = self
            .proxies
            .iter()
            .filter_map(TrialProcess::local_pid)
            .collect();
        self.proxies.clear();
        longhaul_external_policies::policy_process::end_started_by(&pids);
    }

    /// Starts a proxy on the next node that has none yet.
    pub fn add_proxy(&mut self, lab: &LabTrial, config: &Value) -> anyhow::Result<()> {
        lab.check_stop()?;
        let node = self.proxies.len();
        let name = format!("proxy-{}", node + 1);
        let file = format!("{name}.yaml");
        lab.files.write(node, &file, &config.to_string())?;
        let args = ["proxy", "--config", &file].map(str::to_owned);
        self.proxies.push(lab.program(&name, &args, node)?);
        Ok(())
    }

    /// Starts a node's load generator, which waits for the shared start time and then replays
    /// `trace`.
    pub fn add_load(
        &mut self,
        lab: &LabTrial,
        node: NodeIndex,
        trace: &str,
        args: &[String],
    ) -> anyhow::Result<()> {
        self.add_numbered_load(lab, node, node, trace, args)
    }

    /// Like [`Self::add_load`], for one of several load generators on a node.
    pub fn add_numbered_load(
        &mut self,
        lab: &LabTrial,
        node: NodeIndex,
        number: usize,
        trace: &str,
        args: &[String],
    ) -> anyhow::Result<()> {
        lab.check_stop()?;
        lab.files.write(node, &trace_file(number), trace)?;
        let load = lab.program(&format!("load-{}", number + 1), args, node)?;
        self.load_numbers.push(number);
        self.loads.push((node, load));
        Ok(())
    }

    pub fn wait_until_ready(&mut self, lab: &LabTrial) -> anyhow::Result<()> {
        let count = self.services.len() + self.proxies.len() + self.loads.len();
        let deadline = Instant::now() + start_timeout(count);
        let services = self.services.values_mut();
        let loads = self.loads.iter_mut().map(|(_, load)| load);
        for program in services.chain(&mut self.proxies).chain(loads) {
            lab.check_stop()?;
            program.ready(deadline)?;
        }
        Ok(())
    }

    /// Sends the common start time to all load generators.
    pub fn start_load(&mut self, lab: &mut LabTrial) -> anyhow::Result<()> {
        let offsets: Vec<i64> = self
            .loads
            .iter()
            .map(|(node, _)| lab.files.clock_offset(*node))
            .collect::<anyhow::Result<_>>()?;
        let start_ns = monotonic_ns()? + u64::try_from(LEAD.as_nanos()).unwrap_or(u64::MAX);
        lab.start = Instant::now() + LEAD;
        for ((_, load), offset) in self.loads.iter_mut().zip(offsets) {
            load.tell(&start_ns.saturating_add_signed(offset).to_string())?;
        }
        Ok(())
    }

    /// Atomically replaces the instance file that all proxies watch. The file has a generation
    /// number, which each proxy reports once it has read the file.
    pub fn write_instances(&mut self, lab: &LabTrial, instances: &[Value]) -> anyhow::Result<()> {
        self.generation += 1;
        let text = json!({
            "apiVersion": "longhaul/v1",
            "generation": self.generation,
            "instances": instances,
        });
        lab.files.replace(INSTANCES, &text.to_string())
    }

    /// Fails if a proxy or a load generator has exited prematurely.
    pub fn check(&mut self) -> anyhow::Result<()> {
        for proxy in &mut self.proxies {
            if proxy.ended()?.is_some() {
                return Err(proxy.error_with_stderr("exited unexpectedly"));
            }
        }
        for (_, load) in &mut self.loads {
            if load.ended()?.is_some_and(|code| code > 1) {
                return Err(load.error_with_stderr("exited unexpectedly"));
            }
        }
        Ok(())
    }

    /// Waits for all load generators to exit, calling `meanwhile` on each poll.
    pub fn wait_for_loads(
        &mut self,
        lab: &LabTrial,
        timeout: Span,
        mut meanwhile: impl FnMut(&mut Self),
    ) -> anyhow::Result<()> {
        let timeout = lab.scale.on_testbed(timeout).as_duration();
        let deadline = Instant::now() + 2 * timeout + WRITE_TIMEOUT;
        while !self.have_loads_ended()? {
            lab.check_stop()?;
            if Instant::now() > deadline {
                bail!("the load generators did not finish in time");
            }
            meanwhile(self);
            std::thread::sleep(TICK);
        }
        Ok(())
    }

    fn have_loads_ended(&mut self) -> anyhow::Result<bool> {
        let mut have_ended = true;
        for (_, load) in &mut self.loads {
            match load.ended()? {
                None => have_ended = false,
                // Exit code 1 reports lateness, which is judged across all load generators.
                Some(0 | 1) => {}
                Some(_) => return Err(load.error_with_stderr("failed")),
            }
        }
        Ok(have_ended)
    }

    /// Stops proxies and services, and returns each request record with the number of the load
    /// generator that wrote it. That number defaults to the generator's node index.
    pub fn records(&mut self, lab: &LabTrial) -> anyhow::Result<Vec<(NodeIndex, RequestRecord)>> {
        // Stop the proxies now: on a cluster, their folder is removed with `lab`, and the next
        // trial needs their ports.
        self.end_proxies();
        self.services.clear();
        let mut all = Vec::new();
        for ((node, _), number) in self.loads.iter().zip(&self.load_numbers) {
            let text = lab.files.read(*node, &records_file(*number))?;
            let records = parse_records(lab.scale, &text).with_context(|| {
                format!("cannot parse the request records of node {}", node + 1)
            })?;
            all.extend(records.into_iter().map(|record| (*number, record)));
        }
        Ok(all)
    }
}

fn trace_file(node: NodeIndex) -> String {
    format!("trace-{}.csv", node + 1)
}

fn records_file(node: NodeIndex) -> String {
    format!("records-{}.csv", node + 1)
}

/// Returns the address of an instance on `node`.
pub fn address(nodes: &[Node], instance: usize, node: NodeIndex) -> SocketAddr {
    let number = u16::try_from(instance).unwrap_or(u16::MAX);
    (ipv4(nodes, node), SERVICE_PORT.saturating_add(number)).into()
}

pub fn ipv4(nodes: &[Node], node: NodeIndex) -> Ipv4Addr {
    nodes
        .get(node)
        .and_then(|node| node.ipv4)
        .unwrap_or(Ipv4Addr::UNSPECIFIED)
}

/// Returns the configuration of a node's proxy, which uses the clients' `timeout`.
pub fn proxy_config(node: NodeIndex, timeout: Span, services: &[Value]) -> Value {
    let timeout = timeout.to_string();
    json!({
        "apiVersion": "longhaul/v1",
        "listen": PROXY,
        "instances": INSTANCES,
        "admin": format!("unix:{}", admin_socket(node)),
        "limits": {"connections": UNLIMITED, "inFlight": UNLIMITED},
        "timeouts": {"connect": timeout, "request": timeout, "body": timeout, "idle": MAX_TIMEOUT, "head": MAX_TIMEOUT},
        "services": services,
    })
}

/// Returns the command-line arguments for a service instance.
pub fn service_args(address: SocketAddr, name: &str, time: &str, cores: usize) -> Vec<String> {
    let address = address.to_string();
    let cores = cores.to_string();
    let unlimited = UNLIMITED.to_string();
    let args = [
        "service", "--listen", &address, "--name", name, "--time", time, "--cores", &cores,
        "--queue", &unlimited,
    ];
    args.map(str::to_owned).to_vec()
}

/// Returns the command-line arguments for a node's load generator.
///
/// Its timeout exceeds the proxy's, so that the proxy's timeout response is recorded. Whether
/// requests were sent too late is checked afterwards, across all nodes.
pub fn load_args(node: NodeIndex, timeout: Span, within: Span) -> Vec<String> {
    load_args_to(&format!("http://{PROXY}/"), node, timeout, within)
}

/// Like [`load_args`], but takes the target URL and the load generator's number.
pub fn load_args_to(target: &str, number: usize, timeout: Span, within: Span) -> Vec<String> {
    let limit = (timeout + timeout + Span::from_secs(1)).to_string();
    let within = within.to_string();
    let unlimited = UNLIMITED.to_string();
    let trace = trace_file(number);
    let records = records_file(number);
    let files = ["--trace", &trace, "--csv", &records];
    let times = ["--timeout", &limit, "--slo", &within];
    let limits = ["--in-flight", &unlimited, "--connections", "60000"];
    ["load", target, "--start-on-input"]
        .into_iter()
        .chain(files)
        .chain(times)
        .chain(limits)
        .chain(["--lateness", MAX_TIMEOUT])
        .map(str::to_owned)
        .collect()
}

/// A request with its outcome, in plan time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestRecord {
    /// Index of the client among the clients on the same node.
    pub client: usize,
    pub intended: Moment,
    /// How much later than planned the request was sent.
    pub lateness: Span,
    /// Time from the planned send time to completion.
    pub latency: Span,
    /// Outcome as reported by the load generator: ok, refused, failed, timed out, not sent.
    pub outcome: String,
    /// The instance that answered or was tried last, if known.
    pub instance: Option<String>,
    /// Time that the request spent at the service instance.
    pub processing: Option<Span>,
    /// The request kind, if there are several.
    pub request: Option<String>,
}

impl RequestRecord {
    /// Returns how late the request was sent, or `None` if it was not sent.
    pub fn departure(&self) -> Option<Span> {
        (self.outcome != "not sent").then_some(self.lateness)
    }
}

/// A line of a load generator's CSV file, in testbed time.
#[derive(Debug, Deserialize)]
struct LoadCsvRow {
    client: usize,
    intended_ms: f64,
    lateness_ms: f64,
    latency_ms: f64,
    outcome: String,
    instance: Option<String>,
    processing_ms: Option<f64>,
    #[serde(default)]
    request: Option<String>,
}

/// Parses a load generator's CSV file and converts its times to plan time.
pub fn parse_records(scale: TimeScale, text: &str) -> anyhow::Result<Vec<RequestRecord>> {
    let named = |name: String| unescape_formula(&name).to_owned();
    let mut records = Vec::new();
    for line in csv::Reader::from_reader(text.as_bytes()).deserialize() {
        let row: LoadCsvRow = line?;
        records.push(RequestRecord {
            client: row.client,
            intended: Moment::START + plan_span(scale, row.intended_ms)?,
            lateness: plan_span(scale, row.lateness_ms)?,
            latency: plan_span(scale, row.latency_ms)?,
            outcome: row.outcome,
            instance: row.instance.map(named),
            processing: row.processing_ms.and_then(|ms| plan_span(scale, ms).ok()),
            request: row.request.map(named),
        });
    }
    Ok(records)
}

fn plan_span(scale: TimeScale, ms: f64) -> anyhow::Result<Span> {
    match Span::from_millis_f64(ms) {
        Some(span) => Ok(scale.in_plan(span)),
        None => bail!("{ms} ms is not a valid time"),
    }
}
