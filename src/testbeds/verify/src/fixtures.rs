//! Networks for tests.
#![allow(clippy::unwrap_used)]

use std::path::Path;

use longhaul_formats::ReadOptions;
use longhaul_measure::{NodeClocks, ProbeReport};
use longhaul_network::intended::IntendedNetwork;
use longhaul_testbed::MeasurementData;
use std::collections::{BTreeMap, BTreeSet};

/// Returns the nodes `a`, `b` and `c`, 20 ms apart, with further fields of an impairment file.
pub(crate) fn intended(fields: &str) -> IntendedNetwork {
    let head = "regions: {all: [a, b, c]}\ndelays: {all: {all: 20ms}}";
    network(&format!("{head}\n{fields}\n"))
}

/// Returns the network of an impairment file that consists of `fields`.
pub(crate) fn network(fields: &str) -> IntendedNetwork {
    IntendedNetwork::load(Path::new("net.yaml"), ReadOptions::default(), |_| {
        Ok(format!("apiVersion: longhaul/v1\n{fields}").into_bytes())
    })
    .unwrap()
}

/// Creates a measurement with one node's report and no samples.
pub(crate) fn measurement(report: ProbeReport) -> MeasurementData {
    MeasurementData {
        collected: longhaul_measure::collect(&[], 0),
        reports: vec![report],
        clocks: NodeClocks::One,
        missing: BTreeMap::new(),
        addresses: BTreeSet::new(),
        apart: BTreeSet::new(),
    }
}
