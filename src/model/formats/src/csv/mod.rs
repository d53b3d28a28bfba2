//! Reads delay matrices from CSV in any form that [`longhaul_sheet`] accepts. Node
//! names and metadata lines (`# unit: ms`) are optional.

pub(crate) mod delay_cell;
pub(crate) mod matrix_builder;
pub(crate) mod metadata_comments;
pub(crate) mod name_layout;
pub(crate) mod normalize;
pub(crate) mod orientation;
pub(crate) mod value_declarations;
mod write;

pub use write::{CsvOptions, Delimiter, to_csv};

use super::error::{Place, ReadError};
use super::generate::{is_list, read_list};
use super::imported_network::{ImportScope, ImportedNetwork};
use super::read_options::ReadOptions;
use longhaul_core::units::Delay;
use longhaul_matrix::{DelayMatrix, MAX_NODES};
use longhaul_sheet::Sheet;
use value_declarations::ValueDeclarations;

/// Parses a CSV matrix, or a list with one line per node pair that covers all pairs. `file` is the
/// name used in errors.
pub(super) fn parse(
    file: &str,
    text: &str,
    options: ReadOptions,
    scope: ImportScope,
) -> Result<ImportedNetwork, ReadError> {
    let sheet = Sheet::from_text(file, text)?;
    if is_list(&sheet) {
        return read_list(&sheet, options, scope)?
            .complete()
            .map_err(|problem| ReadError::new(file, Place::File, problem));
    }
    let (sheet, notes) = normalize::arrange(sheet);
    let mut declarations = ValueDeclarations::from_notes(&sheet)?;
    let (names, delays) = matrix_builder::read(&sheet, &mut declarations, options)?;
    let mut matrix = DelayMatrix::new(names, delays)
        .map_err(|error| ReadError::new(file, Place::File, error))?;
    matrix.metadata = declarations.metadata;
    for note in notes {
        matrix.remark(note);
    }
    if has_half_of_zeros(&matrix) {
        let note = "all values on one side of the diagonal are 0; if the table is triangular, complete \
             it with `matrix convert --from table`, which needs `--split-rtt halves` or a first \
             line `# kind: one-way`";
        matrix.remark(note.to_owned());
    }
    declarations
        .orientation
        .apply(matrix, options.rows)
        .map(ImportedNetwork::from)
        .map_err(|problem| ReadError::new(file, Place::File, problem))
}

/// Returns `true` if the delays on one side of the diagonal are all 0 and those on the other are
/// not.
fn has_half_of_zeros(matrix: &DelayMatrix) -> bool {
    let [above, below] = [true, false].map(|is_above| {
        matrix
            .paths()
            .filter(|(from, to)| (from < to) == is_above)
            .all(|(from, to)| matrix.delay(from, to) == Delay::ZERO)
    });
    matrix.len() > 2 && above != below
}

/// Returns `true` if the start of a file already shows that it has too many nodes, either as
/// columns or as rows of numbers.
pub(super) fn is_too_large(head: &[u8]) -> bool {
    let mut lines = head
        .split(|byte| *byte == b'\n')
        .filter(|line| !line.starts_with(b"#") && !line.trim_ascii().is_empty());
    let Some(line) = lines.next() else {
        return false;
    };
    // A single long line may be JSON or XML rather than a table.
    if matches!(line.trim_ascii_start().first(), Some(b'{' | b'[' | b'<')) {
        return false;
    }
    let line = String::from_utf8_lossy(line);
    let separator = char::from(separator(&line));
    // Count separators rather than fields, because a row may start with its name.
    let unquoted = line.split('"').step_by(2).flat_map(str::chars);
    let fields = unquoted.filter(|c| *c == separator).count();
    // Lines of three or four numbers may be a list of pairs with numbered nodes.
    fields > MAX_NODES
        || fields > 0
            && !(2..=3).contains(&fields)
            && line.split(separator).all(delay_cell::looks_like_number)
            && lines.nth(MAX_NODES).is_some()
}

