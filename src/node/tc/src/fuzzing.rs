//! Entry points for fuzz targets, which pass arbitrary bytes to the codecs.
//!
//! Each function parses the bytes, encodes the result again, and reports any mismatch.

use super::codec::{TcObject, htb, netem, u32_filter};
use super::{kernel, netlink};

pub use longhaul_line::test_hooks::frame;

pub fn netem(bytes: &[u8]) -> Result<(), String> {
    let Ok(read) = netem::parse(bytes) else {
        return Ok(());
    };
    // Rates saturate at 2^64 bits per second.
    if read
        .rate
        .is_some_and(|shape| shape.rate.bits_per_second() == u64::MAX)
    {
        return Ok(());
    }
    same(&Ok(read.clone()), &netem::parse(&netem::options(&read)))
}

pub fn htb_class(bytes: &[u8]) -> Result<(), String> {
    let Ok(read) = htb::parse_class(bytes) else {
        return Ok(());
    };
    if [read.rate, read.ceil]
        .iter()
        .any(|rate| rate.bits_per_second() == u64::MAX)
    {
        return Ok(());
    }
    same(&Ok(read), &htb::parse_class(&htb::class_options(&read)))
}

/// Parses a sequence of u32 objects, each encoded as handle, length and options, and checks that
/// they are recognised consistently.
pub fn u32_objects(mut bytes: &[u8]) -> Result<(), String> {
    let mut objects = Vec::new();
    while let Some((&[a, b, c, d, low, high], rest)) = bytes.split_first_chunk() {
        let (options, next) = rest.split_at(rest.len().min(u16::from_le_bytes([low, high]).into()));
        bytes = next;
        let Ok(read) = u32_filter::U32Options::parse(options) else {
            continue;
        };
        if !matches!(&read, u32_filter::U32Options::Rule(rule) if rule.action == u32_filter::RuleAction::Other)
        {
            same(
                &Ok(read.clone()),
                &u32_filter::U32Options::parse(&read.emit()),
            )?;
        }
        objects.push((core::primitive::u32::from_le_bytes([a, b, c, d]), read));
    }
    kernel::recognised(&objects)
}

pub fn dump(bytes: &[u8]) -> Result<(), String> {
    let Ok(messages) = netlink::fuzzing::messages::<TcObject>(bytes) else {
        return Ok(());
    };
    for object in messages {
        let again = TcObject::parse(&bytes_of(&object)?);
        // Chains and non-ASCII kinds are not encoded.
        if object.chain == 0 && object.kind.is_ascii() {
            same(&Some(object), &again)?;
        }
    }
    Ok(())
}

fn bytes_of(object: &TcObject) -> Result<Vec<u8>, String> {
    use netlink_packet_core::Emitable;
    let mut bytes = Vec::new();
    object
        .to_message()
        .emit(&mut bytes)
        .map_err(|error| error.to_string())?;
    Ok(bytes)
}

fn same<T: PartialEq + std::fmt::Debug>(read: &T, again: &T) -> Result<(), String> {
    if read == again {
        Ok(())
    } else {
        Err(format!("{read:?} is read again as {again:?}"))
    }
}
