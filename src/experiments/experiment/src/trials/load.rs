//! Loads a [`Plan`] from its text and its overrides.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;

use super::build;
use super::resolved_plan::Plan;
use crate::folder_listing;
use crate::plan::document::PlanValueOverrides;
use crate::plan::error_collector::ErrorCollector;
use crate::plan::file_reader::PlanFileReader;
use crate::plan::kind_section::parse;
use crate::plan::traced_application::without_traces;
use crate::plan::value_override::{applied, as_overrides};
use crate::plan::{DocumentTree, PlanBuildError, PlanError, PlanErrorKind, PlanOverride};
use longhaul_core::yaml::YamlLocation;
use longhaul_formats::ReadError;

impl Plan {
    /// Reads and validates a plan. `read` returns a file's bytes; paths in the plan are relative to
    /// its folder.
    pub fn load(
        path: &Path,
        read: impl Fn(&Path) -> Result<Vec<u8>, ReadError>,
    ) -> Result<Self, PlanError> {
        Self::load_with(path, &[], read)
    }

    /// Reads and validates a plan with `overrides` applied.
    pub fn load_with(
        path: &Path,
        overrides: &[PlanOverride],
        read: impl Fn(&Path) -> Result<Vec<u8>, ReadError>,
    ) -> Result<Self, PlanError> {
        let bytes = read(path)?;
        let folder = path.parent().unwrap_or(Path::new(""));
        let files = RefCell::new(BTreeMap::<_, Vec<u8>>::new());
        let read = |file: &Path| {
            if let Some(bytes) = files.borrow().get(file) {
                return Ok(bytes.clone());
            }
            let path = folder.join(file);
            let bytes = read(&path).or_else(|error| folder_listing::read(&path).ok_or(error))?;
            let bytes = without_traces(&path, bytes)?;
            files.borrow_mut().insert(file.to_path_buf(), bytes.clone());
            Ok(bytes)
        };
        let plan = if overrides.is_empty() {
            build::plan(&bytes, PlanValueOverrides::default(), &read)
        } else {
            build_with(&bytes, overrides, &read)
        };
        let plan = plan.map_err(|error| error.in_file(path))?;
        Ok(Self {
            folder: folder.to_path_buf(),
            files: files.into_inner(),
            ..plan
        })
    }
}

/// Builds and validates a plan with `plan_overrides` applied.
fn build_with(
    bytes: &[u8],
    plan_overrides: &[PlanOverride],
    read: PlanFileReader,
) -> Result<Plan, PlanBuildError> {
    let tree: DocumentTree = parse(bytes)?;
    let text = applied(&tree, plan_overrides).map_err(|problem| (YamlLocation::File, problem))?;
    let plan = match as_overrides(plan_overrides) {
        Some(overrides) => build::plan(bytes, overrides, read),
        None => build::plan(text.as_bytes(), PlanValueOverrides::default(), read),
    };
    let plan = plan.map_err(|error| locate(error, bytes, read, plan_overrides))?;
    Ok(Plan {
        text: String::from_utf8_lossy(bytes).into_owned(),
        settings: plan_overrides.iter().map(PlanOverride::words).collect(),
        ..plan
    })
}

/// Attributes each error to the plan or to the settings. Errors that the original plan also has
/// keep their source location.
fn locate(
    error: PlanBuildError,
    bytes: &[u8],
    read: PlanFileReader,
    overrides: &[PlanOverride],
) -> PlanBuildError {
    let mut base_errors = build::plan(bytes, PlanValueOverrides::default(), read)
        .err()
        .map_or_default(PlanBuildError::each);
    let mut found = ErrorCollector::default();
    for error in error.each() {
        if let Some(index) = base_errors.iter().position(|base| base.is_same(&error)) {
            found.add(base_errors.swap_remove(index));
        } else {
            let values: Vec<_> = overrides.iter().map(PlanOverride::words).collect();
            found.at_point(YamlLocation::File, &values, error);
        }
    }
    found
        .finish()
        .err()
        .unwrap_or_else(|| (YamlLocation::File, PlanErrorKind::Incomplete).into())
}