/// Detects a line's separator. An unquoted tab or semicolon takes precedence over commas, which may
/// then be decimal commas.
fn separator(line: &str) -> u8 {
    "\t;"
        .bytes()
        .find(|separator| {
            line.split('"')
                .step_by(2)
                .any(|part| part.contains(char::from(*separator)))
        })
        .unwrap_or(b',')
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::RttSplit;

    #[test]
    fn separator_ignores_quoted_text() {
        for (line, expected) in [
            ("0,1,2", b','),
            ("0;1,5;2,5", b';'),
            ("0\t1,5\t2", b'\t'),
            ("\"a;b\",c", b','),
            ("single", b','),
            ("\"a\tb\";c", b';'),
        ] {
            assert_eq!(separator(line), expected, "{line}");
        }
    }

    fn delays_ms(text: &str, options: ReadOptions) -> Vec<f64> {
        crate::parse("x.csv", text.as_bytes(), options)
            .unwrap()
            .millis()
    }

    #[test]
    fn all_layouts_give_same_matrix() {
        for text in [
            "0,3\n4,0\n",
            "a,b\n0,3\n4,0",
            ",a,b\na,0,3\nb,4,0\n",
            "from;a;b\n\na;0;3\n# between\nb;4;0\n",
            "To \\ From,a,b\na,0,4\nb,3,0\n",
            "Destination / Source (ms),a,b\na,0,4\nb,3,0\n",
            "# rows: receivers\ndst,a,b\na,0,4\nb,3,0\n",
            "Columns are the senders\n,a,b\na,0,4\nb,3,0\n",
            "0\t3\n4\t0\n",
            "# unit: us\n0,3000\n4000,0\n",
            "# unit: s\n0, 0.003\n4ms ,0\n",
            "\"a\",\"b\"\n\"0\",\"3\"\n4,0\n",
            "0.000000e+00,3.000000e+00\n4.000000e+00,0.000000e+00\n",
            "latency (us);a;b;;\na;0,0;3.000;;\nb;4.000;0,0;;\n",
            "| delay | a | b |\n|---|---|---|\n| **a** | - | 3 |\n| `b` | 4 | - |\n",
            "\"a\" \"b\"\n\"a\" 0 3\n\"b\" 4 0\n",
            "Our sites,,\n,a,b\na,0,3\nb,4,0\n,,\n",
            "from,to,delay_us\na,b,3000\nb,a,4000\n",
        ] {
            let delays = delays_ms(text, ReadOptions::default());
            assert_eq!(delays, [0.0, 3.0, 4.0, 0.0], "{text}");
        }
    }

    fn read(text: &str) -> Result<DelayMatrix, ReadError> {
        crate::parse("x.csv", text.as_bytes(), ReadOptions::default())
    }

    #[test]
    fn reports_ambiguous_orientation_and_triangular_tables() {
        let error = read("dst,a,b\na,0,4\nb,3,0\n").unwrap_err().to_string();
        assert!(
            error.contains("cannot tell from the top-left cell `dst` whether rows"),
            "{error}"
        );
        // The corner does not matter if the matrix is symmetric.
        assert!(read("dst,a,b\na,0,3\nb,3,0\n").is_ok());
        let half = read(",a,b,c\na,0,120,55\nb,0,0,70\nc,0,0,0\n").unwrap();
        assert!(half.remarks()[0].contains("matrix convert --from table"));
        let turned = read("To \\ From,a,b\na,0,4\nb,3,0\n").unwrap();
        assert!(
            turned.remarks()[0].starts_with(
                "reading columns as senders because the top-left cell is `To \\ From`"
            )
        );
    }

    fn names(text: &str) -> Vec<String> {
        let options = ReadOptions::default();
        let pairs = crate::generate::parse_pairs("x.csv", text.as_bytes(), options).unwrap();
        let matrix = pairs.generate().unwrap();
        matrix
            .names()
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
    }

    #[test]
    fn distinguishes_hash_prefixed_names_from_comments() {
        let list = "from,to,delay\n#6012,#6013,10\n#6013,hub,20\nhub,#6012,5\nhub,x,7\n";
        assert_eq!(names(list), ["#6012", "#6013", "hub", "x"]);
        // A commented-out row, and comments that contain commas.
        let remarks = "#a,b,99\n# a, b, c\n#see x, y, z\n#note, by us, 12\n";
        let list = format!("from,to,delay\na,b,10\n{remarks}b,c,1\n");
        assert_eq!(names(&list), ["a", "b", "c"]);
        let numbered = delays_ms(",#1,#2\n#1,0,3\n#2,4,0\n", ReadOptions::default());
        assert_eq!(numbered, [0.0, 3.0, 4.0, 0.0]);
    }

    #[test]
    fn round_trips_require_split_option() {
        let text = "# kind: rtt\n0,10\n7,0\n";
        let halves = ReadOptions {
            split_rtt: Some(RttSplit::Halves),
            ..ReadOptions::default()
        };
        assert_eq!(delays_ms(text, halves), [0.0, 5.0, 3.5, 0.0]);
        let error = crate::parse("x.csv", text.as_bytes(), ReadOptions::default()).unwrap_err();
        assert!(error.to_string().contains("--split-rtt halves"), "{error}");
    }

    #[test]
    fn line_numbers_include_skipped_lines() {
        let text = "# c\r\n\r\n0,1,2\r\n# c\r\n\r\n1,0,2\r\n\r\n1,x,0\r\n";
        for text in [text.to_owned(), text.replace("\r\n", "\n")] {
            let error = crate::parse("x.csv", text.as_bytes(), ReadOptions::default()).unwrap_err();
            let error = error.to_string();
            assert!(
                error.starts_with("x.csv:8: column 2 (path `n3` → `n2`): `x`"),
                "{error}"
            );
        }
    }

    #[test]
    fn placeholder_in_top_left_cell_keeps_first_node() {
        for text in ["-,12,13\n12,-,14\n13,14,-\n", "-;12;13\n12;-;14\n13;14;-\n"] {
            let delays = delays_ms(text, ReadOptions::default());
            assert_eq!(delays, [0.0, 12.0, 13.0, 12.0, 0.0, 14.0, 13.0, 14.0, 0.0]);
        }
    }
}
