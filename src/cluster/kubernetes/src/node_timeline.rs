//! The timeline of a `NodeDelays` object, from which an agent computes the current step. Performs
//! no I/O.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use crate::delay_lifetime::instant;
use crate::node_delays::{NodeDelaysSpec, Path, UnvalidatedNodeDelays};
use crate::serde_units;
use crate::spec_parsing::SpecError;
use longhaul_agent::intent::NodeIntent;
use longhaul_agent::protocol::{ReplayRequest, ReplayResumption, ReplayStep};
use longhaul_core::units::Span;
use longhaul_network::intended::NodeRules;
use longhaul_shaping::timeline::{RepeatCount, ReplaySchedule};
use longhaul_shaping::{BackendChoice, PacketSelector, Row, RowChange, RowPath};

/// The difference between two starts that counts as none. Times of creation are whole seconds.
const MAX_SKEW: Duration = Duration::from_secs(1);

/// Delays of a node that change over time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct NodeTimeline {
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) name: String,
    /// The start of the first pass, RFC 3339. It defaults to the creation of the object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) start: Option<String>,
    /// The duration of one pass.
    #[serde(
        default,
        with = "serde_units::optional",
        skip_serializing_if = "Option::is_none"
    )]
    length: Option<Span>,
    #[serde(default, with = "serde_units")]
    repeat: RepeatCount,
    /// The time from the start at which the timeline stops at its step.
    #[serde(
        default,
        with = "serde_units::optional",
        skip_serializing_if = "Option::is_none"
    )]
    until: Option<Span>,
    steps: Vec<Step>,
    /// The rules of `set` and `partition`, which apply on top of every step.
    #[serde(
        default,
        deserialize_with = "crate::stored_intent::rules",
        skip_serializing_if = "NodeRules::is_unset"
    )]
    rules: Box<NodeRules>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Step {
    /// The time from the start of a pass.
    #[serde(with = "serde_units")]
    at: Span,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    name: String,
    /// The paths that differ from the previous step.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    paths: Vec<Path>,
    /// Alternative to `paths`, in the format of the session protocol.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    change: Option<RowChange>,
}

/// Numbers the paths by their selectors, so that each keeps its random stream through the steps.
type PathNumbers = BTreeMap<Vec<PacketSelector>, u16>;

impl Step {
    /// Returns the step's change. Only the first step has `exclusions`, and starts from nothing.
    fn to_change(
        &self,
        exclusions: Option<&[PacketSelector]>,
        numbers: &mut PathNumbers,
    ) -> Result<RowChange, SpecError> {
        if let Some(change) = &self.change {
            if !self.paths.is_empty() {
                return Err(invalid("steps", "a step has `paths` or `change`, not both"));
            }
            return Ok(change.clone());
        }

        let mut row = Row::default();
        for path in &self.paths {
            let next = u16::try_from(numbers.len() + 1).unwrap_or(u16::MAX);
            let number = numbers.entry(path.selectors.clone()).or_insert(next);
            row.paths.push(path.to_row_path(*number)?);
        }
        Ok(match exclusions {
            Some(exclusions) => RowChange::Whole(Row {
                exclusions: exclusions.to_vec(),
                ..row
            }),
            None => RowChange::Paths(row),
        })
    }
}

fn invalid(field: &str, cause: &str) -> SpecError {
    SpecError::Field {
        field: format!("spec.timeline.{field}"),
        cause: cause.to_owned(),
        example: String::new(),
    }
}

pub(crate) fn unix_nanos(time: SystemTime) -> u64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_nanos()).unwrap_or(u64::MAX)
}

