//! Policies for balancing, placement and call chains.

pub mod balance {
    //! Request balancing: picks the instance of a service for each request. Performs no I/O.
    //!
    //! Time is an argument and randomness comes from a seeded stream, so the simulator and the
    //! proxy run the same code.
    //!
    //! A policy implements [`Balancer`] and is described by a [`Policy`] (name, parameters,
    //! constructor). Built-in policies are listed in [`POLICIES`]; a custom binary registers its
    //! own with `longhaul::cli().balancer(…)`. [`Roster`] stores per-instance state, [`Flights`]
    //! stores per-request state, and [`Setting`] provides the random stream for `longhaul::random`.

    pub use longhaul_policies::balance::{
        Balancer, Completion, Flights, InstanceId, Outcome, POLICIES, Policy, Qos, Questions,
        RequestId, Roster, Setting, Shares, Ticket, add, build, find, policies,
    };

    pub mod oracle {
        //! Optimal traffic shares, computed with complete information, and regret relative to them.
        //!
        //! The QEdgeProxy paper rates learning policies by their loss relative to the optimal
        //! shares, equations (8) and (9), and assumes that shares exist that meet every balancer's
        //! target. [`best_shares`] finds these, or the shares that miss the target least, with a
        //! linear program over all balancers.
        //!
        //! Congestion is modelled as a rate limit: below it, an instance is as slow as at the
        //! limit, and above it every request is late. The result is therefore achievable, but
        //! slightly conservative.

        pub use longhaul_policies::balance::oracle::{
            Best, Demand, OracleError, PerSecond, ServiceTime, best_alone, best_shares, chances,
            regret, variation,
        };
    }
}

/// Replica selection for service chains, either hop by hop in sidecars or centrally for the whole
/// chain.
pub mod chains {
    pub use longhaul_policies::chains::{
        CENTRAL_TAKES, CHOICE, Central, Chain, Chooser, Draw, OWN, POLICIES, Path, Place, Policy,
        REFRESH, Replica, SCHEDULERS, SIDECAR_TAKES, SOLVER, Seen, Sidecars, Solver, THROUGH, add,
        central, find, policies, sidecars,
    };

    /// Finds the path with the lowest carbon emission within a latency bound, using a label-setting
    /// algorithm. It is exact, because later hops depend only on the last replica and the
    /// accumulated latency.
    pub mod labels {
        pub use longhaul_policies::chains::label_setting::solve;
    }

    pub mod milp {
        //! Finds the same path as [`labels`](super::labels) with the integer program of the mesh
        //! scheduling study: a flow through the replicas of all hops.
        //!
        //! Using only the cheapest replica of each region would give the same optimum with far
        //! fewer variables. However, plans measure how long the study's program takes and how it
        //! scales with the replicas.

        pub use longhaul_policies::chains::integer_program::{MAX_EDGES, MOST_WAYS, fits, solve};
    }
}

/// Policy parameters: their names, types, bounds and defaults. Performs no I/O.
///
/// A policy declares its parameters once. Plans, sweeps, `longhaul policies` and the policy's
/// constructor all use that declaration, so an invalid value is rejected where it is written and
/// never reaches the policy.
pub mod parameters {
    pub use longhaul_policies::parameters::{
        Definition, Given, Kind, ParameterError, Parameters, Value,
    };
}

