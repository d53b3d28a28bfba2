//! Reduces the names in traces to identifiers, and stores each of them once.

use std::collections::HashMap;

/// Maximum number of characters in the name of a service.
const MAX_SERVICE_CHARS: usize = 200;

/// Maximum number of words that are kept of an operation's name.
const MAX_WORDS: usize = 6;

const MAX_WORD_BYTES: usize = 32;

/// An index into [`Names`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Name(u32);

#[derive(Debug, Clone, Default)]
pub(super) struct Names {
    indices: HashMap<String, Name>,
    texts: Vec<String>,
}

impl Names {
    pub(super) fn intern(&mut self, text: Option<String>) -> Option<Name> {
        let next = Name(u32::try_from(self.texts.len()).ok()?);
        let entry = self.indices.entry(text?).or_insert_with_key(|text| {
            self.texts.push(text.clone());
            next
        });
        Some(*entry)
    }

    pub(super) fn text(&self, name: Name) -> &str {
        &self.texts[name.0 as usize]
    }

    /// Returns the name of a request with this operation.
    pub(super) fn of_request(&self, operation: Option<Name>) -> &str {
        operation.map_or("request", |name| self.text(name))
    }
}

/// Returns the name of a service with `-` for unusual characters, or `None` if it is not known.
pub(super) fn service(text: &str) -> Option<String> {
    let characters = text.trim().chars().take(MAX_SERVICE_CHARS);
    let name: String = characters
        .map(|c| {
            if c.is_alphanumeric() || "-_.".contains(c) {
                c
            } else {
                '-'
            }
        })
        .collect();
    (!name.is_empty() && name != "unknown").then_some(name)
}

/// Returns the leading words of an operation's name, joined with `-`.
///
/// Some tracers name spans after a URL or a statement. Its query, literals, credentials and
/// addresses are dropped, as are words that look like identifiers and all but the first segment of
/// a path, because they may be secret.
pub(super) fn operation(text: &str) -> Option<String> {
    let start = text.split(['?', '#', '=', '\'', '"', ';']).next()?;
    let words: Vec<&str> = start
        .split(' ')
        .flat_map(public_segments)
        .filter(|part| !part.contains(['@', '%']))
        .flat_map(|part| part.split(|c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '_'))
        .filter(|word| is_word(word))
        .map(|word| word.trim_matches('-'))
        .take(MAX_WORDS)
        .collect();
    (!words.is_empty()).then(|| words.join("-"))
}

/// Splits a path or URL at its slashes, and leaves out the segments that may hold a token.
///
/// A route such as `/orders/{id}` has placeholders in their place, so it is kept whole.
fn public_segments(text: &str) -> impl Iterator<Item = &str> {
    let is_route = text.contains("/{") || text.contains("/:") || text.contains("/<");
    let count = if is_route {
        usize::MAX
    } else if text.contains("://") {
        // The scheme, an empty segment, the host, and the path's first segment.
        4
    } else {
        // Nothing, a host or the service of an RPC precedes the first slash.
        2
    };
    text.split('/').take(count)
}

/// Returns `true` for letters that are followed by at most one digit, such as `orders` or `v2`.
fn is_word(word: &str) -> bool {
    let letters = word
        .strip_suffix(|c: char| c.is_ascii_digit())
        .unwrap_or(word);
    word.len() <= MAX_WORD_BYTES
        && letters.contains(|c: char| c.is_ascii_alphabetic())
        && !letters.contains(|c: char| c.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_lose_queries_literals_and_identifiers() {
        for (text, expected) in [
            ("GET /api/v2/orders/{id}", Some("GET-api-v2-orders-id")),
            ("GET /orders/1234?token=abc", Some("GET-orders")),
            ("GET /u/3fa85f64-abcd-4562-b3fc/cart", Some("GET-u")),
            ("POST /hooks/XkqPzLmN", Some("POST-hooks")),
            ("GET http://shop/reset/sesame", Some("GET-http-shop-reset")),
            ("shop.Cart/AddItem", Some("shop-Cart-AddItem")),
            ("SELECT 'secret'", Some("SELECT")),
            (
                "GET https://bob:secret@host/a.b@example.com/x",
                Some("GET-https"),
            ),
            ("/*", None),
        ] {
            assert_eq!(operation(text).as_deref(), expected);
        }
    }
}
