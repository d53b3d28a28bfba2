//! Quotes words for a POSIX shell.

/// Quotes `word` if it contains anything that a shell would interpret.
pub fn quoted(word: &str) -> String {
    let is_plain = word
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "-_./=:,@%+".contains(c));
    if is_plain && !word.is_empty() {
        word.to_owned()
    } else {
        always_quoted(word)
    }
}

/// Puts `word` in single quotes, so that it cannot be taken for a keyword or an assignment either.
pub fn always_quoted(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shell_reads_back_each_word() -> std::io::Result<()> {
        for word in [
            "", "a.csv", "a b", "it's", "$HOME", "`id`", "*", "~", "a\nb", "é;",
        ] {
            for text in [quoted(word), always_quoted(word)] {
                let script = format!("printf '<%s>' {text}");
                let output = std::process::Command::new("sh")
                    .args(["-c", &script])
                    .output()?;
                assert_eq!(output.stdout, format!("<{word}>").as_bytes());
            }
        }
        assert_eq!(quoted("app=web,tier=1"), "app=web,tier=1");
        Ok(())
    }
}
