//! The BPF capture program, which selects the packets for the delay line. Performs no I/O.
//!
//! ```text
//! IPv4, IPv6 ──► Neighbour Discovery? ──yes──► pass
//!                      │ no
//!                longest prefix of the destination ──none, or `pass`──► pass
//!                      │ `take`         │ `ask n`
//!                   redirect      protocol and ports in profile n ──► redirect or pass
//! ```
//!
//! Passing hands the packet to the interface's next program and then to its filters.

use std::os::fd::RawFd;

use longhaul_line::EMITTED_PRIORITY;

use super::assembler::{
    AccessWidth, Assembler, HelperFunction, Instruction, JumpCondition, Label, Register,
};
use Register::{R0, R1, R2, R3, R4, R5, R6, R7, R8, R9, R10};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ProgramInputs {
    pub(super) ipv4: RawFd,
    pub(super) ipv6: RawFd,
    pub(super) services: RawFd,
    pub(super) device: u32,
    /// True if packets lack a link header. The device only accepts Ethernet frames, so one is
    /// added.
    pub(super) bare: bool,
}

/// Special values in the prefix map: pass or redirect. Any other value is the ID of a profile (a
/// set of protocol and port rules).
pub(super) const PASS: u32 = 0;
pub(super) const TAKE: u32 = 1;
/// Redirect flag in each half of a service map value (destination ports first, then source ports).
/// The higher bits hold the match priority; if both ports match, the higher priority wins.
pub(super) const TAKEN: u32 = 1;

/// Prefix lengths, in bits, at which a service map key includes the rule set ID, the protocol and
/// the port.
pub(super) const PROFILE_BITS: u32 = 32;
pub(super) const PROTOCOL_BITS: u32 = 48;
pub(super) const PORT_BITS: u32 = 64;

/// `TCX_NEXT`: hands the packet to later programs and filters.
const NEXT: i32 = -1;
/// `TCX_PASS`: later programs and filters do not see the packet.
const TO_DRIVER: i32 = 0;
/// `BPF_HDR_START_NET`: offsets are relative to the network header.
const FROM_NETWORK_HEADER: i32 = 1;

const SKB_PROTOCOL: i16 = 16;
const SKB_VLAN_PRESENT: i16 = 20;
const SKB_PRIORITY: i16 = 32;

/// Stack offset of the IP header, aligned for its addresses. All offsets are relative to `R10`.
const HEADER: i16 = -40;
/// Stack offset of the prefix map's lookup key: length in bits, then address.
const PREFIX_KEY: i16 = -64;
const PREFIX_ADDRESS: i16 = PREFIX_KEY + 4;
/// Stack offset of the service map's lookup key: length in bits, then rule set ID, protocol and
/// port.
const SERVICE_KEY: i16 = -80;
const SERVICE_PROFILE: i16 = SERVICE_KEY + 4;
const SERVICE_PROTOCOL: i16 = SERVICE_KEY + 8;
const SERVICE_PORT: i16 = SERVICE_KEY + 10;
/// Stack offset of the first bytes after the IP header: the two ports, or an `ICMPv6` type.
const PAYLOAD: i16 = -88;

const ETHERNET_HEADER: i32 = 14;
const ETHERNET_PROTOCOL: i32 = 12;
const ICMP6: i32 = 58;
const WITH_PORTS: [i32; 2] = [6, 17];
/// The first byte of an IPv4 header without options.
const PLAIN_IPV4: i32 = 0x45;
/// The first `ICMPv6` type of Neighbour Discovery, and the number of types that follow it.
const FIRST_ND_TYPE: i32 = 133;
const FURTHER_ND_TYPES: i32 = 4;
const ND_HOP_LIMIT: i32 = 255;

const FRESH: Label = "not yet delayed";
const IPV6: Label = "IPv6";
const IPV6_PREFIX: Label = "IPv6 prefix";
const SERVICES: Label = "services";
const PORTS: Label = "ports";
const NO_PORTS: Label = "no ports";
const DECIDE: Label = "decide";
const REDIRECT: Label = "redirect";
const LEAVE: Label = "leave";

