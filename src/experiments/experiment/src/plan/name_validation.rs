//! Validates names that are also used as file or folder names.

use longhaul_core::yaml::Located;

use super::error::{LocatedPlanError, PlanErrorKind};

/// Returns the name if it is safe to use for a file or folder.
pub fn folder_name(at: &Located<String>) -> Result<String, LocatedPlanError> {
    let name = &at.value;
    let is_valid = name.len() <= 100
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    if is_valid {
        Ok(name.clone())
    } else {
        Err((at.spot, PlanErrorKind::Name(name.clone())))
    }
}
