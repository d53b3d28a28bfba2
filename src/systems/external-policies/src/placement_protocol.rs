//! Protocol messages for external placement policies. Performs no I/O.

mod recorded_query;

use std::collections::BTreeMap;

use longhaul_core::sanitize::excerpt;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Moment, Span};
use longhaul_policies::placement::problem::ServiceIndex;
use longhaul_policies::placement::{
    Evaluator, NO_DEADLINE, Placed, Placement, Placer, Problem, TimeUp,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::common_messages::{
    HelloReply, Millis, OrderedJsonObject, PolicyDecision, VERSION, answer, line, took,
};
use crate::{PolicyConnection, ReplyError};

pub use recorded_query::problem;

/// Value of the hello message's `kind` field for placement policies.
pub const KIND: &str = "placement";

/// The missed target that triggers a new placement of running services.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ReschedulingTrigger {
    /// Mean response time; `None` if no request was answered.
    pub mean_ms: Option<Millis>,
    pub target_ms: Millis,
    /// Fraction of requests that failed, if failures triggered the new placement.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed: Option<f64>,
}

/// Information that a placement query carries in addition to the [`Problem`].
#[derive(Debug, Clone, Default)]
pub struct QueryContext {
    pub at: Moment,
    pub why: Option<ReschedulingTrigger>,
    /// Number of calls by caller and callee, if known.
    pub calls: BTreeMap<(ServiceIndex, ServiceIndex), u64>,
}

/// Formats the hello message.
pub fn hello(parameters: &Value, seed: u64) -> String {
    #[derive(Serialize)]
    struct Handshake<'a> {
        hello: &'a str,
        kind: &'a str,
        parameters: &'a Value,
        seed: u64,
    }
    line(&Handshake {
        hello: VERSION,
        kind: KIND,
        parameters,
        seed,
    })
}

/// Parses the reply to the hello message.
pub fn ready(reply: &str) -> Result<(), ReplyError> {
    let ready = HelloReply::parse(reply)?;
    match ready.asks.as_deref() {
        None | Some(KIND) => Ok(()),
        Some(other) => Err(ReplyError::Wrong(format!(
            "`asks` is `{}`, but this experiment asks for placements; omit `asks`",
            excerpt(other)
        ))),
    }
}

#[derive(Serialize)]
struct ServiceMessage<'a> {
    on: Option<&'a str>,
    #[serde(flatten)]
    demand: BTreeMap<&'a str, u64>,
    fixed: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    allowed: Option<Vec<&'a str>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct CallMessage<'a> {
    from: &'a str,
    to: &'a str,
    n: Option<u64>,
    request_bytes: u64,
    response_bytes: u64,
}

/// Maps resource names to amounts. Bytes are converted to MiB, rounding with `divide`.
fn amounts<'a>(
    problem: &'a Problem,
    amounts: &[u64],
    divide: fn(u64, u64) -> u64,
) -> BTreeMap<&'a str, u64> {
    problem
        .resources()
        .iter()
        .zip(amounts)
        .map(|(resource, amount)| {
            // Resources that are measured in bytes have a unit of one GiB.
            let step = if resource.unit == 1 << 30 { 1 << 20 } else { 1 };
            (resource.name.as_str(), divide(*amount, step))
        })
        .collect()
}

/// Formats a query for a placement.
pub fn question(problem: &Problem, context: &QueryContext) -> String {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Question<'a, N: Serialize, S: Serialize> {
        at_ms: Millis,
        #[serde(skip_serializing_if = "Option::is_none")]
        why: Option<ReschedulingTrigger>,
        #[serde(skip_serializing_if = "Option::is_none")]
        max_moves: Option<usize>,
        nodes: N,
        one_way_ms: Vec<Vec<Millis>>,
        services: S,
        calls: Vec<CallMessage<'a>>,
    }
    let hosts = problem.hosts();
    let node = |node: NodeIndex| hosts[node].name.as_str();
    let nodes = (0..hosts.len()).map(|host| {
        (
            node(host),
            amounts(problem, problem.free(host), u64::div_euclid),
        )
    });
    let services = problem
        .services()
        .iter()
        .enumerate()
        .map(|(index, service)| {
            let is_fixed = problem.pinned(index).is_some();
            let allowed = service.allowed.as_ref().filter(|_| !is_fixed);
            let entry = ServiceMessage {
                on: service.current.or(problem.pinned(index)).map(node),
                demand: amounts(problem, problem.demand(index), u64::div_ceil),
                fixed: is_fixed,
                allowed: allowed.map(|nodes| nodes.iter().map(|index| node(*index)).collect()),
            };
            (service.name.as_str(), entry)
        });
    let calls = problem.edges().iter().map(|edge| CallMessage {
        from: service_name(problem, edge.from),
        to: service_name(problem, edge.to),
        n: context.calls.get(&(edge.from, edge.to)).copied(),
        request_bytes: edge.request,
        response_bytes: edge.response,
    });
    let delays = (0..hosts.len()).map(|from| {
        problem
            .delays_from(from)
            .iter()
            .map(|ms| Millis::from(*ms))
            .collect()
    });
    line(&Question {
        at_ms: context.at.into(),
        why: context.why,
        max_moves: problem.objective().max_moves,
        nodes: OrderedJsonObject(nodes),
        one_way_ms: delays.collect(),
        services: OrderedJsonObject(services),
        calls: calls.collect(),
    })
}