pub(super) fn assemble(inputs: &ProgramInputs) -> Vec<Instruction> {
    let mut code = Assembler::default();
    code.copy(R6, R1);
    // Packets that the delay line emits must not be captured again.
    code.load(AccessWidth::Word, R2, R6, SKB_PRIORITY);
    code.jump_if(
        R2,
        JumpCondition::Differs,
        EMITTED_PRIORITY.cast_signed(),
        FRESH,
    );
    code.set(R0, TO_DRIVER);
    code.exit();
    code.label(FRESH);
    // A packet with a VLAN tag belongs to another network, and the delay line could not restore the
    // tag.
    code.load(AccessWidth::Word, R2, R6, SKB_VLAN_PRESENT);
    code.jump_if(R2, JumpCondition::Differs, 0, LEAVE);
    code.load(AccessWidth::Word, R2, R6, SKB_PROTOCOL);
    code.jump_if(R2, JumpCondition::Equal, network_order(0x86dd), IPV6);
    code.jump_if(R2, JumpCondition::Differs, network_order(0x0800), LEAVE);
    ipv4(&mut code, inputs);
    code.label(IPV6);
    ipv6(&mut code, inputs);
    code.label(SERVICES);
    services(&mut code, inputs);
    code.label(REDIRECT);
    if inputs.bare {
        add_header(&mut code);
    }
    code.set(R1, inputs.device.cast_signed());
    code.set(R2, 0);
    code.call(HelperFunction::Redirect);
    code.exit();
    code.label(LEAVE);
    code.set(R0, NEXT);
    code.exit();
    code.finish()
}

/// Prepends an Ethernet header with the packet's protocol and zero addresses.
fn add_header(code: &mut Assembler) {
    code.copy(R1, R6);
    code.set(R2, ETHERNET_HEADER);
    code.set(R3, 0);
    code.call(HelperFunction::ChangeHead);
    code.jump_if(R0, JumpCondition::Differs, 0, LEAVE);
    code.load(AccessWidth::Word, R1, R6, SKB_PROTOCOL);
    code.store(AccessWidth::Half, R10, PAYLOAD, R1);
    code.copy(R1, R6);
    code.set(R2, ETHERNET_PROTOCOL);
    code.point_to(R3, PAYLOAD);
    code.set(R4, 2);
    code.set(R5, 0);
    code.call(HelperFunction::StoreBytes);
}

/// Returns a 16-bit number as it appears when loaded from a packet.
fn network_order(number: u16) -> i32 {
    i32::from(number.to_be())
}

/// Emits the IPv4 prefix lookup. For the service lookup it leaves the protocol in `R8` and the
/// offset of the ports in `R7` (0 if there are none).
fn ipv4(code: &mut Assembler, inputs: &ProgramInputs) {
    read_packet(code, 0, HEADER, 20, LEAVE);
    code.store_number(AccessWidth::Word, R10, PREFIX_KEY, 32);
    code.load(AccessWidth::Word, R1, R10, HEADER + 16);
    code.store(AccessWidth::Word, R10, PREFIX_ADDRESS, R1);
    look_up_prefix(code, inputs.ipv4);
    code.load(AccessWidth::Byte, R8, R10, HEADER + 9);
    code.set(R7, 0);
    // Like the u32 filters, read ports only from packets without IP options. Later fragments have
    // none.
    code.load(AccessWidth::Half, R1, R10, HEADER + 6);
    code.jump_if(R1, JumpCondition::Shares, network_order(0x1fff), SERVICES);
    code.load(AccessWidth::Byte, R1, R10, HEADER);
    code.jump_if(R1, JumpCondition::Differs, PLAIN_IPV4, SERVICES);
    code.set(R7, 20);
    code.jump(SERVICES);
}

/// Emits the IPv6 prefix lookup, like [`ipv4`]. Neighbour Discovery packets are never captured.
fn ipv6(code: &mut Assembler, inputs: &ProgramInputs) {
    read_packet(code, 0, HEADER, 40, LEAVE);
    code.load(AccessWidth::Byte, R8, R10, HEADER + 6);
    code.jump_if(R8, JumpCondition::Differs, ICMP6, IPV6_PREFIX);
    code.load(AccessWidth::Byte, R1, R10, HEADER + 7);
    code.jump_if(R1, JumpCondition::Differs, ND_HOP_LIMIT, IPV6_PREFIX);
    read_packet(code, 40, PAYLOAD, 1, IPV6_PREFIX);
    code.load(AccessWidth::Byte, R1, R10, PAYLOAD);
    code.add(R1, -FIRST_ND_TYPE);
    code.jump_if(R1, JumpCondition::AtMost, FURTHER_ND_TYPES, LEAVE);
    code.label(IPV6_PREFIX);
    code.store_number(AccessWidth::Word, R10, PREFIX_KEY, 128);
    for word in (0..16).step_by(4) {
        code.load(AccessWidth::Word, R1, R10, HEADER + 24 + word);
        code.store(AccessWidth::Word, R10, PREFIX_ADDRESS + word, R1);
    }
    look_up_prefix(code, inputs.ipv6);
    code.set(R7, 40);
}