pub mod placement {
    //! Service placement: assigns services to nodes so that their traffic sees low delay. Performs
    //! no I/O.
    //!
    //! Randomness comes from a seeded stream, and the deadline is a closure.
    //!
    //! # The model
    //!
    //! A [`Problem`] has services with demands, nodes with capacities, edges with request and
    //! response bytes, and one-way delays. A [`Placement`] gives each service a node. Its [`Cost`]
    //! is the sum over all edges u → v of
    //!
    //! ```text
    //! wf · requests(u, v) · delay(P(u), P(v))  +  wb · responses(u, v) · delay(P(v), P(u))
    //! ```
    //!
    //! in kilobytes times milliseconds. With `wf` = `wb` = ½ and symmetric delays, this is equation
    //! (1) of the TraDE paper applied to the stress of its equation (3). With `wf` = 1 and no
    //! responses, it is equation (1) for arbitrary one-way delays.
    //!
    //! Capacities are hard constraints: [`Rank::beats`] prefers less overload first and lower cost
    //! second. [`Overload::Priced`] selects the paper's penalty instead, which can trade overload
    //! for cost. Moves are counted from [`Service::current`](problem::Service::current) and may
    //! have a price and a limit.
    //!
    //! # Writing a policy
    //!
    //! A policy is described by a [`Policy`] (name, parameters, constructor). Built-in policies are
    //! listed in [`POLICIES`]; a custom binary registers its own with `longhaul::cli().placer(…)`.
    //! A policy implements one of two traits:
    //!
    //! - A [`Placer`] takes the problem and returns a placement. [`start`] gives an initial
    //!   placement to improve. An [`Evaluator`] tries a move in O(links of the service) with
    //!   [`rank_after`](Evaluator::rank_after) and makes it with [`apply`](Evaluator::apply).
    //! - A [`scheduling::Scorer`] takes a partly filled [`scheduling::Cluster`], an unplaced
    //!   service and the nodes that it fits on. It scores each node from 0 to 100, as
    //!   kube-scheduler expects. [`scheduling::OneByOne`] turns it into a placer.
    //!
    //! A placer must always respect [`Problem::allows`], and capacities where possible; the caller
    //! ranks the result. It must poll [`TimeUp`] often enough to stop within milliseconds. It must
    //! draw only from its [`Setting`]'s stream, so that the same problem, parameters and seed give
    //! the same placement on every machine. `contract_tests.rs` tests every built-in policy against
    //! these rules.

    pub use longhaul_policies::placement::{
        Cost, Evaluator, FALLBACK_NOTE, IGNORE_PROGRESS, Kubernetes, Loads, NO_DEADLINE, NO_HURRY,
        Objective, OnProgress, Overload, POLICIES, Placed, Placement, Placer, Policy, Problem,
        ProblemError, Rank, Setting, TimeUp, Told, Valuation, add, build, find, policies, start,
    };

    /// Explains a placement: the gain of each move, why each service is on its node, and which
    /// resources are insufficient.
    pub mod explain {
        pub use longhaul_policies::placement::explain::{
            Move, Reason, Shortage, is_allowed, moves, overloads, reason, shortages,
        };
    }

    /// Reads problems from files: nodes, services and the current placement as YAML, traffic as a
    /// table. Every error names the file, the position and the fix.
    ///
    /// ```yaml
    /// apiVersion: longhaul/v1
    /// nodes:
    ///   n1: {capacity: {cpu: 4, memory: 16Gi}, used: {cpu: 500m}}
    /// ```
    pub mod files {
        pub use longhaul_policies::placement::files::{
            FileError, Files, Source, hosts, parse_amount, shown,
        };
    }

    /// Random problems for benchmarks and tests: large call graphs on nodes grouped into regions.
    pub mod generate {
        pub use longhaul_policies::placement::generate::{Shape, generate};
    }

    /// `TraDE`'s mapper: the parallel greedy algorithm (algorithms 2 and 3 of TraDE's paper).
    ///
    /// Pairs of services are sorted by traffic and cut into contiguous slices, one per worker. For
    /// each of its pairs, a worker tries every pair of nodes and accepts any improvement, until
    /// there is none. The best worker's placement starts the next round. The number of workers
    /// therefore affects the result, so it is a parameter rather than the number of cores.
    pub mod pga {
        pub use longhaul_policies::placement::parallel_greedy::Pga;
    }

    pub mod plugins {
        //! Scheduler plug-ins of the network-aware scheduler study. They score nodes from 0 to 100
        //! by CPU usage, memory usage and the mean delay to the placed members of a service's
        //! group, or place a whole group at once.
        //!
        //! Each [`Plugin`] is listed in [`PLUGINS`] and in the list of policies. It provides
        //!
        //! - a `Scorer` for the loop that takes services one by one
        //!   ([`scheduling::schedule`](super::scheduling::schedule),
        //!   [`OneByOne`](super::scheduling::OneByOne)), as kube-scheduler calls it, and
        //! - a [`GroupScheduler`] that gives all services of a group their nodes at once
        //!   ([`pending`], [`schedule_group`]).
        //!
        //! [`Objectives`] defines the score, and [`worth`] rates the placement of a whole group.

        pub use longhaul_policies::placement::plugins::{
            GroupPlan, GroupScheduler, Objectives, PLUGINS, Parts, Plugin, find, pending,
            schedule_group, worth,
        };

