//! Computes the kernel state that impairs the packets of a node. Pure.
//!
//! A node's [`Row`] has an [`Impairment`] for each destination. [`desired()`] turns it into a
//! [`KernelState`] for a [`Backend`]. [`diff()`] lists each [`KernelOperation`] that leads there,
//! in an order that never drops a packet.
//!
//! ```
//! use longhaul_shaping::{
//!     Backend, Impairment, KernelCapabilities, KernelState, Row, RowPath, desired, diff,
//! };
//!
//! let tokyo = RowPath::to(&["10.77.0.4/32".parse()?], Impairment::delay("115ms".parse()?));
//! let row = Row::from_iter([tokyo]);
//! let current = KernelState::default();
//! let wanted = desired(&row, Backend::Netem, &KernelCapabilities::all(), &current)?;
//! assert!(!diff(&current, &wanted).is_empty());
//! assert!(diff(&wanted, &wanted).is_empty());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod backend_choice;
mod capture_rules;
mod delivery_times;
mod desired;
mod diff;
mod expected_stats;
mod fragment_capture;
mod htb_classes;
mod impairment;
mod incoming_path;
mod jitter_distribution;
mod jitter_wander;
mod kernel_capabilities;
mod markov_chain;
mod netem_deviation;
mod u32_filter_layout;

mod access_link;
mod custom_distribution;
mod filter_pattern;
mod flow_delay_spread;
mod impairment_summary;
mod kernel_object_key;
mod kernel_state;
mod loss_model;
mod netem;
mod packed_impairment;
mod packet_randomness;
mod packet_selector;
mod path_edits;
mod precedence;
mod queue;
mod round_trip;
mod route;
mod row;
mod row_change;
mod stream_ids;
pub mod timeline;
mod topology;
mod u32_hash_table;

pub use access_link::{AccessLink, Downlink};
pub use backend_choice::{choose_for, choose_with, has_netem_caveats};
pub use capture_rules::{
    CaptureAction, CaptureDecision, CapturePrefix, CaptureRuleKey, PortDecisions, RuleSetId,
};
pub use custom_distribution::{CustomQuantileTable, QuantileTableError, QuantileTables};
pub use delivery_times::{DeliveryTimes, MAX_DELIVERIES};
pub use desired::{ShapingError, desired};
pub use diff::{KernelOperation, diff};
pub use expected_stats::{DelayDistribution, ExpectedStats, FractionRange};
pub use filter_pattern::{FilterPattern, PortBlock, PortSide, ProtocolMatch};
pub use flow_delay_spread::{FlowDelaySpread, FlowDelaySpreadError};
pub use htb_classes::{ClassId, HtbClassParams};
pub use impairment::{
    CorrelatedProbability, HeldData, Impairment, ImpairmentError, ImpairmentField, Jitter,
    ReorderSettings,
};
pub use impairment_summary::beyond_delay;
pub use incoming_path::IncomingPath;
pub use jitter_distribution::{Distribution, TABLE_SCALE, UnknownDistribution};
pub use jitter_wander::{JitterMemory, JitterWander};
pub use kernel_capabilities::{
    Backend, BackendChoice, BackendChoiceError, CapabilityStatus, CaptureKind, KernelCapabilities,
    choose,
};
pub use kernel_object_key::{
    DeviceKind, FilterAction, FilterKey, IpFamily, KernelObjectKey, NdpExemption,
};
pub use kernel_state::{FilterTarget, KernelObjectConfig, KernelState};
pub use loss_model::{FourStateLoss, GilbertElliott, LossModel};
pub use netem::{LossChain, NetemOptions, NetemProbability, NetemRate, limit_at, limit_for};
pub use netem_deviation::NetemDeviation;
pub use netem_deviation::{MAX_AWAITED_DELAY, largest_fall, longest_delay};
pub use packed_impairment::{ImpairmentPool, PackedImpairment};
pub use packet_randomness::{Corruption, PathRandomState};
pub use packet_selector::{
    PacketSelector, PortRange, Protocol, ProtocolPorts, SelectorError, TransportProtocol,
};
pub use precedence::Precedence;
pub use queue::{
    AqmSettings, QueueConfig, QueueDocument, QueueError, QueueLimit, QueueSettingsError,
    is_discipline,
};
pub use route::{Hop, Route, in_series};
pub use row::{
    AgentLocalSettings, NetworkImpairments, PathImpairments, PathOverride, Row, RowPath,
};
pub use row_change::RowChange;
pub use topology::{NodeAttachment, RouteFinder, Topology};
pub use u32_filter_layout::{MAX_IN_BUCKET, RulePriority};
pub use u32_hash_table::{BucketAddressBits, U32HashTable};
