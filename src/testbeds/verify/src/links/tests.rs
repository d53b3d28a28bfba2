//! Tests of the streams that fill links, and of their verdicts.
#![allow(clippy::unwrap_used)]

use super::plan::SaturationObstacle;
use super::*;
use crate::fixtures::network;
use longhaul_measure::RateTestReport;

const DUMBBELL: &str = "\
routers: [r, s]
links:
  fast: {between: [a, r], rate: 100mbit}
  slow: {between: [b, r], rate: 10mbit}
  core: {between: [r, s], delay: 10ms, rate: 50mbit}
  last: {between: [s, c], rate: 1gbit}
  spare: {between: [a, c], delay: 1s, rate: 1mbit}
";

fn fill(
    intended: &IntendedNetwork,
    link: &str,
    from: &str,
) -> Result<SaturationStreams, SaturationObstacle> {
    let mut all = plan(intended, &[0, 1, 2]).into_iter();
    all.find(|(hop, _)| hop.link == link && hop.from == from)
        .unwrap()
        .1
}

#[test]
fn streams_come_from_two_senders_even_if_one_is_slow() {
    let core = fill(&network(DUMBBELL), "core", "r").unwrap();
    let offers = core
        .streams
        .iter()
        .map(|(path, order)| (*path, (order.rate.bits_per_second() * 3 / 2 + 500) / 1_000));
    assert_eq!(
        offers.collect::<Vec<_>>(),
        [((0, 2), 40_000), ((1, 2), 9_000), ((0, 2), 31_000)]
    );
    assert!(core.fills_queue);
}

#[test]
fn unfillable_links_have_a_reason() {
    let intended = network(DUMBBELL);
    assert_eq!(
        fill(&intended, "last", "s").unwrap_err(),
        SaturationObstacle::SlowNeighbours
    );
    assert_eq!(
        fill(&intended, "spare", "a").unwrap_err(),
        SaturationObstacle::Unused
    );
    let lossy = network(&DUMBBELL.replace("10ms,", "10ms, loss: 10%,"));
    assert_eq!(
        fill(&lossy, "core", "r").unwrap_err(),
        SaturationObstacle::Disturbed
    );
    assert!(plan(&intended.unshared(), &[0, 1, 2]).is_empty());
}

#[test]
fn fills_of_one_round_share_no_link() {
    let intended = network(
        "regions: {west: [a, b, c, d], east: [e, f, g, h]}\n\
         links: {wire: {between: [west, east], rate: 1mbit}}",
    );
    let nodes: Vec<NodeIndex> = (0..8).collect();
    let fills = plan(&intended, &nodes)
        .into_iter()
        .map(|(_, fill)| fill.unwrap());
    assert_eq!(rounds(&intended, fills.collect()).len(), 2);
}

#[test]
fn link_fails_if_each_stream_arrives_whole() {
    let intended = network(DUMBBELL);
    let core = fill(&intended, "core", "r").unwrap();
    for (share, is_wrong) in [(1.0, true), (0.625, false), (0.5, true)] {
        let reports = core.streams.iter().map(|(_, order)| {
            let offered = order.rate.bits_per_second() * 3 / 2;
            #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
            // Small and positive.
            let counted = (offered as f64 * share / 8.0 / 1_274.0) as u32;
            let offered = Rate::from_bits_per_second(offered);
            LargePacketReport {
                stream: Some(RateTestReport {
                    offered,
                    received: None,
                    missed: 0,
                    counted,
                }),
                ..LargePacketReport::default()
            }
        });
        let verdict = core.judge(&intended, &reports.collect::<Vec<_>>(), None, false);
        assert_eq!(verdict.is_wrong(), is_wrong, "{verdict:?}");
        // A line that falls behind explains only a rate that is too low.
        let excused = unless_overloaded(
            verdict,
            EmulationFaults {
                dropped: 0,
                late: 1,
            },
        );
        assert_eq!(excused.is_wrong(), share > 0.9);
    }
}
