//! [`RequestMix`]: the request kinds that an application's clients send, and their weights.
//! Performs no I/O.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{HOST, HeaderValue, InvalidHeaderValue};
use hyper::{Method, Request, Uri};

use crate::workload::{REQUEST_HEADER, SERVICE_HEADER};
use longhaul_application::{Application, GraphError, RequestKind, ServiceGraph};
use longhaul_core::sanitize::excerpt;
use longhaul_sim::{RandomStreams, unit_interval};
const MAX_WEIGHT: u32 = 1_000_000;

/// Relative frequencies of request kinds, such as `compose-post=6,read-home-timeline=2`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestWeights(BTreeMap<String, u32>);

/// A weighted set of request kinds, from which each request's kind is drawn at random.
#[derive(Debug, Clone)]
pub struct RequestMix {
    /// All request kinds that the application defines.
    kinds: Arc<[RequestMixEntry]>,
    seed: u64,
}

/// One of an application's request kinds, as its clients send it.
#[derive(Debug)]
struct RequestMixEntry {
    name: Arc<str>,
    /// Relative frequency; 0 if the kind is never drawn at random and is sent only when a trace
    /// names it.
    weight: f64,
    /// The name under which it is reported.
    operation: Arc<str>,
    label: HeaderValue,
    service: HeaderValue,
    body: Bytes,
}

#[derive(Debug, thiserror::Error)]
pub enum MixError {
    #[error("`{}` is not a weighted request kind; expected NAME=WEIGHT, such as compose-post=6", excerpt(.0))]
    Part(String),
    #[error(
        "the weight of `{}` is `{}`; expected a whole number from 1 to {MAX_WEIGHT} (omit a \
         request kind to disable it)",
        excerpt(.name),
        excerpt(.weight)
    )]
    Weight { name: String, weight: String },
    #[error("the request kind `{}` has two weights; remove one", excerpt(.0))]
    Duplicate(String),
    #[error(transparent)]
    Application(#[from] GraphError),
    #[error(
        "{0} has no `requests`, so there is nothing to send; add the kinds of requests that clients send"
    )]
    NoRequests(String),
    #[error("{file} has no request `{}`; expected one of: {known}", excerpt(.name))]
    Unknown {
        /// Name of the application file.
        file: String,
        name: String,
        known: String,
    },
    #[error("the service name `{}` is not a valid HTTP header value; rename the service", excerpt(.0))]
    Service(String),
}

impl FromStr for RequestWeights {
    type Err = MixError;

    fn from_str(text: &str) -> Result<Self, MixError> {
        let mut weights = BTreeMap::new();
        for part in text.split(',') {
            let (name, weight) = part
                .split_once('=')
                .ok_or_else(|| MixError::Part(part.to_owned()))?;
            let name = name.trim().to_owned();
            let weight = weight.trim();
            let Some(found) = weight
                .parse()
                .ok()
                .filter(|found| (1..=MAX_WEIGHT).contains(found))
            else {
                let weight = weight.to_owned();
                return Err(MixError::Weight { name, weight });
            };
            if weights.insert(name.clone(), found).is_some() {
                return Err(MixError::Duplicate(name));
            }
        }
        Ok(Self(weights))
    }
}

impl RequestMix {
    /// Reads the request kinds of an application. `file` is the name used in errors. Without
    /// `weights`, those of the application apply.
    pub fn read(
        file: &str,
        bytes: &[u8],
        weights: Option<&RequestWeights>,
        seed: u64,
    ) -> Result<Self, MixError> {
        let application = Application::parse(file, bytes)?;
        let graph = &application.graph;
        if graph.requests.is_empty() {
            return Err(MixError::NoRequests(file.to_owned()));
        }
        let mut shares = Vec::from_iter(application.weights.iter().copied().map(f64::from));
        if let Some(RequestWeights(weights)) = weights {
            shares.fill(0.0);
            for (name, weight) in weights {
                let Some(kind) = graph.requests.iter().position(|kind| kind.name == *name) else {
                    return Err(MixError::Unknown {
                        file: file.to_owned(),
                        name: name.clone(),
                        known: graph.operations().0.join(", "),
                    });
                };
                for (variant, share) in application.variants(kind) {
                    shares[variant] += f64::from(*weight) * share;
                }
            }
        }
        let kinds = (graph.requests.iter().zip(shares))
            .map(|(kind, weight)| RequestMixEntry::new(graph, kind, weight))
            .collect::<Result<_, _>>()?;
        Ok(Self { kinds, seed })
    }

