//! Fuzz targets for the input files of `longhaul traffic` and `longhaul move`.

use std::time::Duration;

use longhaul_rescheduler::credentials::parse_headers;
use longhaul_rescheduler::moves::client::{ProbeTarget, SavedRecommendation};
use longhaul_rescheduler::traffic::prometheus::{ClusterSelector, Endpoint};
use longhaul_rescheduler::traffic::{MetricSourceQueries, TrafficGraph, WorkloadNameMap};

use crate::claims;

pub(crate) const EDGES: &[&str] = &[
    "from",
    "to",
    "request",
    "response",
    "calls",
    "name,workload\n",
    ",",
    "\n",
    "node:",
    "/",
    "'=",
    "\"",
    "1e3",
];
pub(crate) const QUERIES: &[&str] = &[
    "labels: ",
    "from: ",
    "to: ",
    "reporter: ",
    "reporters: ",
    "scopes: ",
    "calls: ",
    "[",
    "]",
    "\n",
    "$scope",
];

pub(crate) fn edges(bytes: &[u8]) {
    match TrafficGraph::from_csv("edges.csv", bytes, Duration::from_secs(60)) {
        Ok(traffic) => assert!((0.0..=1.0).contains(&traffic.unassigned_share(&[]))),
        Err(error) => claims::message(&error),
    }
    if let Err(error) = SavedRecommendation::parse(bytes) {
        claims::message(&error);
    }
    if let Err(error) = String::from_utf8_lossy(bytes).parse::<ProbeTarget>() {
        claims::message(&error);
    }
    if let Err(error) = WorkloadNameMap::parse("names.csv", bytes) {
        claims::message(&error);
    }
}

pub(crate) fn queries(bytes: &[u8]) {
    if let Err(error) = MetricSourceQueries::parse("queries.yaml", bytes) {
        claims::message(&error);
    }
}

pub(crate) const PROMETHEUS: &[&str] =
    &["http://", "https://", "@", ":", "/", "..", "=", "all", "\n"];

/// Parses the input as an address, a choice of cluster and a file of headers.
pub(crate) fn prometheus(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    if let Ok(endpoint) = text.parse::<Endpoint>() {
        assert!(!endpoint.to_string().contains('@'));
        if !endpoint.has_password() {
            assert_eq!(endpoint.to_string().parse(), Ok(endpoint));
        }
    }
    if let Ok(cluster) = text.parse::<ClusterSelector>() {
        assert_eq!(cluster.to_string(), text);
    }
    if let Err(error) = parse_headers(&text) {
        claims::message(&error);
    }
}
