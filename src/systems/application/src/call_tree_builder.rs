//! Expands the request definitions in a service graph file into call trees, resolving repetitions
//! and parts (named, reusable steps).

use std::collections::BTreeMap;
use std::fmt;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserializer, Error, MapAccess, Visitor};
use serde::{Deserialize, de};

use longhaul_core::sanitize::excerpt;
use longhaul_core::units::Span;
use longhaul_core::yaml::{FromStrValue, Located, MAX_VALUES, OrderedMap, YamlLocation};

use super::application::CallTime;
use super::request_kind::{MAX_CALLS, RequestKind, ServiceCall, check_name};
use super::round_trips::RoundTrips;

/// Maximum number of calls in a file after reusable steps (`parts`) are expanded. It equals the
/// number of calls that a file could list explicitly.
const MAX_TOTAL_CALLS: usize = MAX_VALUES;

/// Maximum size of a request or response, in bytes.
const MAX_MESSAGE_BYTES: u32 = 1 << 24;

/// Maximum depth to which reusable steps (`parts`) may refer to each other.
const MAX_NESTING: usize = 8;

/// A request step as written in a file: either the name of a reusable step or a map of fields.
#[derive(Debug)]
pub(super) enum StepDocument {
    Part(String),
    Fields(Box<StepFields>),
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(StepDocument: String, StepFields);

/// The fields of a request step: a single call, parallel calls, or a reference to a reusable step.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub(super) struct StepFields {
    /// Called service.
    to: Option<String>,
    /// Size of the request in bytes.
    request_bytes: u32,
    /// Size of the response in bytes.
    response_bytes: u32,
    /// Mean time of the call beyond its own calls, such as 2ms. It occupies no core.
    time: Option<FromStrValue<Span>>,
    /// Coefficient of variation of `time`, which is log-normal; from 0 to 10. Default: 0.
    cv: Option<f64>,
    /// Relative frequency of a kind of request; only on its first call. Default: 1.
    weight: Option<u32>,
    /// Name of an earlier request, as part of which this one is reported; only on its first call.
    variant_of: Option<String>,
    /// Mean number of round trips between the caller and the service, from 0 to 1000. Default: 1.
    round_trips: Option<f64>,
    /// Position, from 1, of an earlier call in the same `together`, whose answer starts this one.
    after: Option<usize>,
    /// Steps that the called service takes in order before it answers.
    then: Vec<Located<StepDocument>>,
    /// Steps that run in parallel.
    together: Vec<Located<StepDocument>>,
    /// Name of an entry of `parts` to use as this step.
    part: Option<String>,
    /// Number of times the step is repeated. Repetitions are sequential, except inside a `together`
    /// step, where they are parallel.
    times: Option<u32>,
}

impl<'de> Deserialize<'de> for StepDocument {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(StepVisitor)
    }
}

struct StepVisitor;

impl<'de> Visitor<'de> for StepVisitor {
    type Value = StepDocument;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a call such as {to: cart}, or the name of an entry in `parts`")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<StepDocument, E> {
        Ok(StepDocument::Part(name.to_owned()))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<StepDocument, A::Error> {
        let fields = de::Deserialize::deserialize(MapAccessDeserializer::new(map))?;
        Ok(StepDocument::Fields(Box::new(fields)))
    }
}

type LocatedError = (YamlLocation, String);

/// A kind of request as its file describes it.
pub(super) struct BuiltRequest {
    pub(super) kind: RequestKind,
    /// The time of each call.
    pub(super) times: Vec<Option<CallTime>>,
    pub(super) weight: u32,
}

/// Builds the call tree of each request kind.
pub(super) struct CallTreeBuilder<'a> {
    /// Service indices by name.
    services: &'a BTreeMap<&'a str, usize>,
    parts: BTreeMap<&'a str, &'a Located<StepDocument>>,
    /// Names of the reusable steps that are currently being expanded, outermost first.
    open: Vec<&'a str>,
    /// Calls of the current request.
    calls: Vec<ServiceCall>,
    times: Vec<Option<CallTime>>,
    /// Number of calls built for all earlier requests and reusable steps.
    built: usize,
}

impl<'a> CallTreeBuilder<'a> {
    /// Creates a builder and validates all reusable steps, including unused ones.
    pub(super) fn new(
        services: &'a BTreeMap<&'a str, usize>,
        parts: &'a OrderedMap<Located<StepDocument>>,
    ) -> Result<Self, LocatedError> {
        let named = parts
            .0
            .iter()
            .map(|(name, step)| (name.value.as_str(), step));
        let mut builder = Self {
            services,
            parts: named.collect(),
            open: Vec::new(),
            calls: Vec::new(),
            times: Vec::new(),
            built: 0,
        };
        for (name, step) in &parts.0 {
            builder.part(&name.value, step.spot)?;
            builder.take();
        }
        Ok(builder)
    }

