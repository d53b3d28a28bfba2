//! Generates the configuration files and command lines for the application's processes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use serde_json::{Value, json};

use super::ServiceInstance;
use crate::rescheduling::ReschedulingScenario;
use crate::rescheduling::client_nodes::ClientNodes;
use crate::rescheduling::initial_placement::begin;
use crate::rescheduling::migration::ServiceInstanceId;
use crate::rescheduling::service_layout::Routing;
use longhaul_application::Application;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_core::units::{Moment, Span};
use longhaul_dataplane::workload::ServiceTime;
use longhaul_experiment::kind_traits::Trial;
use longhaul_experiment::lab::trial_programs::{
    PROXY, address, ipv4, load_args, proxy_config, service_args,
};
use longhaul_experiment::time_scale::TimeScale;
use longhaul_policies::placement::ProblemError;

/// Name of the application file.
pub(super) const APPLICATION: &str = "application.yaml";

/// Port on which each node's proxy answers probes.
const PROBE_PORT: u16 = 9_091;

/// Interval at which proxies probe each other and update their choice of the nearest replica.
const PROBE_INTERVAL: &str = "200ms";

/// Returns the application file, with the times of its calls at the testbed's scale.
pub(super) fn application_file(plan: &ReschedulingScenario, scale: TimeScale) -> String {
    if plan.call_times.is_empty() || scale.is_one() {
        return plan.text.clone();
    }

    let mut application = Application::from(plan.application.clone());
    application.times.clone_from(&plan.call_times);
    for time in application.times.values_mut() {
        time.mean = scale.on_testbed(time.mean);
    }
    application.to_yaml()
}

/// Returns an instance's name, which starts with the name of its service.
pub(super) fn instance_name(
    plan: &ReschedulingScenario,
    number: ServiceInstanceId,
    instance: ServiceInstance,
) -> String {
    let service = &plan.application.services[instance.service].name;
    format!("{service}-{}", number + 1)
}

/// Returns the list of instances that the proxies should route requests to.
pub(super) fn instances(
    plan: &ReschedulingScenario,
    instances: &[ServiceInstance],
    open: &BTreeSet<ServiceInstanceId>,
    nodes: &[Node],
) -> Vec<Value> {
    open.iter()
        .map(|number| {
            let instance = instances[*number];
            let mut entry = json!({
                "name": instance_name(plan, *number, instance),
                "service": plan.application.services[instance.service].name,
                "address": address(nodes, *number, instance.node),
            });
            if plan.layout.routing == Routing::Nearest {
                entry["probe"] = json!(format!("{}:{PROBE_PORT}", ipv4(nodes, instance.node)));
            }
            entry
        })
        .collect()
}

/// Returns the configuration of a node's proxy.
pub(super) fn proxy(plan: &ReschedulingScenario, timeout: Span, node: NodeIndex) -> Value {
    let is_nearest = plan.layout.routing == Routing::Nearest;
    let nearest = json!({
        "alpha": "1",
        "nearest": "true",
        "weights": "followed",
        "interval": PROBE_INTERVAL,
    });
    let services = plan.application.services.iter().map(|service| {
        if is_nearest {
            json!({"name": service.name, "policy": "proximity", "parameters": nearest})
        } else {
            json!({"name": service.name, "policy": "round-robin"})
        }
    });

    let mut config = proxy_config(node, timeout, &services.collect::<Vec<_>>());
    if is_nearest {
        let listen = format!("0.0.0.0:{PROBE_PORT}");
        config["probes"] = json!({"listen": listen, "interval": PROBE_INTERVAL});
    }
    config
}

/// Returns the command-line arguments for a service instance.
pub(super) fn service(
    plan: &ReschedulingScenario,
    scale: TimeScale,
    nodes: &[Node],
    number: ServiceInstanceId,
    instance: ServiceInstance,
) -> Vec<String> {
    let time = match plan.service_time(instance.service) {
        ServiceTime::Fixed(mean) => ServiceTime::Fixed(scale.on_testbed(mean)),
        ServiceTime::Exponential(mean) => ServiceTime::Exponential(scale.on_testbed(mean)),
        ServiceTime::LogNormal { mean, cv } => ServiceTime::LogNormal {
            mean: scale.on_testbed(mean),
            cv,
        },
    };
    let address = address(nodes, number, instance.node);
    let name = instance_name(plan, number, instance);
    let timeout = scale.on_testbed(plan.timeout).to_string();
    let mut args = service_args(
        address,
        &name,
        &time.to_string(),
        plan.service_cores(instance.service),
    );
    args.extend(["--application", APPLICATION, "--proxy", PROXY].map(str::to_owned));
    let millicores = plan.capacities.get(&nodes[instance.node].name).free_cpu();
    for (option, value) in [
        ("--call-timeout", timeout),
        ("--node-cpu", format!("cpu-{}", instance.node + 1)),
        ("--millicores", millicores.to_string()),
        ("--cpu-share", plan.cpu_share(instance.service).to_string()),
    ] {
        args.extend([option.to_owned(), value]);
    }
    args
}

/// Returns the command-line arguments for the load generator with this number.
pub(super) fn load_generator(
    number: usize,
    timeout: Span,
    in_flight: Option<usize>,
) -> Vec<String> {
    let mut args = load_args(number, timeout, timeout);
    if let Some(limit) = in_flight {
        // The option may be given only once.
        if let Some(index) = args.iter().position(|arg| arg == "--in-flight") {
            args.drain(index..index + 2);
        }
        args.extend(["--in-flight".to_owned(), limit.to_string()]);
    }
    args.extend(["--application", APPLICATION].map(str::to_owned));
    args
}

/// Returns the request trace for each client node, in the format of `longhaul load --trace`.
pub(super) fn loads(
    plan: &ReschedulingScenario,
    trial: &Trial,
    scale: TimeScale,
    sends: impl Iterator<Item = (Moment, usize)>,
) -> Result<BTreeMap<NodeIndex, String>, ProblemError> {
    let mut clients = ClientNodes::new(plan, trial, &begin(plan, trial)?);
    let mut traces: BTreeMap<NodeIndex, String> = BTreeMap::new();
    for (at, kind) in sends {
        let node = clients.draw(kind);
        let kind = &plan.application.requests[kind];
        let trace = traces
            .entry(node)
            .or_insert_with(|| "at_ms,client,work_ms,request\n".to_owned());
        let ns = scale.on_testbed(at.since(Moment::START)).as_nanos();
        let ms = ns / 1_000_000;
        // Writing to a `String` cannot fail.
        let _ = writeln!(trace, "{ms}.{:06},0,,{}", ns % 1_000_000, kind.name);
    }
    Ok(traces)
}
