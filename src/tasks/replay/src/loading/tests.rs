//! Tests of loading timelines, with files in memory.

#![allow(clippy::unwrap_used)]

use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::{
    RateTrace, ReaderError, TimelineLoadError, TimelineOptions, TimelineReader, rate_trace,
};
use longhaul_core::units::Span;
use longhaul_formats::{ReadError, ReadOptions};
use longhaul_network::intended::{IntendedNetwork, LookupNode};

const MATRIX: &[u8] = b",a,b\na,0,5\nb,5,0\n";
const TRACE: &[u8] = b"# base: net.csv\ntime,from,to,delay\n0s,a,b,5ms\n1s,a,b,9ms\n";

/// Reads every network as `MATRIX`, and every other file as `TRACE`.
#[derive(Clone, Default)]
struct FakeReader {
    networks_read: Rc<RefCell<Vec<String>>>,
}

impl TimelineReader for FakeReader {
    fn options(&self) -> ReadOptions {
        ReadOptions::default()
    }

    fn for_one_way_delays(&self) -> Box<dyn TimelineReader> {
        Box::new(self.clone())
    }

    fn without_tables(&self) -> Option<&'static str> {
        None
    }

    fn read_table(&self, _: &Path) -> Result<Vec<u8>, ReadError> {
        Ok(TRACE.to_vec())
    }

    fn read_file(&self, _: &Path) -> Result<Vec<u8>, ReadError> {
        Ok(MATRIX.to_vec())
    }

    fn read_network(
        &self,
        path: &Path,
        _: Option<&[LookupNode]>,
    ) -> Result<IntendedNetwork, ReaderError> {
        self.parse_network(path, MATRIX)
    }

    fn parse_network(&self, path: &Path, bytes: &[u8]) -> Result<IntendedNetwork, ReaderError> {
        let name = path.display().to_string();
        let matrix = longhaul_formats::parse(&name, bytes, self.options())?;
        self.networks_read.borrow_mut().push(name);
        Ok(IntendedNetwork::plain(matrix))
    }

    fn check_used(&self) -> Result<(), ReaderError> {
        Ok(())
    }

    fn note(&self, _: &str) {}
}

fn options(files: &[&str]) -> TimelineOptions {
    TimelineOptions {
        files: files.iter().map(PathBuf::from).collect(),
        ..TimelineOptions::default()
    }
}

fn networks_read(options: &TimelineOptions) -> Result<Vec<String>, TimelineLoadError> {
    let reader = FakeReader::default();
    options.load(&reader, None)?;
    Ok(reader.networks_read.take())
}

#[test]
fn several_files_need_an_interval() {
    let result = networks_read(&options(&["a.csv", "b.csv"]));
    assert!(matches!(result, Err(TimelineLoadError::MissingInterval)));
}

#[test]
fn repeated_matrix_is_read_once() {
    let mut options = options(&["a.csv", "b.csv", "a.csv"]);
    options.every = Some(Span::from_secs(60));
    assert_eq!(networks_read(&options).unwrap(), ["a.csv", "b.csv"]);
}

#[test]
fn base_is_beside_the_trace_unless_given() {
    let mut options = options(&["traces/day.csv"]);
    assert_eq!(networks_read(&options).unwrap(), ["traces/net.csv"]);
    options.base = Some("other.csv".into());
    assert_eq!(networks_read(&options).unwrap(), ["other.csv"]);
}

fn check_rates(texts: &[&str]) -> Result<(), TimelineLoadError> {
    let options: Vec<RateTrace> = texts.iter().map(|text| text.parse().unwrap()).collect();
    rate_trace::check(&options, Path::new("net.csv"), &["a", "b"])
}

#[test]
fn rate_trace_needs_two_known_nodes() {
    assert!(matches!(
        check_rates(&["a,c=up"]),
        Err(TimelineLoadError::UnknownNode { .. })
    ));
    assert!(matches!(
        check_rates(&["a,a=up"]),
        Err(TimelineLoadError::SameEnds(_))
    ));
}

#[test]
fn each_direction_has_at_most_one_rate_trace() {
    check_rates(&["a,b=up", "a,b=up", "b,a=down", "wan@a=up", "wan@b=down"]).unwrap();
    for texts in [["a,b=up", "a,b=down"], ["wan=up", "wan=down"]] {
        assert!(matches!(
            check_rates(&texts),
            Err(TimelineLoadError::DuplicateTarget(_))
        ));
    }
}
