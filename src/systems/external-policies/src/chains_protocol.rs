//! Protocol messages for external schedulers of service chains. Performs no I/O.

use longhaul_core::sanitize::excerpt;
use longhaul_core::units::{Moment, Span};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::ReplyError;
use crate::common_messages::{
    HelloReply, Millis, OrderedJsonObject, PolicyDecision, VERSION, answer, line, plain, took,
};

pub use crate::balancing_protocol::picked;

/// Value of the `kind` field in a chain scheduler's hello message.
pub const KIND: &str = "chains";

/// Maximum interval between load refreshes, in milliseconds.
const MAX_REFRESH_MS: f64 = 3_600_000.0;

/// The kind of query that a program subscribes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QueryKind {
    /// The program acts as the sidecars and gets one query per hop. Loads are refreshed at interval
    /// `every`, or are always current if it is zero.
    Picks { every: Span },
    /// The program acts as a central scheduler and gets one query per request for the whole chain.
    Paths,
}

/// The static configuration of a trial.
#[derive(Debug, Clone)]
pub struct TrialConfig<'a> {
    pub regions: Vec<&'a str>,
    /// Services in the order in which requests visit them.
    pub services: &'a [String],
    /// The instances of one service. Every service has the same set of instances.
    pub instances: Vec<(&'a str, InstanceProperties<'a>)>,
    /// Processing time of a request at one service.
    pub work: Span,
}

/// The properties of a service instance. Corresponding instances of all services share them.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct InstanceProperties<'a> {
    pub region: &'a str,
    /// Number of requests that the instance can process concurrently.
    pub places: usize,
    /// Carbon intensity of the instance's region, in grams per kilowatt-hour.
    #[serde(serialize_with = "plain")]
    pub carbon: f64,
}

/// Formats the hello message.
pub fn hello(parameters: &Value, seed: u64, config: &TrialConfig) -> String {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Handshake<'a, I: Serialize> {
        hello: &'a str,
        kind: &'a str,
        parameters: &'a Value,
        seed: u64,
        regions: &'a [&'a str],
        services: &'a [String],
        work_ms: Millis,
        instances: I,
    }
    line(&Handshake {
        hello: VERSION,
        kind: KIND,
        parameters,
        seed,
        regions: &config.regions,
        services: config.services,
        work_ms: config.work.into(),
        instances: OrderedJsonObject(config.instances.iter().copied()),
    })
}

/// Parses the reply to the hello message.
pub fn ready(reply: &str) -> Result<QueryKind, ReplyError> {
    let ready = HelloReply::parse(reply)?;
    match (ready.asks.as_deref(), ready.every_ms) {
        (Some("picks"), every) => {
            let ms = every.unwrap_or(0.0);
            if ms.abs() > 0.0 && !(1.0..=MAX_REFRESH_MS).contains(&ms) {
                return Err(ReplyError::Wrong(format!(
                    "`everyMs` is {ms}; it must be 0, or from 1 to 3600000"
                )));
            }
            let every = Span::from_millis_f64(ms).unwrap_or_default();
            Ok(QueryKind::Picks { every })
        }
        (Some("paths"), None) => Ok(QueryKind::Paths),
        (Some("paths"), Some(_)) => Err(ReplyError::Wrong(
            "`everyMs` applies only to `\"asks\":\"picks\"`; with \"paths\", the program always gets the current loads"
                .to_owned(),
        )),
        (Some(other), _) => Err(ReplyError::Wrong(format!(
            "`asks` is `{}`; expected \"picks\" or \"paths\"",
            excerpt(other)
        ))),
        (None, _) => Err(ReplyError::Wrong(
            "`asks` is missing; set it to \"picks\" or \"paths\"".to_owned(),
        )),
    }
}

/// Formats a notification of the one-way delays between regions.
pub fn delays(at: Moment, rows: &[Vec<Span>]) -> String {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Line {
        at_ms: Millis,
        one_way_ms: Vec<Vec<Millis>>,
    }
    line(&Line {
        at_ms: at.into(),
        one_way_ms: rows
            .iter()
            .map(|row| row.iter().copied().map(Millis::from).collect())
            .collect(),
    })
}

/// Formats a query that asks which instance should serve a request's next hop.
pub fn pick<'a>(
    at: Moment,
    request: u64,
    service: &str,
    from: &str,
    load: impl Iterator<Item = (&'a str, u32)> + Clone,
) -> String {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Question<'a, L: Serialize> {
        at_ms: Millis,
        pick: u64,
        service: &'a str,
        from: &'a str,
        load: L,
    }
    line(&Question {
        at_ms: at.into(),
        pick: request,
        service,
        from,
        load: OrderedJsonObject(load),
    })
}

/// Formats a query for the whole path of a request, with the loads of each service.
pub fn path<'a, L>(
    at: Moment,
    request: u64,
    from: &str,
    load: impl Iterator<Item = (&'a str, L)> + Clone,
) -> String
where
    L: Iterator<Item = (&'a str, u32)> + Clone,
{
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Question<'a, L: Serialize> {
        at_ms: Millis,
        path: u64,
        from: &'a str,
        load: L,
    }
    line(&Question {
        at_ms: at.into(),
        path: request,
        from,
        load: OrderedJsonObject(load.map(|(service, load)| (service, OrderedJsonObject(load)))),
    })
}

/// Parses a reply with one instance per service, and returns their indices in `instances`.
pub fn chosen<'a>(
    reply: &str,
    services: usize,
    instances: impl Iterator<Item = &'a str>,
) -> Result<PolicyDecision<Vec<usize>>, ReplyError> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields, rename_all = "camelCase")]
    struct Answer {
        instances: Vec<String>,
        took_ms: Option<f64>,
    }
    let answer: Answer = answer(reply)?;
    let took = took(answer.took_ms)?;
    let given = answer.instances.len();
    if given != services {
        return Err(ReplyError::Wrong(format!(
            "`instances` has {given} names; expected one for each of the {services} services"
        )));
    }
    let instances: Vec<&str> = instances.collect();
    let decided = answer
        .instances
        .iter()
        .map(|name| {
            instances
                .iter()
                .position(|instance| instance == name)
                .ok_or_else(|| {
                    ReplyError::Wrong(format!("there is no instance `{}`", excerpt(name)))
                })
        })
        .collect::<Result<_, _>>()?;
    Ok(PolicyDecision { decided, took })
}

/// Validates a program's reply to a recorded query, using the configuration in the hello message.
pub(crate) fn check(hello: &Value, question: &Value, reply: &str) -> Result<(), ReplyError> {
    let names = hello["instances"]
        .as_object()
        .into_iter()
        .flat_map(|instances| instances.keys().map(String::as_str));
    if question.get("path").is_some() {
        let services = hello["services"].as_array().map_or(0, Vec::len);
        return chosen(reply, services, names).map(drop);
    }
    picked(reply, names).map(drop)
}

/// Formats a notification that a request completed.
pub fn end(at: Moment, request: u64, latency: Span) -> String {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Line {
        at_ms: Millis,
        end: u64,
        latency_ms: Millis,
    }
    line(&Line {
        at_ms: at.into(),
        end: request,
        latency_ms: latency.into(),
    })
}

#[cfg(test)]
mod tests;
