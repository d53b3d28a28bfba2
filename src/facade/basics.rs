//! Units, names, and the reading and writing of files.

/// Independent random streams derived from one seed, one per component, and sampling functions.
///
/// Sampling is implemented here so that results do not change with library versions and runs stay
/// reproducible.
pub mod random {
    pub use longhaul_core::random::{
        ChaCha8Rng, RandomStreams as Streams, below, fnv1a, unit_interval,
    };
}

/// Node names, addresses and indices.
pub mod topology {
    pub use longhaul_core::topology::{
        NameError, Node, NodeIndex, NodeName, is_invisible, without_emphasis,
    };
}

pub mod units {
    //! Quantities with units: one-way [`Delay`], round-trip [`Rtt`], signed [`Deviation`],
    //! [`Span`], [`Moment`], [`Rate`] and [`Probability`], all in integers.
    //!
    //! One-way delay and round-trip time are different types on purpose: an addition or comparison
    //! that mixes them does not compile. Everything is integer nanoseconds, so a value survives any
    //! number of conversions unchanged.

    pub use longhaul_core::units::{
        DeclaredUnit as Unit, Delay, DelayUnit, Deviation, DurationParseError as TimeProblem,
        Moment, Probability, Rate, Rtt, Span, UnitError, UnknownUnit, is_plain_zero, parse_time,
        scaled_decimal, write_moment,
    };
}

#[doc(hidden)]
pub mod formats {
    pub use longhaul_core::formats::{
        BENCH, CHANGES, DOCTOR, EXPERIMENT, EXPERIMENT_INPUTS, EXPERIMENT_RUN, LAB_PROGRAMS, LABS,
        LATENCIES, LOAD, LOAD_READY, MANAGER, MANAGER_STATE, MATRIX, MATRIX_CHECK, MATRIX_DIFF,
        MATRIX_STATS, MEASURE, PLACE, POLICY, PROGRAMS, PROXY, REPLAY, REPLAY_RUN, SERVICE, SET,
        STATUS, TRIAL, VERIFY, VERIFY_RUN, WATCH, WithFormat as Named, line,
    };
}

#[doc(hidden)]
pub mod host {
    pub use longhaul_core::host_info::{
        HostNoise, MachineInfo as Machine, NoiseMeter, kernel, machine, monotonic_ns,
    };
}

#[doc(hidden)]
pub mod input {
    pub use longhaul_core::limited_reader::{
        LONGEST_FILE, LONGEST_STREAM, LimitedReader as Input, read,
    };
}

#[doc(hidden)]
pub mod program {
    pub use longhaul_core::program::{YEAR, finish, report, start, time, version};
}

#[doc(hidden)]
pub mod sheet {
    pub use longhaul_core::text_decoding::TextDecodeError as TextProblem;
    pub use longhaul_sheet::{
        ColumnHeader as Column, ColumnMeaning as Field, DecimalMark, DelayKind as Way,
        DirectiveKey as Key, HeaderRow as Columns, NodeNameIndex as Roster,
        NumberFormatDetector as Numbers, Row, Rows, Sheet, SheetError,
        SheetErrorKind as SheetProblem, SheetNote as Note, is_formula_error, is_nothing, is_number,
        node_name, quoted, rows_by_corner, stated_unit, trimmed, way_of,
    };

    pub mod text {
        pub use longhaul_core::text_decoding::{
            HEAD_BYTES, TextDecodeError as TextProblem, collect, decode, describe_io,
        };
    }
}

#[doc(hidden)]
pub mod storage {
    pub use crate::compat::storage::may_replace;
    pub use longhaul_core::storage::{
        STDOUT, WriteError, append, check, is_output, remove_all, sweep, write, write_with,
    };

    pub mod folder {
        pub use longhaul_core::storage::output_directory::{
            FOOTPRINT, OutputCommand as Maker, OutputDirectoryError as FolderError, begin, check,
            check_given, given_or_new, is_empty, made_by, make, moved_line,
        };
    }

    pub mod own {
        pub use crate::compat::storage::{Content, may_replace_bytes as may_replace};
        pub use longhaul_core::storage::overwrite_policy::{
            CONVERTED, GENERATED, MEASURED, PDF_CREATOR, PNG_SOFTWARE, SVG_FONT, WRITTEN,
        };
    }
}

#[doc(hidden)]
pub mod terminal {
    pub use longhaul_core::terminal::{EscapingWriter as Shown, columns, errors, hanging, json};
}

#[doc(hidden)]
pub mod wording {
    pub use longhaul_core::sanitize::{
        OneLine, escape, excerpt, is_obeyed, short, shown_path, without_floods,
    };
}

#[doc(hidden)]
pub mod yaml {
    pub use longhaul_core::yaml::{
        FromStrValue as Text, Located as At, MAX_DEPTH, MAX_VALUES, MOST_MISTAKES, OneOrMany,
        OrderedMap as Ordered, ParseOutcome as Checked, YamlError as Complaint,
        YamlLocation as Spot, check, parse,
    };
}
