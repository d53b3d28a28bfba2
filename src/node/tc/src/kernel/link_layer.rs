//! Determines whether the user-space delay line can re-emit an interface's packets.
//!
//! The line only sends raw frames. A device that also needs a packet's route, or a special link
//! header, would silently drop them.

use std::net::IpAddr;

use netlink_packet_core::Nla;
use netlink_packet_route::link::{
    InfoData, InfoGeneve, InfoGre, InfoGre6, InfoIpTunnel, InfoVxlan, LinkAttribute, LinkInfo,
    LinkLayerType, LinkMessage,
};

use crate::TcError;
use crate::netlink::{Connection, link};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Medium {
    Ethernet,
    /// IP packets without a link header, as on `WireGuard` and other VPNs.
    Bare,
}

/// `IFLA_XFRM_COLLECT_METADATA` of `linux/if_link.h`.
const XFRM_COLLECT_METADATA: u16 = 3;

/// Error message suffix for interfaces that only the netem backend supports.
const NETEM_ADVICE: &str = "or use a kernel with netem (check with `longhaul doctor`)";

/// The reason why the delay line does not support an interface.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum UnsupportedInterface {
    #[error(
        "it is a tunnel that takes its remote endpoint from each packet's route, which the \
         user-space delay line cannot preserve; specify the underlying interface and the addresses \
         of the remote endpoints, {NETEM_ADVICE}"
    )]
    RoutedTunnel,
    #[error(
        "its link-layer headers are of type {0:?}, but the user-space delay line supports only \
         Ethernet headers; specify another interface, {NETEM_ADVICE}"
    )]
    LinkLayer(LinkLayerType),
}

/// Checks that the user-space delay line supports `interface`. Changes nothing.
pub fn examine_for_line(interface: &str) -> Result<(), TcError> {
    detect(&mut Connection::open()?, interface).map(drop)
}

/// Returns the link-layer framing of `interface`, or an error if the user-space delay line does not
/// support it.
pub(super) fn detect(connection: &mut Connection, interface: &str) -> Result<Medium, TcError> {
    let link = link::get(connection, interface)?.ok_or_else(|| TcError::no_interface(interface))?;
    read(&link).map_err(|why| TcError::Unfit {
        interface: interface.to_owned(),
        why: why.to_string(),
    })
}

/// Returns the framing of the packets that `interface` receives, which need no route.
pub(super) fn detect_incoming(link: &LinkMessage, interface: &str) -> Result<Medium, TcError> {
    by_link_layer(link).map_err(|_| TcError::Unfit {
        interface: interface.to_owned(),
        why: "a downlink needs Ethernet frames or plain IP packets; remove `down`".to_owned(),
    })
}

/// Returns `true` if `interface` is a veth without a qdisc, as in labs and containers. It then
/// preserves the order of packets that take different routes to its driver, and clears their
/// priority.
pub(super) fn is_direct(connection: &mut Connection, interface: &str) -> Result<bool, TcError> {
    let Some(message) = link::get(connection, interface)? else {
        return Ok(false);
    };
    let no_queue = LinkAttribute::Qdisc("noqueue".to_owned());
    let is_veth = link::read(&message).kind.as_deref() == Some("veth");
    Ok(is_veth && message.attributes.contains(&no_queue))
}

fn read(link: &LinkMessage) -> Result<Medium, UnsupportedInterface> {
    let infos = link
        .attributes
        .iter()
        .filter_map(|attribute| match attribute {
            LinkAttribute::LinkInfo(infos) => Some(infos),
            _ => None,
        });
    let needs_route = infos
        .flatten()
        .any(|info| matches!(info, LinkInfo::Data(data) if needs_route(data)));
    if needs_route {
        return Err(UnsupportedInterface::RoutedTunnel);
    }
    by_link_layer(link)
}

fn by_link_layer(link: &LinkMessage) -> Result<Medium, UnsupportedInterface> {
    match link.header.link_layer_type {
        LinkLayerType::Ether => Ok(Medium::Ethernet),
        LinkLayerType::None
        | LinkLayerType::Rawip
        | LinkLayerType::Ppp
        | LinkLayerType::Tunnel
        | LinkLayerType::Tunnel6
        | LinkLayerType::Sit
        | LinkLayerType::Ipgre
        | LinkLayerType::Ip6gre => Ok(Medium::Bare),
        other => Err(UnsupportedInterface::LinkLayer(other)),
    }
}

fn is_fixed(remote: Option<IpAddr>) -> bool {
    remote.is_some_and(|remote| !remote.is_unspecified())
}

