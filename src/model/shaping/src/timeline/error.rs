//! Errors in the steps and the pace of a timeline.

use longhaul_core::units::{Span, write_moment};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TimelineError {
    #[error("`{0}` is not a valid repeat count; expected a positive integer or `forever`")]
    Repeat(String),
    #[error("the timeline has no steps")]
    Empty,
    #[error("the step at {} must be later than the previous step at {}", write_moment(*.second), write_moment(*.first))]
    Order { first: Span, second: Span },
    #[error("step `{step}` has {found} delay matrix entries, but {nodes} nodes need {}", nodes * nodes)]
    Size {
        step: String,
        found: usize,
        nodes: usize,
    },
    #[error("a repeating timeline needs a length; set `length` to a time after the last step at {}", write_moment(*.0))]
    NoLength(Span),
    #[error("the timeline's length ({}) must be greater than the time of its last step ({})", write_moment(*.length), write_moment(*.last))]
    Short { length: Span, last: Span },
    #[error("the first step of a repeating timeline must be at 0, not at {}, so that every repetition starts from the same state", write_moment(*.0))]
    LateStart(Span),
    #[error("the replay would end at {}, before its first step at {}", write_moment(*.until), write_moment(*.first))]
    Over { until: Span, first: Span },
}
