//! Finds the subjects of a trial's caveats, which version 1 stored only as text.

use crate::kind_traits::TrialRecord;
use crate::trial_outcome::CaveatSubject;

/// Adds the subjects to a record that has none.
pub(in crate::run) fn caveat_subjects(record: &mut TrialRecord) {
    if record.caveat_subjects.is_empty() {
        let caveats = record.caveats.iter().enumerate();
        let subjects = caveats.filter_map(|(index, text)| Some((index, subject(text)?)));
        record.caveat_subjects = subjects.collect();
    }
}

fn subject(caveat: &str) -> Option<CaveatSubject> {
    if caveat.ends_with("packets left the delay line more than a millisecond late.") {
        return Some(CaveatSubject::LatePackets);
    }
    let (_, rest) = caveat.strip_prefix("The metric “")?.split_once("” (`")?;
    let (name, finding) = rest.split_once("`) ")?;
    Some(CaveatSubject::Metric {
        name: name.to_owned(),
        finding: finding.trim_end_matches('.').to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subjects_are_read_from_the_texts() {
        let caveats = [
            "Some requests could not be sent at all.",
            "More than 1 % of the packets left the delay line more than a millisecond late.",
            "The metric “failed puts” (`failed`) is 0 because no row matches.",
        ];
        let mut record = TrialRecord {
            caveats: caveats.map(str::to_owned).to_vec(),
            ..TrialRecord::default()
        };
        caveat_subjects(&mut record);
        let metric = CaveatSubject::Metric {
            name: "failed".to_owned(),
            finding: "is 0 because no row matches".to_owned(),
        };
        assert_eq!(
            record.caveat_subjects,
            [(1, CaveatSubject::LatePackets), (2, metric)]
        );
    }
}
