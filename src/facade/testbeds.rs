//! Testbeds, their agents and their measurement.

#[doc(hidden)]
pub mod agent {

    pub mod command {
        pub use longhaul_agent::command::{
            NODE_INTERFACE, command, lab_environment, rescue, serve_lab_node,
        };
    }

    pub mod failure {
        pub use longhaul_agent::failure::{Failure, FailureCode, NO_INTERFACE};
    }

    pub mod gate {
        pub use longhaul_agent::gate::{open, wait};
    }

    pub mod heartbeat {
        pub use longhaul_agent::heartbeat::{Finding, Heartbeat};
    }

    pub mod interface_lock {
        pub use longhaul_agent::interface_lock::{
            Held, Peer, all, connect, hold, listen, user_name,
        };
    }

    pub mod lease {
        pub use longhaul_agent::lease::{Leases, Moment};
    }

    pub mod lines {
        pub use longhaul_agent::lines::{
            Line, Lines, MAX_LINE, TOO_LONG, read_line, read_only_line, write_json,
        };
    }

    pub mod namespace {
        pub use longhaul_agent::namespace::enter_network;
    }

    pub mod panic {
        pub use longhaul_agent::panic::{PanicArgs, run};
    }

    pub mod pods {
        pub use longhaul_agent::pods::enter;
    }

    pub mod process {
        pub use longhaul_agent::process::{
            Process, close_all_but, fork_off, keep_freed_memory, leave_starter, outlast_signals,
            ready, receive_files, send_files, set_name,
        };
    }

    pub mod protocol {
        pub use crate::compat::protocol::{
            Compared, NodeStatus, ReplayOrder, ReplayStep, Request, Response, TakeUp, Traffic,
        };
        pub use longhaul_agent::protocol::{
            ALIVE, ALL_INTERFACES, Applied, BeatLine, CancelLine, Destinations, Place, ReplayPhase,
            ReplayProgress, ReplayState, RequestLine, ResponseLine, is_alive,
        };
    }

    pub mod replay {
        pub use crate::compat::agent::{Replay, Switching};
        pub use longhaul_agent::replay::now_ns;
    }

    pub mod session {
        pub use crate::compat::agent::{NodeControl, serve};
        pub use longhaul_agent::session::{Interrupt, Measuring};
    }

    pub mod supervised {
        pub use longhaul_agent::supervised::Supervised;
    }

    pub mod version {
        pub use crate::compat::agent::Program;
        pub use longhaul_agent::version::{FIRST_RELEASE, Protocols};
    }
}

#[doc(hidden)]
pub mod inventory {
    pub use longhaul_testbed::inventory::{
        ContainerName, Engine, Host, Interface, Inventory, InventoryError, MAX_HOSTS, Reach,
        SshTarget, parse,
    };
}

#[doc(hidden)]
pub mod kubernetes {
    pub use crate::compat::kubernetes::{
        Declared, DelaysObject, NodeDelaysSpec, PodDelaysSpec, Task,
    };
    pub use longhaul_kubernetes::{
        Agent, CONFIG_MAP, Condition, DEFAULT_IMAGE, DEFAULT_SCHEDULER_IMAGE, DELAYS_KIND,
        DELAYS_PLURAL, GROUP, KIND, KeptDelays, Latencies, MAX_WHOLE, ManifestOptions, Metadata,
        NodeDelaysStatus, NodeLatenciesSpec, NodeLatenciesStatus, NodeState, NotKept, Object,
        PLURAL, POD_DELAYS_KIND, POD_DELAYS_NAME, POD_DELAYS_PLURAL, PODS, Path, PathLatency, Peer,
        PodChoice, PodDelaysStatus, PodError, PodNetworks, REGION, RegionPod, RegionPodsError,
        Release, Round, Row, Set, SpecError, StrayPod, TESTBED, VERSION, instant, latencies,
        manifests, parse_image, peers_of, read_row, region_of,
    };

    pub mod kubectl {
        pub use crate::compat::kubernetes::Kubectl;
        pub use longhaul_kubernetes::kubectl::{KubectlError, TestbedNode};
    }
}