        pub mod tiered {
            //! Tiered scoring: uses the result of a slow plug-in if it arrives in time, and that of
            //! a fast one otherwise. [`Question`] holds the decision logic and reads no clock.
            //! [`Tiered`] runs the two plug-ins against a [`Clock`].

            pub use longhaul_policies::placement::plugins::tiered_scoring::{
                Clock, Question, Step, Still, Tier, Tiered,
            };
        }
    }

    /// [`Problem`]: a validated placement problem, indexed for fast access by the policies.
    pub mod problem {
        pub use longhaul_policies::placement::problem::{
            Draft, Edge, Host, Link, MAX_SERVICES, Problem, Resource, Service, ServiceIndex,
            Weights,
        };
    }

    pub mod scheduling {
        //! Schedules one service at a time, as kube-scheduler does: filter nodes by capacity, score
        //! them, pick the highest. A [`Scorer`] provides the scores and [`OneByOne`] turns it into
        //! a `Placer`.

        pub use longhaul_policies::placement::sequential_scheduling::{
            Cluster, OneByOne, Scorer, Ties, schedule,
        };
    }

    pub mod search {
        //! The default solver, an anytime search: greedy start, multilevel annealing and kicks.
        //!
        //! - A small problem starts with TraDE's greedy algorithm ([`Pga`](super::pga::Pga)), so
        //!   the result is never worse than that. Without a proof of optimality, it is rerun at the
        //!   end with other numbers of workers.
        //! - Placements are then grown from scratch. Communicating services are merged repeatedly,
        //!   and the levels are annealed from the coarsest to the original (`scales`). With many
        //!   nodes, services are first assigned to `regions`. The worse half of the candidates is
        //!   dropped repeatedly.
        //! - `cycles` improve them: co-located services are merged again and annealed from a random
        //!   temperature, which may move whole applications or only single services. The better
        //!   parts of each result are adopted (`recombine`). Large problems run several cycles in
        //!   parallel.
        //! - A small problem does this in rounds of increasing length. Each round ends with kicks
        //!   (`kick`), which a `descent` repairs and which are undone if the result is worse.
        //!   Branch and bound then tries to prove optimality, which ends the search.
        //!
        //! A large problem first grows one placement with few trials, in case time is short. A
        //! separate search then assigns services to regions (`outline`). After that, re-solving
        //! each region (`resettle`) alternates with global cycles. The outline and each region have
        //! few nodes, so they use tables of costs and population methods (`tables`).
        //!
        //! All phases stop by counting trials, never by an own clock, and parallel work does not
        //! depend on the number of CPUs. The result is therefore the same on every machine.

        pub use longhaul_policies::placement::search::Search;
    }

    pub mod trade {
        //! `TraDE`'s components other than its placement algorithm, which is the policy `pga`.
        //!
        //! [`stress`] turns byte counters into a traffic graph, [`trigger`] decides when to compute
        //! a new placement, [`knee`] derives the latency target, and [`filter`] selects the moves
        //! to apply.

        /// Selects the moves to carry out: TraDE exempts some services from moving after the
        /// placement has been computed.
        ///
        /// This can overload a node, because the other services were placed on the assumption that
        /// the exempt ones move too. Pinning a service in the problem
        /// ([`Service::allowed`](crate::placement::problem::Service::allowed)) avoids that.
        pub mod filter {
            pub use longhaul_policies::placement::trade::filter::filter;
        }

        pub mod knee {
            //! Finds the knee of a latency curve: the load at which tail latency starts to rise
            //! steeply. The latency at the knee serves as the response time target.
            //!
            //! The TraDE paper marks two knees but gives no rule for finding them. Neither [`Rule`]
            //! reproduces both.

            pub use longhaul_policies::placement::trade::knee::{Point, Rule, knee, target};
        }

        /// Builds the traffic stress graph from byte counters, following algorithm 1 and equation
        /// (3) of the TraDE paper.
        pub mod stress {
            pub use longhaul_policies::placement::trade::stress::{
                Counters, StressGraph, per_step, stress,
            };
        }

        /// Trigger for a new placement: the mean response time exceeds its target, or too many
        /// requests fail.
        ///
        /// TraDE uses only the first condition. Its mean excludes failed requests, so a dead
        /// service would never fire the trigger. It also has no cool-down, so it fires again on
        /// traffic measured before the last moves.
        pub mod trigger {
            pub use longhaul_policies::placement::trade::rescheduling_trigger::{
                Reason, Rule, Seen, Trigger,
            };
        }
    }
}
