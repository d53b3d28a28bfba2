//! The protocol version that the settings of a row require. Performs no I/O.

use longhaul_core::units::Rate;
use longhaul_shaping::{Impairment, ProtocolPorts, QueueConfig, Row};

/// The lowest downlink rate before protocol 7.
const MIN_BUCKET_RATE: Rate = Rate::from_bits_per_second(8_000);

/// Returns the first protocol version whose agents understand all settings of `row`.
pub(crate) fn row_protocol(row: &Row) -> u32 {
    let downlink = row.downlink.as_ref().map(|downlink| {
        let link = downlink.link;
        if link.queue.is_managed() || link.rate < MIN_BUCKET_RATE {
            7
        } else {
            5
        }
    });
    let selectors = row.paths.iter().flat_map(|path| &path.selectors);
    let mut services = selectors.chain(&row.exclusions).map(|own| own.service);
    let has_hosts = services.clone().any(|service| service.host().is_some());
    let has_one_sided_port = services
        .any(|service| matches!(service, ProtocolPorts::Port(_, ports) if ports.side().is_some()));
    row.paths
        .iter()
        .map(|path| path_protocol(&path.impairment))
        .chain(row.incoming.is_some().then_some(8))
        .chain(
            row.rules
                .as_ref()
                .and_then(|rules| rules.is_required.then_some(8)),
        )
        .chain(row.topology.is_some().then_some(9))
        .chain(
            row.rules
                .as_ref()
                .and_then(|rules| rules.has_port_filters.then_some(10)),
        )
        .chain(
            row.rules
                .as_ref()
                .and_then(|rules| rules.needs_protocol_11.then_some(11)),
        )
        .chain(downlink)
        .chain(has_hosts.then_some(12))
        .chain(has_one_sided_port.then_some(6))
        .chain(row.applied.as_deref().map(row_protocol))
        .fold(1, u32::max)
}

fn path_protocol(path: &Impairment) -> u32 {
    let mut queues = path
        .queue
        .into_iter()
        .chain(path.uplink.map(|link| link.queue));
    let has_long_tail = path.own_table().is_some() && path.jitter.span > path.delay.into();
    if path.drops_data {
        12
    } else if path.route.is_some() || path.spread.is_some() {
        9
    } else if path.has_outage() || has_long_tail {
        7
    } else if path.keep_order
        || path.per_packet && path.queue.is_none()
        || path.deliveries.is_some()
        || queues.any(QueueConfig::is_managed)
    {
        6
    } else if path.is_per_packet() {
        5
    } else {
        1
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_shaping::{AccessLink, Downlink, RowPath};

    #[test]
    fn each_setting_requires_the_protocol_that_introduced_it() {
        let path = Impairment::default().with_rate("1mbit".parse().ok());
        for (path, protocol) in [
            (path.clone(), 1),
            (path.clone().with_queue("5ms".parse().ok()), 5),
            (path.clone().with_queue("pie".parse().ok()), 6),
            (path.clone().with_kept_order(true), 6),
            (path.clone().with_per_packet(true), 6),
            (path.with_rate("0bit".parse().ok()), 7),
        ] {
            let row = Row::from_iter([RowPath::to(&[], path)]);
            assert_eq!(row_protocol(&row), protocol, "{row:?}");
        }
        for (queue, protocol) in [("5ms", 5), ("fq_codel", 7)] {
            let link = AccessLink {
                rate: "1mbit".parse().unwrap(),
                queue: queue.parse().unwrap(),
            };
            let row = Row {
                downlink: Some(Downlink::new(link, &[], 0)),
                ..Row::default()
            };
            assert_eq!(row_protocol(&row), protocol);
        }
    }
}
