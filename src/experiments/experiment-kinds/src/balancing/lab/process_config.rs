//! Command lines and configuration files for a trial's processes.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Map, Value, json};

use super::TrialSchedule;
use crate::balancing::BalancingScenario;
use crate::balancing::simulate::{phases, seed};
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_core::units::Span;
use longhaul_experiment::kind_traits::Trial;
use longhaul_experiment::lab::trial_programs::{address, ipv4, proxy_config, service_args};
use longhaul_experiment::time_scale::TimeScale;
use longhaul_policies::balance::{Setting, build};
use longhaul_policies::parameters::ParameterError;

const SERVICE: &str = "service";

/// Name of a placeholder service that receives no requests. Instances are listed under it before
/// the load starts, so that proxies measure their RTTs in advance.
const REHEARSAL: &str = "rehearsal";

/// Port on which each node's proxy answers probes.
const PROBE_PORT: u16 = 9_091;

/// Number of probes that a proxy sends per `probeEvery` interval. A proxy uses the median of its
/// last five replies, so it detects a network change as quickly as a simulated balancer, which
/// sends five probes at once.
const PROBES: u64 = 5;

/// Returns the contents of the proxies' instance file. If `is_open` is false, the proxies probe the
/// instances but route no requests to them.
pub(super) fn instances(
    schedule: &TrialSchedule,
    present: &[usize],
    nodes: &[Node],
    is_open: bool,
) -> Vec<Value> {
    present
        .iter()
        .map(|number| {
            let instance = &schedule.instances[*number];
            json!({
                "name": instance.name,
                "service": if is_open { SERVICE } else { REHEARSAL },
                "address": address(nodes, *number, instance.node),
                "probe": format!("{}:{PROBE_PORT}", ipv4(nodes, instance.node)),
            })
        })
        .collect()
}

/// Returns the configuration of a node's proxy. An external balancer is started in `folder`.
pub(super) fn proxy(
    plan: &BalancingScenario,
    trial: &Trial,
    scale: TimeScale,
    node: NodeIndex,
    folder: &Path,
) -> Result<Value, ParameterError> {
    let policy = trial.strategy.policy;
    let parameters: Map<String, Value> = scale
        .parameters_on_testbed(policy, &trial.strategy.parameters)?
        .iter()
        .map(|(name, value)| (name.to_owned(), Value::String(value.to_string())))
        .collect();
    let qos = scale.qos_on_testbed(plan.qos);
    let mut service = json!({
        "name": SERVICE,
        "policy": policy.name,
        "parameters": parameters,
        "phase": trial_phase(plan, trial, node).map(|phase| scale.on_testbed(phase).to_string()),
        "qos": {
            "within": qos.within.to_string(),
            "atLeast": qos.at_least,
            "window": qos.window.to_string(),
        },
    });
    if let Some(command) = &trial.strategy.program {
        let free = trial.strategy.free.iter().cloned();
        service["policy"] = Value::Null;
        service["program"] = json!(command);
        service["folder"] = json!(folder);
        if !scale.is_one() {
            service["timeScale"] = json!(scale.plan_seconds());
        }
        service["node"] = json!(trial.topology.matrix.names()[node].as_str());
        service["parameters"] = json!(free.collect::<BTreeMap<_, _>>());
    }
    let mut config = proxy_config(node, scale.on_testbed(plan.timeout), &[service]);
    config["seed"] = json!(seed(trial, node));
    let interval = Span::from_nanos(scale.on_testbed(plan.probe_every).as_nanos() / PROBES);
    config["probes"] = json!({
        "listen": format!("0.0.0.0:{PROBE_PORT}"),
        "interval": interval.to_string(),
    });
    Ok(config)
}

/// Returns the random offset of a balancer's first periodic update, drawn as in simulation.
fn trial_phase(plan: &BalancingScenario, trial: &Trial, node: NodeIndex) -> Option<Span> {
    let setting = Setting {
        qos: plan.qos,
        parameters: trial.strategy.parameters.clone(),
        stream: trial.streams.stream("none", 0),
    };
    let (_, policy) = BalancingScenario::from_trial(trial)?;
    let interval = build(policy, setting).interval()?;
    Some(phases(plan, trial, node, Some(interval)).1)
}

/// Returns the command-line arguments of a service instance. Each request specifies its own service
/// time; the mean is used for those that do not.
pub(super) fn service(
    plan: &BalancingScenario,
    schedule: &TrialSchedule,
    number: usize,
    nodes: &[Node],
    scale: TimeScale,
) -> Vec<String> {
    let instance = &schedule.instances[number];
    let address = address(nodes, number, instance.node);
    let mean = scale.on_testbed(plan.service.time.mean()).to_string();
    let mut args = service_args(
        address,
        &instance.name,
        &mean,
        plan.service_of(number).cores,
    );
    args.push("--asked-work".to_owned());
    args
}