    /// Builds a request kind, starting from the call that the client makes.
    pub(super) fn request(
        &mut self,
        name: &Located<String>,
        document: &'a Located<StepDocument>,
        earlier: &[RequestKind],
    ) -> Result<BuiltRequest, LocatedError> {
        check_name(name)?;
        refuse_after(document)?;
        let fields = document.value.fields();
        let variant_of = fields.and_then(|it| it.variant_of.as_ref()).map(|name| {
            let is_operation = |kind: &RequestKind| kind.name == *name && kind.variant_of.is_none();
            let message = "`variantOf` must name an earlier request that is no variant itself";
            (earlier.iter().position(is_operation))
                .ok_or_else(|| (document.spot, message.to_owned()))
        });
        let steps = self.expand(document)?;
        let (calls, times) = self.take();
        let is_one = matches!(steps.as_slice(), [step] if step.len() == 1);
        if !is_one {
            let message = "a request must start with a single call; use `times` and `together` \
                only in the calls that follow it";
            return Err((document.spot, message.to_owned()));
        }
        if calls[0].round_trips != RoundTrips::ONE {
            let message = "`roundTrips` applies only to calls between services; remove it here";
            return Err((document.spot, message.to_owned()));
        }
        Ok(BuiltRequest {
            kind: RequestKind {
                name: name.value.clone(),
                variant_of: variant_of.transpose()?,
                calls,
            },
            times,
            weight: fields.and_then(|it| it.weight).unwrap_or(1),
        })
    }

    fn take(&mut self) -> (Vec<ServiceCall>, Vec<Option<CallTime>>) {
        self.built += self.calls.len();
        (
            std::mem::take(&mut self.calls),
            std::mem::take(&mut self.times),
        )
    }

    /// Like [`Self::expand`], for a step that neither starts a request nor is in `together`.
    fn steps(&mut self, step: &'a Located<StepDocument>) -> Result<Vec<Vec<usize>>, LocatedError> {
        refuse_request_fields(step)?;
        refuse_after(step)?;
        self.expand(step)
    }

    /// Expands a step and returns the resulting sequential steps, each as the indices of its
    /// parallel calls.
    fn expand(&mut self, step: &'a Located<StepDocument>) -> Result<Vec<Vec<usize>>, LocatedError> {
        let location = step.spot;
        let fields = match &step.value {
            StepDocument::Part(name) => return self.part(name, location),
            StepDocument::Fields(fields) => fields,
        };
        let times = fields.times.unwrap_or(1);
        if times == 0 {
            let message = "`times` must be at least 1; remove the call, or remove `times: 0`";
            return Err((location, message.to_owned()));
        }
        if fields.to.is_none() && (fields.time.is_some() || fields.cv.is_some()) {
            let message = "`time` and `cv` apply only to a call with `to`";
            return Err((location, message.to_owned()));
        }
        if fields.to.is_none() && fields.round_trips.is_some() {
            let message = "`roundTrips` applies only to a call with `to`";
            return Err((location, message.to_owned()));
        }
        let mut steps = Vec::new();
        for _ in 0..times {
            match (&fields.to, fields.together.as_slice(), &fields.part) {
                (Some(to), [], None) => steps.push(vec![self.call(to, fields, location)?]),
                (None, together @ [_, ..], None) => {
                    steps.push(self.parallel_calls(together)?);
                }
                (None, [], Some(part)) => {
                    fields.check_no_call_fields(location)?;
                    steps.extend(self.part(part, location)?);
                }
                (None, [], None) => {
                    let message = "a call needs `to`, the service to call (in `then`, you may use \
                        `together` or `part` instead)";
                    return Err((location, message.to_owned()));
                }
                _ => {
                    let message = "a step may have only one of `to`, `together` and `part`";
                    return Err((location, message.to_owned()));
                }
            }
        }
        Ok(steps)
    }

    fn parallel_calls(
        &mut self,
        steps: &'a [Located<StepDocument>],
    ) -> Result<Vec<usize>, LocatedError> {
        let mut first = Vec::new();
        let mut entries: Vec<Vec<usize>> = Vec::new();
        for step in steps {
            let fields = step.value.fields();
            if fields.is_some_and(|fields| !fields.together.is_empty()) {
                let message = "`together` cannot be nested; put all these calls in one list";
                return Err((step.spot, message.to_owned()));
            }
            refuse_request_fields(step)?;

            let indices = self.expand(step)?.concat();
            let after = fields.and_then(|fields| fields.after);
            match after.map(|position| entries.get(position.wrapping_sub(1)).map(Vec::as_slice)) {
                None => first.extend(&indices),
                Some(Some(&[earlier])) => self.calls[earlier].followers.extend(&indices),
                Some(_) => {
                    let message =
                        "`after` must be the position of an earlier single call in this list";
                    return Err((step.spot, message.to_owned()));
                }
            }
            entries.push(indices);
        }
        Ok(first)
    }

