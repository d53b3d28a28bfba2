//! [`ErrorCollector`]: collects all errors of a plan during validation.

use std::collections::HashSet;

use super::error::{PlanBuildError, PlanError, PlanErrorKind};
use longhaul_core::yaml::{MAX_ERRORS, YamlLocation};

/// The errors found so far, with their source locations.
///
/// Each message is kept once. [`Self::finish`] sorts the errors by location and empties the
/// collector, so checks need not follow the order of the file.
#[derive(Debug, Default)]
pub(crate) struct ErrorCollector {
    found: Vec<(YamlLocation, PlanError)>,
    /// Messages already collected, to drop duplicates.
    seen: HashSet<String>,
}

impl ErrorCollector {
    pub(crate) fn is_empty(&self) -> bool {
        self.found.is_empty()
    }

    pub(crate) fn add(&mut self, error: impl Into<PlanBuildError>) {
        self.add_near(YamlLocation::File, error);
    }

    /// Adds an error. An error in another file is sorted as if it were located at `near`.
    pub(crate) fn add_near(&mut self, near: YamlLocation, error: impl Into<PlanBuildError>) {
        for error in error.into().each() {
            let location = match &error {
                PlanError::Plan { spot, .. } => *spot,
                _ => near,
            };
            if self.seen.insert(error.to_string()) {
                self.found.push((location, error));
            }
        }
    }

    pub(crate) fn extend(&mut self, errors: impl IntoIterator<Item = PlanBuildError>) {
        errors.into_iter().for_each(|error| self.add(error));
    }

    /// Returns the value of `result`, or records its errors and returns `None`.
    pub(crate) fn take<T>(&mut self, result: Result<T, impl Into<PlanBuildError>>) -> Option<T> {
        self.take_near(YamlLocation::File, result)
    }

    pub(crate) fn take_near<T>(
        &mut self,
        near: YamlLocation,
        result: Result<T, impl Into<PlanBuildError>>,
    ) -> Option<T> {
        result.map_err(|error| self.add_near(near, error)).ok()
    }

    /// Adds the errors of a sweep point. An error that occurs at several points is reported only
    /// for the first.
    pub(crate) fn at_point(
        &mut self,
        location: YamlLocation,
        values: &[(String, String)],
        error: PlanBuildError,
    ) {
        let what = values
            .iter()
            .map(|(name, value)| format!("{name} {value}"))
            .collect::<Vec<_>>()
            .join(", ");
        for error in error.each() {
            let problem = match error {
                PlanError::Plan { problem, .. } => problem,
                file => Box::new(PlanErrorKind::PointFile(file.to_string())),
            };
            let text = problem.to_string();
            let is_known = self.found.iter().any(|(_, known)| match known {
                PlanError::Plan { problem, .. } => match &**problem {
                    PlanErrorKind::Point { problem, .. } => problem.to_string() == text,
                    _ => false,
                },
                _ => false,
            });
            if !is_known {
                let what = what.clone();
                self.add((location, PlanErrorKind::Point { what, problem }));
            }
        }
    }

    /// Fails with the collected errors, sorted by location and limited in number.
    pub(crate) fn finish(&mut self) -> Result<(), PlanBuildError> {
        let mut found = std::mem::take(self).found;
        found.sort_by_key(|(location, _)| match *location {
            YamlLocation::At { line, column } => (line, column),
            YamlLocation::Line(line) => (line, 0),
            // Errors without a location come last.
            YamlLocation::File => (u64::MAX, 0),
        });
        found.truncate(MAX_ERRORS);
        match found.len() {
            0 => Ok(()),
            1 => found.into_iter().try_for_each(|(_, error)| Err(error)),
            _ => Err(PlanBuildError::Several(
                found.into_iter().map(|(_, error)| error).collect(),
            )),
        }
    }
}
