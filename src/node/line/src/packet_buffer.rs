//! Packet memory: receive buffers (slots) that fit the largest offloaded segment, and compact
//! storage for delayed packets.
#![allow(unsafe_code)] // Slots are anonymous mappings, so that unused pages cost nothing and used ones can be returned.

use std::io;
use std::ptr::{self, NonNull};

/// Size of the segmentation and checksum offload header before each frame (`struct
/// virtio_net_hdr`).
pub(crate) const OFFLOAD_HEADER: usize = 10;
/// Size of a slot: the largest segment (64 KiB) plus its headers, rounded up to whole pages.
pub(crate) const SLOT: usize = 68 * 1024;
/// Packets of at least this size keep their receive slot; smaller ones are copied out of it.
const COPY_THRESHOLD: usize = 16 * 1024;
/// Memory overhead of a held packet: its entry in the schedule and the allocator's bookkeeping.
const OVERHEAD: usize = 96;

#[derive(Debug)]
pub(crate) struct ReceiveBuffer {
    memory: NonNull<u8>,
}

// SAFETY: a slot is the sole owner of its mapping.
unsafe impl Send for ReceiveBuffer {}

impl ReceiveBuffer {
    fn new() -> io::Result<Self> {
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
        // SAFETY: this creates a new mapping at an address that the kernel chooses.
        let memory = unsafe {
            libc::mmap(
                ptr::null_mut(),
                SLOT,
                libc::PROT_READ | libc::PROT_WRITE,
                flags,
                -1,
                0,
            )
        };
        if memory == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        NonNull::new(memory.cast())
            .map(|memory| Self { memory })
            .ok_or_else(io::Error::last_os_error)
    }

    pub(crate) fn bytes(&self, length: usize) -> &[u8] {
        // SAFETY: the mapping is `SLOT` bytes long, initialised by the kernel, and lives as long as
        // `self`.
        unsafe { std::slice::from_raw_parts(self.memory.as_ptr(), length.min(SLOT)) }
    }

    pub(crate) fn bytes_mut(&mut self, length: usize) -> &mut [u8] {
        // SAFETY: as for `bytes`, and `self` is borrowed exclusively.
        unsafe { std::slice::from_raw_parts_mut(self.memory.as_ptr(), length.min(SLOT)) }
    }

    pub(crate) fn address(&mut self) -> *mut u8 {
        self.memory.as_ptr()
    }

    pub(crate) fn release(&mut self) {
        // SAFETY: this slot owns the mapping, which has this length. On failure the pages simply
        // remain allocated.
        unsafe { libc::madvise(self.memory.as_ptr().cast(), SLOT, libc::MADV_DONTNEED) };
    }
}

impl Drop for ReceiveBuffer {
    fn drop(&mut self) {
        // SAFETY: the mapping was made here, has this length, and has no references left.
        unsafe { libc::munmap(self.memory.as_ptr().cast(), SLOT) };
    }
}

#[derive(Debug)]
pub(crate) enum Packet {
    /// A packet in an allocation of its exact size.
    Copied(Box<[u8]>),
    /// A packet kept in its receive buffer, with its start and end offsets.
    Slotted(ReceiveBuffer, [usize; 2]),
}

impl Packet {
    pub(crate) fn bytes(&self) -> &[u8] {
        match self {
            Self::Copied(bytes) => bytes,
            Self::Slotted(buffer, [start, end]) => {
                buffer.bytes(*end).get(*start..).unwrap_or_default()
            }
        }
    }

    pub(crate) fn bytes_mut(&mut self) -> &mut [u8] {
        match self {
            Self::Copied(bytes) => bytes,
            Self::Slotted(buffer, [start, end]) => {
                buffer.bytes_mut(*end).get_mut(*start..).unwrap_or_default()
            }
        }
    }

    pub(crate) fn frame(&self) -> &[u8] {
        self.bytes().get(OFFLOAD_HEADER..).unwrap_or_default()
    }

    pub(crate) fn size(&self) -> usize {
        OVERHEAD
            + match self {
                Self::Copied(bytes) => bytes.len(),
                Self::Slotted(..) => SLOT,
            }
    }
}