    /// Returns the names of all request kinds, in the application's order.
    pub fn names(&self) -> Vec<Arc<str>> {
        self.kinds.iter().map(|kind| kind.name.clone()).collect()
    }

    /// Returns the weights of the operations that can be drawn at random, by name.
    pub fn weights(&self) -> BTreeMap<&str, u32> {
        let mut sums: BTreeMap<&str, f64> = BTreeMap::new();
        for kind in self.kinds.iter().filter(|kind| kind.weight > 0.0) {
            *sums.entry(&kind.operation).or_default() += kind.weight;
        }
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // Whole numbers.
        sums.into_iter()
            .map(|(name, sum)| (name, sum.round() as u32))
            .collect()
    }

    /// Returns a closure that draws a random request kind and returns its index in the application.
    pub(super) fn draws(&self) -> impl FnMut() -> u32 + use<> {
        let kinds = Arc::clone(&self.kinds);
        let mut stream = RandomStreams::new(self.seed).stream("request", 0);
        let total: f64 = kinds.iter().map(|kind| kind.weight).sum();
        move || {
            let drawn = unit_interval(&mut stream) * total;
            let mut below = 0.0;
            let found = (0..).zip(&*kinds).find(|(_, kind)| {
                below += kind.weight;
                drawn < below
            });
            found.map_or(0, |(index, _)| index)
        }
    }

    pub(super) fn name(&self, kind: u32) -> Option<Arc<str>> {
        Some(Arc::clone(&self.kinds.get(kind as usize)?.name))
    }

    /// Turns `request` into a client request of the given kind, addressed to that kind's entry
    /// service.
    pub(super) fn apply_kind(&self, kind: u32, request: &mut Request<Full<Bytes>>) {
        let Some(kind) = self.kinds.get(kind as usize) else {
            return;
        };
        *request.method_mut() = if kind.body.is_empty() {
            Method::GET
        } else {
            Method::POST
        };
        *request.body_mut() = Full::new(kind.body.clone());
        // HTTP/2 carries the host in the URI.
        if request.uri().authority().is_none() {
            request.headers_mut().insert(HOST, kind.service.clone());
        } else if let Some(uri) = with_host(request.uri(), &kind.service) {
            *request.uri_mut() = uri;
        }
        let headers = request.headers_mut();
        headers.insert(SERVICE_HEADER, kind.service.clone());
        headers.insert(REQUEST_HEADER, kind.label.clone());
    }
}

impl RequestMixEntry {
    fn new(graph: &ServiceGraph, kind: &RequestKind, weight: f64) -> Result<Self, MixError> {
        let call = &kind.calls[0];
        let service = &graph.services[call.to].name;
        let [label, service] = [&kind.name, service].map(|text| {
            HeaderValue::try_from(text.as_str())
                .map_err(|_: InvalidHeaderValue| MixError::Service(service.clone()))
        });
        Ok(Self {
            name: kind.name.as_str().into(),
            weight,
            operation: kind
                .variant_of
                .map_or(kind, |first| &graph.requests[first])
                .name
                .as_str()
                .into(),
            label: label?,
            service: service?,
            body: vec![b'.'; call.request_bytes as usize].into(),
        })
    }
}

