//! Reads and writes matrices in the formats of other tools (`--from`, `--to tcconfig`).

use std::path::Path;

use super::input_notes::{noted, print_note};
use anyhow::{Context, bail};
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};

use longhaul_core::limited_reader::LimitedReader;
use longhaul_core::topology::NodeName;
use longhaul_formats::{
    AddressList, DelayUnit, FormatReader, NAMED_FORMATS, NamedFormat, PingLog, ReadError,
    ReadOptions, SheetChoice, read_bytes, read_table_file, to_tcconfig,
};
use longhaul_matrix::DelayMatrix;
use longhaul_netns::addressing;

/// Returns the value parser of `--from`.
pub(super) fn format() -> impl TypedValueParser<Value = &'static NamedFormat> {
    let values = NAMED_FORMATS.map(|format| PossibleValue::new(format.name).help(format.what));
    PossibleValuesParser::new(values).try_map(|name| {
        NAMED_FORMATS
            .into_iter()
            .find(|format| format.name == name)
            .ok_or("unknown format")
    })
}

/// Reads `inputs` in the given format, and combines them into one matrix.
pub(super) fn read(
    format: &NamedFormat,
    inputs: &[String],
    addresses: Option<&Path>,
    options: ReadOptions,
) -> anyhow::Result<DelayMatrix> {
    let name = format.name;
    if options.rows.is_some() && !matches!(format.reader, FormatReader::File(_)) {
        bail!("--rows only applies to tables; remove the option");
    }
    if options
        .latency_unit
        .is_some_and(|unit| unit != DelayUnit::Ms)
        && !matches!(format.reader, FormatReader::File(_))
    {
        print_note(&format!(
            "--latency-unit has no effect: {name} specifies its own unit"
        ));
    }
    match format.reader {
        FormatReader::File(parse) => {
            let [file] = inputs else {
                bail!("--from {name}: expected one file, but got {}", inputs.len())
            };
            let bytes = read_input(Path::new(file))?;
            parse(file, &bytes, options).map_err(anyhow::Error::from_boxed)
        }
        FormatReader::Nodes(parse) => {
            if options.split_rtt.is_some() {
                bail!("--split-rtt: {name} files already hold one-way delays; remove the option");
            }
            let mut files = Vec::new();
            for input in inputs {
                let (name, file) = split_name(input)?;
                let bytes = read_bytes(Path::new(file))?;
                files.push((name.parse::<NodeName>()?, file.to_owned(), bytes));
            }
            let names: Vec<NodeName> = files.iter().map(|(name, ..)| name.clone()).collect();
            let matrix = parse(&files, &address_list(addresses, &names)?, options)?;
            Ok(noted(matrix, |matrix| matrix))
        }
        FormatReader::Files(parse) => {
            let mut files = Vec::new();
            for input in inputs {
                files.push((input.clone(), log_bytes(Path::new(input))?));
            }
            let addresses = match addresses {
                Some(_) => address_list(addresses, &[])?,
                None => AddressList::new(Vec::new()),
            };
            Ok(noted(parse(&files, &addresses, options)?, |matrix| matrix))
        }
        FormatReader::Logs(parse) => {
            let mut logs = Vec::new();
            let mut names: Vec<NodeName> = Vec::new();
            for input in inputs {
                let log = log(input)?;
                for name in std::iter::once(&log.from).chain(&log.to) {
                    if !names.contains(name) {
                        names.push(name.clone());
                    }
                }
                logs.push(log);
            }
            let matrix = parse(&logs, &address_list(addresses, &names)?, options)?;
            Ok(noted(matrix, |matrix| matrix))
        }
    }
}

/// Formats the delays from one node to all others as a tcconfig settings file.
pub(super) fn row(
    matrix: &DelayMatrix,
    node: Option<&str>,
    addresses: Option<&Path>,
    device: &str,
) -> anyhow::Result<String> {
    let node = node.context(
        "--to tcconfig needs --node NAME, because a tcconfig file holds the rules of one host",
    )?;
    let from = matrix
        .names()
        .iter()
        .position(|name| name.as_str() == node)
        .with_context(|| format!("--node: there is no node `{node}` in the matrix"))?;
    let addresses = address_list(addresses, matrix.names())?;
    Ok(to_tcconfig(matrix, from, &addresses, device)?)
}

fn log(input: &str) -> anyhow::Result<PingLog> {
    let (names, file) = split_name(input)?;
    let (from, to) = match names.split_once(',') {
        Some((from, to)) => (from, Some(to.parse()?)),
        None => (names, None),
    };
    Ok(PingLog {
        from: from.parse()?,
        to,
        file: file.to_owned(),
        bytes: log_bytes(Path::new(file))?,
    })
}

/// Reads a file, or standard input for `-`.
fn read_input(path: &Path) -> Result<Vec<u8>, ReadError> {
    if path == Path::new("-") {
        longhaul_formats::read_bytes_from("<stdin>", LimitedReader::standard())
    } else {
        read_bytes(path)
    }
}

/// Reads the output of a tool. Unlike a matrix, a file of it may have any number of lines.
fn log_bytes(path: &Path) -> Result<Vec<u8>, ReadError> {
    if path == Path::new("-") {
        return read_input(path);
    }
    Ok(read_table_file(path, SheetChoice::Only)?.text.into_bytes())
}

fn split_name(input: &str) -> anyhow::Result<(&str, &str)> {
    input.split_once('=').with_context(|| {
        format!(
            "the file `{input}` needs the name of the node that it came from; write NAME={input}"
        )
    })
}

/// Reads the address list in `file`. Without a file, returns the addresses that the nodes would
/// have in a lab.
fn address_list(file: Option<&Path>, names: &[NodeName]) -> anyhow::Result<AddressList> {
    if let Some(file) = file {
        let name = file.display().to_string();
        return Ok(AddressList::parse(&name, &read_bytes(file)?)?);
    }
    let mut entries = Vec::new();
    for node in addressing::nodes(names) {
        entries.extend(node.addresses().map(|address| (node.name.clone(), address)));
    }
    Ok(AddressList::assumed(entries))
}
