//! Options of a classic BPF filter that accepts the packets with one mark.
//!
//! u32 matches marks only with a kernel option, and classic programs need no `CAP_BPF`.

use nix::libc::{BPF_ABS, BPF_JEQ, BPF_JMP, BPF_LD, BPF_RET, SKF_AD_MARK, SKF_AD_OFF};

use super::attributes::AttributeWriter;

pub(crate) const KIND: &str = "bpf";

const TCA_BPF_OPS_LEN: u16 = 4;
const TCA_BPF_OPS: u16 = 5;

const MATCH: u32 = u32::MAX;
const NO_MATCH: u32 = 0;

pub(crate) fn options(mark: u32) -> Vec<u8> {
    const LENGTH: u16 = 4;
    let program: [_; LENGTH as usize] = [
        instruction(
            BPF_LD | BPF_ABS,
            0,
            (SKF_AD_OFF + SKF_AD_MARK).cast_unsigned(),
        ),
        instruction(BPF_JMP | BPF_JEQ, 1, mark),
        instruction(BPF_RET, 0, MATCH),
        instruction(BPF_RET, 0, NO_MATCH),
    ];

    AttributeWriter::default()
        .attribute(TCA_BPF_OPS_LEN, &LENGTH.to_ne_bytes())
        .attribute(TCA_BPF_OPS, &program.concat())
        .finish()
}

/// Encodes a `struct sock_filter`.
#[allow(clippy::cast_possible_truncation)] // libc declares the 16-bit codes as `u32`.
fn instruction(code: u32, skipped_if_false: u8, operand: u32) -> Vec<u8> {
    [
        &(code as u16).to_ne_bytes()[..],
        &[0, skipped_if_false],
        &operand.to_ne_bytes(),
    ]
    .concat()
}
