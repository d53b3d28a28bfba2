//! Tells JSON from tables by the first characters, without parsing.

/// Returns `true` if a text starts like JSON. An opening bracket is not enough, since a table may
/// start with a unit in brackets.
pub(crate) fn is_json(text: &str) -> bool {
    let text = text.trim_start();
    let inside = text.strip_prefix('[').map(str::trim_start);
    // Some tables end with a caption in `{: … }`.
    text.starts_with('{') && !text.starts_with("{:")
        || inside.is_some_and(|inside| inside.starts_with(['[', '{', ']']))
}