fn service_name(problem: &Problem, service: ServiceIndex) -> &str {
    problem.services()[service].name.as_str()
}

/// Parses a reply with a placement. Omitted services stay on their current nodes.
pub fn placed(reply: &str, problem: &Problem) -> Result<PolicyDecision<Placement>, ReplyError> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "camelCase")]
    struct Answer {
        placement: BTreeMap<String, String>,
        took_ms: Option<f64>,
    }
    let answer: Answer = answer(reply)?;
    let took = took(answer.took_ms)?;
    let services = problem.services();
    if let Some(name) = answer
        .placement
        .keys()
        .find(|name| services.iter().all(|service| service.name != **name))
    {
        return Err(ReplyError::Wrong(format!(
            "there is no service `{}`",
            excerpt(name)
        )));
    }
    let mut nodes = Vec::with_capacity(services.len());
    for (index, service) in services.iter().enumerate() {
        let Some(name) = answer.placement.get(&service.name) else {
            let Some(node) = service.current.or(problem.pinned(index)) else {
                let name = excerpt(&service.name);
                return Err(ReplyError::Wrong(format!(
                    "service `{name}` is not running yet, and the answer assigns it no node"
                )));
            };
            nodes.push(node);
            continue;
        };
        let Some(node) = problem
            .hosts()
            .iter()
            .position(|host| host.name.as_str() == name)
        else {
            return Err(ReplyError::Wrong(format!(
                "there is no node `{}`",
                excerpt(name)
            )));
        };
        if !problem.allows(index, node) {
            let service = excerpt(&service.name);
            let node = excerpt(name);
            return Err(ReplyError::Wrong(format!(
                "`{service}` may not run on `{node}`"
            )));
        }
        nodes.push(node);
    }
    Ok(PolicyDecision {
        decided: Placement::new(nodes),
        took,
    })
}

/// A [`Placer`] backed by an external program. If the program fails, no service moves and
/// [`check`](Self::check) returns the error.
pub struct ProgramPlacer<'a> {
    connection: &'a mut dyn PolicyConnection,
    pub context: QueryContext,
    /// Time from the most recent query until its placement takes effect.
    took: Span,
    error: Option<ReplyError>,
    /// True if placements that exceed node capacity by more than the current one are rejected.
    keeps_capacity: bool,
}

impl<'a> ProgramPlacer<'a> {
    /// Performs the handshake with a program.
    pub fn start(
        connection: &'a mut dyn PolicyConnection,
        parameters: &Value,
        seed: u64,
        keeps_capacity: bool,
    ) -> Result<Self, ReplyError> {
        ready(&connection.ask(&hello(parameters, seed))?)?;
        Ok(Self {
            connection,
            context: QueryContext::default(),
            took: Span::ZERO,
            error: None,
            keeps_capacity,
        })
    }

    /// Asks the program for a placement and returns it, or the program's error.
    pub fn decide(&mut self, problem: &Problem) -> Result<Placed, ReplyError> {
        let placed = self.place(problem, NO_DEADLINE);
        self.check()?;
        Ok(placed)
    }

    /// Returns the time from the most recent query until its placement takes effect, or the
    /// program's error.
    pub fn check(&mut self) -> Result<Span, ReplyError> {
        self.error.take().map_or(Ok(self.took), Err)
    }

    fn ask(&mut self, problem: &Problem) -> Result<Placement, ReplyError> {
        let reply = self.connection.ask(&question(problem, &self.context))?;
        let answer = placed(&reply, problem)?;
        if self.keeps_capacity {
            check_capacity(problem, &answer.decided)?;
        }
        self.took = answer.took;
        Ok(answer.decided)
    }
}

/// Checks that `placement` does not exceed node capacity by more than the current placement does.
pub(crate) fn check_capacity(problem: &Problem, placement: &Placement) -> Result<(), ReplyError> {
    let now = problem
        .current()
        .map_or(0.0, |placement| excess(problem, placement));
    if excess(problem, placement.clone()) <= now + 1e-9 {
        return Ok(());
    }
    let mut used = vec![vec![0; problem.resources().len()]; problem.hosts().len()];
    for (service, node) in placement.iter() {
        for (sum, demand) in used[node].iter_mut().zip(problem.demand(service)) {
            *sum += demand;
        }
    }
    for (node, used) in used.iter().enumerate() {
        for ((sum, free), resource) in used.iter().zip(problem.free(node)).zip(problem.resources())
        {
            if sum > free {
                return Err(ReplyError::Wrong(format!(
                    "node `{}` has {free} of {} available, but the services placed on it request {sum}",
                    excerpt(problem.hosts()[node].name.as_str()),
                    resource.name
                )));
            }
        }
    }
    Ok(())
}

/// Returns the amount by which `placement` exceeds the capacity of the nodes.
fn excess(problem: &Problem, placement: Placement) -> f64 {
    Evaluator::new(problem, placement).valuation().excess
}

impl Placer for ProgramPlacer<'_> {
    fn place(&mut self, problem: &Problem, _: TimeUp<'_>) -> Placed {
        let placement = self.ask(problem).unwrap_or_else(|error| {
            self.error = Some(error);
            longhaul_policies::placement::start(problem)
        });
        Placed {
            placement,
            proven: false,
            tried: 1,
            makeshift: 0,
        }
    }
}

#[cfg(test)]
mod tests;
