//! Counts and lists in messages.

use longhaul_core::message::Message;

/// Formats a count with the right grammatical number, as in `3 packets were lost` and `1 packet was
/// lost`. `what` must begin with a plural noun.
pub fn pluralize(count: u64, what: &str) -> String {
    let (noun, rest) = what
        .split_once(' ')
        .map_or((what, String::new()), |(noun, rest)| {
            (noun, format!(" {rest}"))
        });
    if count != 1 {
        return format!("{count} {noun}{rest}");
    }
    let verb = [(" were ", " was "), (" are ", " is ")]
        .into_iter()
        .find(|(many, _)| rest.starts_with(many));
    let rest = verb.map_or(rest.clone(), |(many, one)| rest.replacen(many, one, 1));
    format!("1 {}{rest}", noun.trim_end_matches('s'))
}

/// Maximum number of items that one note lists.
const SHOWN_ITEMS: usize = 6;

/// Joins the first few `items`, and counts the rest.
pub fn first_items(items: impl IntoIterator<Item = String>) -> String {
    let mut items = Vec::from_iter(items);
    if items.len() > SHOWN_ITEMS {
        let more = items.split_off(SHOWN_ITEMS).len();
        items.push(format!("and {more} more"));
    }
    items.join(", ")
}

/// Returns a note on the paths between this number of hosts without an agent, if there are any.
pub fn agentless_note(hosts: usize) -> Option<Message> {
    (hosts > 1).then(|| {
        Message::warning(format!(
            "{hosts} hosts have only an `address` and no agent, so the paths between them are \
             neither delayed nor measured"
        ))
    })
}
