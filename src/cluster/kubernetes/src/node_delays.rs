//! The `NodeDelays` custom resource, which declares the impairments of a node's outgoing packets
//! and their lifetime.

use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::delay_lifetime::{end, resolved_spec};
use super::node_latencies::{Condition, KubernetesObject, Metadata};
use super::node_timeline::{NodeTimeline, intent_at};
use super::serde_units;
use super::spec_parsing::{MAX_PATHS, SpecError, parse_spec};
use longhaul_agent::intent::NodeIntent;
use longhaul_core::units::{Delay, Probability, Rate, Span};
use longhaul_rescheduler::cluster::{Node, Toleration};
use longhaul_shaping::{
    BackendChoice, CorrelatedProbability, Impairment, ImpairmentError, LossModel, PacketSelector,
    RowPath,
};

/// Kind of the objects that declare a node's delays.
pub const DELAYS_KIND: &str = "NodeDelays";
/// Plural resource name of the kind, as used in API paths.
pub const DELAYS_PLURAL: &str = "nodedelays";

/// The annotation with the label selector of the nodes that should all have an object.
pub(crate) const SELECTOR_ANNOTATION: &str = "longhaul.dev/selector";

/// Delays of the packets that a node sends.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "cluster", derive(kube::CustomResource))]
#[cfg_attr(
    feature = "cluster",
    kube(
        group = "longhaul.dev",
        version = "v1alpha1",
        kind = "NodeDelays",
        plural = "nodedelays",
        status = "NodeDelaysStatus",
        schema = "disabled",
        doc = "Delays of the packets that a node sends."
    )
)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct NodeDelaysSpec {
    /// Expiry time of the delays, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<String>,
    /// Whether the delays never expire.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub permanent: bool,
    /// Whether the delays are temporarily disabled.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub suspend: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub backend: BackendChoice,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<Path>,
    /// Packets that are not impaired even if a path matches them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub except: Vec<PacketSelector>,
    /// Alternative to `paths` and `except` in the format of the session protocol, for rules and for
    /// impairments that paths cannot express.
    #[serde(
        default,
        with = "crate::stored_intent",
        skip_serializing_if = "Option::is_none"
    )]
    pub row: Option<NodeIntent>,
    /// Alternative to `paths` and `row`: delays that change over time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<NodeTimeline>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Path {
    /// Name of the receiving node. A node has several entries if some of its services are impaired
    /// differently.
    pub to: String,
    /// The receiver's addresses and networks, each optionally restricted to a service.
    pub selectors: Vec<PacketSelector>,
    #[serde(with = "serde_units")]
    pub delay: Delay,
    #[serde(
        default,
        with = "serde_units::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub jitter: Option<Span>,
    #[serde(
        default,
        with = "serde_units::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub loss: Option<Probability>,
    #[serde(
        default,
        with = "serde_units::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub rate: Option<Rate>,
}

/// State of a node's delays.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeDelaysStatus {
    /// Generation of the object that the conditions refer to.
    #[serde(default)]
    pub observed_generation: i64,
    /// Backend in use. Serialized as `null` if unset, so that a merge patch removes the previous
    /// value.
    #[serde(default)]
    pub backend: Option<String>,
    #[serde(default)]
    pub paths: usize,
    /// The step of the timeline that is in force, counted from 1.
    #[serde(default)]
    pub step: Option<usize>,
    #[serde(default)]
    pub step_name: Option<String>,
    /// The time, RFC 3339, before which an agent that applies the delays renews this status.
    #[serde(default)]
    pub valid_until: Option<String>,
    /// The time, RFC 3339, at which the agent last changed the delays, apart from the steps of a
    /// timeline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_at: Option<String>,
    /// The spec in force as JSON text, while the object's own is invalid.
    #[serde(default)]
    pub last_valid: Option<String>,
    /// The status conditions `Accepted`, `Applied`, `Effective` and `Interrupted`.
    #[serde(default)]
    pub conditions: Vec<Condition>,
}

/// A `NodeDelays` object whose spec may be invalid, since users write these by hand.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnvalidatedNodeDelays {
    pub metadata: Metadata,
    pub spec: Result<NodeDelaysSpec, SpecError>,
    pub status: Option<NodeDelaysStatus>,
}

impl From<KubernetesObject<Value, Value>> for UnvalidatedNodeDelays {
    fn from(object: KubernetesObject<Value, Value>) -> Self {
        let status = object
            .status
            .and_then(|status| longhaul_core::json::from_value(status).ok());
        Self {
            metadata: object.metadata,
            spec: parse_spec(&object.spec),
            status,
        }
    }
}

impl UnvalidatedNodeDelays {
    /// Parses a `NodeDelays` object from JSON. Its expiry may be given as a `duration`.
    pub(crate) fn read(object: Value) -> serde_json::Result<Self> {
        let spec = resolved_spec(&object).and_then(|spec| parse_spec(&spec));
        let declared = Self::from(longhaul_core::json::from_value::<
            KubernetesObject<Value, Value>,
        >(object)?);
        Ok(Self { spec, ..declared })
    }

