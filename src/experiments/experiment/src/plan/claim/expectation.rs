//! The kinds of results that a claim can expect.

use serde::{Deserialize, Serialize};

use crate::plan::infinite_bounds;

/// The expected result of a claim. An open bound is infinite, and is stored as `null` in files.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ExpectedResult {
    /// A strategy's mean lies within inclusive bounds.
    Between {
        metric: String,
        of: String,
        #[serde(with = "infinite_bounds")]
        bounds: (f64, f64),
    },
    /// A strategy's mean is greater than another's.
    Above {
        metric: String,
        of: String,
        than: String,
    },
    /// A strategy's mean is less than another's.
    Below {
        metric: String,
        of: String,
        than: String,
    },
    /// The ratio of a strategy's mean to its mean on another topology lies within bounds.
    Growth {
        metric: String,
        of: String,
        from: String,
        #[serde(with = "infinite_bounds")]
        bounds: (f64, f64),
    },
    /// The ratio of a strategy's mean to its mean at another sweep point lies within bounds.
    Rise {
        metric: String,
        of: String,
        /// The `(label, value)` pairs of the reference point. Other axes keep their values.
        from: Vec<(String, String)>,
        #[serde(with = "infinite_bounds")]
        bounds: (f64, f64),
    },
    /// The ratio of one strategy's mean to another's lies within bounds.
    Ratio {
        metric: String,
        of: String,
        over: String,
        #[serde(with = "infinite_bounds")]
        bounds: (f64, f64),
    },
    /// The means of two strategies cross within these bounds of a sweep axis.
    Crossing {
        metric: String,
        of: String,
        with: String,
        over: String,
        bounds: (f64, f64),
    },
    /// The claim cannot be tested here, for the given reason.
    NotTestable(String),
}

impl Default for ExpectedResult {
    fn default() -> Self {
        Self::NotTestable(String::new())
    }
}

impl ExpectedResult {
    /// Returns the metric's name, or `None` for an untestable claim.
    pub fn metric(&self) -> Option<&str> {
        match self {
            Self::Between { metric, .. }
            | Self::Above { metric, .. }
            | Self::Below { metric, .. }
            | Self::Growth { metric, .. }
            | Self::Rise { metric, .. }
            | Self::Ratio { metric, .. }
            | Self::Crossing { metric, .. } => Some(metric),
            Self::NotTestable(_) => None,
        }
    }

    /// Returns the reason why the claim is untestable.
    /// Returns `true` if the claim is about this strategy, or compares another with it.
    pub(crate) fn names_strategy(&self, name: &str) -> bool {
        match self {
            Self::Between { of, .. } | Self::Growth { of, .. } | Self::Rise { of, .. } => {
                of == name
            }
            Self::Above {
                of, than: other, ..
            }
            | Self::Below {
                of, than: other, ..
            }
            | Self::Ratio {
                of, over: other, ..
            }
            | Self::Crossing {
                of, with: other, ..
            } => of == name || other == name,
            Self::NotTestable(_) => false,
        }
    }

    pub fn reason(&self) -> Option<&str> {
        match self {
            Self::NotTestable(why) => Some(why),
            _ => None,
        }
    }

    /// Returns `true` if the claim is that two strategies' curves cross in a sweep.
    pub fn is_crossing(&self) -> bool {
        matches!(self, Self::Crossing { .. })
    }
}
