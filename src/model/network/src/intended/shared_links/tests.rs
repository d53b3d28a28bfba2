//! Tests of routes, failures and errors in files with links.
#![allow(clippy::unwrap_used)]

use std::path::Path;

use super::*;
use crate::intended::PathRule;
use longhaul_core::yaml::YamlLocation;
use longhaul_formats::{ReadOptions, read_bytes};

const TRIANGLE: &str = "\
regions: {eu: [a, b], us: [c]}
routers: [ix]
links:
  direct: {between: [eu, us], delay: 40ms, rate: 10mbit, back: {rate: 1mbit}}
  west: {between: [eu, ix], delay: 15ms, loss: 10%}
  east: {between: [ix, us], delay: 30ms, loss: 10%}
";

fn load(text: &str) -> Result<IntendedNetwork, crate::intended::NetworkLoadError> {
    let text = format!("apiVersion: longhaul/v1\n{text}");
    IntendedNetwork::load(Path::new("net.yaml"), ReadOptions::default(), |_| {
        Ok(text.clone().into())
    })
}

fn set_state(intended: &mut IntendedNetwork, name: &str, state: LinkState) {
    let rule = PathRule::everywhere().for_link(name, None, Some(state));
    let first = intended.clone();
    intended
        .apply_rule(&rule, YamlLocation::File, &first, read_bytes)
        .unwrap();
}

#[test]
fn route_is_the_shortest_then_that_of_fewest_links() {
    for (delay, routing, expected) in [
        ("30ms", "", "40ms via direct"),
        ("25ms", "", "40ms via direct"),
        ("24ms", "", "39ms via west, east"),
        ("24ms", "routing: {by: hops}", "40ms via direct"),
    ] {
        let intended = load(&(TRIANGLE.replace("30ms", delay) + routing)).unwrap();
        assert_eq!(intended.impairment(0, 2).to_string(), expected);
        assert_eq!(intended.impairment(0, 1).route, None);
    }
}

#[test]
fn unshared_paths_get_the_effects_of_their_links() {
    let mut intended = load(TRIANGLE).unwrap().unshared();
    assert_eq!(
        intended.impairment(2, 0).effective().to_string(),
        "40ms rate 1mbit queue 100ms"
    );
    assert!(intended.notes().concat().contains("shared only in labs"));
    set_state(&mut intended, "direct", LinkState::Failed);
    assert_eq!(
        intended.impairment(0, 2).effective().to_string(),
        "45ms loss 19%"
    );
}

#[test]
fn routes_follow_a_failure_once_they_converge() {
    let mut intended = load(&format!("{TRIANGLE}routing: {{convergence: 1s}}")).unwrap();
    set_state(&mut intended, "direct", LinkState::Failed);
    assert_eq!(
        intended.impairment(0, 2).to_string(),
        "40ms via direct (failed)"
    );
    assert_eq!(intended.converge("direct").unwrap().len(), 4);
    assert_eq!(intended.impairment(0, 2).to_string(), "45ms via west, east");
    set_state(&mut intended, "east", LinkState::Failed);
    intended.converge("east").unwrap();
    assert!(intended.impairment(0, 2).route.unwrap().is_broken());
}

#[test]
fn invalid_links_are_refused_with_their_place() {
    for (old, new, expected) in [
        (
            "[ix, us]",
            "[ix, asia]",
            "there is no node, region or router called `asia`",
        ),
        ("[ix, us]", "[us, us]", "both ends of this link are `us`"),
        ("[ix, us]", "[ix, a]", "that links connect must not overlap"),
        (
            "routers: [ix]",
            "routers: [ix, spare]",
            "router `spare` has no links",
        ),
        (
            "routers: [ix]",
            "routers: [ix, a]",
            "`a` is already the name",
        ),
        (
            "routers: [ix]",
            "routers: [ix]\ndelays: {eu: {us: 5ms}}",
            "set the delay in only one place",
        ),
        ("loss: 10%}", "jitter: 1s}", "link `west`"),
    ] {
        let error = load(&TRIANGLE.replacen(old, new, 1))
            .unwrap_err()
            .to_string();
        assert!(
            error.starts_with("net.yaml:") && error.contains(expected),
            "{error}"
        );
    }
    let apart = load("links: {one: {between: [a, b]}, two: {between: [c, d]}}");
    assert!(
        apart
            .unwrap_err()
            .to_string()
            .contains("there is no route from a to c")
    );
}
