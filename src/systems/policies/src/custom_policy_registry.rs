//! [`CustomPolicyRegistry`]: custom policies that a binary adds to the built-in ones.

use std::sync::OnceLock;

/// A write-once list of custom policies. The first lookup freezes it, so the whole program sees the
/// same policies.
pub(crate) struct CustomPolicyRegistry<P: 'static>(OnceLock<Vec<&'static P>>);

/// Error returned if policies are added twice, or after the first lookup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("custom policies can be added only once, and only before the first policy lookup")]
pub struct RegistrationError;

impl<P> CustomPolicyRegistry<P> {
    pub(crate) const fn new() -> Self {
        Self(OnceLock::new())
    }

    pub(crate) fn add(&self, policies: Vec<&'static P>) -> Result<(), RegistrationError> {
        self.0.set(policies).map_err(|_| RegistrationError)
    }

    pub(crate) fn all(&self) -> &[&'static P] {
        self.0.get_or_init(Vec::new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn add_fails_once_registry_is_frozen() {
        let registry = CustomPolicyRegistry::new();
        assert_eq!(registry.add(vec![&1, &2]), Ok(()));
        assert_eq!(registry.all(), [&1, &2]);
        assert_eq!(registry.add(vec![&3]), Err(RegistrationError));
        let late = CustomPolicyRegistry::new();
        assert_eq!(late.all(), [&0; 0]);
        assert_eq!(late.add(vec![&3]), Err(RegistrationError));
    }
}
