//! A sorted list of instances with per-instance policy state.

use super::InstanceId;

/// A list of instances, sorted by ID, that stores a value of type `T` for each instance.
///
/// IDs and values are kept in contiguous vectors, so that picking an instance scans memory
/// sequentially. An index is valid until the next insertion or removal.
///
/// ```
/// use longhaul_policies::balance::{InstanceId, Roster};
///
/// let mut open_requests = Roster::default();
/// open_requests.insert(InstanceId(3), 0);
/// open_requests.insert(InstanceId(1), 2);
/// let idle = open_requests.kept().iter().position(|open| *open == 0);
/// assert_eq!(idle.map(|index| open_requests.id(index)), Some(InstanceId(3)));
/// ```
#[derive(Debug)]
pub struct Roster<T> {
    ids: Vec<InstanceId>,
    /// Generation of each entry. A re-added instance gets a new one, so earlier requests do not
    /// match it.
    generations: Vec<u64>,
    states: Vec<T>,
    next_generation: u64,
}

/// A handle to an instance that becomes invalid when the instance is removed, even if it is added
/// again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ticket {
    instance: InstanceId,
    generation: u64,
}

impl<T> Default for Roster<T> {
    fn default() -> Self {
        Self {
            ids: Vec::new(),
            generations: Vec::new(),
            states: Vec::new(),
            next_generation: 0,
        }
    }
}

impl<T> Roster<T> {
    /// Inserts an instance and returns its index, or `None` if it is already present.
    pub fn insert(&mut self, instance: InstanceId, state: T) -> Option<usize> {
        let index = self.ids.binary_search(&instance).err()?;
        self.ids.insert(index, instance);
        self.generations.insert(index, self.next_generation);
        self.states.insert(index, state);
        self.next_generation += 1;
        Some(index)
    }

    /// Removes an instance and returns its former index.
    pub fn remove(&mut self, instance: InstanceId) -> Option<usize> {
        let index = self.index_of(instance)?;
        self.ids.remove(index);
        self.generations.remove(index);
        self.states.remove(index);
        Some(index)
    }

    /// Returns the index of an instance.
    pub fn index_of(&self, instance: InstanceId) -> Option<usize> {
        // Fast path: until an instance is removed, indices usually equal IDs.
        let guess = instance.0 as usize;
        if self.ids.get(guess) == Some(&instance) {
            return Some(guess);
        }
        self.ids.binary_search(&instance).ok()
    }

    /// Returns a handle to the instance at `index` that survives insertions and other removals.
    pub fn ticket(&self, index: usize) -> Ticket {
        Ticket {
            instance: self.ids[index],
            generation: self.generations[index],
        }
    }

    /// Returns the current index of a ticket's instance, or `None` if it was removed since.
    pub fn find(&self, ticket: Ticket) -> Option<usize> {
        self.index_of(ticket.instance)
            .filter(|index| self.generations[*index] == ticket.generation)
    }

    /// Returns the state of an instance.
    pub fn get_mut(&mut self, instance: InstanceId) -> Option<&mut T> {
        self.index_of(instance).map(|index| &mut self.states[index])
    }

    /// Returns the instance at `index`.
    pub fn id(&self, index: usize) -> InstanceId {
        self.ids[index]
    }

    /// Returns all instance IDs in ascending order.
    pub fn ids(&self) -> &[InstanceId] {
        &self.ids
    }

    /// Returns the per-instance states, in index order.
    pub fn kept(&self) -> &[T] {
        &self.states
    }

    /// Returns the per-instance states as a mutable slice, in index order.
    pub fn kept_mut(&mut self) -> &mut [T] {
        &mut self.states
    }

    pub fn len(&self) -> usize {
        self.ids.len()
    }

    pub fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stays_sorted_and_invalidates_handles_on_removal() {
        let mut list = Roster::default();
        assert_eq!(
            [7, 3, 5].map(|id| list.insert(InstanceId(id), id * 10)),
            [Some(0), Some(0), Some(1)]
        );
        assert_eq!(list.insert(InstanceId(5), 0), None);
        assert_eq!((list.ids().len(), list.kept()), (3, &[30, 50, 70][..]));
        let ticket = list.ticket(1);
        assert_eq!(list.find(ticket), Some(1));
        assert_eq!(list.remove(InstanceId(3)), Some(0));
        assert_eq!(list.find(ticket), Some(0));
        assert_eq!(
            [list.remove(InstanceId(5)), list.remove(InstanceId(5))],
            [Some(0), None]
        );
        list.insert(InstanceId(5), 51);
        assert_eq!(list.find(ticket), None);
        assert_eq!(list.get_mut(InstanceId(5)), Some(&mut 51));
    }
}