impl NodeDelaysSpec {
    /// Builds the spec for a node's timeline. `receiver` names the node that each path leads to.
    pub(crate) fn from_timeline(
        request: &ReplayRequest,
        start: Option<SystemTime>,
        receiver: impl Fn(&RowPath) -> Option<String>,
    ) -> Self {
        let mut except = Vec::new();
        let mut steps = Vec::new();
        for ReplayStep { at, name, change } in request.steps.iter() {
            let is_first = steps.is_empty();
            let plain = Self::from_row(change.row(), &receiver);
            let mut step = Step {
                at,
                name,
                paths: plain.paths,
                change: None,
            };
            let exclusions = is_first.then_some(&plain.except[..]);
            if step.to_change(exclusions, &mut PathNumbers::new()).as_ref() != Ok(&change) {
                step.paths.clear();
                step.change = Some(change);
            } else if is_first {
                except = plain.except;
            }
            steps.push(step);
        }

        Self {
            backend: request.backend,
            except,
            timeline: Some(NodeTimeline {
                name: request.name.clone(),
                start: start.map(|start| humantime::format_rfc3339_millis(start).to_string()),
                length: request.pace.length,
                repeat: request.pace.repeat,
                until: request.pace.until,
                steps,
                rules: request.intent.node_rules().clone().into(),
            }),
            ..Self::default()
        }
    }

    /// Validates the timeline, if there is one, and returns it in the form that an agent resumes.
    pub(crate) fn replay(&self) -> Result<Option<ReplayResumption>, SpecError> {
        let Some(timeline) = &self.timeline else {
            return Ok(None);
        };
        if self.row.is_some() || !self.paths.is_empty() {
            return Err(invalid(
                "steps",
                "the steps hold the delays; remove `paths` and `row` from the spec",
            ));
        }

        let start = timeline
            .start
            .as_deref()
            .and_then(instant)
            .ok_or_else(|| invalid("start", "expected a time such as 2026-12-24T18:00:00Z"))?;
        Ok(Some(ReplayResumption {
            order: timeline.request(&self.except, self.backend)?,
            start_realtime_ns: unix_nanos(start),
            before: None,
            gaps: Vec::new(),
        }))
    }
}

impl NodeTimeline {
    fn check_times(&self) -> Result<(), SpecError> {
        let Some((first, last)) = self.steps.first().zip(self.steps.last()) else {
            return Err(invalid("steps", "at least one step is needed"));
        };
        if !self.steps.is_sorted_by(|a, b| a.at < b.at) {
            return Err(invalid(
                "steps",
                "each step must be later than the one before",
            ));
        }

        if self.repeat != RepeatCount::Times(1) {
            if first.at != Span::ZERO {
                return Err(invalid(
                    "steps",
                    "a timeline that repeats must have a step at 0s",
                ));
            }
            if self.length.is_none_or(|length| length <= last.at) {
                return Err(invalid(
                    "length",
                    "a timeline that repeats needs a length beyond its last step",
                ));
            }
        }
        Ok(())
    }

    fn request(
        &self,
        except: &[PacketSelector],
        backend: BackendChoice,
    ) -> Result<ReplayRequest, SpecError> {
        self.check_times()?;

        let mut numbers = PathNumbers::new();
        let steps = self.steps.iter().enumerate().map(|(index, step)| {
            let mut change = step.to_change((index == 0).then_some(except), &mut numbers)?;
            if index == 0 {
                if step.change.is_some() && !except.is_empty() {
                    return Err(invalid("steps", "`except` needs a first step with `paths`"));
                }
                change = RowChange::Whole(change.on(&Row::default()));
            }
            Ok(ReplayStep {
                at: step.at,
                name: step.name.clone(),
                change,
            })
        });
        Ok(ReplayRequest {
            name: self.name.clone(),
            steps: steps.collect::<Result<_, _>>()?,
            intent: NodeIntent::new(Row::default(), NodeRules::clone(&self.rules)).into(),
            pace: ReplaySchedule {
                length: self.length,
                repeat: self.repeat,
                until: self.until,
            },
            backend,
        })
    }
}

/// Returns the intent that a replay has at `now`.
pub(crate) fn intent_at(replay: &ReplayResumption, now: SystemTime) -> NodeIntent {
    let order = &replay.order;
    let step = order.row(order.latest(replay.start_realtime_ns, unix_nanos(now)));
    order.intent.at_step(step)
}

/// Returns the time from `now` until the next step of a replay, if there is one.
pub(crate) fn time_to_next_step(replay: &ReplayResumption, now: SystemTime) -> Option<Duration> {
    let order = &replay.order;
    let now_ns = unix_nanos(now);
    let latest = order.latest(replay.start_realtime_ns, now_ns);
    let next = order
        .pace
        .switches_from(order.steps.instants(), latest + 1)
        .next()?;
    let due_ns = replay.start_realtime_ns.saturating_add(next.at.as_nanos());
    Some(Duration::from_nanos(due_ns.saturating_sub(now_ns)))
}

