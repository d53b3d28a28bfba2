//! Width of text in the embedded font, and truncation and wrapping to a width.

/// Widths of the printable ASCII characters of `DejaVu` Sans, in hundredths of the font size.
const WIDTHS: [u8; 95] = [
    32, 40, 46, 84, 64, 95, 78, 27, 39, 39, 50, 84, 32, 36, 32, 34, 64, 64, 64, 64, 64, 64, 64, 64,
    64, 64, 34, 34, 84, 84, 84, 53, 100, 68, 69, 70, 77, 63, 58, 77, 75, 29, 29, 66, 56, 86, 75,
    79, 60, 79, 69, 63, 61, 73, 68, 99, 69, 61, 69, 39, 34, 39, 84, 50, 50, 61, 63, 55, 63, 62, 35,
    63, 63, 28, 28, 58, 28, 97, 63, 61, 63, 63, 41, 52, 39, 63, 59, 82, 59, 59, 52, 64, 34, 64, 84,
];

/// Estimates the width of `text` at font size `size`. Non-ASCII characters are assumed to be wide.
pub(super) fn width(text: &str, size: f64) -> f64 {
    text.chars().map(|c| char_width(c) * size).sum()
}

fn char_width(c: char) -> f64 {
    let code = c as usize;
    match c {
        ' '..='~' => f64::from(WIDTHS[code - 32]) / 100.0,
        '·' => 0.32,
        _ if code < 0x2e80 => 0.84,
        _ => 1.05,
    }
}

/// Truncates `text` with an ellipsis to fit `max_width`.
pub(super) fn cut(text: &str, size: f64, max_width: f64) -> String {
    if width(text, size) <= max_width {
        return text.to_owned();
    }
    let mut used = width("…", size);
    let kept = text.chars().take_while(|c| {
        used += char_width(*c) * size;
        used <= max_width
    });
    format!("{}…", kept.collect::<String>().trim_end())
}

/// Truncates a label to `max_width`. A dotted path such as `clients.each` loses its leading
/// segments first.
pub(super) fn cut_path(label: &str, size: f64, max_width: f64) -> String {
    let is_path = !label.contains(' ');
    let ends = label
        .match_indices('.')
        .filter(|_| is_path)
        .map(|(point, _)| format!("…{}", &label[point + 1..]));
    std::iter::once(label.to_owned())
        .chain(ends)
        .find(|text| width(text, size) <= max_width)
        .unwrap_or_else(|| cut(label, size, max_width))
}

/// Wraps `text` at whitespace into lines of at most `max_width`, truncating overlong words.
pub(super) fn wrap(text: &str, size: f64, max_width: f64) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if width(line, size) + width(" ", size) + width(word, size) <= max_width => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(cut(word, size, max_width)),
        }
    }
    lines
}

/// Like [`wrap`], but continues an overlong word on the next line, so that no character is lost.
pub(super) fn wrap_whole(text: &str, size: f64, max_width: f64) -> Vec<String> {
    let mut broken = String::new();
    let mut used = 0.0;
    for c in text.chars() {
        let own = char_width(c) * size;
        if c.is_whitespace() {
            used = 0.0;
        } else if used > 0.0 && used + own > max_width {
            broken.push(' ');
            used = own;
        } else {
            used += own;
        }
        broken.push(c);
    }
    wrap(&broken, size, max_width)
}

/// Returns `true` if every word of `text` fits `max_width`.
pub(super) fn words_fit(text: &str, size: f64, max_width: f64) -> bool {
    text.split_whitespace()
        .all(|word| width(word, size) <= max_width)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wraps_and_truncates_text() {
        assert_eq!(
            wrap("one two three", 10.0, width("one two", 10.0) + 0.1),
            ["one two", "three"]
        );
        assert_eq!(wrap("", 10.0, 50.0), [""; 0]);
        let whole = wrap_whole("an extraordinarily-long-name", 10.0, 60.0);
        assert!(whole.iter().all(|line| width(line, 10.0) <= 60.0));
        assert_eq!(whole.concat(), "anextraordinarily-long-name");
        let label = "balancing.clients.each";
        assert_eq!(
            cut_path(label, 10.0, width("…clients.each", 10.0)),
            "…clients.each"
        );
        assert_eq!(cut_path(label, 10.0, 500.0), label);
        let cut = cut("a-very-long-name", 10.0, 50.0);
        assert!(cut.ends_with('…') && width(&cut, 10.0) <= 50.0, "{cut}");
    }
}
