//! Reads a delay matrix from a file or bytes, detecting the format from the content. This is the
//! crate's only I/O.

use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::path::Path;

use flate2::read::MultiGzDecoder;

use super::csv;
use super::error::{Place, Problem, ReadError};
use super::format_hints;
use super::format_registry;
use super::imported_network::{ImportScope, ImportedNetwork};
use super::read_options::ReadOptions;
use super::topology::is_containerlab;
use super::workbook::{self, SheetChoice};
use longhaul_core::file_kind::FileKind;
use longhaul_core::limited_reader::{LimitedReader, MAX_FILE_BYTES};
use longhaul_core::{remedy, text_decoding};
use longhaul_matrix::{DelayMatrix, MAX_NODES};

/// Maximum file size: 24 characters for each cell of the largest matrix, plus its names.
const MAX_BYTES: u64 = (MAX_NODES * MAX_NODES * 24 + MAX_NODES * 512) as u64;

/// Reads a delay matrix from a file.
pub fn read(path: &Path, options: ReadOptions) -> Result<DelayMatrix, ReadError> {
    parse(&path.display().to_string(), &read_bytes(path)?, options)
}

/// Reads a delay matrix from an open file or stream. `name` is used in errors.
pub fn read_from(
    name: &str,
    reader: impl Read,
    options: ReadOptions,
) -> Result<DelayMatrix, ReadError> {
    parse(name, &read_bytes_from(name, reader)?, options)
}

/// Reads an open file or stream and returns its contents as UTF-8 bytes. `name` is used in errors.
pub fn read_bytes_from(name: &str, reader: impl Read) -> Result<Vec<u8>, ReadError> {
    read_limited(reader, SheetChoice::Only)
        .map(|file| file.text.into_bytes())
        .map_err(|problem| ReadError::new(name, Place::File, problem))
}

/// Reads a file and returns its contents as UTF-8 bytes, for the parsers of lists and plans.
pub fn read_bytes(path: &Path) -> Result<Vec<u8>, ReadError> {
    Ok(
        read_path(path, |file| read_limited(file, SheetChoice::Only))?
            .text
            .into_bytes(),
    )
}

/// The text of a file, or of one sheet of a workbook.
#[derive(Debug)]
pub struct TableFile {
    pub text: String,
    pub is_workbook: bool,
}

/// Reads a file of delays, or standard input for `-`.
pub fn read_matrix_file(path: &Path, choice: SheetChoice<'_>) -> Result<TableFile, ReadError> {
    if path == Path::new("-") {
        return read_limited(LimitedReader::standard(), choice)
            .map_err(|problem| ReadError::new("<stdin>", Place::File, problem));
    }
    read_path(path, |file| read_limited(file, choice))
}

/// Reads a table that may have more rows than a matrix has nodes, such as a trace.
pub fn read_table_file(path: &Path, choice: SheetChoice<'_>) -> Result<TableFile, ReadError> {
    read_path(path, |file| {
        collect(file, choice, MAX_FILE_BYTES, |_| Ok(()))
    })
}

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
/// The highest ratio of compression that the format allows.
const MAX_DEFLATE_RATIO: u64 = 1_032;

/// The content of a regular file. A gzipped one can only seek to its start.
#[derive(Debug)]
pub enum RereadableFile {
    Plain(File),
    Gzipped(Box<MultiGzDecoder<File>>),
}

/// Opens a file that can be read more than once. After `None`, the functions that read a whole file
/// either succeed or report the cause.
pub fn open_regular_file(path: &Path) -> Option<BufReader<RereadableFile>> {
    if path == Path::new("-") || !path.is_file() {
        return None;
    }

    open_rereadable(path).ok()
}

/// Like [`open_regular_file`], for a path that is known to be a regular file.
pub fn open_rereadable(path: &Path) -> Result<BufReader<RereadableFile>, ReadError> {
    let open = || {
        check_unpacked_size(path)?;
        let file = File::open(path).map_err(|error| remedy::reading(path, error))?;
        Ok(if is_gzipped(&file) {
            RereadableFile::Gzipped(Box::new(MultiGzDecoder::new(file)))
        } else {
            RereadableFile::Plain(file)
        })
    };
    let content = open().map_err(|problem: Problem| {
        ReadError::new(&path.display().to_string(), Place::File, problem)
    })?;
    Ok(BufReader::with_capacity(1 << 16, content))
}