    /// Returns `true` if the object is neither expired nor suspended. An invalid one is active.
    pub(crate) fn is_active(&self, now: SystemTime) -> bool {
        let task = self.spec.as_ref().map(|spec| spec.task(now));
        !matches!(
            task,
            Ok(Ok(ValidatedSpec::Expired | ValidatedSpec::Suspended))
        )
    }
}

/// Returns `true` if an agent with these `tolerations` cannot run on a node, because of a custom
/// taint or because it runs Windows.
pub(crate) fn repels_agents(node: &Node, tolerations: &[Toleration]) -> bool {
    node.metadata.label("kubernetes.io/os") == Some("windows")
        || node.taints().iter().any(|taint| {
            taint.effect != "PreferNoSchedule"
                && !taint.key.starts_with("node.kubernetes.io/")
                && !tolerations.iter().any(|known| known.tolerates(taint))
        })
}

#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(clippy::large_enum_variant)] // A node has one task, which is usually the large one.
pub enum ValidatedSpec {
    /// Apply these outgoing impairments with the given backend, until the expiry time if there is
    /// one.
    Delay(NodeIntent, BackendChoice, Option<SystemTime>),
    /// Nothing is delayed: the delays have expired.
    Expired,
    Suspended,
}

impl NodeDelaysSpec {
    /// Prefers the readable form of a spec, which cannot hold rules.
    pub fn from_intent(intent: NodeIntent, receiver: impl Fn(&RowPath) -> Option<String>) -> Self {
        let spec = Self::from_row(intent.base(), receiver);
        if spec.row.is_none() && intent.rules().version() == 0 {
            return spec;
        }
        Self {
            row: Some(intent),
            ..Self::default()
        }
    }

    /// Builds the spec for a node's outgoing impairments, `row`. `receiver` names the node that
    /// each path leads to.
    ///
    /// Falls back to the spec's raw `row` field if a receiver is unknown or an impairment is more
    /// than a plain delay.
    pub fn from_row(
        row: &longhaul_shaping::Row,
        receiver: impl Fn(&RowPath) -> Option<String>,
    ) -> Self {
        let mut spec = Self::default();
        let paths = row
            .paths
            .iter()
            .map(|path| {
                let impairment = path.impairment.clone();
                let is_plain = !impairment.has_memory()
                    && !impairment.whole_segments
                    && impairment.seed.is_none()
                    && impairment.uplink.is_none();
                Some(Path {
                    to: receiver(path).filter(|_| is_plain)?,
                    selectors: path.selectors.clone(),
                    delay: path.impairment.delay,
                    jitter: None,
                    loss: None,
                    rate: None,
                })
            })
            .collect();
        match paths {
            Some(paths) if row.downlink.is_none() && row.seed.is_none() => {
                spec.paths = paths;
                spec.except.clone_from(&row.exclusions);
            }
            _ => spec.row = Some(row.clone().into()),
        }
        spec
    }

    /// Validates the spec and returns what the node must do at time `now`.
    pub fn task(&self, now: SystemTime) -> Result<ValidatedSpec, SpecError> {
        let until = end(self.expires.as_deref(), self.permanent)?;
        let intent = match self.replay()? {
            Some(replay) => intent_at(&replay, now),
            None => self.to_intent()?,
        };
        Ok(match until {
            Some(until) if until <= now => ValidatedSpec::Expired,
            _ if self.suspend => ValidatedSpec::Suspended,
            until => ValidatedSpec::Delay(intent, self.backend, until),
        })
    }

    fn to_intent(&self) -> Result<NodeIntent, SpecError> {
        if let Some(intent) = &self.row {
            if !self.paths.is_empty() || !self.except.is_empty() {
                return Err(SpecError::Forms);
            }
            return Ok(intent.clone());
        }
        if self.paths.len() > MAX_PATHS {
            return Err(SpecError::TooMany(self.paths.len()));
        }
        let paths = (1..)
            .zip(&self.paths)
            .map(|(number, path)| path.to_row_path(number))
            .collect::<Result<_, _>>()?;
        Ok(NodeIntent::from(longhaul_shaping::Row {
            paths,
            exclusions: self.except.clone(),
            ..longhaul_shaping::Row::default()
        }))
    }
}

impl Path {
    /// Validates the path. `number` identifies it, so that each path gets its own random number
    /// stream and rate limiter.
    pub(crate) fn to_row_path(&self, number: u16) -> Result<RowPath, SpecError> {
        let impairment = path_impairment(self.delay, self.jitter, self.loss, self.rate, number)
            .map_err(|cause| SpecError::Path {
                to: self.to.clone(),
                cause,
            })?;
        Ok(RowPath {
            selectors: self.selectors.clone(),
            impairment,
        })
    }
}

