//! Command lines with `{name}` placeholders: split into arguments, then expanded per node. Performs
//! no I/O.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

/// A command-line argument before placeholder expansion.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct ArgumentTemplate {
    segments: Vec<TemplateSegment>,
    is_quoted: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum TemplateSegment {
    Text(String),
    /// A `{name}` placeholder.
    Name(String),
    /// `{each: "…"}` or `{each etcd: "…"}`: the text expanded for each node, joined by commas.
    Each {
        program: Option<String>,
        text: ArgumentTemplate,
    },
}

/// The placeholder values on a node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct PlaceholderValues(pub(super) BTreeMap<String, String>);

/// All values that are available when expanding a command line.
pub(super) struct PlaceholderScope<'a> {
    pub(super) own: &'a PlaceholderValues,
    /// The placeholder values for each node that the command runs on.
    pub(super) each: &'a [PlaceholderValues],
    /// The placeholder values for each node of each program in the plan's `start` section.
    pub(super) programs: &'a BTreeMap<String, Vec<PlaceholderValues>>,
}

/// A malformed command line.
#[derive(Debug, thiserror::Error)]
pub(super) enum SyntaxError {
    #[error("the command line ends with a `\\`")]
    TrailingBackslash,
    #[error("a closing {0} is missing")]
    UnclosedQuote(char),
    #[error("{{each: …}} cannot be nested")]
    NestedEach,
    #[error(
        "expected {{each: \"…\"}}, or {{each PROGRAM: \"…\"}} for the nodes of another program"
    )]
    MalformedEach,
}

/// Splits a command line as a shell does, without expanding placeholders.
pub(super) fn split(line: &str) -> Result<Vec<ArgumentTemplate>, SyntaxError> {
    let mut words = Vec::new();
    let mut reader = CommandLineParser::new(line);
    while let Some(argument) = reader.next_word()? {
        words.push(argument);
    }
    Ok(words)
}

/// Parses text as a single argument.
pub(super) fn whole(text: &str) -> Result<ArgumentTemplate, SyntaxError> {
    let mut reader = CommandLineParser::new(text);
    let mut argument = ArgumentTemplate::default();
    while let Some(c) = reader.chars.next() {
        reader.add(&mut argument, c)?;
    }
    Ok(argument)
}

impl ArgumentTemplate {
    /// Returns the placeholder names, including those nested in `{each: …}`.
    pub(super) fn names(&self) -> Vec<&str> {
        let mut names = Vec::new();
        for piece in &self.segments {
            match piece {
                TemplateSegment::Text(_) => {}
                TemplateSegment::Name(name) => names.push(name.as_str()),
                TemplateSegment::Each { text, .. } => names.extend(text.names()),
            }
        }
        names
    }

    /// Returns the operator that a shell would see in this argument.
    pub(super) fn shell_operator(&self) -> Option<&'static str> {
        let Some(TemplateSegment::Text(text)) = self.segments.first().filter(|_| !self.is_quoted)
        else {
            return None;
        };
        let anywhere = ["&&", "||", "$"]
            .into_iter()
            .find(|operator| text.contains(operator));
        anywhere.or_else(|| {
            ["|", "&", ">", "2>", "<", ";"]
                .into_iter()
                .find(|operator| text.starts_with(operator) || text.ends_with(operator))
        })
    }

    /// Returns the programs whose nodes the `{each …}` placeholders iterate over.
    pub(super) fn programs(&self) -> impl Iterator<Item = &str> {
        self.segments.iter().filter_map(|piece| match piece {
            TemplateSegment::Each { program, .. } => program.as_deref(),
            _ => None,
        })
    }

    /// Expands the argument. Undefined placeholders stay as written; plan validation rejects them.
    pub(super) fn fill(&self, scope: &PlaceholderScope) -> String {
        self.segments
            .iter()
            .map(|piece| match piece {
                TemplateSegment::Text(text) => text.clone(),
                TemplateSegment::Name(name) => match scope.own.0.get(name) {
                    Some(value) => value.clone(),
                    None => format!("{{{name}}}"),
                },
                TemplateSegment::Each { program, text } => {
                    let nodes = match program {
                        Some(program) => scope.programs.get(program).map_or(&[][..], Vec::as_slice),
                        None => scope.each,
                    };
                    nodes
                        .iter()
                        .map(|own| text.fill(&PlaceholderScope { own, ..*scope }))
                        .collect::<Vec<_>>()
                        .join(",")
                }
            })
            .collect()
    }

    fn push(&mut self, c: char) {
        if let Some(TemplateSegment::Text(text)) = self.segments.last_mut() {
            text.push(c);
        } else {
            self.segments.push(TemplateSegment::Text(c.to_string()));
        }
    }
}

struct CommandLineParser<'a> {
    chars: Peekable<Chars<'a>>,
    /// True if the parser is inside `{each: …}`, which cannot be nested.
    is_in_each: bool,
}

impl<'a> CommandLineParser<'a> {
    fn new(text: &'a str) -> Self {
        Self {
            chars: text.chars().peekable(),
            is_in_each: false,
        }
    }

    fn next_word(&mut self) -> Result<Option<ArgumentTemplate>, SyntaxError> {
        while self.chars.next_if(|c| c.is_whitespace()).is_some() {}
        let mut word = None;
        while let Some(c) = self.chars.next_if(|c| !c.is_whitespace()) {
            let argument = word.get_or_insert_with(ArgumentTemplate::default);
            argument.is_quoted |= matches!(c, '\'' | '"' | '\\');
            match c {
                '\'' | '"' => self.quoted(argument, c)?,
                '\\' => argument.push(self.chars.next().ok_or(SyntaxError::TrailingBackslash)?),
                _ => self.add(argument, c)?,
            }
        }
        Ok(word)
    }