fn with_host(uri: &Uri, host: &HeaderValue) -> Option<Uri> {
    let mut parts = uri.clone().into_parts();
    parts.authority = Some(host.as_bytes().try_into().ok()?);
    Uri::from_parts(parts).ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const APPLICATION: &[u8] = b"\
apiVersion: longhaul/v1
services: [{name: a, cpu: 1, memory: 1}, {name: b, cpu: 1, memory: 1}]
calls: []
requests: {read: {to: a}, post: {to: b, requestBytes: 7, then: [{to: a}]}, rest: {to: a}}
";

    fn mix(weights: &str) -> Result<RequestMix, String> {
        let weights = (!weights.is_empty()).then(|| weights.parse()).transpose();
        let weights: Option<RequestWeights> =
            weights.map_err(|error: MixError| error.to_string())?;
        RequestMix::read("g.yaml", APPLICATION, weights.as_ref(), 7)
            .map_err(|error| error.to_string())
    }

    fn draw(mix: &RequestMix) -> Vec<u32> {
        std::iter::repeat_with(mix.draws()).take(30_000).collect()
    }

    fn request_of_kind(mix: &RequestMix, kind: u32, uri: &'static str) -> Request<Full<Bytes>> {
        let mut request = Request::new(Full::default());
        *request.uri_mut() = Uri::from_static(uri);
        mix.apply_kind(kind, &mut request);
        request
    }

    fn error_for(weights: &str) -> String {
        mix(weights).unwrap_err()
    }

    #[test]
    fn draws_follow_weights_and_seed() {
        for (weights, shares) in [("read=1,post=3", [0.25, 0.75, 0.0]), ("", [1.0 / 3.0; 3])] {
            let mix = mix(weights).unwrap();
            let drawn = draw(&mix);
            assert_eq!(drawn, draw(&mix));
            for (kind, share) in (0..).zip(shares) {
                let found = drawn.iter().filter(|index| **index == kind).count() as f64 / 30_000.0;
                assert!((found - share).abs() < 0.01, "{kind}: {found}");
            }
        }
    }

    #[test]
    fn request_kind_determines_method_headers_and_body() {
        let mix = mix("").unwrap();
        let post = request_of_kind(&mix, 1, "/x");
        assert_eq!((post.method(), post.uri().path()), (&Method::POST, "/x"));
        for (name, value) in [
            ("host", "b"),
            ("x-longhaul-service", "b"),
            ("x-longhaul-request", "post"),
        ] {
            assert_eq!(post.headers()[name], value);
        }
        assert_eq!(hyper::body::Body::size_hint(post.body()).exact(), Some(7));
        let read = request_of_kind(&mix, 0, "http://10.0.0.1:8080/x");
        assert_eq!(read.method(), Method::GET);
        assert_eq!(read.uri(), "http://a/x");
        assert!(!read.headers().contains_key("host"));
    }

    #[test]
    fn errors_for_invalid_mix_suggest_a_fix() {
        assert_eq!(
            error_for("other=1"),
            "g.yaml has no request `other`; expected one of: read, post, rest"
        );
        assert_eq!(
            error_for("read"),
            "`read` is not a weighted request kind; expected NAME=WEIGHT, such as compose-post=6"
        );
        for weight in ["0", "-1", "0.5", "", "1000001"] {
            let expected = format!(
                "the weight of `read` is `{weight}`; expected a whole number from 1 to 1000000 (omit a request kind to disable it)"
            );
            assert_eq!(error_for(&format!("post=1,read={weight}")), expected);
        }
        assert_eq!(
            error_for("read=1,read=2"),
            "the request kind `read` has two weights; remove one"
        );
        let end = APPLICATION.windows(9).position(|part| part == b"requests:");
        let graph = &APPLICATION[..end.unwrap()];
        let error = RequestMix::read("g.yaml", graph, None, 1)
            .unwrap_err()
            .to_string();
        assert!(error.starts_with("g.yaml has no `requests`"), "{error}");
    }
}
