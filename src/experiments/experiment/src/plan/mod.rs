//! The parts of a plan that are the same for all kinds of experiment: its YAML document,
//! topologies, sweeps, claims and errors. Performs no I/O. The caller reads the files.
//!
//! A kind builds its scenario from a [`ScenarioInput`]. The [`Plan`](crate::trials::Plan) holds
//! those scenarios, and therefore belongs to a later layer.

pub(crate) mod claim;
pub(crate) mod claim_bounds;
mod claim_document;
pub(crate) mod custom_figure;
mod delay_adjustments;
pub(crate) mod document;
mod document_tree;
mod error;
pub(crate) mod error_collector;
pub(crate) mod field_path;
pub(crate) mod file_reader;
mod fixed_faults;
pub(crate) mod infinite_bounds;
pub(crate) mod kind_section;
pub(crate) mod known_names;
mod limits;
mod name_validation;
mod node_draws;
mod policy;
pub(crate) mod recorded_topology;
pub(crate) mod simulation_cross_check;
mod skipped_sweep;
pub(crate) mod sweep;
mod testbed_kind;
mod testbed_options;
pub(crate) mod topology;
mod topology_overrides;
pub(crate) mod traced_application;
mod trial_id;
mod value_conversion;
pub(crate) mod value_override;
pub(crate) mod yaml_writer;

pub use claim::ExpectedResult;
pub use claim::definition::{Claim, ClaimSource, FavourableBoundSide, SweepPointSelection};
pub use claim::label;
pub(crate) use claim_bounds::decimal;
pub(crate) use custom_figure::{CustomFigure, REQUEST, STRATEGY, TOPOLOGY};
pub(crate) use document::AxisScaleDocument;
pub use document::TimelineEntryDocument;
pub use document_tree::DocumentTree;
pub use error::{
    LocatedPlanError, PlanBuildError, PlanError, PlanErrorKind, all, both, check_all, failure_of,
    out_of_range,
};
pub use fixed_faults::FixedFault;
pub use kind_section::{ScenarioInput, parse_all};
pub use limits::{MAX_POINTS, MAX_REPETITIONS, MAX_TRIALS};
pub use name_validation::folder_name;
pub use node_draws::{NodeDraw, NodeDraws};
pub use policy::{PolicyDescriptor, Strategy};
pub use simulation_cross_check::CrossCheckBound;
pub use testbed_kind::{TestbedKind, TestbedLabels};
pub use testbed_options::{KernelOptions, TestbedOptions};
pub use topology::Topology;
pub(crate) use topology::can_be_simulated;
pub use trial_id::TrialId;
pub(crate) use value_conversion::number_and_unit;
pub use value_conversion::plain_text;
pub use value_override::PlanOverride;
