//! Generates the configuration files and command lines for the application's processes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use serde_json::{Value, json};

use super::ServiceInstance;
use crate::rescheduling::ReschedulingScenario;
use crate::rescheduling::initial_placement::begin;
use crate::rescheduling::migration::ServiceInstanceId;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_core::units::{Moment, Span};
use longhaul_dataplane::workload::ServiceTime;
use longhaul_experiment::kind_traits::Trial;
use longhaul_experiment::lab::trial_programs::{
    PROXY, address, load_args, proxy_config, service_args,
};
use longhaul_experiment::time_scale::TimeScale;
use longhaul_policies::placement::ProblemError;

/// Name of the application file.
pub(super) const APPLICATION: &str = "application.yaml";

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
            json!({
                "name": instance_name(plan, *number, instance),
                "service": plan.application.services[instance.service].name,
                "address": address(nodes, *number, instance.node),
            })
        })
        .collect()
}

/// Returns the configuration of a node's proxy.
pub(super) fn proxy(plan: &ReschedulingScenario, timeout: Span, node: NodeIndex) -> Value {
    let services: Vec<Value> = plan
        .application
        .services
        .iter()
        .map(|service| json!({"name": service.name, "policy": "round-robin"}))
        .collect();
    proxy_config(node, timeout, &services)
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
    args.extend(["--call-timeout".to_owned(), timeout]);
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
    let placement = begin(plan, trial)?;
    let mut traces: BTreeMap<NodeIndex, String> = BTreeMap::new();
    for (at, kind) in sends {
        let kind = &plan.application.requests[kind];
        let trace = traces
            .entry(
                plan.layout
                    .clients(kind.calls[0].to, &placement, trial.topology.matrix.names()),
            )
            .or_insert_with(|| "at_ms,client,work_ms,request\n".to_owned());
        let ns = scale.on_testbed(at.since(Moment::START)).as_nanos();
        let ms = ns / 1_000_000;
        // Writing to a `String` cannot fail.
        let _ = writeln!(trace, "{ms}.{:06},0,,{}", ns % 1_000_000, kind.name);
    }
    Ok(traces)
}
