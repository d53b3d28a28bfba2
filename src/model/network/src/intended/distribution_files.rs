//! Jitter distributions loaded from files: `tc` quantile tables and measured delay samples.

use std::collections::BTreeMap;
use std::path::Path;

use super::display_name;
use super::error::{ImpairmentFileErrorKind, NetworkLoadError};
use super::rule_field_types::{DistributionFile, DistributionSpec, FlowSpread};
use super::rule_fields::Rule;
use longhaul_core::units::{Delay, Span, scaled_decimal};
use longhaul_core::yaml::YamlLocation;
use longhaul_formats::{DelayUnit, ReadError};
use longhaul_shaping::{CustomQuantileTable, Distribution, FlowDelaySpread};
use longhaul_sheet::SheetNote;

/// The parsed distribution files.
#[derive(Debug, Default)]
pub(super) struct DistributionFiles(BTreeMap<DistributionFile, LoadedFile>);

/// Content of a distribution file, with its name for error messages.
#[derive(Debug)]
struct LoadedFile {
    file: String,
    content: DistributionData,
}

#[derive(Debug)]
enum DistributionData {
    Table(CustomQuantileTable),
    Samples(Vec<f64>),
}

/// A distribution, with the jitter derived from its samples, if any.
pub(super) type ResolvedDistribution = (Distribution, Option<Span>);

impl DistributionFiles {
    /// Reads all distribution files that `rules` refer to, relative to `folder`.
    pub(super) fn load<'a>(
        rules: impl IntoIterator<Item = &'a Rule>,
        folder: &Path,
        read: impl Fn(&Path) -> Result<Vec<u8>, ReadError>,
    ) -> Result<Self, NetworkLoadError> {
        let mut distributions = Self::default();
        for file in rules.into_iter().flat_map(files_of) {
            let file = &file;
            if !distributions.0.contains_key(file) {
                let (DistributionFile::Table(path) | DistributionFile::Samples(path)) = file;
                let path = folder.join(path);
                distributions.add(file, &display_name(&path), &read(&path)?)?;
            }
        }
        Ok(distributions)
    }

    /// Parses and stores a file; `file` is the name used in error messages.
    fn add(
        &mut self,
        shape: &DistributionFile,
        file: &str,
        bytes: &[u8],
    ) -> Result<(), NetworkLoadError> {
        let at_file = |problem| NetworkLoadError::new(file, YamlLocation::File, problem);
        let at_line =
            |(line, problem)| NetworkLoadError::new(file, YamlLocation::Line(line), problem);
        let text =
            std::str::from_utf8(bytes).map_err(|_| at_file(ImpairmentFileErrorKind::NoText))?;
        let content = match shape {
            DistributionFile::Table(path) => {
                let entries = entries(text).map_err(at_line)?;
                let table = CustomQuantileTable::new(&path.display().to_string(), entries);
                DistributionData::Table(table.map_err(|error| at_file(error.into()))?)
            }
            DistributionFile::Samples(_) => {
                DistributionData::Samples(samples(text).map_err(at_line)?)
            }
        };
        let file = file.to_owned();
        self.0.insert(shape.clone(), LoadedFile { file, content });
        Ok(())
    }

    /// Returns the spread of a rule that names a file of samples.
    pub(super) fn spread(&self, rule: &Rule) -> Result<Option<FlowDelaySpread>, NetworkLoadError> {
        let Some(LoadedFile {
            file,
            content: DistributionData::Samples(samples),
        }) = spread_file(rule).and_then(|file| self.0.get(&file))
        else {
            return Ok(None);
        };
        let spread = FlowDelaySpread::from_samples(samples).map_err(|error| {
            NetworkLoadError::new(
                file,
                YamlLocation::File,
                ImpairmentFileErrorKind::Form(error.to_string()),
            )
        })?;
        Ok(Some(spread))
    }

    /// Returns the jitter distribution for `distribution_spec`, or `None` if its file was not
    /// loaded. For a file of samples, also returns the jitter that scales the distribution.
    pub(super) fn prepared(
        &self,
        distribution_spec: &DistributionSpec,
        jitter: Option<Span>,
    ) -> Result<Option<ResolvedDistribution>, NetworkLoadError> {
        let file = match distribution_spec {
            DistributionSpec::Named(distribution) => return Ok(Some((distribution.clone(), None))),
            DistributionSpec::File(file) => file,
        };
        let (DistributionFile::Table(path) | DistributionFile::Samples(path)) = file;
        let Some(loaded) = self.0.get(file) else {
            return Ok(None);
        };
        match &loaded.content {
            DistributionData::Table(table) => Ok(Some((Distribution::Own(table.clone()), None))),
            DistributionData::Samples(samples) => {
                let (table, span) =
                    CustomQuantileTable::from_samples(&path.display().to_string(), samples, jitter)
                        .map_err(|error| {
                            NetworkLoadError::new(&loaded.file, YamlLocation::File, error.into())
                        })?;
                Ok(Some((Distribution::Own(table), Some(span))))
            }
        }
    }
}

