//! [`Slab`]: storage for the requests and calls in flight.

/// A slab: a vector whose slots are reused after they are freed.
#[derive(Debug, Default)]
pub(super) struct Slab<T> {
    pub(super) all: Vec<T>,
    pub(super) free: Vec<usize>,
}

impl<T> Slab<T> {
    pub(super) fn add(&mut self, value: T) -> usize {
        if let Some(index) = self.free.pop() {
            self.all[index] = value;
            return index;
        }
        self.all.push(value);
        self.all.len() - 1
    }
}