/// Returns `true` if a tunnel takes its remote endpoint from each packet's route, because it is
/// `external` or has no fixed remote address.
fn needs_route(tunnel: &InfoData) -> bool {
    match tunnel {
        InfoData::Vxlan(infos) => infos.contains(&InfoVxlan::CollectMetadata(true)),
        InfoData::Geneve(infos) => infos.contains(&InfoGeneve::CollectMetadata),
        InfoData::GreTun(infos) | InfoData::GreTap(infos) | InfoData::ErSpan(infos) => {
            let remote = infos.iter().find_map(|info| match info {
                InfoGre::Remote(remote) => Some(IpAddr::V4(*remote)),
                _ => None,
            });
            infos.contains(&InfoGre::CollectMetadata) || !is_fixed(remote)
        }
        InfoData::GreTun6(infos) | InfoData::GreTap6(infos) | InfoData::Ip6ErSpan(infos) => {
            let remote = infos.iter().find_map(|info| match info {
                InfoGre6::Remote(remote) => Some(IpAddr::V6(*remote)),
                _ => None,
            });
            infos.contains(&InfoGre6::CollectMetadata) || !is_fixed(remote)
        }
        InfoData::IpTunnel(infos) => {
            let remote = infos.iter().find_map(|info| match info {
                InfoIpTunnel::Remote(remote) => Some(IpAddr::V4(*remote)),
                InfoIpTunnel::Remote6(remote) => Some(IpAddr::V6(*remote)),
                _ => None,
            });
            infos.contains(&InfoIpTunnel::CollectMetadata) || !is_fixed(remote)
        }
        InfoData::Xfrm(infos) => infos
            .iter()
            .any(|info| info.kind_bare() == XFRM_COLLECT_METADATA),
        // bareudp devices are always `external`.
        InfoData::BareUdp(_) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Ipv6Addr};

    use netlink_packet_core::DefaultNla;
    use netlink_packet_route::link::InfoXfrm;

    use super::*;

    fn link(layer: LinkLayerType, data: Option<InfoData>) -> LinkMessage {
        let mut message = LinkMessage::default();
        message.header.link_layer_type = layer;
        message
            .attributes
            .extend(data.map(|data| LinkAttribute::LinkInfo(vec![LinkInfo::Data(data)])));
        message
    }

    #[test]
    fn rejects_interfaces_needing_routes_or_headers() {
        use LinkLayerType::{Ether, Infiniband, Ipgre, None as Headless, Ppp, Tunnel, Tunnel6};
        let vxlan = |any| Some(InfoData::Vxlan(vec![InfoVxlan::CollectMetadata(any)]));
        let geneve = Some(InfoData::Geneve(vec![InfoGeneve::CollectMetadata]));
        let xfrm = |info| Some(InfoData::Xfrm(vec![info]));
        let anywhere = InfoXfrm::Other(DefaultNla::new(XFRM_COLLECT_METADATA, vec![]));
        let gre = |infos: &[InfoGre]| Some(InfoData::GreTun(infos.to_vec()));
        let remote = InfoGre::Remote(Ipv4Addr::new(192, 0, 2, 7));
        let tunnel = |remote| Some(InfoData::IpTunnel(vec![remote]));
        let four = InfoIpTunnel::Remote(Ipv4Addr::LOCALHOST);
        let six = InfoIpTunnel::Remote6(Ipv6Addr::LOCALHOST);
        let no_six = InfoIpTunnel::Remote6(Ipv6Addr::UNSPECIFIED);
        for (layer, data, expected) in [
            (Ether, None, Ok(Medium::Ethernet)),
            (Ether, vxlan(false), Ok(Medium::Ethernet)),
            (Ether, vxlan(true), Err("remote endpoint")),
            (Ether, geneve, Err("remote endpoint")),
            (
                Headless,
                Some(InfoData::Wireguard(vec![])),
                Ok(Medium::Bare),
            ),
            (
                Headless,
                Some(InfoData::BareUdp(vec![])),
                Err("remote endpoint"),
            ),
            (Headless, xfrm(InfoXfrm::IfId(1)), Ok(Medium::Bare)),
            (Headless, xfrm(anywhere), Err("remote endpoint")),
            (Ppp, None, Ok(Medium::Bare)),
            (Ipgre, gre(std::slice::from_ref(&remote)), Ok(Medium::Bare)),
            (
                Ipgre,
                gre(&[remote, InfoGre::CollectMetadata]),
                Err("remote endpoint"),
            ),
            (Ipgre, gre(&[]), Err("remote endpoint")),
            (Tunnel, tunnel(four), Ok(Medium::Bare)),
            (Tunnel6, tunnel(six), Ok(Medium::Bare)),
            (Tunnel6, tunnel(no_six), Err("remote endpoint")),
            (Infiniband, None, Err("headers are of type Infiniband")),
        ] {
            let found = read(&link(layer, data.clone()));
            match expected {
                Ok(medium) => assert_eq!(found, Ok(medium), "{layer:?} {data:?}"),
                Err(part) => {
                    assert!(
                        found
                            .as_ref()
                            .is_err_and(|why| why.to_string().contains(part)),
                        "{layer:?} {data:?}: {found:?}"
                    );
                }
            }
        }
    }
}
