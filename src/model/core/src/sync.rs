//! Locks values that threads share.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks `mutex`, ignoring poisoning. Use it only for values that stay valid if a thread panics
/// while it holds the lock.
pub fn lock<T: ?Sized>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn poisoned_mutex_keeps_its_value() {
        let mutex = Mutex::new(1);
        let outcome = std::panic::catch_unwind(|| {
            let mut value = lock(&mutex);
            *value = 2;
            panic!("poisons the mutex");
        });
        assert!(outcome.is_err() && mutex.is_poisoned());
        assert_eq!(*lock(&mutex), 2);
    }
}
