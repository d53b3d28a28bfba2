//! Errors in the steps and the pace of a timeline.

use longhaul_core::units::{Span, write_moment};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TimelineError {
    #[error("`{0}` is not a number of passes; write 1 or more, or forever")]
    Repeat(String),
    #[error("the timeline has no step")]
    Empty,
    #[error("the step at {} does not come after the one at {}", write_moment(*.second), write_moment(*.first))]
    Order { first: Span, second: Span },
    #[error("step `{step}` has {found} paths, but {nodes} nodes have {}", nodes * nodes)]
    Size {
        step: String,
        found: usize,
        nodes: usize,
    },
    #[error("repeating needs the length of a pass; write `length`, after the last step at {}", write_moment(*.0))]
    NoLength(Span),
    #[error("a pass takes {}, but its last step is at {}", write_moment(*.length), write_moment(*.last))]
    Short { length: Span, last: Span },
    #[error("repeating needs a first step at 0, this one is at {}; a pass must not depend on the one before", write_moment(*.0))]
    LateStart(Span),
    #[error("the replay would end at {}, before its first step at {}", write_moment(*.until), write_moment(*.first))]
    Over { until: Span, first: Span },
}
