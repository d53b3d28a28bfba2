//! Detects kernel support for devices, qdiscs, filters and actions by trying them over netlink.

use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::link::InfoKind;
use netlink_packet_route::tc::TcMessage;

use super::ifb;
use crate::codec::u32_filter::{KeyMatch, RuleAction, TOP, U32Options, U32Rule};
use crate::codec::{Handle, TcObject, htb, netem, u32_filter};
use crate::netlink::link::{VethEnd, create_plain, create_veth};
use crate::netlink::{Connection, NetlinkError, Request};
use longhaul_core::units::Delay;
use longhaul_shaping::{
    CapabilityStatus, HtbClassParams, KernelCapabilities, NetemOptions, NetemProbability,
};

/// The loopback interface, which every namespace has.
const LOOPBACK: u32 = 1;
/// Hint that names the packages in which distributions ship optional kernel modules.
const EXTRA: &str = "distributions ship the module in kernel-modules-extra or linux-modules-extra";

/// Runs all feature probes in the calling thread's network namespace, which must be a disposable
/// one.
pub(super) fn probe() -> KernelCapabilities {
    match Connection::open() {
        Ok(mut connection) => try_all(&mut connection),
        Err(error) => KernelCapabilities::none(
            &error.to_string(),
            "allow this process to open netlink sockets",
        ),
    }
}

fn try_all(connection: &mut Connection) -> KernelCapabilities {
    let driver = ifb::load(connection);
    let [near, far] = ["probe0", "probe1"].map(VethEnd::here);
    let mut attempt = |request: Request, config: &str, module: &str| {
        to_ability(connection.execute_one(request), config, module)
    };
    let ifb = create_plain("probe2", InfoKind::Ifb);
    let clsact = qdisc(Handle::CLSACT, Handle::new(0xffff, 0), "clsact", None);
    let root = qdisc(
        Handle::ROOT,
        htb::ROOT,
        htb::KIND,
        Some(htb::root_options()),
    );
    let double = NetemProbability {
        share: 1,
        correlation: 0,
    };
    let skbedit = redirect(2, Some(Handle::new(0x10, 0x10)));
    let filters = "CONFIG_NET_CLS_U32 or CONFIG_NET_ACT_MIRRED";
    let [htb_config, netem_config] = ["CONFIG_NET_SCH_HTB", "CONFIG_NET_SCH_NETEM"];
    // Order matters: later probes use objects that earlier ones create.
    KernelCapabilities {
        ifb: driver.and_then(|| attempt(ifb, "CONFIG_IFB", "ifb")),
        veth: attempt(create_veth(near, far, None), "CONFIG_VETH", "veth"),
        clsact: attempt(clsact, "CONFIG_NET_SCH_INGRESS", "sch_ingress"),
        redirect: attempt(redirect(1, None), filters, "cls_u32 act_mirred"),
        htb: attempt(root, htb_config, "sch_htb")
            .and_then(|| attempt(class(0x10), htb_config, "sch_htb"))
            .and_then(|| attempt(class(0x20), htb_config, "sch_htb")),
        netem: attempt(
            leaf(0x10, NetemProbability::default()),
            netem_config,
            "sch_netem",
        ),
        netem_duplicate: duplicate(attempt(leaf(0x20, double), netem_config, "sch_netem")),
        skbedit: attempt(skbedit, "CONFIG_NET_ACT_SKBEDIT", "act_skbedit"),
        ..KernelCapabilities::all()
    }
}

fn to_ability(result: Result<(), NetlinkError>, config: &str, module: &str) -> CapabilityStatus {
    let Err(error) = result else {
        return CapabilityStatus::Present;
    };
    let remedy = match error.errno() {
        Some(libc::EPERM | libc::EACCES) => {
            "run as root, or enable unprivileged user namespaces".to_owned()
        }
        _ => format!("run `modprobe {module}` as root, or use a kernel with {config}; {EXTRA}"),
    };
    CapabilityStatus::missing(error.to_string(), remedy)
}

/// Replaces the suggested remedy if netem works but rejects duplication, since loading a module
/// cannot fix that.
fn duplicate(result: CapabilityStatus) -> CapabilityStatus {
    match result {
        CapabilityStatus::Missing { why, .. } if why.contains("duplicating") => {
            CapabilityStatus::missing(
                why,
                "only packet duplication needs this; Linux has restricted it since July 2025, so use an older kernel or one without that restriction",
            )
        }
        other => other,
    }
}

fn request(new: fn(TcMessage) -> RouteNetlinkMessage, object: &TcObject) -> Request {
    Request::create(
        new(object.to_message()),
        format!("create a {}", object.kind),
    )
}

fn qdisc(parent: Handle, handle: Handle, kind: &str, options: Option<Vec<u8>>) -> Request {
    let object = TcObject {
        handle,
        kind: kind.to_owned(),
        options,
        ..TcObject::at(LOOPBACK, parent)
    };
    request(RouteNetlinkMessage::NewQdisc, &object)
}

fn class(minor: u16) -> Request {
    let object = TcObject {
        handle: Handle::new(htb::ROOT.major(), minor),
        kind: htb::KIND.to_owned(),
        options: Some(htb::class_options(&HtbClassParams::UNLIMITED)),
        ..TcObject::at(LOOPBACK, htb::ROOT)
    };
    request(RouteNetlinkMessage::NewClass, &object)
}

fn leaf(minor: u16, duplicate: NetemProbability) -> Request {
    let parent = Handle::new(htb::ROOT.major(), minor);
    let options = netem::options(&NetemOptions {
        duplicate,
        ..NetemOptions::delay(Delay::from_millis(1))
    });
    let handle = Handle::new(0x1000 + minor, 0);
    qdisc(parent, handle, netem::KIND, Some(options))
}

/// Builds a rule that redirects an unused address to the loopback interface.
fn redirect(node: u32, priority: Option<Handle>) -> Request {
    let key = KeyMatch::new(u32::MAX, 0xf000_0001, 16);
    let rule = U32Rule {
        location: TOP,
        keys: vec![key],
        action: RuleAction::Redirect {
            priority,
            interface: LOOPBACK,
        },
    };
    let object = TcObject {
        handle: Handle(node),
        info: TcObject::info(1, 0x0800),
        kind: u32_filter::KIND.to_owned(),
        options: Some(U32Options::Rule(rule).emit()),
        ..TcObject::at(LOOPBACK, Handle::EGRESS)
    };
    request(RouteNetlinkMessage::NewFilter, &object)
}
