//! Source files as tokens, without comments, literal contents and test-only items.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use proc_macro2::{Delimiter, Group, Spacing, TokenStream, TokenTree};

/// A tokenised source file.
pub(crate) struct Source {
    /// The path relative to the repository root, with `/` as separator.
    pub(crate) path: String,
    pub(crate) text: String,
    /// The tokens outside test-only items; empty for a file that only tests use.
    pub(crate) tokens: Vec<TokenTree>,
    /// The inclusive line ranges of test-only items.
    test_lines: Vec<(usize, usize)>,
    /// The names of test-only modules that are in separate files.
    test_modules: Vec<String>,
}

/// A token and its line number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Word {
    pub(crate) text: String,
    pub(crate) line: usize,
}

/// A path such as `crate::units::Delay`, expanded from a `use` tree or found in an expression.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Mention {
    pub(crate) parts: Vec<String>,
    pub(crate) line: usize,
}

impl Source {
    pub(crate) fn new(path: &str, text: &str) -> Self {
        let stream: TokenStream = text
            .parse()
            .unwrap_or_else(|error| panic!("{path}: {error}"));
        let mut source = Self {
            path: path.to_owned(),
            text: text.to_owned(),
            tokens: Vec::new(),
            test_lines: Vec::new(),
            test_modules: Vec::new(),
        };
        source.tokens = source.without_tests(stream);
        source
    }

    /// Returns the number of lines outside test-only items, including blank lines and comments.
    pub(crate) fn lines_without_tests(&self) -> usize {
        let tests: usize = self
            .test_lines
            .iter()
            .map(|(first, last)| last - first + 1)
            .sum();
        self.text.lines().count() - tests
    }

    /// Returns all tokens in order, including brackets.
    pub(crate) fn words(&self) -> Vec<Word> {
        let mut words = Vec::new();
        flatten(&self.tokens, &mut words);
        words
    }

    /// Returns all paths with at least two segments. `super` and `self` are resolved to `crate`.
    pub(crate) fn mentions(&self) -> Vec<Mention> {
        let words = self.words();
        let mut mentions = Vec::new();
        let mut index = 0;
        while index < words.len() {
            if starts_path(&words, index) {
                index = expand_paths(&words, index, &[], &mut mentions);
            } else {
                index += 1;
            }
        }
        let module = self.module();
        for mention in &mut mentions {
            mention.parts = resolved(&module, &mention.parts);
        }
        mentions.retain(|mention| mention.parts.len() > 1);
        mentions
    }

    /// Returns the file's module path, such as `["crate", "kernel"]` for
    /// `src/node/tc/src/kernel/mod.rs`.
    fn module(&self) -> Vec<String> {
        let inside = match self.path.split_once("/src/") {
            Some((_, inside)) => inside,
            None => self.path.strip_prefix("src/").unwrap_or(&self.path),
        };
        let stem = inside.strip_suffix(".rs").unwrap_or(inside);
        let stem = stem.strip_suffix("/mod").unwrap_or(stem);
        let below = stem
            .split('/')
            .filter(|part| !["lib", "main"].contains(part))
            .map(str::to_owned);
        std::iter::once("crate".to_owned()).chain(below).collect()
    }

    fn without_tests(&mut self, stream: TokenStream) -> Vec<TokenTree> {
        let trees: Vec<TokenTree> = stream.into_iter().collect();
        let mut kept = Vec::new();
        let mut index = 0;
        while index < trees.len() {
            if is_test_attribute(&trees[index..]) {
                let end = item_end(&trees, index);
                self.test_lines
                    .push((line_of(&trees[index]), trees[end - 1].span().end().line));
                self.test_modules.extend(module_name(&trees[index..end]));
                index = end;
                continue;
            }
            kept.push(match &trees[index] {
                TokenTree::Group(group) => {
                    let inside = self.without_tests(group.stream()).into_iter().collect();
                    let mut smaller = Group::new(group.delimiter(), inside);
                    smaller.set_span(group.span());
                    smaller.into()
                }
                other => other.clone(),
            });
            index += 1;
        }
        kept
    }
}

