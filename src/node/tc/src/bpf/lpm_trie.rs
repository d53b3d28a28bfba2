//! [`LpmTrie`]: a BPF longest-prefix-match map.
#![allow(unsafe_code)] // bpf(2) has no safe wrapper

use std::os::fd::{AsFd, AsRawFd, OwnedFd, RawFd};

use nix::errno::Errno;

use super::syscall::{BpfObjectName, call, number, own};

const MAP_CREATE: i32 = 0;
const MAP_UPDATE: i32 = 2;
const MAP_DELETE: i32 = 3;
const MAP_LOOKUP_BATCH: i32 = 24;
const MAP_TYPE_LPM_TRIE: u32 = 11;
/// Flag that LPM tries require: entries are allocated on demand.
const NO_PREALLOCATION: u32 = 1;
const BATCH_SIZE: usize = 1_024;
pub(super) type TrieValue = [u32; 2];
const VALUE_SIZE: u32 = 8;

#[repr(C)]
#[derive(Default)]
struct MapCreateAttr {
    kind: u32,
    key_size: u32,
    value_size: u32,
    max_entries: u32,
    flags: u32,
    inner: u32,
    node: u32,
    name: BpfObjectName,
}

#[repr(C)]
struct MapElementAttr {
    map: u32,
    padding: u32,
    key: u64,
    /// Address of the value.
    value: u64,
    flags: u64,
}

#[repr(C)]
struct MapBatchAttr {
    /// Address of the last key of the previous batch; 0 for the first.
    after: u64,
    last: u64,
    keys: u64,
    values: u64,
    /// Capacity on input, number of entries on output.
    count: u32,
    map: u32,
    element_flags: u64,
    flags: u64,
}

/// A BPF map for longest-prefix lookups. Keys start with their prefix length in bits; each value is
/// a pair of integers.
#[derive(Debug)]
pub(super) struct LpmTrie<const KEY: usize>(OwnedFd);

impl<const KEY: usize> LpmTrie<KEY> {
    pub(super) fn make(name: BpfObjectName, max_entries: u32) -> Result<Self, Errno> {
        let mut attributes = MapCreateAttr {
            kind: MAP_TYPE_LPM_TRIE,
            key_size: u32::try_from(KEY).unwrap_or(0),
            value_size: VALUE_SIZE,
            max_entries,
            flags: NO_PREALLOCATION,
            name,
            ..MapCreateAttr::default()
        };
        // SAFETY: the structure contains no pointers, and the call returns a new descriptor.
        unsafe { call(MAP_CREATE, &mut attributes).map(|descriptor| Self(own(descriptor))) }
    }

    pub(super) fn descriptor(&self) -> RawFd {
        self.0.as_raw_fd()
    }

    pub(super) fn set(&self, key: &[u8; KEY], value: TrieValue) -> Result<(), Errno> {
        self.element(MAP_UPDATE, key.as_ptr() as u64, value.as_ptr() as u64)
    }

    pub(super) fn remove(&self, key: &[u8; KEY]) -> Result<(), Errno> {
        self.element(MAP_DELETE, key.as_ptr() as u64, 0)
    }

    /// Returns all entries. Only this process modifies the map.
    pub(super) fn entries(&self) -> Result<Vec<([u8; KEY], TrieValue)>, Errno> {
        let mut entries = Vec::new();
        let mut keys = vec![[0; KEY]; BATCH_SIZE];
        let mut values = vec![TrieValue::default(); BATCH_SIZE];
        let mut after = None;
        let mut last = [0; KEY];
        loop {
            let (count, more) = self.batch(after.as_ref(), &mut last, &mut keys, &mut values)?;
            // A lookup with the key's own prefix length matches the key itself.
            entries.extend(keys.iter().copied().zip(values.iter().copied()).take(count));
            if !more {
                return Ok(entries);
            }
            after = Some(last);
        }
    }

    /// Reads one batch of entries following the key `after`, and stores the last key in `last`.
    /// Returns the number of entries and whether there may be more.
    fn batch(
        &self,
        after: Option<&[u8; KEY]>,
        last: &mut [u8; KEY],
        keys: &mut [[u8; KEY]],
        values: &mut [TrieValue],
    ) -> Result<(usize, bool), Errno> {
        let capacity = keys.len().min(values.len());
        let mut attributes = MapBatchAttr {
            after: after.map_or(0, |key| key.as_ptr() as u64),
            last: last.as_mut_ptr() as u64,
            keys: keys.as_mut_ptr() as u64,
            values: values.as_mut_ptr() as u64,
            count: u32::try_from(capacity).unwrap_or(0),
            map: number(self.0.as_fd()),
            element_flags: 0,
            flags: 0,
        };
        // SAFETY: the keys and values have the sizes that the map was created with, the buffers
        // have room for `count` of them, and all buffers outlive the call.
        let more = match unsafe { call(MAP_LOOKUP_BATCH, &mut attributes) } {
            Ok(_) => true,
            Err(Errno::ENOENT) => false,
            Err(errno) => return Err(errno),
        };
        Ok((
            usize::try_from(attributes.count).unwrap_or(0).min(capacity),
            more,
        ))
    }

    fn element(&self, command: i32, key: u64, value: u64) -> Result<(), Errno> {
        let mut attributes = MapElementAttr {
            map: number(self.0.as_fd()),
            padding: 0,
            key,
            value,
            flags: 0,
        };
        // SAFETY: all callers pass pointers to live keys of `KEY` bytes and to live values,
        // matching the sizes that the map was created with. The pointers are writable where the
        // command writes.
        unsafe { call(command, &mut attributes).map(drop) }
    }
}
