//! Authenticates packets with HMAC-SHA-256 and a key that all managers share. Performs no I/O.

use std::fmt;

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

pub(crate) const TAG_BYTES: usize = 16;
const MIN_KEY_BYTES: usize = 32;

#[derive(Clone)]
pub(crate) struct HmacKey(Hmac<Sha256>);

impl fmt::Debug for HmacKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(..)")
    }
}

impl HmacKey {
    /// Creates a key from the content of the key file. `executes` (whether this manager executes
    /// migrations) is included in every authentication tag, because a leader that does not execute
    /// them would commit migrations that never happen.
    pub(crate) fn new(secret: &[u8], executes: bool) -> anyhow::Result<Self> {
        let secret = secret.trim_ascii();
        anyhow::ensure!(
            secret.len() >= MIN_KEY_BYTES,
            "the key must have at least {MIN_KEY_BYTES} bytes; generate one: head -c 32 \
             /dev/urandom | base64"
        );
        Ok(Self(
            Hmac::new_from_slice(secret)?.chain_update([u8::from(executes)]),
        ))
    }

    /// Computes the MAC of a packet. It also covers the sender's and receiver's domains, so a
    /// packet cannot be passed off as another manager's.
    fn mac(&self, from: &str, to: &str, packet: &[u8]) -> Hmac<Sha256> {
        let mut mac = self.0.clone();
        for name in [from, to] {
            mac.update(&(name.len() as u64).to_be_bytes());
            mac.update(name.as_bytes());
        }
        mac.chain_update(packet)
    }

    pub(crate) fn tag(&self, from: &str, to: &str, packet: &[u8]) -> Vec<u8> {
        self.mac(from, to, packet).finalize().into_bytes()[..TAG_BYTES].to_vec()
    }

    pub(crate) fn verifies(&self, from: &str, to: &str, packet: &[u8], tag: &[u8]) -> bool {
        tag.len() == TAG_BYTES
            && self
                .mac(from, to, packet)
                .verify_truncated_left(tag)
                .is_ok()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn mac_depends_on_key_execution_mode_domains_and_packet() {
        let key = HmacKey::new(&[b'k'; 32], true).unwrap();
        let tag = key.tag("a", "bc", b"packet");
        assert!(key.verifies("a", "bc", b"packet", &tag));
        assert!(!key.verifies("ab", "c", b"packet", &tag));
        assert!(!key.verifies("bc", "a", b"packet", &tag));
        assert!(!key.verifies("a", "bc", b"pocket", &tag));
        assert!(!key.verifies("a", "bc", b"packet", &tag[..1]));
        for other in [
            HmacKey::new(&[b'x'; 32], true),
            HmacKey::new(&[b'k'; 32], false),
        ] {
            assert!(!other.unwrap().verifies("a", "bc", b"packet", &tag));
        }
        assert!(HmacKey::new(b"short\n", true).is_err());
    }
}
