//! Options of u32 filters: rules, hash tables, links and actions.

use super::attributes::{AttributeWriter, NESTED, StructReader, find, number, read, text, words};
use super::{Handle, TruncatedError};

pub(crate) const KIND: &str = "u32";
/// `TC_U32_ROOT`: refers to a filter list's root hash table, whatever its real number.
pub(crate) const TOP: u32 = 0xfff0_0000;

const TCA_U32_CLASSID: u16 = 1;
const TCA_U32_HASH: u16 = 2;
const TCA_U32_LINK: u16 = 3;
const TCA_U32_DIVISOR: u16 = 4;
const TCA_U32_SEL: u16 = 5;
const TCA_U32_ACT: u16 = 7;

const TCA_ACT_KIND: u16 = 1;
const TCA_ACT_OPTIONS: u16 = 2;
/// Attribute with the parameter structure, for both skbedit and mirred.
const TCA_PARMS: u16 = 2;
const TCA_SKBEDIT_PRIORITY: u16 = 3;

/// Flag of a rule that ends classification rather than following a link.
const SEL_TERMINAL: u8 = 1;
const ACT_PIPE: u32 = 3;
const ACT_STOLEN: u32 = 4;
const EGRESS_REDIRECT: u32 = 1;
const INGRESS_REDIRECT: u32 = 3;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum U32Options {
    Table { divisor: u32 },
    Rule(U32Rule),
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct U32Rule {
    /// The rule's table and bucket, as the upper 20 bits of a handle.
    pub(crate) location: u32,
    /// The comparisons, all of which must match.
    pub(crate) keys: Vec<KeyMatch>,
    pub(crate) action: RuleAction,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) enum RuleAction {
    /// Accept the packet, skipping later rules.
    #[default]
    Pass,
    Class(Handle),
    /// Redirect the packet to another interface, optionally setting its priority.
    Redirect {
        /// The packet priority to set, which selects a class of the target interface's qdisc.
        priority: Option<Handle>,
        interface: u32,
    },
    /// Make the packet come in by another interface.
    ReceiveOn {
        interface: u32,
    },
    Link {
        /// The linked hash table, as the upper 12 bits of a handle.
        table: u32,
        hash: HashKey,
    },
    Other,
}

/// A masked comparison of 32 bits of a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct KeyMatch {
    pub(crate) mask: u32,
    pub(crate) value: u32,
    /// The offset in bytes from the start of the network header.
    pub(crate) offset: i32,
}

impl KeyMatch {
    /// A comparison that matches every packet.
    pub(crate) const ANY: Self = Self::new(0, 0, 0);

