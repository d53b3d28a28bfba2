//! A small assembler for BPF: typed instructions, labels, and their bytes. Performs no I/O.
//!
//! It covers only what the capture program needs, and leaves validation to the kernel's verifier.
//!
//! `aya` is not used because it loads programs from ELF files, for which a build would need clang.

use std::collections::BTreeMap;
use std::os::fd::RawFd;

/// A register. `R0` holds results, `R1` to `R5` call arguments, `R6` to `R9` are callee-saved, and
/// `R10` is the frame pointer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Register {
    R0,
    R1,
    R2,
    R3,
    R4,
    R5,
    R6,
    R7,
    R8,
    R9,
    R10,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AccessWidth {
    Byte,
    Half,
    Word,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum JumpCondition {
    Equal,
    Differs,
    AtMost,
    /// The operands have a set bit in common (`JSET`).
    Shares,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HelperFunction {
    MapLookup = 1,
    StoreBytes = 9,
    Redirect = 23,
    /// Helper that prepends zeroed bytes to the packet, to make room for a link-layer header.
    ChangeHead = 43,
    /// Copies packet bytes at an offset from one of its headers.
    LoadBytesRelative = 68,
}

/// A jump target.
pub(super) type Label = &'static str;

#[repr(C)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Instruction {
    code: u8,
    registers: u8,
    offset: i16,
    immediate: i32,
}

#[derive(Debug, Default)]
pub(super) struct Assembler {
    instructions: Vec<Instruction>,
    labels: BTreeMap<Label, usize>,
    jumps: Vec<(usize, Label)>,
}

const CLASS_LOAD_WIDE: u8 = 0x18;
const CLASS_LOAD: u8 = 0x61;
const CLASS_STORE_IMMEDIATE: u8 = 0x62;
const CLASS_STORE: u8 = 0x63;
const CLASS_JUMP: u8 = 0x05;
const CLASS_ARITHMETIC: u8 = 0x07;
/// Flag for a register operand instead of an immediate.
const BY_REGISTER: u8 = 0x08;
const MOVE: u8 = 0xb0;
const CALL: u8 = 0x80;
const EXIT: u8 = 0x90;
/// Marks a 64-bit immediate as a map file descriptor.
const PSEUDO_MAP: u8 = 1;

impl AccessWidth {
    const fn bits(self) -> u8 {
        match self {
            Self::Word => 0x00,
            Self::Half => 0x08,
            Self::Byte => 0x10,
        }
    }
}

impl JumpCondition {
    const fn code(self) -> u8 {
        match self {
            Self::Equal => 0x10,
            Self::Shares => 0x40,
            Self::Differs => 0x50,
            Self::AtMost => 0xb0,
        }
    }
}

impl Instruction {
    fn new(code: u8, [to, from]: [u8; 2], offset: i16, immediate: i32) -> Self {
        let registers = if cfg!(target_endian = "little") {
            to | from << 4
        } else {
            to << 4 | from
        };
        Self {
            code,
            registers,
            offset,
            immediate,
        }
    }
}

impl Assembler {
    fn push(&mut self, code: u8, to: Register, from: Register, offset: i16, immediate: i32) {
        self.instructions.push(Instruction::new(
            code,
            [to as u8, from as u8],
            offset,
            immediate,
        ));
    }

    pub(super) fn set(&mut self, to: Register, immediate: i32) {
        self.push(CLASS_ARITHMETIC | MOVE, to, Register::R0, 0, immediate);
    }

    pub(super) fn copy(&mut self, to: Register, from: Register) {
        self.push(CLASS_ARITHMETIC | BY_REGISTER | MOVE, to, from, 0, 0);
    }

    pub(super) fn add(&mut self, to: Register, immediate: i32) {
        self.push(CLASS_ARITHMETIC, to, Register::R0, 0, immediate);
    }

    /// Sets a register to the stack address at `offset` from the frame pointer.
    pub(super) fn point_to(&mut self, to: Register, offset: i16) {
        self.copy(to, Register::R10);
        self.add(to, i32::from(offset));
    }

    pub(super) fn load(&mut self, width: AccessWidth, to: Register, from: Register, offset: i16) {
        self.push(CLASS_LOAD | width.bits(), to, from, offset, 0);
    }

    pub(super) fn store(&mut self, width: AccessWidth, to: Register, offset: i16, from: Register) {
        self.push(CLASS_STORE | width.bits(), to, from, offset, 0);
    }

    pub(super) fn store_number(
        &mut self,
        width: AccessWidth,
        to: Register,
        offset: i16,
        immediate: i32,
    ) {
        self.push(
            CLASS_STORE_IMMEDIATE | width.bits(),
            to,
            Register::R0,
            offset,
            immediate,
        );
    }

    pub(super) fn map(&mut self, to: Register, descriptor: RawFd) {
        self.instructions.push(Instruction::new(
            CLASS_LOAD_WIDE,
            [to as u8, PSEUDO_MAP],
            0,
            descriptor,
        ));
        self.instructions.push(Instruction::default());
    }

    pub(super) fn call(&mut self, helper: HelperFunction) {
        self.push(
            CLASS_JUMP | CALL,
            Register::R0,
            Register::R0,
            0,
            helper as i32,
        );
    }

    pub(super) fn jump(&mut self, to: Label) {
        self.jumps.push((self.instructions.len(), to));
        self.push(CLASS_JUMP, Register::R0, Register::R0, 0, 0);
    }

    pub(super) fn jump_if(
        &mut self,
        register: Register,
        condition: JumpCondition,
        immediate: i32,
        to: Label,
    ) {
        self.jumps.push((self.instructions.len(), to));
        self.push(
            CLASS_JUMP | condition.code(),
            register,
            Register::R0,
            0,
            immediate,
        );
    }

    pub(super) fn jump_if_both(
        &mut self,
        left: Register,
        condition: JumpCondition,
        right: Register,
        to: Label,
    ) {
        self.jumps.push((self.instructions.len(), to));
        self.push(
            CLASS_JUMP | BY_REGISTER | condition.code(),
            left,
            right,
            0,
            0,
        );
    }

    pub(super) fn label(&mut self, label: Label) {
        let first = self.labels.insert(label, self.instructions.len());
        assert_eq!(first, None, "duplicate label `{label}`");
    }

    pub(super) fn exit(&mut self) {
        self.push(CLASS_JUMP | EXIT, Register::R0, Register::R0, 0, 0);
    }

    pub(super) fn finish(mut self) -> Vec<Instruction> {
        for (from, label) in self.jumps {
            let Some(distance) = self
                .labels
                .get(label)
                .and_then(|to| to.checked_sub(from + 1))
                .and_then(|distance| i16::try_from(distance).ok())
            else {
                panic!("the label `{label}` is undefined or out of jump range");
            };
            self.instructions[from].offset = distance;
        }
        self.instructions
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Formats each instruction's eight bytes as hexadecimal.
    pub(in super::super) fn hex(instructions: &[Instruction]) -> Vec<String> {
        instructions
            .iter()
            .map(|instruction| {
                let offset = u32::from(instruction.offset.swap_bytes().cast_unsigned());
                let immediate = instruction.immediate.swap_bytes().cast_unsigned();
                format!(
                    "{:02x}{:02x}{offset:04x}{immediate:08x}",
                    instruction.code, instruction.registers
                )
            })
            .collect()
    }

    #[test]
    fn encodings_match_rfc_9669() {
        use Register::{R0, R1, R2, R6, R10};
        let mut code = Assembler::default();
        let end = "end";
        code.set(R0, -1);
        code.copy(R6, R1);
        code.point_to(R2, -24);
        code.load(AccessWidth::Byte, R1, R10, -64);
        code.load(AccessWidth::Half, R1, R10, -64);
        code.load(AccessWidth::Word, R1, R6, 16);
        code.store(AccessWidth::Word, R10, -20, R1);
        code.store_number(AccessWidth::Word, R10, -24, 32);
        code.map(R1, 7);
        code.call(HelperFunction::Redirect);
        code.jump_if(R0, JumpCondition::Equal, 0, end);
        code.jump_if(R0, JumpCondition::AtMost, 4, end);
        code.jump_if(R0, JumpCondition::Shares, 8, end);
        code.jump_if_both(R0, JumpCondition::Differs, R6, end);
        code.jump(end);
        code.label(end);
        code.exit();
        let expected = [
            "b7000000ffffffff",
            "bf16000000000000",
            "bfa2000000000000",
            "07020000e8ffffff",
            "71a1c0ff00000000",
            "69a1c0ff00000000",
            "6161100000000000",
            "631aecff00000000",
            "620ae8ff20000000",
            "1811000007000000",
            "0000000000000000",
            "8500000017000000",
            "1500040000000000",
            "b500030004000000",
            "4500020008000000",
            "5d60010000000000",
            "0500000000000000",
            "9500000000000000",
        ];
        assert_eq!(hex(&code.finish()), expected);
    }
}