fn is_gzipped(file: &File) -> bool {
    let mut start = [0; 2];
    file.read_exact_at(&mut start, 0).is_ok() && start == GZIP_MAGIC
}

/// Fails if `path` is a gzipped file whose content exceeds the limit of files. Unpacking is much
/// faster than parsing, and the size in the file's trailer wraps at 4 GiB.
fn check_unpacked_size(path: &Path) -> Result<(), Problem> {
    let may_exceed = path
        .metadata()
        .is_ok_and(|found| found.is_file() && found.len() > MAX_FILE_BYTES / MAX_DEFLATE_RATIO);
    if may_exceed
        && let Ok(file) = File::open(path)
        && is_gzipped(&file)
    {
        // The reader reports a damaged file.
        let mut content = MultiGzDecoder::new(file).take(MAX_FILE_BYTES + 1);
        if io::copy(&mut content, &mut io::sink()).is_ok_and(|size| size > MAX_FILE_BYTES) {
            return Err(io::Error::other(format!(
                "the file unpacks to more than {} MiB, which is the limit; split it",
                MAX_FILE_BYTES >> 20
            ))
            .into());
        }
    }
    Ok(())
}

impl Read for RereadableFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Plain(file) => file.read(buffer),
            Self::Gzipped(decoder) => decoder.read(buffer),
        }
    }
}

impl Seek for RereadableFile {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        match self {
            Self::Plain(file) => file.seek(position),
            Self::Gzipped(decoder) if position == SeekFrom::Start(0) => {
                let mut file = decoder.get_ref().try_clone()?;
                file.rewind()?;
                **decoder = MultiGzDecoder::new(file);
                Ok(0)
            }
            Self::Gzipped(_) => Err(ErrorKind::NotSeekable.into()),
        }
    }
}

fn read_path(
    path: &Path,
    read: impl FnOnce(LimitedReader<File>) -> Result<TableFile, Problem>,
) -> Result<TableFile, ReadError> {
    let built_in = super::cloud::read(path).map(|text| {
        text.map(|text| TableFile {
            text,
            is_workbook: false,
        })
    });
    built_in
        .unwrap_or_else(|| open(path).and_then(read))
        .map_err(|problem| ReadError::new(&path.display().to_string(), Place::File, problem))
}

/// Parses a delay matrix from the contents of a file. `name` is the name used in errors.
pub fn parse(name: &str, bytes: &[u8], options: ReadOptions) -> Result<DelayMatrix, ReadError> {
    Ok(parse_within(name, bytes, options, ImportScope::Delays)?.matrix)
}

/// Like [`parse`], but also reads the quantities that a delay matrix cannot hold.
pub fn import(
    name: &str,
    bytes: &[u8],
    options: ReadOptions,
) -> Result<ImportedNetwork, ReadError> {
    parse_within(name, bytes, options, ImportScope::All)
}

fn parse_within(
    name: &str,
    bytes: &[u8],
    options: ReadOptions,
    scope: ImportScope,
) -> Result<ImportedNetwork, ReadError> {
    let text = text_decoding::decode(bytes)
        .map_err(|problem| ReadError::new(name, Place::File, problem))?;
    if let Some(what) = format_hints::describe(&text) {
        return Err(ReadError::new(
            name,
            Place::File,
            Problem::OtherFormat(what),
        ));
    }
    format_registry::parser_of(&text)(name, &text, options, scope).map_err(|error| {
        FileKind::detect(text.as_bytes())
            .filter(|_| !is_containerlab(&text))
            .map_or(error, |kind| {
                ReadError::new(name, Place::File, Problem::OtherFormat(kind.description()))
            })
    })
}

fn open(path: &Path) -> Result<LimitedReader<File>, Problem> {
    check_unpacked_size(path)?;
    LimitedReader::open(path).map_err(|error| match error.kind() {
        ErrorKind::IsADirectory => Problem::Directory,
        _ => error.into(),
    })
}

/// Reads the input to its end, but fails early on binary data or a table with too many nodes.
fn read_limited(reader: impl Read, choice: SheetChoice<'_>) -> Result<TableFile, Problem> {
    collect(reader, choice, MAX_BYTES, |head| {
        if csv::is_too_large(head) {
            Err(Problem::TooManyNodes)
        } else {
            Ok(())
        }
    })
}

