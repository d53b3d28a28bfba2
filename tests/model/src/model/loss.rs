//! Random loss and duplication.

use std::collections::BTreeMap;

use super::{Node, Packet};
use crate::statistics::{Statistics, share};
use crate::traffic::Arrival;

/// Returns as many copies of each packet as `fates` has, as far as its settings allow.
pub(super) fn apply(
    node: &mut Node,
    to: usize,
    packets: &[Packet],
    fates: &[Vec<Arrival>],
) -> Vec<Packet> {
    let mut survivors = Vec::new();
    for packet in packets {
        let settings = node.path(to, packet.at).settings(node.port(packet));
        let fewest = usize::from(settings.loss == 0);
        let most = 1 + usize::from(settings.duplicate > 0);
        let copies = fates[packet.frame].len().clamp(fewest, most);
        survivors.extend(std::iter::repeat_n(Packet { copies, ..*packet }, copies));
    }
    survivors
}

/// Counts each loss and duplicate with its probability, given the packets before it.
pub(super) fn count(
    node: &mut Node,
    to: usize,
    packets: &[Packet],
    fates: &[Vec<Arrival>],
    statistics: &mut Statistics,
) {
    // The probability that each sequence of bursts is in its bad state.
    let mut sequences = BTreeMap::new();
    for packet in packets {
        let port = node.port(packet);
        let path = node.path(to, packet.at);
        if packet.at >= node.horizon {
            break;
        }
        let settings = path.settings(port);
        let copies = fates[packet.frame].len();
        let duplicate = share(settings.duplicate);
        let mean = share(settings.loss);
        // The probability of a loss now, after a delivery, and after a loss.
        let mut loss = mean;
        let mut after_delivery = mean;
        let mut after_loss = mean;
        let mut event = "independent losses";
        // A service that inherits the loss shares the bursts of its path.
        let owner = path
            .service(port)
            .filter(|_| settings.loss != path.all.loss);
        let next_loss = sequences
            .entry((owner, node.takes_netem(packet)))
            .or_insert(0.0);
        if settings.burst_length > 0 {
            let to_good = 1.0 / f64::from(settings.burst_length);
            loss = *next_loss;
            after_delivery = to_good * mean / (1.0 - mean);
            after_loss = 1.0 - to_good;
            event = if loss < 0.5 {
                "losses that start a burst"
            } else {
                "losses within a burst"
            };
        }
        // A duplicate replaces a lost packet. Otherwise it is the next packet, and can be lost.
        let added = duplicate * (1.0 - loss);
        statistics.count(event, loss * (1.0 - duplicate), copies == 0);
        statistics.count("duplicates", added * (1.0 - after_delivery), copies == 2);
        let hidden_loss = loss * duplicate + added * after_delivery;
        let last_was_lost = match copies {
            0 => 1.0,
            1 => hidden_loss / (hidden_loss + (1.0 - loss) * (1.0 - duplicate)),
            _ => 0.0,
        };
        *next_loss = last_was_lost * after_loss + (1.0 - last_was_lost) * after_delivery;
    }
}
