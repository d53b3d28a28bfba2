//! [`Evidence`]: the observations behind a verdict.

use std::fmt;

use serde::{Serialize, Serializer};

use super::judgement::Verdict;

/// An observation, followed by the findings at other sweep points or on single topologies.
///
/// It is displayed and serialized as one line: `3 ms; not held at rate 9: 8 ms`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Evidence {
    observation: String,
    /// Each text follows the word of its verdict.
    findings: Vec<(Verdict, String)>,
}

impl Evidence {
    #[must_use]
    pub(super) fn with_prefix(mut self, prefix: &str) -> Self {
        self.observation.insert_str(0, prefix);
        self
    }

    /// Continues the last finding, or the observation if there is none.
    pub(super) fn push_str(&mut self, text: &str) {
        match self.findings.last_mut() {
            Some((_, last)) => last.push_str(text),
            None => self.observation.push_str(text),
        }
    }

    /// Adds a finding. `place` is a phrase such as `at rate 9`.
    pub(super) fn push_finding(&mut self, verdict: Verdict, place: String) {
        self.findings.push((verdict, place));
    }

    /// Continues the last finding with a colon and its own evidence.
    pub(super) fn quote(&mut self, other: &Self) {
        self.push_str(": ");
        self.push_str(&other.observation);
        self.findings.extend_from_slice(&other.findings);
    }

    /// Returns a line for the observation and for each finding. One that depends has no line of its
    /// own, as its findings follow.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let mut line = self.observation.clone();
        for (verdict, text) in &self.findings {
            let word = verdict.word();
            if *verdict == Verdict::Depends {
                line = format!("{line}; {word} {text}");
            } else {
                lines.push(line);
                line = format!("{} {word} {text}", verdict.sign());
            }
        }
        lines.push(line);
        lines
    }
}

impl From<String> for Evidence {
    fn from(observation: String) -> Self {
        Self {
            observation,
            findings: Vec::new(),
        }
    }
}

impl From<&str> for Evidence {
    fn from(observation: &str) -> Self {
        observation.to_owned().into()
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.observation)?;
        for (verdict, text) in &self.findings {
            write!(f, "; {} {text}", verdict.word())?;
        }
        Ok(())
    }
}

impl Serialize for Evidence {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_findings_start_lines() {
        let mut inner = Evidence::from("5 ms");
        inner.push_finding(Verdict::Held, "on a; held back".to_owned());
        let mut evidence = Evidence::from("3 ms");
        evidence.push_finding(Verdict::NotHeld, "at rate 9".to_owned());
        evidence.quote(&inner);

        assert_eq!(
            evidence.to_string(),
            "3 ms; not held at rate 9: 5 ms; held on a; held back"
        );
        assert_eq!(
            evidence.lines(),
            [
                "3 ms",
                "✗ not held at rate 9: 5 ms",
                "✓ held on a; held back"
            ]
        );
    }
}
