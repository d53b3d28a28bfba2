//! Experiments, their reports, and the systems under test.

#[doc(hidden)]
pub mod experiment {
    pub use longhaul_experiment_kinds::compat::KINDS;
    pub use longhaul_experiment_kinds::policies;

    pub mod balancing {
        pub use longhaul_experiment_kinds::balancing::{
            BalancingScenario as Balancing, ClientGroup as Crowd, ClientSettings as Clients,
            ConnectionMode as Connections, InstancePlacement as Instances, NodeSelection as Nodes,
            PreparedTrial as Ready, QueueDiscipline as Discipline, RequestSource as Source,
            ServiceSettings as Service, TimelineEvent as Change, TracedRequest, simulate,
        };
    }

    pub mod chains {
        pub use longhaul_experiment_kinds::chains::{
            ChainsReportParameters as ChainsFacts, ChainsScenario as Chains, LinkSettings as Link,
            METRICS, MOST_HOSTS,
        };
    }

    pub mod claims {
        pub use longhaul_experiment::claims_page::MARK;
        pub use longhaul_experiment::compat::report::{JudgedRun, page};
    }

    pub mod domains {
        pub use longhaul_experiment_kinds::compat::domains::Managing;
        pub use longhaul_experiment_kinds::domains::{
            ApplicationSource as Application, MOST_DOMAINS, ManagerSelector as Who, POLICIES,
            RandomApplication as Generated, TimelineEvent as Change,
        };
    }

    pub mod kind {
        pub use longhaul_experiment::compat::kind::Shown;
        pub use longhaul_experiment::kind_traits::{
            CommandDependencies as Mentioned, ExperimentKind as Kind, ReportParameters as Facts,
            Scenario, SimulationResult as Simulated, TrialClock as Clock,
            TrialClockReading as Reading, TrialError as Unplayed,
        };
        pub use longhaul_experiment::plan::PolicyDescriptor as Policy;
        pub use longhaul_experiment::trial_outcome::PerRequestMetrics as ByRequest;
    }

    pub mod lab {
        pub use longhaul_experiment::compat::remote::{BringUp, Reach, RemoteNodes};
        pub use longhaul_experiment::compat::run::{LabExecutor, estimate};
        pub use longhaul_experiment::execute::{ProgressCallback as Steps, about};
        pub use longhaul_experiment::kind_traits::RealProcessScenario as Live;
    }

    pub mod placement {
        pub use longhaul_experiment_kinds::compat::compare;
        pub use longhaul_experiment_kinds::placement::{
            ALIKE_METRICS, Capacity, GraphError, GraphService, InitialPlacement as Start, METRICS,
            NodeCapacities as Capacities, PlacementReportParameters as PlacementFacts,
            PlacementScenario as Placing, RandomGraphSettings as Generated, ServiceGraph,
            ServiceSource as Services, solve,
        };
    }

    pub mod plan {
        pub use longhaul_experiment::compat::plan::{Claim, Expectation, Plan, Source};
        pub use longhaul_experiment::kind_traits::{SweepPoint as Point, Trial};
        pub use longhaul_experiment::plan::{
            CrossCheckBound as Bound, MAX_POINTS, MAX_TRIALS, PlanBuildError as Failure, PlanError,
            PlanErrorKind as PlanProblem, PlanOverride as Setting, ScenarioInput as Part, Strategy,
            SweepPointSelection as Points, TestbedLabels as Testbed, Topology, TrialId,
        };
    }

    pub mod programs {
        pub use crate::compat::lab::LabPrograms;
        pub use longhaul_experiment_kinds::programs::{
            LIST, LabProgram, LabProgramList, ProgramsScenario as Programs,
        };
    }

    pub mod report {
        pub use longhaul_core::shell_quoting::quoted;
        pub use longhaul_experiment::compat::error::ReportError;
        pub use longhaul_experiment::compat::kind::{Given, TrialTables};
        pub use longhaul_experiment::compat::report::{
            Judged, Report, Results, Verdict, judged, make, verdicts,
        };
        pub use longhaul_experiment::report::MOST_PICTURED;
    }

    pub mod rescheduling {
        pub use longhaul_experiment_kinds::compat::rescheduling::Rescheduling;
        pub use longhaul_experiment_kinds::rescheduling::{
            InitialPlacement as Start, Load, NodeCapacities as Capacities, RequestSource as Source,
            TimelineEvent as Change, TrafficUnit as Traffic, TriggerSettings as Watch,
        };
    }