/// Builds and validates an impairment from the fields of path `number`.
pub(crate) fn path_impairment(
    delay: Delay,
    jitter: Option<Span>,
    loss: Option<Probability>,
    rate: Option<Rate>,
    number: u16,
) -> Result<Impairment, ImpairmentError> {
    let mut impairment = Impairment::delay(delay);
    impairment.jitter.span = jitter.unwrap_or(Span::ZERO);
    if let Some(loss) = loss {
        impairment.loss = LossModel::Random(CorrelatedProbability::new(loss));
    }
    impairment.rate = rate;
    if impairment.has_memory() {
        impairment.stream = number;
    }
    impairment.checked()
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_shaping::{AccessLink, Downlink, QueueConfig, Row};
    use serde_json::json;

    fn now() -> SystemTime {
        humantime::parse_rfc3339("2026-12-22T12:00:00Z").unwrap()
    }

    fn spec(value: Value) -> NodeDelaysSpec {
        longhaul_core::json::from_value(value).unwrap()
    }

    fn path(to: &str, jitter: &str) -> Value {
        json!({"to": to, "selectors": ["10.0.0.2"], "delay": "8ms", "jitter": jitter})
    }

    fn paths(paths: &[Value]) -> Value {
        json!({"permanent": true, "paths": paths})
    }

    #[test]
    fn delays_last_until_they_expire() {
        let path = json!({"to": "b", "selectors": ["10.0.0.2"], "delay": "8ms"});
        for (end, expected) in [
            ("2026-12-22T12:00:01Z", true),
            ("2026-12-22T13:00:01+01:00", true),
            ("2026-12-22T12:00:00Z", false),
            ("2026-12-22T12:59:59+01:00", false),
            ("2026-12-22T06:29:59.5-05:30", false),
        ] {
            let task = spec(json!({"expires": end, "paths": [path]})).task(now());
            match task.unwrap() {
                ValidatedSpec::Delay(intent, BackendChoice::Auto, Some(_)) if expected => {
                    let delay = Impairment::delay(Delay::from_millis(8));
                    assert_eq!(intent.row().pings_to([10, 0, 0, 2].into()), delay);
                }
                task => assert!(
                    !expected && task == ValidatedSpec::Expired,
                    "{end}: {task:?}"
                ),
            }
        }
        let suspended = spec(json!({"permanent": true, "suspend": true, "paths": [path]}));
        assert_eq!(suspended.task(now()).unwrap(), ValidatedSpec::Suspended);
    }

    #[test]
    fn rejects_contradictory_specs() {
        let many: Vec<Value> = (0..6_000).map(|_| path("c", "1ms")).collect();
        let mut both_forms = paths(&[path("b", "1ms")]);
        both_forms["row"] = json!({"paths": []});
        let both_ends = json!({"permanent": true, "expires": "2026-12-22T13:00:00Z"});
        for (value, expected) in [
            (json!({}), "set either `expires` or `permanent: true`"),
            (both_ends, "set either `expires` or `permanent: true`"),
            (
                json!({"expires": "soon"}),
                "spec.expires: `soon` is not a timestamp",
            ),
            (
                paths(&[path("b", "9ms")]),
                "path to `b`: a jitter of 9ms is more than the delay of 8ms",
            ),
            (
                paths(&many),
                "the spec has 6000 paths, but the limit is 5000",
            ),
            (
                both_forms,
                "`row` cannot be combined with `paths` or `except`; set either `paths` or `row`",
            ),
        ] {
            let message = spec(value).task(now()).unwrap_err().to_string();
            assert!(message.starts_with(expected), "{message}");
        }
    }

    fn host_path(last: u8, impairment: Impairment) -> RowPath {
        let host = ipnet::IpNet::from(std::net::IpAddr::from([10, 0, 0, last]));
        RowPath::to(&[host], impairment)
    }

    #[test]
    fn node_impairments_round_trip_through_spec() {
        let plain = Impairment::delay(Delay::from_millis(8));
        let lossy = plain
            .clone()
            .with_loss(LossModel::Random(CorrelatedProbability::new(
                "1%".parse().unwrap(),
            )))
            .with_stream(7);
        let link = AccessLink {
            rate: "1mbit".parse().unwrap(),
            queue: QueueConfig::packets(9),
        };
        let shared = plain.clone().with_uplink(Some(link));
        let downlink = Downlink {
            link,
            senders: vec!["10.0.0.2/32".parse().unwrap()],
        };
        for (impairment, name, downlink, has_paths) in [
            (plain.clone(), Some("n"), None, true),
            (lossy, Some("n"), None, false),
            (plain.clone(), None, None, false),
            (shared, Some("n"), None, false),
            (plain.clone(), Some("n"), Some(downlink), false),
        ] {
            let row = Row {
                paths: vec![host_path(2, plain.clone()), host_path(3, impairment)],
                exclusions: vec!["10.0.0.2 tcp:22".parse().unwrap()],
                downlink,
                ..Row::default()
            };
            let mut built = NodeDelaysSpec::from_row(&row, |_| name.map(str::to_owned));
            built.permanent = true;
            assert_eq!(!built.paths.is_empty(), has_paths);
            let read = spec(serde_json::to_value(&built).unwrap());
            assert_eq!(
                read.task(now()).unwrap(),
                ValidatedSpec::Delay(row.into(), BackendChoice::Auto, None)
            );
        }
    }
}
