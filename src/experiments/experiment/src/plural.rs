//! Counts with their nouns.

/// Formats a count with its noun: `1 trial`, `2 trials`.
pub fn counted(count: usize, what: &str) -> String {
    format!("{count} {what}{}", if count == 1 { "" } else { "s" })
}
