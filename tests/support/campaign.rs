//! A small simulated plan with a sweep, and a helper to read its results.

use std::fs;
use std::path::Path;

/// A plan with 16 trials at 4 sweep points. The first two points are identical.
pub(crate) const PLAN: &str = "apiVersion: longhaul/v1
name: small
question: Which one is faster?
testbed: simulation
repetitions: 2
topologies: [{name: drawn, random: {nodes: 3, base: 5ms, addition: 20ms}, seed: 1}]
strategies: [{name: turns, policy: round-robin}, {name: near, policy: proximity}]
balancing:
  duration: 4s
  qos: {within: 80ms, atLeast: 90%, window: 1s}
  service: {time: {fixed: 5ms}}
  instances: {on: [n1, n2]}
  clients: {each: 1, rate: 10/s, arrivals: poisson}
sweep:
  - {label: delay, vary: topologies.0.random.base, over: [5ms, 10ms, 20ms]}
";

pub(crate) fn read(folder: &Path, file: &str) -> String {
    fs::read_to_string(folder.join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
}