/// Returns the time at which the step began that a replay has at `now`.
pub(crate) fn last_step_at(replay: &ReplayResumption, now: SystemTime) -> Option<SystemTime> {
    let order = &replay.order;
    let latest = order.latest(replay.start_realtime_ns, unix_nanos(now));
    if latest == 0 {
        return None;
    }

    let mut switches = order.pace.switches_from(order.steps.instants(), latest);
    let start = UNIX_EPOCH + Duration::from_nanos(replay.start_realtime_ns);
    Some(start + switches.next()?.at.as_duration())
}

/// Returns the nodes whose running timeline is out of step with that of most nodes, each with the
/// distance.
pub(crate) fn out_of_step(
    objects: &[UnvalidatedNodeDelays],
    now: SystemTime,
) -> Vec<(&str, Duration)> {
    let mut timelines: BTreeMap<_, Vec<(&str, ReplayResumption)>> = BTreeMap::new();
    for object in objects.iter().filter(|object| object.is_active(now)) {
        if let Ok(Ok(Some(replay))) = object.spec.as_ref().map(NodeDelaysSpec::replay) {
            let key = (replay.order.name.clone(), replay.order.steps.instants());
            let nodes = timelines.entry(key).or_default();
            nodes.push((&object.metadata.name, replay));
        }
    }

    let mut apart = Vec::new();
    for mut nodes in timelines.into_values() {
        nodes.sort_by_key(|(_, replay)| replay.start_realtime_ns);
        let (_, usual) = &nodes[(nodes.len() - 1) / 2];
        for (name, replay) in &nodes {
            let is_running = [usual, replay].map(|own| time_to_next_step(own, now).is_some());
            let distance = phase_distance(usual, replay);
            if is_running.contains(&true) && distance > MAX_SKEW {
                apart.push((*name, distance));
            }
        }
    }
    apart
}