    pub mod run {
        pub use longhaul_experiment::compat::error::{DirectoryError, RunError};
        pub use longhaul_experiment::compat::run::{
            Description, Inputs, RunDirectory, Simulation, Sources, TrialRecord, run, versions,
        };
        pub use longhaul_experiment::execute::{
            ExecuteError, FailedTrial, RunSummary as Ended, TrialExecutor as Executor,
        };
        pub use longhaul_experiment::kind_traits::{
            PointDescription, StrategyDescription, TopologyDescription,
        };
        pub use longhaul_experiment::program_failure::ProgramFailure;
        pub use longhaul_experiment::run::{CONVERSATION, Executable as Tool, MetricDescription};
    }

    pub mod table {
        pub use longhaul_experiment::result_table::{
            FixedDecimals as Decimals, FullPrecision as AllDigits, LatencyCdfPoint as LatencyShare,
            ResultTable as Table, TableRow,
        };
    }
}

#[doc(hidden)]
pub mod report {
    pub use longhaul_report::{
        HeatMap, HeatMapError, HeatMapKind, HostNoise, MachineInfo as Machine,
        MatrixProvenance as MatrixSource, NodeBackend, ProbeQuality as Probing, Rgb, RunRecord,
        latex, number,
    };

    pub mod beyond {
        pub use longhaul_report::impairment_table::{beyond_lines, beyond_table};
    }

    pub mod files {
        pub use longhaul_report::result_files::{
            MeasuredMatrixError, measured_csv, measured_matrix, missing_words, result_json,
            samples_csv,
        };
    }

    pub mod large {
        pub use longhaul_report::large_packet_results::large_lines;
    }

    pub mod page {
        pub use longhaul_report::page::{
            Block, Cell, CellStyle as Tone, Page, PageFigure, PageTable, Section, html,
        };
    }

    pub mod plot {
        pub use longhaul_report::plot::{
            Axis, AxisScale as Spacing, Bar, BarChart as Bars, BarGroup, BoxPlot as Boxes,
            BoxSeries as Spread, DelayTimeSeries as Course, ENDINGS, ErrorCdf, GridCell,
            GridChart as Grid, Line, LineChart as Lines, LinePoint, PageFormat as Paper,
            PathSeries as CoursePath, Picture, PlacementDiagram as Topology, PlotError,
            ProbePoint as CoursePoint, StackPanel, StackSegment as Part, StackedBarChart as Stacks,
            ThresholdLine as Bound, TopologyLink, TopologyNode, bars, boxes, converted, course,
            error_cdf, grid, heat_map, lines, png, stacks, topology,
        };
    }

    pub mod rates {
        pub use longhaul_report::rate_check_results::rate_lines;
    }

    pub mod replay {
        pub use crate::compat::timeline::{
            judge, label, plan_line, plan_table, plan_table_from, replay_json, results_table,
            switch_line,
        };
        pub use longhaul_report::replay::{
            LabelledProbe as Labelled, LostNode as Lost, MAX_SKEW,
            MeasurementConditions as Circumstances, ReplayRecord as Replayed, StepResult,
            SwitchSummary, gap_text, replay_lines, results_json, results_lines, rfc3339,
            samples_csv, switch_summary,
        };
    }

    pub mod rounds {
        pub use longhaul_report::measurement_rounds::{
            MeasurementRound as Round, path_name, round_json, round_lines, round_totals,
            worst_paths,
        };
    }

    pub mod statistics {
        pub use longhaul_report::statistics::{
            EstimateFormat as Printed, Five, MeanEstimate as Estimate, RatioOfMeans as Ratio,
            TrialValues as Cells, cumulative, interval_words, quantile, quantile_975,
        };
    }

    pub mod table {
        pub use longhaul_report::path_tables::{
            MATRIX_TABLE_NODES, matrix_table, missing_lines, path_table,
        };
    }

    pub mod terminal {
        pub use longhaul_report::terminal_heat_map::{
            ColourSupport as Colour, heat_map, nearest_256,
        };
    }

    pub mod tiles {
        pub use longhaul_report::matrix_tiles::{
            Tile, TileGrid as Board, TileQuantity as Quantity, Viewport as Window, board, legend,
            name_room,
        };
    }

