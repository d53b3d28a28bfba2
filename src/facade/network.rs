//! Impairments, their changes over time, and their emulation.

#[doc(hidden)]
pub mod intended {
    pub use longhaul_network::compat::{LinkChange, PathChanges, PathRule, SetPath, SetRows};
    pub use longhaul_network::intended::{
        DelayChange, FileProblem, Intended, IntendedError, RateOrNone, Regions, SideFiles,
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
        Deliveries, Force, InForce, LATEST, MAX_SWITCHES, MomentError, Pace, PaceError, Repeat,
        ReplayGap, Schedule, ScheduleError, ScheduleStep, StepChange, Switch, SwitchStamp,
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
        Abilities, Ability, Aspect, Backend, BackendChoice, Block, CaptureKind, Catch, Caught,
        ChoiceError, ClassId, ClassShape, Damage, Delays, DeviceKind, Exempt, Expected, Family,
        FilterKey, FourState, GilbertElliott, HashField, ImpairmentError, Key, Loss, LossChain,
        LossShare, MAX_IN_BUCKET, Pattern, PortBlock, PortRange, Portion, Profile, Protocol, Rank,
        RateShape, Reorder, SeenShare, Selector, SelectorError, Service, Share, Side, TABLE_SCALE,
        Table, TableError, Target, Transport, Treatment, UnknownDistribution, Verdict, Verdicts,
        choose, limit_at, limit_for,
    };
}

#[doc(hidden)]
pub mod sim {
    pub use crate::compat::sim::{Disturbances, Network};
    pub use longhaul_sim::{Fifo, Passage, Queue, Sharing, Streams, unit_interval};
}

#[doc(hidden)]
pub mod tc {
    pub use crate::compat::tc::{
        ApplyError, Interim, KernelTc, Prepared, Traffic, TrafficControl, apply, clear, impair,
        prepare, prepare_device,
    };
    pub use crate::netlink;
    pub use longhaul_tc::{
        Applied, BpfError, DEVICE, FakeTc, Removal, TcError, beside_others, examine,
        examine_for_line, is_up, remove_all, sweep, tidy,
    };

    pub mod abilities {
        pub use longhaul_tc::abilities::probe;
    }

    pub mod line {
        pub use crate::compat::tc::{Line, LineCounters};
        pub use longhaul_tc::line::{EMITTED_PRIORITY, LineConfig, LineError, THREAD_NAME, hurry};

        pub mod outside {
            pub use crate::compat::tc::impairment_of;
            pub use longhaul_tc::line::outside::frame;
        }
    }

    pub mod outside {
        pub use longhaul_tc::outside::{dump, frame, htb_class, netem, u32_objects};
    }
}

#[doc(hidden)]
pub mod netlink {
    pub use longhaul_tc::netlink::{BatchError, Connection, NetlinkError, Refusal, Request};

    pub mod link {
        pub use longhaul_tc::netlink::link::{
            Link, VethEnd, add_address, addresses, create_plain, create_veth, delete, find, list,
            set_attributes, set_up, set_up_without_arp,
        };
    }

    pub mod monitor {
        pub use longhaul_tc::netlink::monitor::{LinkChange, LinkMonitor};
    }

    pub mod outside {
        pub use longhaul_tc::netlink::outside::{messages, route_messages};
    }

    pub mod route {
        pub use longhaul_tc::netlink::route::{TowardError, interface_toward, only_interface};
    }
}