    pub(crate) const fn new(mask: u32, value: u32, offset: i32) -> Self {
        Self {
            mask,
            value,
            offset,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct HashKey {
    /// Mask of the hashed bits, in network order.
    pub(crate) mask: u32,
    /// Byte offset of the hashed 32-bit word from the start of the network header.
    pub(crate) offset: u16,
}

impl U32Options {
    pub(crate) fn emit(&self) -> Vec<u8> {
        match self {
            Self::Table { divisor } => AttributeWriter::default()
                .number(TCA_U32_DIVISOR, *divisor)
                .finish(),
            Self::Rule(rule) => rule.emit(),
        }
    }

    pub(crate) fn parse(options: &[u8]) -> Result<Self, TruncatedError> {
        match find(options, TCA_U32_DIVISOR).and_then(number) {
            Some(divisor) => Ok(Self::Table { divisor }),
            None => U32Rule::parse(options).map(Self::Rule),
        }
    }
}

impl U32Rule {
    fn emit(&self) -> Vec<u8> {
        let writer = match &self.action {
            RuleAction::Class(class) => AttributeWriter::default().number(TCA_U32_CLASSID, class.0),
            RuleAction::Link { table, .. } => {
                AttributeWriter::default().number(TCA_U32_LINK, *table)
            }
            RuleAction::Redirect {
                priority,
                interface,
            } => AttributeWriter::default().nest(
                TCA_U32_ACT,
                &actions(*priority, EGRESS_REDIRECT, *interface),
            ),
            RuleAction::ReceiveOn { interface } => AttributeWriter::default()
                .nest(TCA_U32_ACT, &actions(None, INGRESS_REDIRECT, *interface)),
            RuleAction::Pass | RuleAction::Other => AttributeWriter::default(),
        };
        writer
            .number(TCA_U32_HASH, self.location)
            .attribute(TCA_U32_SEL, &self.selector())
            .finish()
    }

    /// Encodes `struct tc_u32_sel` with its keys.
    fn selector(&self) -> Vec<u8> {
        let (flags, hash) = match &self.action {
            RuleAction::Link { hash, .. } => (0, *hash),
            _ => (SEL_TERMINAL, HashKey::default()),
        };
        let count = u8::try_from(self.keys.len()).unwrap_or(u8::MAX);
        let mut bytes = vec![flags, 0, count, 0, 0, 0, 0, 0, 0, 0];
        bytes.extend(hash.offset.to_ne_bytes());
        bytes.extend(hash.mask.to_be_bytes());
        for key in &self.keys {
            bytes.extend(key.mask.to_be_bytes());
            bytes.extend(key.value.to_be_bytes());
            bytes.extend(key.offset.to_ne_bytes());
            bytes.extend([0; 4]);
        }
        bytes
    }

    fn parse(options: &[u8]) -> Result<Self, TruncatedError> {
        let mut fields = StructReader::new(
            "struct tc_u32_sel",
            find(options, TCA_U32_SEL).unwrap_or_default(),
        );
        let flags = fields.byte()?;
        let _offset_shift = fields.byte()?;
        let count = fields.byte()?;
        let _ = fields.byte()?;
        let _offset_mask_and_more = (fields.short()?, fields.short()?, fields.short()?);
        let hash = HashKey {
            offset: fields.short()?,
            mask: fields.network()?,
        };
        let mut keys = Vec::with_capacity(usize::from(count));
        for _ in 0..count {
            let mask = fields.network()?;
            let value = fields.network()?;
            let offset = fields.signed()?;
            let next_header = fields.number()?;
            // longhaul never matches relative to the next header, so such keys get an offset that
            // none of longhaul's keys has.
            keys.push(KeyMatch::new(
                mask,
                value,
                if next_header == 0 { offset } else { i32::MIN },
            ));
        }
        let location = find(options, TCA_U32_HASH).and_then(number).unwrap_or(0);
        Ok(Self {
            location,
            keys,
            action: verdict(options, flags, hash),
        })
    }
}

fn verdict(options: &[u8], flags: u8, hash: HashKey) -> RuleAction {
    let class = find(options, TCA_U32_CLASSID).and_then(number).unwrap_or(0);
    if let Some(table) = find(options, TCA_U32_LINK).and_then(number) {
        return RuleAction::Link { table, hash };
    }
    match find(options, TCA_U32_ACT) {
        Some(list) if read(list).next().is_some() => {
            parse_actions(list).unwrap_or(RuleAction::Other)
        }
        _ if flags & SEL_TERMINAL == 0 => RuleAction::Other,
        _ if class != 0 => RuleAction::Class(Handle(class)),
        _ => RuleAction::Pass,
    }
}

/// Encodes the `tc_gen` fields that all actions start with.
fn generic(control: u32) -> Vec<u8> {
    words([0, 0, control, 0, 0])
}

/// Encodes the action list: an optional new priority, then the redirect.
fn actions(priority: Option<Handle>, direction: u32, interface: u32) -> AttributeWriter {
    let mut list = AttributeWriter::default();
    let mut order = 1;
    if let Some(class) = priority {
        let options = AttributeWriter::default()
            .attribute(TCA_PARMS, &generic(ACT_PIPE))
            .number(TCA_SKBEDIT_PRIORITY, class.0);
        list = list.nest(order, &action("skbedit", &options));
        order += 1;
    }
    let parms = [generic(ACT_STOLEN), words([direction, interface])].concat();
    list.nest(
        order,
        &action(
            "mirred",
            &AttributeWriter::default().attribute(TCA_PARMS, &parms),
        ),
    )
}

fn action(kind: &str, options: &AttributeWriter) -> AttributeWriter {
    AttributeWriter::default()
        .text(TCA_ACT_KIND, kind)
        .nest(TCA_ACT_OPTIONS | NESTED, options)
}

/// Parses a list of redirect actions. Returns `None` if it does anything else.
fn parse_actions(list: &[u8]) -> Option<RuleAction> {
    let mut priority = None;
    let mut interface = None;
    for (_, action) in read(list) {
        let options = find(action, TCA_ACT_OPTIONS)?;
        match text(find(action, TCA_ACT_KIND)?).as_str() {
            "skbedit" if priority.is_none() && interface.is_none() => {
                priority = Some(Handle(number(find(options, TCA_SKBEDIT_PRIORITY)?)?));
            }
            "mirred" if interface.is_none() => {
                interface = Some(redirect(find(options, TCA_PARMS)?)?);
            }
            _ => return None,
        }
    }
    match interface? {
        (EGRESS_REDIRECT, interface) => Some(RuleAction::Redirect {
            priority,
            interface,
        }),
        (INGRESS_REDIRECT, interface) if priority.is_none() => {
            Some(RuleAction::ReceiveOn { interface })
        }
        _ => None,
    }
}

fn nth_word(parms: &[u8], index: usize) -> Option<u32> {
    number(parms.get(index * 4..)?)
}

/// Returns the direction and the target interface of a `struct tc_mirred` that takes the packet.
fn redirect(parms: &[u8]) -> Option<(u32, u32)> {
    (nth_word(parms, 2)? == ACT_STOLEN).then_some((nth_word(parms, 5)?, nth_word(parms, 6)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn any_verdict() -> impl Strategy<Value = RuleAction> {
        prop_oneof![
            Just(RuleAction::Pass),
            (1u32..).prop_map(|class| RuleAction::Class(Handle(class))),
            (any::<Option<u32>>(), any::<u32>()).prop_map(|(priority, interface)| {
                RuleAction::Redirect {
                    priority: priority.map(Handle),
                    interface,
                }
            }),
            any::<(u32, u32, u16)>().prop_map(|(table, mask, offset)| RuleAction::Link {
                table,
                hash: HashKey { mask, offset }
            }),
        ]
    }

    fn any_key() -> impl Strategy<Value = KeyMatch> {
        any::<(u32, u32, i32)>()
            .prop_map(|(mask, value, offset)| KeyMatch::new(mask, value, offset))
    }

    proptest! {
        #[test]
        fn rules_round_trip(
            location: u32, keys in prop::collection::vec(any_key(), 0..5), verdict in any_verdict()
        ) {
            let options = U32Options::Rule(U32Rule { location, keys, action: verdict });
            prop_assert_eq!(U32Options::parse(&options.emit()), Ok(options));
        }

        #[test]
        fn tables_round_trip(divisor: u32) {
            let options = U32Options::Table { divisor };
            prop_assert_eq!(U32Options::parse(&options.emit()), Ok(options));
        }

        #[test]
        fn parser_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let _ = U32Options::parse(&bytes);
        }
    }
}
