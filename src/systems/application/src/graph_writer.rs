//! Writes an [`Application`] in the format of a service graph file.

use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};

use super::application::Application;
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
}

#[derive(Serialize)]
#[serde(untagged)]
enum Step<'a> {
    Last(FlowMap<Call<'a>>),
    Calling(Call<'a>),
    Parallel { together: Vec<Step<'a>> },
}

impl<'a> Call<'a> {
    /// Returns the step that makes the calls with these `indices` at once.
    fn step(self, indices: &[usize]) -> Step<'a> {
        let calls = &self.application.graph.requests[self.kind].calls;
        match *indices {
            [index] if calls[index].steps.is_empty() => Step::Last(FlowMap(Self { index, ..self })),
            [index] => Step::Calling(Self { index, ..self }),
            _ => Step::Parallel {
                together: indices.chunks(1).map(|one| self.step(one)).collect(),
            },
        }
    }
}

impl Serialize for Call<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let graph = &self.application.graph;
        let call = &graph.requests[self.kind].calls[self.index];
        let mut map = serializer.serialize_map(None)?;
        if self.index == 0 {
            map.serialize_entry("weight", &self.application.weights[self.kind])?;
        }
        map.serialize_entry("to", &graph.services[call.to].name)?;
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
      - {to: "no", responseBytes: 5, times: 2}
"#;
        let application = Application::parse("a.yaml", text.as_bytes()).unwrap();
        assert_eq!(application.weights, [0, 7]);
        assert_eq!(application.pinned_names(), ["no"]);
        assert_eq!(application.times.len(), 2);

        let written = application.to_yaml();
        let again = Application::parse("b.yaml", written.as_bytes()).unwrap();
        assert_eq!(again, application, "{written}");
    }
}
