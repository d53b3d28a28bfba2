//! Resource quantities in Kubernetes notation: `150m`, `1.5`, `64Mi`, `2k`.

use crate::placement::problem::Resource;
use longhaul_core::sanitize::excerpt;
use longhaul_core::units::scaled_decimal;

/// Suffixes and their multipliers, in thousandths.
const SUFFIXES: [(&str, u64); 10] = [
    ("Ki", 1024 * 1000),
    ("Mi", 1_048_576 * 1000),
    ("Gi", 1_073_741_824 * 1000),
    ("Ti", 1_099_511_627_776 * 1000),
    ("m", 1),
    ("k", 1_000_000),
    ("M", 1_000_000_000),
    ("G", 1_000_000_000_000),
    ("T", 1_000_000_000_000_000),
    ("", 1000),
];

/// Returns `true` if a resource is measured in bytes. All others are measured in thousandths.
pub(super) fn is_bytes(resource: &str) -> bool {
    resource == "memory" || resource.ends_with("storage")
}

/// Returns the unit in which a resource is displayed and its overload is counted: one core, one
/// gibibyte or one item.
pub(super) fn unit(resource: &str) -> u64 {
    if is_bytes(resource) { 1 << 30 } else { 1000 }
}

/// Parses a quantity of `resource`, rounding up to whole bytes or thousandths.
pub fn parse(resource: &str, text: &str) -> Result<u64, String> {
    let trimmed = text.trim();
    let thousandths = SUFFIXES.iter().find_map(|(suffix, scale)| {
        let number = trimmed.strip_suffix(suffix)?;
        scaled_decimal(number, *scale)
    });
    thousandths
        .map(|amount| {
            if is_bytes(resource) {
                amount.div_ceil(1000)
            } else {
                amount
            }
        })
        .and_then(|amount| u64::try_from(amount).ok())
        // The limit keeps sums over many nodes and services exact.
        .filter(|amount| *amount < 1 << 53)
        .ok_or_else(|| {
            format!(
                "`{}` is not a valid amount of {resource}; expected a quantity such as 150m, 2 or 64Mi",
                excerpt(text)
            )
        })
}

/// Formats a quantity as users write it, such as `1.25` for cores or `512Mi`.
pub fn shown(resource: &Resource, amount: u64) -> String {
    if !is_bytes(&resource.name) {
        return format!("{}", amount as f64 / 1000.0);
    }
    let units = [("Gi", 1u64 << 30), ("Mi", 1 << 20), ("Ki", 1 << 10)];
    let fitting = units
        .iter()
        .find(|(_, size)| amount >= *size && amount.is_multiple_of(*size));
    match fitting {
        Some((suffix, size)) => format!("{}{suffix}", amount / size),
        None if amount >= 1 << 20 => format!("{:.1}Mi", amount as f64 / f64::from(1 << 20)),
        None => amount.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_kubernetes_quantities() {
        for (resource, text, amount) in [
            ("cpu", "150m", 150),
            ("cpu", "1.5", 1500),
            ("cpu", "4", 4000),
            ("memory", "64Mi", 64 << 20),
            ("memory", "1.5Gi", 3 << 29),
            ("memory", "100", 100),
            ("memory", "2k", 2000),
            ("ephemeral-storage", "1M", 1_000_000),
            ("gpu", "2", 2000),
        ] {
            assert_eq!(parse(resource, text), Ok(amount), "{text}");
        }
        for text in ["", "x", "-1", "1.5.2", "4cores", "1e3", "99999999T"] {
            assert!(parse("cpu", text).is_err(), "{text}");
        }
    }

    #[test]
    fn formatting_round_trips() {
        for (name, text) in [
            ("cpu", "0.15"),
            ("cpu", "4"),
            ("memory", "64Mi"),
            ("memory", "3Gi"),
            ("memory", "77"),
        ] {
            let resource = Resource {
                name: name.to_owned(),
                unit: unit(name),
            };
            let amount = parse(name, text).expect("an amount");
            assert_eq!(shown(&resource, amount), text);
        }
    }
}
