//! Random loss and duplication.

use std::collections::BTreeMap;

use super::{Node, Packet};
use crate::statistics::{Statistics, share};
use crate::traffic::Arrival;

/// The probabilities that the next packet and the next duplicate fall into a burst. Duplicates have
/// their own bursts, so that they do not change which packets are lost.
#[derive(Default)]
struct NextLoss {
    original: f64,
    copy: f64,
}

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
        // A service that inherits the loss shares the bursts of its path.
        let owner = path
            .service(port)
            .filter(|_| settings.loss != path.all.loss);
        let next: &mut NextLoss = sequences
            .entry((owner, node.takes_netem(packet)))
            .or_default();
        let (event, loss, copy_loss) = match settings.burst_length {
            0 => ("independent losses", mean, mean),
            _ if next.original < 0.5 => ("losses that start a burst", next.original, next.copy),
            _ => ("losses within a burst", next.original, next.copy),
        };
        // A duplicate replaces a lost packet. Otherwise it can be lost itself.
        let added = duplicate * (1.0 - loss);
        let missing = loss * (1.0 - duplicate);
        let twice = added * (1.0 - copy_loss);
        statistics.count(event, missing, copies == 0);
        statistics.count("duplicates", twice, copies == 2);
        if settings.burst_length == 0 {
            continue;
        }
        let to_good = 1.0 / f64::from(settings.burst_length);
        let to_bad = to_good * mean / (1.0 - mean);
        let stays_bad = 1.0 - to_good;
        match copies {
            0 => next.original = stays_bad,
            1 => {
                // Bayes' rule: either the packet or its duplicate may have been lost.
                let once = 1.0 - missing - twice;
                next.original = to_bad + (stays_bad - to_bad) * loss * duplicate / once;
                next.copy += (stays_bad - copy_loss) * added * copy_loss / once;
            }
            _ => {
                *next = NextLoss {
                    original: to_bad,
                    copy: to_bad,
                }
            }
        }
    }
}