/// Emits code that copies packet bytes to the stack, from an offset relative to the network header.
/// It jumps to `too_short` if the packet ends earlier.
fn read_packet(code: &mut Assembler, from: i32, to: i16, count: i32, too_short: Label) {
    code.set(R2, from);
    read_packet_at_r2(code, to, count, too_short);
}

fn read_packet_at_r2(code: &mut Assembler, to: i16, count: i32, too_short: Label) {
    // Without CAP_PERFMON, newer kernels do not treat stack written by a helper as initialised.
    for word in (0..count).step_by(4) {
        code.store_number(
            AccessWidth::Word,
            R10,
            to + i16::try_from(word).unwrap_or_default(),
            0,
        );
    }
    code.copy(R1, R6);
    code.point_to(R3, to);
    code.set(R4, count);
    code.set(R5, FROM_NETWORK_HEADER);
    code.call(HelperFunction::LoadBytesRelative);
    code.jump_if(R0, JumpCondition::Differs, 0, too_short);
}

/// Emits the prefix lookup. The code falls through only if the prefix has protocol and port rules,
/// whose ID is then in `R9`.
fn look_up_prefix(code: &mut Assembler, map: RawFd) {
    code.map(R1, map);
    code.point_to(R2, PREFIX_KEY);
    code.call(HelperFunction::MapLookup);
    code.jump_if(R0, JumpCondition::Equal, 0, LEAVE);
    code.load(AccessWidth::Word, R9, R0, 0);
    code.jump_if(R9, JumpCondition::Equal, TAKE.cast_signed(), REDIRECT);
    code.jump_if(R9, JumpCondition::Equal, PASS.cast_signed(), LEAVE);
}

/// Emits the protocol and port lookup in the rule set whose ID is in `R9`. The match with the
/// highest priority wins.
fn services(code: &mut Assembler, inputs: &ProgramInputs) {
    code.store(AccessWidth::Word, R10, SERVICE_PROFILE, R9);
    // The protocol occupies two bytes of the key, the first of which is 0.
    code.store_number(AccessWidth::Word, R10, SERVICE_PROTOCOL, 0);
    code.store(AccessWidth::Byte, R10, SERVICE_PROTOCOL + 1, R8);
    code.jump_if(R7, JumpCondition::Equal, 0, NO_PORTS);
    for protocol in WITH_PORTS {
        code.jump_if(R8, JumpCondition::Equal, protocol, PORTS);
    }
    code.jump(NO_PORTS);

    code.label(PORTS);
    code.copy(R2, R7);
    read_packet_at_r2(code, PAYLOAD, 4, NO_PORTS);
    code.store_number(AccessWidth::Word, R10, SERVICE_KEY, PORT_BITS.cast_signed());
    look_up_port(code, inputs, PAYLOAD);
    code.load(AccessWidth::Word, R9, R0, 4);
    look_up_port(code, inputs, PAYLOAD + 2);
    code.load(AccessWidth::Word, R1, R0, 0);
    code.jump_if_both(R1, JumpCondition::AtMost, R9, DECIDE);
    code.copy(R9, R1);
    code.jump(DECIDE);

    code.label(NO_PORTS);
    code.store_number(
        AccessWidth::Word,
        R10,
        SERVICE_KEY,
        PROTOCOL_BITS.cast_signed(),
    );
    look_up_service(code, inputs);
    code.load(AccessWidth::Word, R9, R0, 0);
    code.label(DECIDE);
    code.jump_if(R9, JumpCondition::Shares, TAKEN.cast_signed(), REDIRECT);
    code.jump(LEAVE);
}

fn look_up_port(code: &mut Assembler, inputs: &ProgramInputs, port: i16) {
    code.load(AccessWidth::Half, R1, R10, port);
    code.store(AccessWidth::Half, R10, SERVICE_PORT, R1);
    look_up_service(code, inputs);
}

/// Emits a lookup that leaves a pointer to the service map entry in `R0`. Every rule set should
/// match every packet; if nothing matches, the packet is not captured.
fn look_up_service(code: &mut Assembler, inputs: &ProgramInputs) {
    code.map(R1, inputs.services);
    code.point_to(R2, SERVICE_KEY);
    code.call(HelperFunction::MapLookup);
    code.jump_if(R0, JumpCondition::Equal, 0, LEAVE);
}