fn collect(
    mut reader: impl Read,
    choice: SheetChoice<'_>,
    limit: u64,
    check_head: impl FnOnce(&[u8]) -> Result<(), Problem>,
) -> Result<TableFile, Problem> {
    let mut head = Vec::new();
    reader
        .by_ref()
        .take(workbook::HEAD_BYTES)
        .read_to_end(&mut head)?;
    let table = workbook::read(&head, &mut reader, choice)?;
    let is_workbook = table.is_some();
    let content = head.as_slice().chain(reader);
    let text = match table {
        Some(table) => table,
        None if head.starts_with(&GZIP_MAGIC) => {
            text_decoding::collect(MultiGzDecoder::new(content), limit, check_head)?
        }
        None => text_decoding::collect(content, limit, check_head)?,
    };
    Ok(TableFile { text, is_workbook })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::read_options::{RowEnds, RttSplit};
    use longhaul_core::units::{Delay, DelayUnit};

    fn read_stream(bytes: &[u8]) -> Result<DelayMatrix, ReadError> {
        read_from("x", bytes, ReadOptions::default())
    }

    #[test]
    fn reads_utf16_in_both_byte_orders() {
        let text = "\u{feff}a,ü\r\n0,1\r\n2,0\r\n";
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let bytes: Vec<u8> = text.encode_utf16().flat_map(order).collect();
            let matrix = read_stream(&bytes).unwrap();
            assert_eq!(matrix.names()[1].as_str(), "ü");
            assert_eq!(matrix.delay(1, 0), Delay::from_millis(2));
            let cut = read_stream(&bytes[..bytes.len() - 1]).unwrap_err();
            assert!(
                cut.to_string().starts_with("x: line 3 is not valid UTF-16"),
                "{cut}"
            );
        }
    }

    fn plain(text: &str) -> Result<DelayMatrix, ReadError> {
        parse("x", text.as_bytes(), ReadOptions::default())
    }

    /// Every reader derives the same quantity and unit from the same header.
    #[test]
    fn readers_agree_on_headers() {
        type WithHeader = fn(&str) -> String;
        let readers: [(&str, WithHeader); 9] = [
            ("list", |header| format!("from,to,{header}\na,b,250\n")),
            ("semicolons", |header| {
                format!("{header};from;to\n250;a;b\n")
            }),
            ("tabs", |header| format!("to\t{header}\tfrom\nb\t250\ta\n")),
            ("corner", |header| {
                format!("{header},a,b\na,0,250\nb,250,0\n")
            }),
            ("title", |header| {
                format!("{header}\n,a,b\na,0,250\nb,250,0\n")
            }),
            ("comment", |header| {
                format!("# {header}\n,a,b\na,0,250\nb,250,0\n")
            }),
            ("records", |header| {
                format!(
                    "[{{\"from\": \"a\", \"to\": \"b\", \"{header}\": 250}},{{\"from\": \"b\", \"to\": \"a\", \"{header}\": 250}}]"
                )
            }),
            ("key", |header| {
                format!("{{\"names\": [\"a\", \"b\"], \"{header}\": [[0, 250], [250, 0]]}}")
            }),
            ("nested", |header| {
                format!("{{\"{header}\": {{\"a\": {{\"b\": 250}}, \"b\": {{\"a\": 250}}}}}}")
            }),
        ];
        let quantities = [
            ("delay", false),
            ("latency", false),
            ("one-way delay", false),
            ("mean latency", false),
            ("rtt", true),
            ("ping", true),
            ("ping latency", true),
            ("icmp latency", true),
            ("two-way latency", true),
            ("round-trip time", true),
        ];
        let halves = ReadOptions {
            split_rtt: Some(RttSplit::Halves),
            ..ReadOptions::default()
        };
        for (quantity, is_rtt) in quantities {
            let snake = quantity.replace([' ', '-'], "_");
            for header in [
                format!("{quantity} (us)"),
                format!("{quantity} [µs]"),
                format!("{snake}_us"),
                format!("{quantity} in microseconds"),
                format!("{snake}_USEC").to_uppercase(),
            ] {
                for (reader, text) in readers.map(|(reader, write)| (reader, write(&header))) {
                    let mut matrix = plain(&text);
                    let mut expected = Delay::from_micros(250);
                    if is_rtt {
                        let error = matrix.unwrap_err().to_string();
                        assert!(error.contains("--split-rtt halves"), "{reader}: {error}");
                        matrix = parse("x", text.as_bytes(), halves);
                        expected = Delay::from_micros(125);
                    }
                    assert_eq!(matrix.unwrap().delay(0, 1), expected, "{reader}, {header}");
                }
            }
        }
    }

    #[test]
    fn unit_is_read_from_declarations_but_not_from_prose() {
        for (note, us) in [
            ("# units: us", 250),
            ("# unit = us", 250),
            ("Units: us", 250),
            ("# unit us", 250),
            ("# time unit: us", 250),
            ("# latency, us", 250),
            ("# values are microseconds", 250),
            ("# unit: microseconds (us)", 250),
            ("# measured by us", 250_000),
            ("# pinged every 5 s", 250_000),
            ("Our sites in the US", 250_000),
        ] {
            for table in [",a,b\na,0,250\nb,250,0\n", "from,to,delay\na,b,250\n"] {
                let matrix = plain(&format!("{note}\n{table}")).unwrap();
                assert_eq!(matrix.delay(0, 1), Delay::from_micros(us), "{note}");
            }
        }
        let caption = ",a,b\na,0,250\nb,250,0\n\nAll values in us\n";
        let matrix = plain(caption).unwrap();
        assert_eq!(matrix.delay(0, 1), Delay::from_micros(250));
    }

    #[test]
    fn rows_option_transposes_json() {
        let text = r#"{"paris":{"paris":0,"tokyo":120},"tokyo":{"paris":100,"tokyo":0}}"#;
        let taken = plain(text).unwrap();
        assert_eq!(taken.delay(0, 1), Delay::from_millis(120));
        assert!(taken.remarks()[0].contains("--rows receivers"));
        let given = ReadOptions {
            rows: Some(RowEnds::Receivers),
            ..ReadOptions::default()
        };
        let turned = parse("x", text.as_bytes(), given).unwrap();
        assert_eq!(turned.delay(0, 1), Delay::from_millis(100));
        assert_eq!(turned.remarks(), [""; 0]);
    }

    #[test]
    fn round_trips_are_halved_in_every_format() {
        for text in [
            ",a,b\na,0,240\nb,240,0\n",
            "from,to,rtt\na,b,240\n",
            r#"{"names": ["a", "b"], "delays_ns": [[0, 240000000], [240000000, 0]]}"#,
            "graph [ node [ id 0 label \"a\" ] node [ id 1 label \"b\" ] edge [ source 0 target 1 latency 240 ] ]",
        ] {
            // A file that states its unit rejects a different one.
            let latency_unit = (!text.contains("delays_ns")).then_some(DelayUnit::Ms);
            let halves = ReadOptions {
                split_rtt: Some(RttSplit::Halves),
                latency_unit,
                ..ReadOptions::default()
            };
            let matrix = parse("x", text.as_bytes(), halves).unwrap();
            assert_eq!(matrix.millis(), [0.0, 120.0, 120.0, 0.0], "{text}");
        }
    }

    #[test]
    fn rejects_endless_binary_input() {
        let error = read(Path::new("/dev/zero"), ReadOptions::default()).unwrap_err();
        assert!(
            error
                .to_string()
                .starts_with("/dev/zero: line 1 has a NUL byte"),
            "{error}"
        );
    }

    #[test]
    fn long_single_line_json_is_accepted() {
        let row = format!("[0{}]", ",1.234".repeat(949));
        let rows = vec![row; 950].join(",");
        let names: Vec<String> = (0..950).map(|node| format!("\"n{node}\"")).collect();
        let text = format!("{{\"names\":[{}],\"delays_ms\":[{rows}]}}", names.join(","));
        assert_eq!(
            read_limited(text.as_bytes(), SheetChoice::Only)
                .unwrap()
                .text,
            text
        );
    }

    #[test]
    fn rejects_oversized_table_early() {
        let line = format!("0{}\n", ",1".repeat(MAX_NODES + 1));
        for text in [line.repeat(600), "0,1\n".repeat(2_000_000)] {
            let result = read_limited(text.as_bytes(), SheetChoice::Only);
            assert!(matches!(result, Err(Problem::TooManyNodes)));
        }
    }
}