    pub mod verdict {
        pub use longhaul_report::verdict_text::{cause_lines, summary_line};
    }
}

#[doc(hidden)]
pub mod consensus {
    pub use longhaul_consensus::{
        DomainIndex, DomainModel as Domains, DomainsError, Migration, NamedEvent as Happened,
        NamedMigration as Moved, ServiceIndex, ServiceLocations as Homes, Told, name_entries,
    };

    pub mod affinity {
        pub use longhaul_consensus::voting_rules::{
            MigrationProposal as Proposal, RoundTripFn as Distances, VoterSet as Voters,
            VotingRules as Rules, agrees, propose,
        };
    }

    pub mod manager {
        pub use longhaul_consensus::manager::{
            DomainManager as Manager, LONGEST_PACKET, LONGEST_ROUND_TRIP, ManagerEvent as Event,
            ManagerInput as Input, ManagerOutput as Output, ManagerSettings as Settings, dice,
        };
    }

    pub mod raft {
        pub use longhaul_consensus::raft::{
            CorruptionError as Damage, LogEntry, PersistentState as Kept, RaftMemberId as Member,
            RaftNode as Consensus, RaftOutput as Said, RaftPacket, StartError,
            StateRecord as Record, stretch,
        };
    }

    pub mod rounds {
        pub use longhaul_consensus::simulated_voting::{LeaderRotation as Rotation, migrations};
    }

    pub mod saga {
        pub use longhaul_consensus::saga_placement::homes;
    }
}

#[doc(hidden)]
pub mod proxy {
    pub use longhaul_dataplane::proxy::{
        AdminAddress as Admin, BalancerConfig as Decider, ConfigError, InstanceEntry as Instance,
        InstanceList, ListenAddresses as Addresses, MOST_INSTANCES, ProbeSettings,
        ProxyConfig as Config, ProxyError, ProxyLimits as Limits, ServiceConfig, Timeouts,
        UpstreamProtocol as Protocol, ask_instances, ask_traffic, check, parse, parse_instances,
        parse_list, run,
    };

    pub mod command {
        pub use longhaul_dataplane::proxy::command::{ProxyArgs, command, run};
    }
}

#[doc(hidden)]
pub mod serving {
    pub use longhaul_dataplane::serving::{
        ClientConnection as Client, Clock, ConnectionLimits as Bounds, FramingError as Refusal,
        FramingParser as Framing, HttpListener as Listening, PreciseTimers as Alarms,
        ShutdownReceiver as Stop, ShutdownSender as Stopper, bind, runtime, signalled,
    };
}

#[doc(hidden)]
pub mod workload {
    pub use longhaul_dataplane::workload::{
        ArrivalProcess as Arrivals, CALLER_HEADER, INSTANCE_HEADER, PROCESSING_HEADER,
        REQUEST_HEADER, RateProfile as Profile, RateRamp as Stage, RequestRate as Pace,
        RequestRateError as PaceError, SERVICE_HEADER, ServiceTime, ServiceTimeError, WORK_HEADER,
    };

    pub mod load {
        pub use longhaul_dataplane::workload::load::{
            ClientStats as ClientFigures, EarlyStop as CutShort, InstanceStats as InstanceFigures,
            LoadError, LoadOptions, LoadResult as Load, LoadSummary as Summary, MixError,
            Quantiles, RequestKindLatency as KindLatency, RequestKindStats as KindFigures,
            RequestLogEntry as Record, RequestMix as Mix, RequestOutcome as Ending,
            RequestSchedule as Schedule, RequestSource as Source, RequestTrace as Trace,
            RequestWeights as Weights, ScheduledRequest as Slot, TraceError,
            WindowedQos as Quality, quality, run, run_from, run_until, summarise, write_csv,
        };

        pub mod traced {
            pub use longhaul_dataplane::workload::load::replay_command::{command, start_line};
        }
    }

    pub mod service {
        pub use longhaul_dataplane::workload::service::{
            ApplicationContext as Application, CoreQueue as Station, QueueFull as Full,
            ReadyCallback as Ready, ServiceError, ServiceOptions, ServiceTimeMode as Work, serve,
        };

        pub mod command {
            pub use longhaul_dataplane::workload::service::command::{ServiceArgs, command, run};
        }
    }
}
