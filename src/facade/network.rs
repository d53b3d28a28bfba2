//! Impairments, their changes over time, and their emulation.

#[doc(hidden)]
pub mod intended {
    pub use longhaul_network::compat::{LinkChange, PathChanges, PathRule, SetPath, SetRows};
    pub use longhaul_network::intended::{
        DelayChange, ImpairmentFileErrorKind as FileProblem, ImpairmentTableFiles as SideFiles,
        IntendedNetwork as Intended, NetworkLoadError as IntendedError, RateOrNone, Regions,
        is_impairment_file,
    };
}

#[doc(hidden)]
pub mod timeline {
    pub use crate::compat::timeline::{
        ChangedPaths, RatedPath, Timeline, TimelineBuilder, TimelineStep, Trace, TraceBase,
        TraceEntry, changes, changes_from, parse_deliveries, parse_trace,
    };
    pub use longhaul_network::compat::{TraceError, TraceProblem};
    pub use longhaul_network::timeline::{
        ActiveStep as InForce, DeliveryTrace as Deliveries, LATEST, MAX_SWITCHES,
        RepeatCount as Repeat, ReplayGap, ReplaySchedule as Pace, Schedule, ScheduleError,
        ScheduleStep, StepChange, StepIntervalError as PaceError, StepSwitch as Switch,
        SwitchHistory as Force, SwitchRecord as SwitchStamp, TimeOffsetError as MomentError,
        TimelineError, parse_moment, parse_schedule, write_moment,
    };
}

#[doc(hidden)]
pub mod shaping {
    pub use crate::compat::shaping::{
        Bucket, Operation, RowChange, Setting, ShapingError, State, beyond_delay, choose_for,
        desired, diff,
    };
    pub use crate::compat::sim::PathDice;
    pub use crate::{intended, timeline};
    pub use longhaul_network::compat::{
        Distribution, Downlink, Impairment, Jitter, Link, Netem, NetworkIntent, OwnTable,
        PathIntent, Queue, QueueError, Row, RowPath, Tables,
    };
    pub use longhaul_shaping::{
        Backend, BackendChoice, BackendChoiceError as ChoiceError, BucketAddressBits as HashField,
        CapabilityStatus as Ability, CaptureAction as Catch, CaptureDecision as Verdict,
        CaptureKind, CapturePrefix as Caught, CaptureRuleKey as Block, ClassId,
        CorrelatedProbability as Share, Corruption as Damage, DelayDistribution as Delays,
        DeviceKind, ExpectedStats as Expected, FilterAction as Treatment, FilterKey,
        FilterPattern as Pattern, FilterTarget as Target, FourStateLoss as FourState,
        FractionRange as SeenShare, GilbertElliott, HtbClassParams as ClassShape, ImpairmentError,
        ImpairmentField as Aspect, IpFamily as Family, KernelCapabilities as Abilities,
        KernelObjectKey as Key, LossChain, LossModel as Loss, MAX_IN_BUCKET,
        NdpExemption as Exempt, NetemProbability as LossShare, NetemRate as RateShape,
        PacketSelector as Selector, PortBlock, PortDecisions as Verdicts, PortRange,
        PortSide as Side, Protocol, ProtocolMatch as Portion, ProtocolPorts as Service,
        QuantileTableError as TableError, ReorderSettings as Reorder, RulePriority as Rank,
        RuleSetId as Profile, SelectorError, TABLE_SCALE, TransportProtocol as Transport,
        U32HashTable as Table, UnknownDistribution, choose, limit_at, limit_for,
    };
}

#[doc(hidden)]
pub mod sim {
    pub use crate::compat::sim::{Disturbances, Network};
    pub use longhaul_sim::{
        EventQueue as Queue, FifoServer as Fifo, ProcessorSharingServer as Sharing,
        RandomStreams as Streams, SendOutcome as Passage, unit_interval,
    };
}

#[doc(hidden)]
pub mod tc {
    pub use crate::compat::tc::{
        ApplyError, Interim, KernelTc, Prepared, Traffic, TrafficControl, apply, clear, impair,
        prepare, prepare_device,
    };
    pub use crate::netlink;
    pub use longhaul_tc::{
        ApplyReport as Applied, BpfError, DEVICE, FakeTc, RemovalReport as Removal, TcError,
        beside_others, examine, examine_for_line, is_up, remove_all, sweep, tidy,
    };

    pub mod abilities {
        pub use longhaul_tc::abilities::probe;
    }

    pub mod line {
        pub use crate::compat::tc::{Line, LineCounters};
        pub use longhaul_tc::line::{EMITTED_PRIORITY, LineConfig, LineError, THREAD_NAME, hurry};

        pub mod outside {
            pub use crate::compat::tc::impairment_of;
            pub use longhaul_tc::line::test_hooks::frame;
        }
    }

    pub mod outside {
        pub use longhaul_tc::fuzzing::{dump, frame, htb_class, netem, u32_objects};
    }
}

#[doc(hidden)]
pub mod netlink {
    pub use longhaul_tc::netlink::{
        BatchError, Connection, NetlinkError, RejectedRequest as Refusal, Request,
    };

    pub mod link {
        pub use longhaul_tc::netlink::link::{
            Link, VethEnd, add_address, addresses, create_plain, create_veth, delete, find, list,
            set_attributes, set_up, set_up_without_arp,
        };
    }

    pub mod monitor {
        pub use longhaul_tc::netlink::link_monitor::{LinkChange, LinkMonitor};
    }

    pub mod outside {
        pub use longhaul_tc::netlink::fuzzing::{messages, route_messages};
    }

    pub mod route {
        pub use longhaul_tc::netlink::route_lookup::{
            InterfaceDetectionError as TowardError, interface_toward, only_interface,
        };
    }
}