    fn part(
        &mut self,
        name: &str,
        location: YamlLocation,
    ) -> Result<Vec<Vec<usize>>, LocatedError> {
        let Some((name, step)) = self.parts.get_key_value(name) else {
            return Err((location, self.unknown_part(name)));
        };
        let name = *name;
        let step = *step;
        if self.open.contains(&name) {
            let message = format!("the part `{}` contains itself", excerpt(name));
            return Err((location, message));
        }
        if self.open.len() == MAX_NESTING {
            let message = format!("parts are nested more than {MAX_NESTING} levels deep");
            return Err((location, message));
        }
        self.open.push(name);
        let steps = self.steps(step)?;
        self.open.pop();
        Ok(steps)
    }

    fn unknown_part(&self, name: &str) -> String {
        let name = excerpt(name);
        if self.services.contains_key(&*name) {
            return format!("`{name}` is a service, not an entry in `parts`; write {{to: {name}}}");
        }
        let known: Vec<&str> = self.parts.keys().copied().take(10).collect();
        match known.as_slice() {
            [] => format!("there is no part `{name}`; the file has no `parts`"),
            known => format!(
                "there is no part `{name}`; defined parts: {}",
                known.join(", ")
            ),
        }
    }

    /// Adds a call and its nested calls, and returns its index.
    fn call(
        &mut self,
        to: &str,
        fields: &'a StepFields,
        location: YamlLocation,
    ) -> Result<usize, LocatedError> {
        let Some(service) = self.services.get(to) else {
            return Err((location, format!("there is no service `{}`", excerpt(to))));
        };
        if fields.request_bytes.max(fields.response_bytes) > MAX_MESSAGE_BYTES {
            return Err((
                location,
                format!("`requestBytes` and `responseBytes` must be at most {MAX_MESSAGE_BYTES}"),
            ));
        }
        let index = self.calls.len();
        if index == MAX_CALLS {
            return Err((
                location,
                format!("a request may cause at most {MAX_CALLS} calls"),
            ));
        }
        if self.built + index == MAX_TOTAL_CALLS {
            return Err((
                location,
                format!("all requests and parts together may have at most {MAX_TOTAL_CALLS} calls"),
            ));
        }
        let round_trips = fields.round_trips.unwrap_or(1.0);
        if !(0.0..=RoundTrips::MAX).contains(&round_trips) {
            let message = format!("`roundTrips` must be from 0 to {}", RoundTrips::MAX);
            return Err((location, message));
        }
        self.times.push(fields.call_time(location)?);
        self.calls.push(ServiceCall {
            request_bytes: fields.request_bytes,
            response_bytes: fields.response_bytes,
            round_trips: RoundTrips::nearest(round_trips),
            ..ServiceCall::new(*service)
        });
        for step in &fields.then {
            let steps = self.steps(step)?;
            self.calls[index].steps.extend(steps);
        }
        Ok(index)
    }
}

impl StepDocument {
    fn fields(&self) -> Option<&StepFields> {
        match self {
            Self::Part(_) => None,
            Self::Fields(fields) => Some(fields),
        }
    }
}

fn refuse_request_fields(step: &Located<StepDocument>) -> Result<(), LocatedError> {
    let field = match step.value.fields() {
        Some(fields) if fields.weight.is_some() => "weight",
        Some(fields) if fields.variant_of.is_some() => "variantOf",
        _ => return Ok(()),
    };
    let message = format!("`{field}` applies only to an entry of `requests`; move it there");
    Err((step.spot, message))
}

fn refuse_after(step: &Located<StepDocument>) -> Result<(), LocatedError> {
    if step.value.fields().is_none_or(|it| it.after.is_none()) {
        return Ok(());
    }
    let message = "`after` applies only inside `together`; remove it here";
    Err((step.spot, message.to_owned()))
}

impl StepFields {
    fn call_time(&self, location: YamlLocation) -> Result<Option<CallTime>, LocatedError> {
        let cv = self.cv.unwrap_or(0.0);
        let message = match self.time {
            None if self.cv.is_none() => return Ok(None),
            None => "`cv` is the variation of `time`; add `time`, or remove `cv`",
            Some(time) if time.0 > CallTime::MAX_MEAN => "`time` must be at most 1h",
            Some(_) if !(0.0..=CallTime::MAX_CV).contains(&cv) => "`cv` must be from 0 to 10",
            Some(time) => return Ok(Some(CallTime { mean: time.0, cv })),
        };
        Err((location, message.to_owned()))
    }

    /// Fails if the step sets a field that is only valid on a single call.
    fn check_no_call_fields(&self, location: YamlLocation) -> Result<(), LocatedError> {
        if self.request_bytes == 0 && self.response_bytes == 0 && self.then.is_empty() {
            return Ok(());
        }
        let message = "`requestBytes`, `responseBytes` and `then` apply only to a call with `to`";
        Err((location, message.to_owned()))
    }
}

#[cfg(test)]
mod tests;
