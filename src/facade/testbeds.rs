//! Testbeds, their agents and their measurement.

#[doc(hidden)]
pub mod agent {

    pub mod command {
        pub use longhaul_agent::entry_points::{
            NODE_INTERFACE, command, lab_environment, rescue, serve_lab_node,
        };
    }

    pub mod failure {
        pub use longhaul_agent::request_failure::{
            FailureCode, NO_INTERFACE, RequestFailure as Failure,
        };
    }

    pub mod gate {
        pub use longhaul_agent::pod_start_gate::{open, wait};
    }

    pub mod heartbeat {
        pub use longhaul_agent::heartbeat::{Heartbeat, HeartbeatStatus as Finding};
    }

    pub mod interface_lock {
        pub use longhaul_agent::interface_lock::{
            HeldLock as Held, SocketPeer as Peer, all, connect, hold, listen, user_name,
        };
    }

    pub mod lease {
        pub use longhaul_agent::lease::{LeaseTable as Leases, LeaseTime as Moment};
    }

    pub mod lines {
        pub use longhaul_agent::line_io::{
            InputLine as Line, LineStream as Lines, MAX_LINE, TOO_LONG, read_line, read_only_line,
            write_json,
        };
    }

    pub mod namespace {
        pub use longhaul_agent::network_namespace::enter_network;
    }

    pub mod panic {
        pub use longhaul_agent::panic_command::{PanicArgs, run};
    }

    pub mod pods {
        pub use longhaul_agent::pod_namespaces::enter;
    }

    pub mod process {
        pub use longhaul_agent::process_control::{
            ProcessHandle as Process, close_all_but, fork_off, keep_freed_memory, leave_starter,
            outlast_signals, ready, receive_files, send_files, set_name,
        };
    }

    pub mod protocol {
        pub use crate::compat::protocol::{
            Compared, NodeStatus, ReplayOrder, ReplayStep, Request, RequestLine, Response,
            ResponseLine, TakeUp, Traffic,
        };
        pub use longhaul_agent::protocol::{
            ALIVE, ALL_INTERFACES, ApplyOutcome as Applied, CancelMessage as CancelLine,
            DestinationChanges as Destinations, HeartbeatMessage as BeatLine,
            InterfaceInfo as Place, ReplayPhase, ReplayProgress, ReplayState, is_alive,
        };
    }

    pub mod replay {
        pub use crate::compat::agent::{Replay, Switching};
        pub use longhaul_agent::replay::now_ns;
    }

    pub mod session {
        pub use crate::compat::agent::{NodeControl, serve};
        pub use longhaul_agent::session::{
            MeasurementInterrupt as Interrupt, MeasurementRunner as Measuring,
        };
    }

    pub mod supervised {
        pub use longhaul_agent::supervised_process::SupervisedProcess as Supervised;
    }

    pub mod version {
        pub use crate::compat::agent::Program;
        pub use longhaul_agent::peer_version::{FIRST_RELEASE, ProtocolRange as Protocols};
    }
}

#[doc(hidden)]
pub mod inventory {
    pub use longhaul_agent_client::inventory::{
        ContainerName, Engine, Host, HostAccess as Reach, InterfaceChoice as Interface, Inventory,
        InventoryError, MAX_HOSTS, SshTarget, parse,
    };
}

#[doc(hidden)]
pub mod kubernetes {
    pub use crate::compat::kubernetes::{
        Declared, DelaysObject, NodeDelaysSpec, NodeDelaysStatus, PodDelaysSpec, Task,
    };
    pub use crate::compat::node_latencies::{
        NodeLatenciesStatus, PathLatency, Row, latencies, read_row,
    };
    pub use longhaul_kubernetes::{
        CONFIG_MAP, ClusterLatencies as Latencies, Condition, DEFAULT_IMAGE,
        DEFAULT_SCHEDULER_IMAGE, DELAYS_KIND, DELAYS_PLURAL, GROUP, KIND,
        KubernetesObject as Object, KubernetesVersion as Release, MAX_WHOLE, ManifestOptions,
        ManifestSet as Set, MeasuringAgent as Agent, Metadata, NodeLatenciesSpec, NodeState,
        PLURAL, POD_DELAYS_KIND, POD_DELAYS_NAME, POD_DELAYS_PLURAL, PODS, Path, PathRtt as Round,
        Peer, PodDelaysStatus, PodError, PodNetworks, PodOutsideNodeNetwork as StrayPod,
        PodQuery as PodChoice, REGION, RegionPod, RegionPodsError, SpecError, TESTBED,
        UnsupportedImpairment as NotKept, UnvalidatedPodDelays as KeptDelays, VERSION, instant,
        manifests, parse_image, peers_of, region_of,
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
        BaselineMatrix as BaseMatrix, CollectedSamples as Collected, ComparisonBasis as Basis,
        DelayComparison as Comparison, DelayErrorSummary as ErrorSummary, DelaySummary, FRAME,
        FakeProber, IcmpProber, ImpairmentCheck as Beyond, LargePacketReport as LargeReport,
        LargePacketRequest as LargeOrder, LargePacketResult as LargePath, MAX_PROBES, MAX_RUN,
        MeasuredFraction as ShareFound, MeasuredJitter as JitterFound, MissingNode,
        MissingNodes as Missing, NodeClocks as Clocks, PacketSink as Sink,
        PathImpairmentCheck as BeyondPath, PathRateResult as RatePath, PathResult, ProbeError,
        ProbePattern as Pattern, ProbePlan as Plan, ProbeReport, ProbeRequest as ProbeOrder,
        ProbeSample as Sample, ProbeSequenceNumber as Sequence, Prober, RangeVerdict as Judgement,
        RateTestReport as StreamReport, RateTestRequest as StreamOrder, ReceivedProbe, RttSummary,
        ScheduledProbe as Slot, SendCounts as Sent, SendLateness as Lateness, SentProbe, SinkPorts,
        StopSignal, TimestampSource as Stamps, Tolerance, UndersampledImpairment as NotJudged,
        Verdict, VerdictReason as Cause, beyond, collect, collect_by, compare, compare_by,
        median_interval, overtaken, percentile, probe_length, send_large, subtract_base,
    };

