//! Policies for load balancing and placement. All are pure: time and randomness are arguments, so
//! the simulator and real processes run the same code.
//!
//! - A [`balance::Balancer`] picks the instance of a service that gets the next request.
//! - A [`placement::Placer`] assigns the services of a [`placement::Problem`] to nodes.
//! - A [`chains::Chooser`] picks the replicas for a chain of calls.
//! - [`parameters::Parameters`] holds the typed settings of a policy.
//!
//! ```
//! use longhaul_core::random::RandomStreams;
//! use longhaul_core::units::{Moment, Span};
//! use longhaul_policies::balance::{self, InstanceId, Qos, RequestId, Setting};
//! use longhaul_policies::parameters::{Given, Parameters};
//!
//! let policy = balance::find("round-robin").expect("a built-in policy");
//! let setting = Setting {
//!     qos: Qos { within: Span::from_millis(80), at_least: 0.9, window: Span::from_secs(10) },
//!     parameters: Parameters::new(policy.name, policy.parameters, &Given::default())?,
//!     stream: RandomStreams::new(7).stream("balancer", 0),
//! };
//! let mut balancer = balance::build(policy, setting);
//! let now = Moment::START;
//! balancer.add(now, InstanceId(0), None);
//! balancer.add(now, InstanceId(1), None);
//! assert_ne!(balancer.pick(now, RequestId(0)), balancer.pick(now, RequestId(1)));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub mod balance;
pub mod chains;
mod custom_policy_registry;
pub mod parameters;
pub mod placement;

pub use custom_policy_registry::RegistrationError;