fn spread_file(rule: &Rule) -> Option<DistributionFile> {
    match &rule.spread.as_ref()?.value {
        FlowSpread::Samples(path) => Some(DistributionFile::Samples(path.clone())),
        FlowSpread::Offsets(_) => None,
    }
}

fn files_of(rule: &Rule) -> impl Iterator<Item = DistributionFile> {
    let shape = match rule.distribution.as_ref().map(|shape| &shape.value) {
        Some(DistributionSpec::File(file)) => Some(file.clone()),
        _ => None,
    };
    shape.into_iter().chain(spread_file(rule))
}

/// Iterates over the numbered lines of `text`, with comments removed.
fn lines(text: &str) -> impl Iterator<Item = (u64, &str)> {
    let contents = text
        .lines()
        .map(|line| line.split('#').next().unwrap_or_default());
    (1..).zip(contents.map(str::trim))
}

/// Parses whitespace-separated integers.
fn entries(text: &str) -> Result<Vec<i16>, (u64, ImpairmentFileErrorKind)> {
    let mut entries = Vec::new();
    for (number, line) in lines(text) {
        for word in line.split_whitespace() {
            let entry = word.parse();
            entries.push(
                entry.map_err(|_| (number, ImpairmentFileErrorKind::Entry(shortened(word))))?,
            );
        }
    }
    Ok(entries)
}

/// Parses one delay per line into nanoseconds. A comment such as `# unit: us` sets the unit of
/// plain numbers.
fn samples(text: &str) -> Result<Vec<f64>, (u64, ImpairmentFileErrorKind)> {
    let mut unit = DelayUnit::default();
    for (number, line) in (1..).zip(text.lines()) {
        if let Some(comment) = line.strip_prefix('#') {
            unit = SheetNote::comment(number, comment)
                .delay_unit()
                .map_err(|problem| (number, ImpairmentFileErrorKind::Unit(problem)))?
                .unwrap_or(unit);
        }
    }
    let mut samples = Vec::new();
    for (number, line) in lines(text).filter(|(_, line)| !line.is_empty()) {
        if let Some(ns) = scaled_decimal(line, unit.nanos()) {
            samples.push(ns as f64);
        } else if let Ok(delay) = line.parse::<Delay>() {
            samples.push(delay.as_nanos() as f64);
        } else {
            return Err((number, ImpairmentFileErrorKind::Sample(shortened(line))));
        }
    }
    Ok(samples)
}

fn shortened(text: &str) -> String {
    text.chars().take(40).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn parses_samples_with_units() {
        assert_eq!(samples("1.5\n20us # fast\n\n").unwrap(), [1.5e6, 20e3]);
        assert_eq!(samples("# units = us\n1.5\n20ms\n").unwrap(), [1.5e3, 20e6]);
    }

    #[test]
    fn parses_integer_table() {
        assert_eq!(entries("# a table\n-32768 5\n7").unwrap(), [-32768, 5, 7]);
    }
}
