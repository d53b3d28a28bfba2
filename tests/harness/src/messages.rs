//! Compares messages by their decisive parts, so that the words between them may change.

/// Returns `true` if `message` has the parts of `pattern`, which ` … ` separates, in this order.
///
/// The message must start with the first part, and may continue after the last. A part cannot
/// start or end within a word or a number.
pub fn matches(message: &str, pattern: &str) -> bool {
    let mut end = 0;
    for (index, part) in pattern.split(" … ").enumerate() {
        let found = message[end..]
            .match_indices(part)
            .map(|(offset, _)| end + offset)
            .find(|start| is_boundary(message, *start) && is_boundary(message, start + part.len()));
        match found {
            Some(start) if !part.is_empty() && (index > 0 || start == 0) => {
                end = start + part.len();
            }
            _ => return false,
        }
    }
    true
}

/// Asserts that `message` [`matches()`] `pattern`.
#[track_caller]
pub fn assert_message(message: &str, pattern: &str) {
    assert!(
        matches(message, pattern),
        "\nexpected {pattern}\nfound    {message}"
    );
}

fn is_boundary(text: &str, offset: usize) -> bool {
    let (before, after) = text.split_at(offset);
    !before.ends_with(char::is_alphanumeric) || !after.starts_with(char::is_alphanumeric)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_part_counts() {
        let message = "a.yaml:3:18: `5` is not a delay; write a unit, such as 20ms";
        assert!(matches(message, "a.yaml:3:18: `5` … unit"));
        for wrong in [
            "",
            "a.yaml:3:1 … unit",
            "`5` … unit",
            "a.yaml:3:18: `6` … unit",
            "a.yaml:3:18: … unit … `5`",
            "a.yaml:3:18: … 0ms",
        ] {
            assert!(!matches(message, wrong), "{wrong}");
        }
    }
}