/// Reads every source file below `folders`. Test-only files have no tokens.
pub(crate) fn read_all(root: &Path, folders: &[&str]) -> Vec<Source> {
    let mut files = BTreeSet::new();
    for folder in folders {
        collect(&root.join(folder), &mut files);
    }
    let mut sources: Vec<Source> = files
        .iter()
        .map(|file| {
            let name = file
                .strip_prefix(root)
                .expect("below the root")
                .to_str()
                .expect("a readable name");
            Source::new(name, &std::fs::read_to_string(file).expect("a text"))
        })
        .collect();
    let only_tests: Vec<String> = sources.iter().flat_map(Source::test_files).collect();
    for source in &mut sources {
        if only_tests.iter().any(|path| {
            source.path == format!("{path}.rs") || source.path.starts_with(&format!("{path}/"))
        }) {
            source.tokens.clear();
            source.test_lines = vec![(1, source.text.lines().count())];
        }
    }
    sources
}

impl Source {
    /// Returns the paths of the test-only modules that this file declares, without `.rs`.
    fn test_files(&self) -> Vec<String> {
        let stem = self.path.strip_suffix(".rs").unwrap_or(&self.path);
        let folder = ["/mod", "/lib", "/main"]
            .iter()
            .find_map(|end| stem.strip_suffix(end))
            .unwrap_or(stem);
        self.test_modules
            .iter()
            .map(|module| format!("{folder}/{module}"))
            .collect()
    }
}

fn collect(folder: &Path, files: &mut BTreeSet<PathBuf>) {
    for entry in
        std::fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()))
    {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            collect(&path, files);
        } else if path.extension().is_some_and(|end| end == "rs") {
            files.insert(path);
        }
    }
}

fn line_of(tree: &TokenTree) -> usize {
    tree.span().start().line
}

/// Returns `true` if the trees start with `#[cfg(test)]` or `#[test]`.
fn is_test_attribute(trees: &[TokenTree]) -> bool {
    let [TokenTree::Punct(punct), TokenTree::Group(attribute), ..] = trees else {
        return false;
    };
    punct.as_char() == '#'
        && ["cfg (test)", "cfg(test)", "test"].contains(&attribute.stream().to_string().trim())
}

/// Returns the index just past the body or semicolon of the item that starts at `start`.
fn item_end(trees: &[TokenTree], start: usize) -> usize {
    let mut imports = false;
    for (index, tree) in trees.iter().enumerate().skip(start) {
        imports |= matches!(tree, TokenTree::Ident(name) if name == "use");
        match tree {
            TokenTree::Punct(punct) if punct.as_char() == ';' => return index + 1,
            TokenTree::Group(group) if group.delimiter() == Delimiter::Brace && !imports => {
                return index + 1;
            }
            _ => {}
        }
    }
    trees.len()
}

/// Returns the name if the item is `mod name;`.
fn module_name(item: &[TokenTree]) -> Option<String> {
    match item {
        [
            ..,
            TokenTree::Ident(keyword),
            TokenTree::Ident(name),
            TokenTree::Punct(_),
        ] if keyword == "mod" => Some(name.to_string()),
        _ => None,
    }
}

fn flatten(trees: &[TokenTree], words: &mut Vec<Word>) {
    let mut joined = String::new();
    for tree in trees {
        let line = line_of(tree);
        let mut word = |text: &str, line| {
            words.push(Word {
                text: text.to_owned(),
                line,
            });
        };
        match tree {
            TokenTree::Ident(name) => word(&name.to_string(), line),
            TokenTree::Literal(_) => word("\"\"", line),
            TokenTree::Punct(punct) => {
                joined.push(punct.as_char());
                // `::` is the only multi-character punctuation that the rules need as a single
                // token.
                if punct.as_char() == ':' && punct.spacing() == Spacing::Joint && joined.len() == 1
                {
                    continue;
                }
                word(&joined, line);
            }
            TokenTree::Group(group) => {
                let (open, close) = match group.delimiter() {
                    Delimiter::Brace => ("{", "}"),
                    Delimiter::Parenthesis => ("(", ")"),
                    Delimiter::Bracket => ("[", "]"),
                    Delimiter::None => ("", ""),
                };
                word(open, line);
                let inside: Vec<TokenTree> = group.stream().into_iter().collect();
                flatten(&inside, words);
                words.push(Word {
                    text: close.to_owned(),
                    line: group.span_close().end().line,
                });
            }
        }
        joined.clear();
    }
}