    /// Reads up to the closing quotation mark.
    fn quoted(&mut self, argument: &mut ArgumentTemplate, mark: char) -> Result<(), SyntaxError> {
        // `""` is an argument, too.
        argument.segments.push(TemplateSegment::Text(String::new()));
        while let Some(c) = self.chars.next() {
            match c {
                _ if c == mark => return Ok(()),
                '\\' if mark == '"' => {
                    if let Some(escaped) = self.chars.next_if(|next| "\"\\$`".contains(*next)) {
                        argument.push(escaped);
                    } else {
                        argument.push('\\');
                    }
                }
                _ => self.add(argument, c)?,
            }
        }
        Err(SyntaxError::UnclosedQuote(mark))
    }

    /// Appends a character, or parses the placeholder that it opens.
    fn add(&mut self, argument: &mut ArgumentTemplate, c: char) -> Result<(), SyntaxError> {
        if c != '{' {
            argument.push(c);
            return Ok(());
        }
        if self.chars.next_if_eq(&'{').is_some() {
            argument.push('{');
            return Ok(());
        }
        let mut ahead = self.chars.clone();
        let mut name = String::new();
        while let Some(c) = ahead.next_if(|next| is_in_name(*next)) {
            name.push(c);
        }
        let is_name = name.starts_with(|first: char| first.is_ascii_alphabetic());
        if is_name && ahead.next_if_eq(&'}').is_some() {
            self.chars = ahead;
            argument.segments.push(TemplateSegment::Name(name));
            return Ok(());
        }
        if name == "each" && matches!(ahead.peek(), Some(':' | ' ')) {
            self.chars = ahead;
            argument.segments.push(self.each()?);
            return Ok(());
        }
        argument.push('{');
        Ok(())
    }

    /// Parses the rest of an `{each` placeholder.
    fn each(&mut self) -> Result<TemplateSegment, SyntaxError> {
        let mut program = String::new();
        if std::mem::replace(&mut self.is_in_each, true) {
            return Err(SyntaxError::NestedEach);
        }
        loop {
            match self.chars.next() {
                Some(':') => break,
                Some(c) if c == ' ' || is_in_name(c) => program.push(c),
                _ => return Err(SyntaxError::MalformedEach),
            }
        }
        while self.chars.next_if_eq(&' ').is_some() {}
        let mark = self.chars.next().filter(|mark| "'\"".contains(*mark));
        let mut text = ArgumentTemplate::default();
        self.quoted(&mut text, mark.ok_or(SyntaxError::MalformedEach)?)?;
        while self.chars.next_if_eq(&' ').is_some() {}
        if self.chars.next() != Some('}') {
            return Err(SyntaxError::MalformedEach);
        }
        self.is_in_each = false;
        let program = program.trim();
        Ok(TemplateSegment::Each {
            program: (!program.is_empty()).then(|| program.to_owned()),
            text,
        })
    }
}

fn is_in_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || "_-.".contains(c)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(name: &str) -> PlaceholderValues {
        let pairs = [("node", name), ("election", "1000"), ("empty", "a b")];
        PlaceholderValues(
            pairs
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
        )
    }

    fn filled(line: &str) -> Result<Vec<String>, SyntaxError> {
        let nodes = [node("a"), node("b")];
        let programs = BTreeMap::from([("db".to_owned(), vec![node("c")])]);
        let scope = PlaceholderScope {
            own: &nodes[0],
            each: &nodes,
            programs: &programs,
        };
        Ok(split(line)?
            .iter()
            .map(|argument| argument.fill(&scope))
            .collect())
    }

    #[test]
    fn lines_are_split_before_expansion() {
        for (line, words) in [
            ("etcd --name {node}", &["etcd", "--name", "a"][..]),
            (
                "  x\n  '{node} b' \"c \\\" d\" e\\ f ",
                &["x", "a b", "c \" d", "e f"],
            ),
            ("{empty} ''", &["a b", ""]),
            ("{{node} {{{node}}", &["{node}", "{a}"]),
            (
                "awk '{print $1}' {1,2} {\"a\":{\"b\":1}}",
                &["awk", "{print $1}", "{1,2}", "{a:{b:1}}"],
            ),
            (
                "--cluster={each: \"{node}=http://{node}:2380\"} x",
                &["--cluster=a=http://a:2380,b=http://b:2380", "x"],
            ),
            ("\"{each db: '{node}:1'}\"", &["c:1"]),
        ] {
            let filled = filled(line).unwrap_or_else(|error| panic!("{line}: {error}"));
            assert_eq!(filled, words, "{line}");
        }
    }

    #[test]
    fn malformed_lines_are_rejected() {
        for (line, expected) in [
            ("a 'b", "a closing ' is missing"),
            ("a\\", "the command line ends with a `\\`"),
            ("{each: {node}}", "expected {each: \"…\"}"),
            ("{each: \"{node}\"", "expected {each: \"…\"}"),
            ("{each: \"{each: '{node}'}\"}", "{each: …} cannot be nested"),
        ] {
            let error = filled(line).expect_err(line).to_string();
            assert!(error.starts_with(expected), "{line}: {error}");
        }
    }

    #[test]
    fn names_include_nested_placeholders() {
        let words = split("{a} {each db: \"{b}\"} {{c}").expect("a line");
        let names: Vec<&str> = words.iter().flat_map(ArgumentTemplate::names).collect();
        assert_eq!(names, ["a", "b"]);
        let programs: Vec<&str> = words.iter().flat_map(ArgumentTemplate::programs).collect();
        assert_eq!(programs, ["db"]);
    }
}
