//! The released forms of the readers' error enums, which are exhaustive.
//!
//! Programs obtain them by downcasting [`Problem::Format`], so an error that has a released form is
//! boxed in that form.

use std::fmt;
use std::net::IpAddr;

use crate::error::{FormatProblem, Problem};
use longhaul_core::topology::NodeName;
use longhaul_core::units::Delay;

/// Defines the released form of a reader's error enum, with the same name and messages.
macro_rules! released_problem {
    ($(#[$doc:meta])* $module:ident::$name:ident {
        $($variant:ident $(($value:ident: $inner:ty))? $({ $($field:ident: $type:ty),* })?,)*
    }) => {
        $(#[$doc])*
        #[derive(Debug, Clone)]
        pub enum $name {
            $($variant $(($inner))? $({ $($field: $type),* })?,)*
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                let current = match self.clone() {
                    $(Self::$variant $(($value))? $({ $($field),* })? => {
                        crate::$module::$name::$variant $(($value))? $({ $($field),* })?
                    })*
                };
                fmt::Display::fmt(&current, f)
            }
        }

        impl std::error::Error for $name {}

        impl FormatProblem for $name {}

        impl From<crate::$module::$name> for Problem {
            fn from(problem: crate::$module::$name) -> Self {
                match problem {
                    $(crate::$module::$name::$variant $(($value))? $({ $($field),* })? => {
                        Self::from($name::$variant $(($value))? $({ $($field),* })?)
                    })*
                    newer => Self::Format(Box::new(newer)),
                }
            }
        }
    };
}

released_problem! {
    /// An error in a graph.
    graph::GraphProblem {
        OddUnit(value: String),
        Twice(value: String),
        Syntax { found: String, expected: &'static str },
        TooDeep(value: usize),
        Xml(value: String),
        NotGraphMl(value: String),
        NoGraph,
        Missing { element: &'static str, key: &'static str },
        IdTwice { id: String, first: u64 },
        LabelTwice { label: NodeName, first: u64 },
        UnknownId(value: String),
        NoLatencies,
        NoLatency { from: String, to: String },
        NoUnit(value: String),
        UnitUnused,
        OneWay,
        BothWays { from: String, to: String, first: Delay, second: Delay },
        Unsupported { key: String, value: String },
        NoWay { from: NodeName, to: NodeName },
    }
}

released_problem! {
    /// An error in a summary of owping.
    owping::OwpingProblem {
        Empty,
        Unsynchronised,
        Uncertain { error: String, delay: Delay },
        Lost { from: NodeName, to: NodeName },
        Twice { from: NodeName, to: NodeName },
        Missing { from: NodeName, to: NodeName },
    }
}

released_problem! {
    /// An error in a log of ping or a similar tool.
    ping::PingProblem {
        SplitNeeded,
        Line(value: String),
        OtherProgram(value: &'static str),
        NoHeader,
        NoTime,
        Empty,
        NoReply(value: String),
        TwoTargets(value: String),
        Stranger(value: String),
        UnknownHost(value: String),
        Unanswered { from: NodeName, to: NodeName, sent: u64 },
        SeveralAnswer { text: String, first: IpAddr, second: IpAddr },
        AliveOnly,
        RouteEnded { to: String, hop: String },
        LastHop { hop: String, to: NodeName, destination: String },
        NoAverage,
        AtlasJson(value: String),
        AtlasTooLong(value: usize),
        NoAtlasPing(value: String),
        Json(value: String),
        Xml(value: String),
        PairTwice { from: NodeName, to: NodeName },
        NotMeasured { from: NodeName, to: NodeName },
    }
}

released_problem! {
    /// An error in a topology file.
    topology::TopologyProblem {
        Form(value: String),
        TooManyNodes(value: usize),
        NameTwice(value: NodeName),
        UnknownEnd(value: String),
        BeyondDelay(value: String),
        NoNetem,
        ShapingCommand,
        Endpoints(value: usize),
        NetemEntries(value: usize),
        Value { text: String, what: &'static str },
        Attribute(value: String),
        Missing { element: &'static str, key: &'static str },
        Action(value: String),
        NoSubject,
        Replicas(value: String),
        NoLink { from: String, to: String },
        TooManySteps { steps: usize, nodes: usize, most: usize },
    }
}

released_problem! {
    /// An error in an Excel workbook.
    workbook::WorkbookProblem {
        Old,
        Broken(value: String),
        TooLarge,
        TooManyCells { rows: u64, columns: u64 },
        Empty,
        Several(value: String),
        Unknown { name: String, sheets: String },
        NoWorkbook,
        Date(value: String),
        Format { cell: String, code: String },
    }
}

#[cfg(feature = "excel")]
impl From<calamine::XlsxError> for WorkbookProblem {
    fn from(error: calamine::XlsxError) -> Self {
        Self::Broken(longhaul_core::sanitize::excerpt(&error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ReadOptions, parse};

    #[test]
    fn errors_downcast_to_their_released_form() {
        let error = parse("g", b"graph [ node [ ] ]", ReadOptions::default()).expect_err("no id");
        let Problem::Format(problem) = *error.problem else {
            panic!("not an error of the format");
        };
        assert!(matches!(
            problem.downcast_ref(),
            Some(GraphProblem::Missing { key: "id", .. })
        ));
        assert_eq!(problem.to_string(), "a node has no `id`; add one");
    }
}