fn is_name(word: &Word) -> bool {
    word.text
        .starts_with(|c: char| c.is_alphabetic() || c == '_')
}

fn text_at(words: &[Word], index: usize) -> &str {
    words.get(index).map_or("", |word| word.text.as_str())
}

fn starts_path(words: &[Word], index: usize) -> bool {
    is_name(&words[index]) && text_at(words, index + 1) == "::"
}

/// Parses the Rust paths that start at token `index`, and adds each to `mentions` with `prefix`
/// prepended. Returns the index of the next token.
fn expand_paths(
    words: &[Word],
    mut index: usize,
    prefix: &[String],
    mentions: &mut Vec<Mention>,
) -> usize {
    let mut parts = prefix.to_vec();
    let line = words[index].line;
    loop {
        match text_at(words, index) {
            "{" => {
                index += 1;
                while !["}", ""].contains(&text_at(words, index)) {
                    if text_at(words, index) == "as" {
                        index += 2;
                    } else if is_name(&words[index]) || text_at(words, index) == "{" {
                        index = expand_paths(words, index, &parts, mentions);
                    } else {
                        index += 1;
                    }
                }
                return index + 1;
            }
            "" => break,
            _ if is_name(&words[index]) => parts.push(words[index].text.clone()),
            // A glob, or the arguments of a generic type.
            _ => break,
        }
        index += 1;
        if text_at(words, index) != "::" {
            break;
        }
        index += 1;
    }
    mentions.push(Mention { parts, line });
    index
}

/// Resolves a relative path. In `crate::a::b`, `super::x` is `crate::a::x` and `self::x` is
/// `crate::a::b::x`.
fn resolved(module: &[String], parts: &[String]) -> Vec<String> {
    let ups = parts.iter().take_while(|part| *part == "super").count();
    let own = usize::from(parts.first().is_some_and(|part| part == "self"));
    if ups + own == 0 {
        return parts.to_vec();
    }
    let base = module.len().saturating_sub(ups).max(1);
    module[..base]
        .iter()
        .chain(&parts[ups + own..])
        .cloned()
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paths(path: &str, text: &str) -> Vec<String> {
        Source::new(path, text)
            .mentions()
            .iter()
            .map(|mention| mention.parts.join("::"))
            .collect()
    }

    #[test]
    fn expands_use_trees() {
        let text = "use crate::{units::{Delay, Rtt as Trip}, topology::*};\nuse std::fs;\nfn f() { std::env::var(\"crate::tc\"); }";
        let expected = [
            "crate::units::Delay",
            "crate::units::Rtt",
            "crate::topology",
            "std::fs",
            "std::env::var",
        ];
        assert_eq!(paths("src/a.rs", text), expected);
    }

    #[test]
    fn super_and_self_are_resolved() {
        assert_eq!(
            paths("src/a/b.rs", "use super::super::tc::X;\nuse self::y::Z;"),
            ["crate::tc::X", "crate::a::b::y::Z"]
        );
        assert_eq!(paths("src/a/mod.rs", "use super::units;"), ["crate::units"]);
    }

    #[test]
    fn skips_test_only_items() {
        let text = "use a::b;\n#[cfg(test)]\nuse c::{d, e};\nfn f() {}\n#[cfg(test)]\nmod tests {\n use g::h;\n}\n#[cfg(test)]\nmod more;\n";
        let source = Source::new("src/x.rs", text);
        assert_eq!(source.mentions().len(), 1);
        assert_eq!(source.lines_without_tests(), 2);
        assert_eq!(source.test_files(), ["src/x/more"]);
    }

    #[test]
    fn ignores_comments_and_string_contents() {
        let words = Source::new("src/x.rs", "// todo!\nfn f() { \"todo!\" } // a::b").words();
        assert_eq!(
            words
                .iter()
                .map(|word| word.text.as_str())
                .collect::<String>(),
            "fnf(){\"\"}"
        );
    }
}
