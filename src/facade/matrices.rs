//! Delay matrices.

/// Delay matrices: their file formats, generators, statistics and comparison.
pub mod matrix {
    pub use longhaul_formats::compat::{GraphProblem, OwpingProblem, PingProblem, WorkbookProblem};
    pub use longhaul_formats::{
        AddressList, DelayUnit, FormatReader, Grid, JsonProblem, Kind, NAMED_FORMATS, NamedFormat,
        NodeFile, PingLog, Place, PlainFile, Problem, Quantity, ReadError, ReadOptions,
        RegionTable, RowEnds, RttSplit, TableProblem, TcconfigProblem, UnknownUnit,
        describe_work_model, digest, parse, parse_pings, parse_table, parse_tcconfig, read,
        read_bytes, read_bytes_from, read_from, read_sheet, to_gml, to_graphml, to_json,
        to_tcconfig,
    };
    pub use longhaul_matrix::{DelayMatrix, MAX_DELAY, MAX_NODES, MatrixError, Metadata};

    pub mod compare {
        //! [`Difference`]: path-by-path comparison of two matrices.

        pub use longhaul_matrix::compare::{CompareError, Difference, PathDifference};
    }

    /// Reads delay matrices from CSV in any form that [`longhaul_sheet`] accepts. Node
    /// names and metadata lines (`# unit: ms`) are optional.
    pub mod csv {
        pub use longhaul_formats::csv::{CsvOptions, Delimiter, to_csv};
    }

    /// Matrix generators: pure functions of their parameters and seed, with identical results on
    /// every machine.
    pub mod generate {
        pub use longhaul_formats::generate::{
            Cities, City, GenerateError, Pairs, Random, Regions, Spread, parse_cities, parse_pairs,
        };
    }

    pub mod statistics {
        //! [`Statistics`]: summary statistics of a delay matrix.

        pub use longhaul_matrix::statistics::{
            Asymmetry, Detour, Statistics, TriangleViolations, asymmetry,
        };
    }

    /// Reads other emulators' topologies and combines their links' delay, jitter, loss and rate
    /// into end-to-end paths.
    pub mod topology {
        pub use longhaul_formats::compat::TopologyProblem;
        pub use longhaul_formats::topology::{
            JitterShape, LinkEffects, TopologyPaths, TopologySchedule, TopologyStep,
            is_containerlab, parse_schedule, parse_topology,
        };
    }
}