/// Returns the time by which the steps of two replays of one timeline are apart.
fn phase_distance(a: &ReplayResumption, b: &ReplayResumption) -> Duration {
    let offset = a.start_realtime_ns.abs_diff(b.start_realtime_ns);
    let pace = a.order.pace;
    Duration::from_nanos(match pace.length.map(Span::as_nanos) {
        // Whole passes do not matter unless the timeline ends.
        Some(length @ 1..) if pace.repeat == RepeatCount::Forever && pace.until.is_none() => {
            (offset % length).min(length - offset % length)
        }
        _ => offset,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;
    use crate::ValidatedSpec;
    use crate::spec_parsing::parse_spec;
    use longhaul_core::units::{Delay, Probability};
    use longhaul_shaping::Impairment;

    const CREATED: &str = "2026-12-24T18:00:00Z";

    fn timeline() -> Value {
        let path = |delay| json!([{"to": "b", "selectors": ["10.0.0.2"], "delay": delay}]);
        json!({"length": "30s", "repeat": 2, "steps": [
            {"at": "0s", "paths": path("10ms")},
            {"at": "10s", "paths": path("40ms")},
            {"at": "20s"},
        ]})
    }

    fn read(timeline: &Value) -> NodeDelaysSpec {
        let object = json!({
            "metadata": {"name": "a", "creationTimestamp": CREATED},
            "spec": {"permanent": true, "timeline": timeline},
        });
        UnvalidatedNodeDelays::read(object).unwrap().spec.unwrap()
    }

    #[test]
    fn node_that_started_at_another_time_is_out_of_step() {
        let start = instant(CREATED).unwrap();
        let apart = |repeat: Value, later: u64, elapsed: u64| {
            let objects = [("a", 0), ("b", later), ("c", 0)].map(|(name, offset)| {
                let created = humantime::format_rfc3339(start + Duration::from_secs(offset));
                let mut timeline = timeline();
                timeline["repeat"] = repeat.clone();
                let object = json!({
                    "metadata": {"name": name, "creationTimestamp": created.to_string()},
                    "spec": {"permanent": true, "timeline": timeline},
                });
                UnvalidatedNodeDelays::read(object).unwrap()
            });
            let found = out_of_step(&objects, start + Duration::from_secs(elapsed));
            let lines = found.iter().map(|(name, by)| format!("{name} {by:?}"));
            lines.collect::<String>()
        };

        assert_eq!(apart(json!("forever"), 38, 900), "b 8s");
        assert_eq!(apart(json!("forever"), 1, 900), "");
        assert_eq!(apart(json!("forever"), 60, 900), "");
        assert_eq!(apart(json!(2), 30, 55), "b 30s");
        assert_eq!(apart(json!(2), 8, 900), "");
    }

    #[test]
    fn step_follows_from_the_clock() {
        let spec = read(&timeline());
        let start = instant(CREATED).unwrap() - Duration::from_secs(1);
        for (second, delay_ms, next) in [
            (0, 0, Some(1)),
            (1, 10, Some(10)),
            (11, 40, Some(10)),
            (30, 40, Some(1)),
            (31, 10, Some(10)),
            (1_000, 40, None),
        ] {
            let now = start + Duration::from_secs(second);
            let Ok(ValidatedSpec::Delay(intent, ..)) = spec.task(now) else {
                panic!("no delays after {second} s");
            };
            let delay = intent.row().pings_to([10, 0, 0, 2].into()).delay;
            assert_eq!(delay, Delay::from_millis(delay_ms), "{second} s");

            let wait = time_to_next_step(&spec.replay().unwrap().unwrap(), now);
            assert_eq!(wait, next.map(Duration::from_secs), "{second} s");
        }
    }

    #[test]
    fn invalid_times_name_their_field() {
        for (field, value) in [
            ("start", json!("noon")),
            ("length", json!("20s")),
            ("steps", json!([])),
            ("steps", json!([{"at": "1s"}])),
            ("steps", json!([{"at": "0s"}, {"at": "0s"}])),
        ] {
            let mut timeline = timeline();
            timeline[field] = value;
            let error = read(&timeline).task(UNIX_EPOCH).unwrap_err().to_string();
            assert!(
                error.starts_with(&format!("spec.timeline.{field}: ")),
                "{error}"
            );
        }
    }

    fn row(paths: [(u64, bool); 2]) -> Row {
        let paths = (2..).zip(paths).map(|(host, (micros, is_lossy))| {
            let mut impairment = Impairment::delay(Delay::from_micros(micros));
            if is_lossy {
                impairment = impairment.with_loss(Probability::ONE.into());
            }
            RowPath::to(
                &[std::net::IpAddr::from([10, 0, 0, host]).into()],
                impairment,
            )
        });
        Row {
            paths: paths.filter(|path| !path.impairment.is_nothing()).collect(),
            exclusions: vec!["10.0.0.2 tcp:22".parse().unwrap()],
            ..Row::default()
        }
    }

    proptest! {
        #[test]
        fn object_stores_a_timeline_exactly(
            steps in prop::collection::vec((1..4_000_000_000_000_u64, any::<[(u8, bool); 2]>()), 1..6),
        ) {
            let mut at = 0;
            let mut previous: Option<Row> = None;
            let steps = steps.into_iter().map(|(length, paths)| {
                let row = row(paths.map(|(delay, is_lossy)| (u64::from(delay / 64) * 1_234, is_lossy)));
                let change = match previous.replace(row.clone()) {
                    Some(before) => RowChange::between(&before, &row),
                    None => RowChange::Whole(row),
                };
                at += length;
                ReplayStep { at: Span::from_nanos(at - length), name: "step".to_owned(), change }
            });
            let order = ReplayRequest {
                intent: Box::default(),
                name: "day.csv".to_owned(),
                steps: steps.collect(),
                pace: ReplaySchedule { length: Some(Span::from_nanos(at)), repeat: RepeatCount::Forever, until: None },
                backend: BackendChoice::Userspace,
            };

            let spec = NodeDelaysSpec::from_timeline(&order, instant(CREATED), |_| Some("b".to_owned()));
            let stored: NodeDelaysSpec = parse_spec(&json!(spec)).unwrap();
            prop_assert_eq!(stored.replay().unwrap().unwrap().order, order);
        }
    }
}
