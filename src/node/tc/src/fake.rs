//! [`FakeTc`]: an in-memory [`TrafficControl`] that enforces the kernel's rules, for tests.

use std::collections::BTreeMap;

use super::{TcError, TrafficControl};
use longhaul_shaping::{KernelObjectConfig, KernelObjectKey, KernelOperation, KernelState};

#[derive(Debug, Default)]
pub(crate) struct FakeTc {
    state: KernelState,
    children: BTreeMap<KernelObjectKey, usize>,
    fail_in: Option<usize>,
}

impl FakeTc {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    pub(crate) fn fail_after(&mut self, count: usize) {
        self.fail_in = Some(count);
    }

    fn step(&mut self, operation: &KernelOperation) -> Result<(), TcError> {
        match self.fail_in.as_mut() {
            Some(0) => {
                self.fail_in = None;
                return Err(TcError::conflict(operation, "failure injected by the test"));
            }
            Some(left) => *left -= 1,
            None => {}
        }
        match operation {
            KernelOperation::Add(key, setting) => self.add(operation, *key, setting.clone()),
            KernelOperation::Change(key, setting) => self.change(operation, *key, setting.clone()),
            KernelOperation::Delete(key) => self.delete(operation, key),
        }?;
        Ok(())
    }

    fn add(
        &mut self,
        operation: &KernelOperation,
        key: KernelObjectKey,
        config: KernelObjectConfig,
    ) -> Result<(), TcError> {
        let parents = key.parents();
        if let Some(missing) = parents.iter().find(|parent| !self.state.contains(parent)) {
            return Err(TcError::missing(operation, *missing));
        }
        if let KernelObjectKey::Device(_) = key
            && self
                .state
                .iter()
                .any(|(other, _)| matches!(other, KernelObjectKey::Device(_)))
        {
            return Err(TcError::conflict(operation, "the name is taken"));
        }
        if self.state.insert(key, config).is_some() {
            return Err(TcError::conflict(operation, "it already exists"));
        }
        for parent in parents {
            *self.children.entry(parent).or_default() += 1;
        }
        Ok(())
    }

    fn change(
        &mut self,
        operation: &KernelOperation,
        key: KernelObjectKey,
        config: KernelObjectConfig,
    ) -> Result<(), TcError> {
        if !self.state.contains(&key) {
            return Err(TcError::missing(operation, key));
        }
        if config == KernelObjectConfig::Present {
            return Err(TcError::conflict(operation, "it has no settings"));
        }
        self.state.insert(key, config);
        Ok(())
    }

    fn delete(
        &mut self,
        operation: &KernelOperation,
        key: &KernelObjectKey,
    ) -> Result<(), TcError> {
        if self.children.get(key).is_some_and(|count| *count > 0) {
            return Err(TcError::conflict(operation, "other objects depend on it"));
        }
        if self.state.remove(key).is_none() {
            return Err(TcError::missing(operation, *key));
        }
        for parent in key.parents() {
            if let Some(count) = self.children.get_mut(&parent) {
                *count -= 1;
            }
        }
        Ok(())
    }
}

impl TrafficControl for FakeTc {
    fn current(&mut self) -> Result<KernelState, TcError> {
        Ok(self.state.clone())
    }

    fn execute(&mut self, operations: &[KernelOperation]) -> Result<(), TcError> {
        operations
            .iter()
            .try_for_each(|operation| self.step(operation))
    }
}
