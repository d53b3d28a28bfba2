//! Fuzz tests of every parser of untrusted input.
//!
//! Each parser gets its stored corpus, seeded mutations of it, and large adversarial inputs.
//! `docs/internals/testing.md` describes longer, coverage-guided runs.
//!
//! A target takes any bytes and panics when a property is violated. It reaches a crate's private
//! parsers through a hidden module, usually called `fuzzing`.
#![allow(clippy::unwrap_used)]

mod bounds;
mod claims;
#[cfg(fuzzing)]
mod guided;
#[path = "../support/idle_node.rs"]
mod idle_node;
mod large;
mod mutation;
mod play;
mod targets;

/// A fuzz target: a parser and the invariants that it must uphold.
pub(crate) struct Target {
    /// Name of the target, and of its folder in the corpus.
    name: &'static str,
    /// Parses an input, and panics if an invariant is violated.
    run: fn(&[u8]),
    /// Dictionary of tokens for mutations.
    words: &'static [&'static str],
    /// Number of mutations that a full run tries.
    tries: u32,
}

macro_rules! targets {
    ($($name:ident: $run:path, $words:expr, $tries:expr;)*) => {
        pub(crate) const TARGETS: &[Target] =
            &[$(Target { name: stringify!($name), run: $run, words: $words, tries: $tries }),*];

        mod seeded {
            $(#[test]
            fn $name() {
                crate::play::play(crate::named(stringify!($name)));
            })*
        }
    };
}

fn named(name: &str) -> &'static Target {
    TARGETS
        .iter()
        .find(|target| target.name == name)
        .unwrap_or_else(|| panic!("no target is called {name}"))
}

use targets::{host_lists, kernel, lists, managers, matrix, serving, session, traffic, yaml};

targets! {
    matrix_csv: matrix::any, matrix::CSV, 500;
    matrix_json: matrix::any, matrix::JSON, 500;
    matrix_gml: matrix::any, matrix::GML, 500;
    matrix_graphml: matrix::any, matrix::GRAPHML, 500;
    topology: matrix::topology, matrix::TOPOLOGY, 500;
    tcconfig: lists::tcconfig, lists::TCCONFIG, 500;
    ping: lists::ping, lists::PING, 500;
    summaries: lists::summaries, lists::SUMMARIES, 500;
    deliveries: lists::deliveries, lists::DELIVERIES, 500;
    pairs: lists::pairs, lists::CSV, 500;
    cities: lists::cities, lists::CSV, 500;
    addresses: lists::addresses, lists::CSV, 500;
    history: lists::history, lists::HISTORY, 1_000;
    selector: yaml::selector, yaml::SELECTOR, 2_000;
    impairments: yaml::impairments, yaml::IMPAIRMENTS, 500;
    inventory: yaml::inventory, yaml::INVENTORY, 500;
    host_lists: host_lists::parse, host_lists::WORDS, 500;
    schedule: yaml::schedule, yaml::SCHEDULE, 500;
    trace: lists::trace, lists::TRACE, 500;
    request: session::request, session::WORDS, 500;
    response: session::response, session::WORDS, 500;
    session: session::whole, session::WORDS, 150;
    lab_line: kernel::lab_line, kernel::LAB, 500;
    netem: kernel::netem, kernel::BYTES, 2_000;
    htb: kernel::htb, kernel::BYTES, 2_000;
    u32_objects: kernel::u32_objects, kernel::BYTES, 2_000;
    netlink: kernel::netlink, kernel::BYTES, 2_000;
    packet: kernel::packet, kernel::PROBE, 2_000;
    books: kernel::books, &[], 2_000;
    frame: kernel::frame, kernel::BYTES, 2_000;
    plan: serving::plan, serving::PLAN, 500;
    application: serving::application, serving::APPLICATION, 500;
    spans: serving::spans, serving::SPANS, 500;
    proxy_config: serving::proxy_config, serving::PROXY, 500;
    instances: serving::instances, serving::PROXY, 500;
    http: serving::http, serving::HTTP, 2_000;
    edges: traffic::edges, traffic::EDGES, 500;
    queries: traffic::queries, traffic::QUERIES, 500;
    prometheus: traffic::prometheus, traffic::PROMETHEUS, 500;
    engine: longhaul_experiment::campaign::engine::fuzz_hooks::parse, &["<task>", "|", ";", "="], 500;
    domains: managers::domains, managers::DOMAINS, 500;
    manager_packet: managers::packet, &[], 300;
}

#[test]
fn corpus_is_small_and_has_only_known_targets() {
    let folders = play::folders();
    assert!(
        folders
            .iter()
            .all(|folder| TARGETS.iter().any(|target| target.name == folder)),
        "{folders:?}"
    );
    let size = play::corpus_bytes();
    assert!(
        size <= 300_000,
        "the corpus has {size} bytes; keep what is small and finds something"
    );
}