    pub mod clock {
        pub use longhaul_measure::clock_offset::{
            ClockReading as Reading, ComparisonBasis as Basis, HostClock, NodeClocks as Clocks,
            RemoteClock as Clock,
        };
    }

    pub mod outside {
        pub use longhaul_measure::fuzzing::{books, packet};
    }
}

#[doc(hidden)]
pub mod testbed {
    pub use crate::compat::testbed::{Answers, Present, Testbed};
    pub use crate::inventory;
    pub use longhaul_testbed::{
        ContainerChange as Followed, MeasureOptions, MeasurementData as Measured,
        MeasurementStart as Started, NodeFailure, NodeReplayResult as StateOfReplay,
        OperationError, Reachability as Way, ReplayAcceptance as Rehearsed, ReplayStart as Begun,
        TestbedError, WaitForEndFn as EndWaiter, backends_in_words,
    };

    pub mod containers {
        pub use longhaul_agent_client::engine::engine_cli::{find, with_label};
        pub use longhaul_agent_client::engine::inspect::Container;

        pub mod compose {
            pub use crate::compat::compose::{has_nodes, inventory, runs, stopped};
            pub use longhaul_compose::compose::{
                StoppedContainer as Stopped, exists, project_name,
            };
            pub use longhaul_testbed::port::node_matching::{NO_REGION, REGION};
        }

        pub mod record {
            pub use longhaul_agent_client::delay_record::{
                DelayRecord as Record, LockedRecord as Held,
            };
        }
    }

    pub mod hosts {
        pub use longhaul_agent_client::{
            HostTestbed as Hosts, MARK, RemoteShell as Caller, clean_all, starts,
        };
        pub use longhaul_jobs::remote_programs::RemoteProgramConnections as HostPrograms;
        pub use longhaul_testbed::port::CleanupOutcome as Cleanup;
        pub use longhaul_testbed::port::program_launcher::AgentLauncher as Start;
    }

    pub mod judgement {
        pub use crate::compat::judgement::{
            Expectation, Faults, Known, caveats, drops_note, link_lines, lost_as_intended_note,
            queue_note, queue_note_of,
        };
        pub use longhaul_verify::judgement::compat::Unproved;
    }

    pub mod lab {
        pub use crate::compat::lab::{Lab, LabInfo, find_running};
        pub use longhaul_netns::{
            AGENT_COMMAND, HOLDER_COMMAND, HostNetworkAccess as Outside, MOUNT_POINT,
            NODE_INTERFACE, UPLINK_COMMAND, check_name, enter, enter_network, enter_user, folder,
            holder_main, living, name_host, place_in, settle_in, uplink_main,
        };
        pub use longhaul_testbed::network_namespace::NodeNamespaces;
        pub use longhaul_testbed::own_process::own_program;

        pub mod addressing {
            pub use longhaul_netns::addressing::{
                IPV4_PREFIX, IPV6_PREFIX, MAX_LAB_NODES, hardware_address, host_names, hosts_file,
                known_names, nodes,
            };
            pub use longhaul_testbed::port::node_matching::find;
        }

        pub mod outside {
            pub use longhaul_netns::fuzzing::line;
        }

        pub mod program {
            pub use longhaul_netns::program::{
                BindMount as Bind, Executable as Tool, HOLD_COMMAND, INPUTS, LOGS,
                LauncherMessage as Said, LauncherRequest as Asked, MountPoint, NOT_FOUND, Order,
                PAUSE, ProgramExit as End, ProgramFolders as Folders, RESULTS, RESUME,
                ResourceLimits as Limits, TrialPaths as Place, digests, find, hold_main, serve,
            };
            pub use longhaul_testbed::port::program_launcher::STEWARD_COMMAND;
        }
    }

    pub mod verification {
        pub use crate::compat::judgement::{
            Measurement, Outcome, Verification, check_large, check_rates, in_turns,
        };
        pub use longhaul_verify::{
            MeasurementListener as Listener, StepCallback as Steps, expected_duration, pace,
            rates_take,
        };
    }
}
