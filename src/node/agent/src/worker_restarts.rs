//! The list of worker restarts in a node's status. Performs no I/O.
//!
//! The list keeps only the latest reasons. Once it has dropped one, each new reason ends with its
//! number, so that the total is known without another field in the protocol.

const MAX_REASONS: usize = 8;
const NUMBER_PREFIX: &str = " (restart ";

/// Appends the reason for a restart, dropping the oldest one if the list is full.
pub(crate) fn record(reasons: &mut Vec<String>, reason: String) {
    if reasons.len() < MAX_REASONS {
        reasons.push(reason);
    } else {
        let number = count(reasons) + 1;
        reasons.remove(0);
        reasons.push(format!("{reason}{NUMBER_PREFIX}{number})"));
    }
}

/// Returns the number of restarts, including those whose reasons were dropped.
pub fn count(reasons: &[String]) -> u64 {
    reasons
        .get(MAX_REASONS - 1)
        .and_then(|last| last.strip_suffix(')')?.rsplit_once(NUMBER_PREFIX))
        .and_then(|(_, number)| number.parse().ok())
        .unwrap_or(reasons.len() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn count_includes_dropped_reasons() {
        let mut reasons = Vec::new();
        assert_eq!(count(&reasons), 0);
        for number in 1..=20 {
            record(&mut reasons, "killed (signal 9)".to_owned());
            assert_eq!(count(&reasons), number);
        }
        assert_eq!(reasons.len(), MAX_REASONS);
        assert_eq!(reasons[0], "killed (signal 9) (restart 13)");
    }
}
