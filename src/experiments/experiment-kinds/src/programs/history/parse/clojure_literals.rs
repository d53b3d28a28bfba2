//! Rewrites the literals that Clojure prints and the EDN parser refuses.

/// The tag of a string that holds a literal as it was printed.
pub(super) const PRINTED: &str = "longhaul/printed";

/// Returns the first collection of `text` in plain EDN, and its original length in bytes.
pub(super) fn rewrite(text: &str) -> Option<(String, usize)> {
    let mut plain = String::new();
    let mut rest = text;
    let mut depth = 0_usize;
    loop {
        let (token, after) = rest.split_at(token_length(rest)?);
        rest = after;
        plain.push_str(replacement(token).as_deref().unwrap_or(token));
        match token {
            "{" | "[" | "(" => depth += 1,
            "}" | "]" | ")" if depth <= 1 => return Some((plain, text.len() - rest.len())),
            "}" | "]" | ")" => depth -= 1,
            _ => {}
        }
    }
}

fn is_boundary(character: char) -> bool {
    character.is_whitespace() || ",;\"()[]{}".contains(character)
}

fn token_length(text: &str) -> Option<usize> {
    let mut characters = text.char_indices();
    if text.starts_with("#\"") {
        characters.next();
    }
    match characters.next()?.1 {
        '"' => loop {
            match characters.next()? {
                (index, '"') => return Some(index + 1),
                (_, '\\') => {
                    characters.next();
                }
                _ => {}
            }
        },
        ';' => text.find('\n'),
        first if is_boundary(first) => Some(first.len_utf8()),
        first => characters
            .skip(usize::from(first == '\\'))
            .find(|(_, character)| is_boundary(*character))
            .map(|(index, _)| index),
    }
}

fn replacement(token: &str) -> Option<String> {
    if token.starts_with('"') {
        // JSON has the same escapes.
        return serde_json::from_str::<String>(token)
            .ok()
            .as_deref()
            .map(quoted);
    }
    if let Some(digits) = token.strip_suffix('N')
        && digits.parse::<i64>().is_ok()
    {
        return Some(digits.to_owned());
    }
    let is_big_number = token
        .strip_suffix(['N', 'M'])
        .is_some_and(|number| number.parse::<f64>().is_ok());
    let is_special = ["##", "#\"", "#'", "\\"]
        .iter()
        .any(|prefix| token.starts_with(*prefix));
    (is_big_number || is_special).then(|| format!("#{PRINTED} {}", quoted(token)))
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}