/// A stack of unused receive buffers (slots).
#[derive(Debug, Default)]
pub(crate) struct BufferPool {
    free: Vec<ReceiveBuffer>,
    /// Lowest number of free slots since the last trim, and thus the number that can be unmapped.
    spare: usize,
}

impl BufferPool {
    pub(crate) fn buffer(&mut self) -> io::Result<ReceiveBuffer> {
        let slot = self.free.pop().map_or_else(ReceiveBuffer::new, Ok);
        self.spare = self.spare.min(self.free.len());
        slot
    }

    /// Extracts the packet at `start..end` of `buffer`, leaving `buffer` ready for the next packet.
    pub(crate) fn take(&mut self, buffer: &mut ReceiveBuffer, [start, end]: [usize; 2]) -> Packet {
        if end >= COPY_THRESHOLD
            && let Ok(fresh) = self.buffer()
        {
            return Packet::Slotted(std::mem::replace(buffer, fresh), [start, end]);
        }
        Packet::Copied(buffer.bytes(end).get(start..).unwrap_or_default().into())
    }

    pub(crate) fn recycle(&mut self, packet: Packet) {
        if let Packet::Slotted(slot, _) = packet {
            self.free.push(slot);
        }
    }

    pub(crate) fn append(&mut self, other: &mut Self) {
        self.free.append(&mut other.free);
    }

    /// Unmaps the slots that were not needed since the last call.
    pub(crate) fn trim(&mut self) {
        self.free.drain(..self.spare);
        self.spare = self.free.len();
        self.free.shrink_to(2 * self.spare);
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }
}

/// Makes the allocator return freed memory to the kernel.
pub(crate) fn release() {
    #[cfg(target_env = "gnu")]
    // SAFETY: the call takes no pointers and only affects unused memory.
    unsafe {
        libc::malloc_trim(0);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::large_stack_arrays)]

    use super::*;

    fn fill(buffer: &mut ReceiveBuffer, byte: u8, length: usize) {
        // SAFETY: a slot is `SLOT` bytes long, and the tests stay below that.
        unsafe { ptr::write_bytes(buffer.address(), byte, length) };
    }

    #[test]
    fn only_large_packets_keep_their_receive_buffer() {
        let mut pool = BufferPool::default();
        let mut buffer = pool.buffer().unwrap();
        let address = buffer.address();
        fill(&mut buffer, 7, 100);
        let small = pool.take(&mut buffer, [0, 100]);
        assert_eq!((buffer.address(), small.size()), (address, OVERHEAD + 100));
        fill(&mut buffer, 8, SLOT);
        let large = pool.take(&mut buffer, [0, 60_000]);
        assert_ne!(buffer.address(), address);
        let found = (small.bytes(), large.bytes());
        assert_eq!(found, (&[7; 100][..], &[8; 60_000][..]));
        assert_eq!(large.frame().len(), 60_000 - OFFLOAD_HEADER);
    }

    #[test]
    fn receive_buffers_are_reused() {
        let mut pool = BufferPool::default();
        let mut buffer = pool.buffer().unwrap();
        let address = buffer.address();
        let packet = pool.take(&mut buffer, [0, COPY_THRESHOLD]);
        pool.recycle(packet);
        assert_eq!(pool.buffer().unwrap().address(), address);
    }

    #[test]
    fn trim_keeps_recently_used_buffers() {
        let mut pool = BufferPool::default();
        let busy: Vec<ReceiveBuffer> = (0..10).map(|_| pool.buffer().unwrap()).collect();
        for slot in busy {
            pool.recycle(Packet::Slotted(slot, [0, 1]));
        }
        pool.trim();
        assert_eq!(pool.free.len(), 10, "all were needed");
        let busy: Vec<ReceiveBuffer> = (0..3).map(|_| pool.buffer().unwrap()).collect();
        for slot in busy {
            pool.recycle(Packet::Slotted(slot, [0, 1]));
        }
        pool.trim();
        assert_eq!(pool.free.len(), 3);
    }
}
