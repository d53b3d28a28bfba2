//! Writes an [`Application`] in the format of a service graph file.

use std::collections::BTreeMap;

use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};

use super::{Application, RoundTrips};
use longhaul_core::yaml::{self, FlowMap};

impl Application {
    /// Returns the application as YAML. The traffic between services is left to follow from the
    /// requests.
    pub fn to_yaml(&self) -> String {
        let services = self.graph.services.iter().enumerate();
        let services = services.map(|(index, service)| Service {
            name: &service.name,
            cpu: service.cpu,
            memory: service.memory,
            pinned: self.pinned.contains(&index),
        });
        let text = yaml::to_string(&Document {
            api_version: "longhaul/v1",
            estimated: self.is_estimate,
            services: services.map(FlowMap).collect(),
            requests: Requests(self),
        });
        text.replacen("\nservices:\n", "\nservices:  # millicores, MiB\n", 1)
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Document<'a> {
    api_version: &'a str,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    estimated: bool,
    services: Vec<FlowMap<Service<'a>>>,
    requests: Requests<'a>,
}

#[derive(Serialize)]
struct Service<'a> {
    name: &'a str,
    cpu: u64,
    memory: u64,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pinned: bool,
}

/// The first call of each kind of request, by name.
struct Requests<'a>(&'a Application);

impl Serialize for Requests<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let requests = self.0.graph.requests.iter().enumerate();
        serializer.collect_map(requests.map(|(kind, request)| {
            let first = Call {
                application: self.0,
                kind,
                index: 0,
                after: None,
            };
            (&request.name, first)
        }))
    }
}

/// A call of a kind of request, with the calls that it causes.
#[derive(Clone, Copy)]
struct Call<'a> {
    application: &'a Application,
    kind: usize,
    index: usize,
    /// The position, from 1, of the call that this one follows in its step.
    after: Option<usize>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Step<'a> {
    Last(FlowMap<Call<'a>>),
    Calling(Call<'a>),
    Parallel { together: Vec<Step<'a>> },
}

impl<'a> Call<'a> {
    /// Returns the step that starts with the calls `first`.
    fn step(self, first: &[usize]) -> Step<'a> {
        let kind = &self.application.graph.requests[self.kind];
        let members = kind.with_followers(first);
        let positions = members.iter().zip(1..).flat_map(|(member, position)| {
            let followers = kind.calls[*member].followers.iter();
            followers.map(move |follower| (*follower, position))
        });
        let positions = BTreeMap::from_iter(positions);

        let mut together = Vec::from_iter(members.into_iter().map(|index| {
            let call = Self {
                index,
                after: positions.get(&index).copied(),
                ..self
            };
            if kind.calls[index].steps.is_empty() {
                Step::Last(FlowMap(call))
            } else {
                Step::Calling(call)
            }
        }));
        match together.len() {
            1 => together.remove(0),
            _ => Step::Parallel { together },
        }
    }
}

impl Serialize for Call<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let graph = &self.application.graph;
        let call = &graph.requests[self.kind].calls[self.index];
        let mut map = serializer.serialize_map(None)?;
        if self.index == 0 {
            if let Some(first) = graph.requests[self.kind].variant_of {
                map.serialize_entry("variantOf", &graph.requests[first].name)?;
            }
            map.serialize_entry("weight", &self.application.weights[self.kind])?;
        }
        map.serialize_entry("to", &graph.services[call.to].name)?;
        if let Some(position) = self.after {
            map.serialize_entry("after", &position)?;
        }
        if call.round_trips != RoundTrips::ONE {
            map.serialize_entry("roundTrips", &call.round_trips.as_f64())?;
        }
        if let Some(time) = self.application.times.get(&(self.kind, self.index)) {
            map.serialize_entry("time", &time.mean.to_string())?;
            if time.cv > 0.0 {
                map.serialize_entry("cv", &time.cv)?;
            }
        }
        if call.request_bytes > 0 {
            map.serialize_entry("requestBytes", &call.request_bytes)?;
        }
        if call.response_bytes > 0 {
            map.serialize_entry("responseBytes", &call.response_bytes)?;
        }
        if !call.steps.is_empty() {
            let steps: Vec<Step> = call.steps.iter().map(|step| self.step(step)).collect();
            map.serialize_entry("then", &steps)?;
        }
        map.end()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn written_application_parses_to_itself() {
        let text = r#"apiVersion: longhaul/v1
services:
  - {name: a, cpu: 1, memory: 2}
  - {name: "no", cpu: 3, memory: 4, pinned: true}
  - {name: "x: [y]", cpu: 5, memory: 6}
requests:
  "1e3": {to: a, weight: 0}
  get:
    weight: 7
    to: a
    time: 2.5ms
    cv: 0.25
    then:
      - together: [{to: "no", time: 80us}, {to: "x: [y]", then: [{to: a, requestBytes: 9}]}]
      - together: [{to: a, times: 2}, {to: "no"}, {to: a, after: 2, roundTrips: 0.5}]
      - {to: "no", responseBytes: 5, times: 2}
  get-2: {variantOf: get, to: a}
"#;
        let application = Application::parse("a.yaml", text.as_bytes()).unwrap();
        assert_eq!(application.weights, [0, 7, 1]);
        assert_eq!(
            application.graph.operations(),
            (vec!["1e3", "get"], vec![0, 1, 1])
        );
        assert_eq!(application.pinned_names(), ["no"]);
        assert_eq!(application.times.len(), 2);

        let written = application.to_yaml();
        let again = Application::parse("b.yaml", written.as_bytes()).unwrap();
        assert_eq!(again, application, "{written}");
    }
}