#[doc(hidden)]
pub mod measure {
    pub use crate::compat::judgement::{PathExpectation, compare_expected};
    pub use longhaul_measure::{
        BaseMatrix, Basis, Beyond, BeyondPath, Cause, Clocks, Collected, Comparison, DelaySummary,
        ErrorSummary, FRAME, FakeProber, IcmpProber, JitterFound, Judgement, LargeOrder, LargePath,
        LargeReport, Lateness, MAX_PROBES, MAX_RUN, Missing, MissingNode, NotJudged, PathResult,
        Pattern, Plan, ProbeError, ProbeOrder, ProbeReport, Prober, RatePath, ReceivedProbe,
        RttSummary, Sample, Sent, SentProbe, Sequence, ShareFound, Sink, SinkPorts, Slot, Stamps,
        StopSignal, StreamOrder, StreamReport, Tolerance, Verdict, beyond, collect, collect_by,
        compare, compare_by, median_interval, overtaken, percentile, probe_length, send_large,
        subtract_base,
    };

    pub mod clock {
        pub use longhaul_measure::clock::{Basis, Clock, Clocks, HostClock, Reading};
    }

    pub mod outside {
        pub use longhaul_measure::outside::{books, packet};
    }
}

#[doc(hidden)]
pub mod testbed {
    pub use crate::compat::testbed::{Answers, Present, Testbed};
    pub use crate::inventory;
    pub use longhaul_testbed::{
        Begun, EndWaiter, Followed, MeasureOptions, Measured, NodeFailure, OperationError,
        Rehearsed, Started, StateOfReplay, TestbedError, Way, backends_in_words,
    };

    pub mod containers {
        pub use longhaul_testbed::containers::{Container, find, with_label};

        pub mod compose {
            pub use crate::compat::compose::{has_nodes, inventory, runs, stopped};
            pub use longhaul_testbed::containers::compose::{
                NO_REGION, REGION, Stopped, exists, project_name,
            };
        }

        pub mod record {
            pub use longhaul_testbed::containers::record::{Held, Record};
        }
    }

    pub mod hosts {
        pub use longhaul_testbed::hosts::{
            Caller, Cleanup, HostPrograms, Hosts, MARK, Start, clean_all, starts,
        };
    }

    pub mod judgement {
        pub use crate::compat::judgement::{
            Expectation, Faults, Known, caveats, drops_note, link_lines, queue_note_of,
        };
        pub use longhaul_testbed::judgement::compat::Unproved;
        pub use longhaul_testbed::judgement::{lost_as_intended_note, queue_note};
    }

    pub mod lab {
        pub use crate::compat::lab::{Lab, LabInfo, find_running};
        pub use longhaul_testbed::lab::{
            AGENT_COMMAND, HOLDER_COMMAND, MOUNT_POINT, NODE_INTERFACE, NodeNamespaces, Outside,
            UPLINK_COMMAND, check_name, enter, enter_network, enter_user, folder, holder_main,
            living, name_host, own_program, place_in, settle_in, uplink_main,
        };

        pub mod addressing {
            pub use longhaul_testbed::lab::addressing::{
                IPV4_PREFIX, IPV6_PREFIX, MAX_LAB_NODES, find, hardware_address, host_names,
                hosts_file, known_names, nodes,
            };
        }

        pub mod outside {
            pub use longhaul_testbed::lab::outside::line;
        }

        pub mod program {
            pub use longhaul_testbed::lab::program::{
                Asked, Bind, End, Folders, HOLD_COMMAND, INPUTS, LOGS, Limits, MountPoint,
                NOT_FOUND, Order, PAUSE, Place, RESULTS, RESUME, STEWARD_COMMAND, Said, Tool,
                digests, find, hold_main, serve,
            };
        }
    }

    pub mod verification {
        pub use crate::compat::judgement::{
            Measurement, Outcome, Verification, check_large, check_rates, in_turns,
        };
        pub use longhaul_testbed::verification::{
            Listener, Steps, expected_duration, pace, rates_take,
        };
    }
}
