//! External policies: programs that read JSON lines on standard input and reply on standard output.
//!
//! - [`balancing_protocol`]: protocol messages for balancers; pure.
//! - [`placement_protocol`]: protocol messages for placing services; pure.
//! - [`chains_protocol`]: protocol messages for scheduling service chains; pure.
//! - [`common_messages`]: parts that all protocols share; pure.
//! - [`policy_process`]: the child process, with its pipes, timeout and cleanup.
//! - [`live_balancer`]: a program as a proxy's balancer, in real time.
//! - [`conversation_replay`]: scripted conversations for testing programs; pure.
//!
//! Simulations see a program only as a [`PolicyConnection`], so they never start processes
//! themselves.
//!
//! A reply is checked against its query, and a wrong one is a [`ReplyError`]:
//!
//! ```
//! use longhaul_external_policies::balancing_protocol::picked;
//!
//! let instances = ["near", "far"];
//! assert_eq!(picked(r#"{"instance":"far"}"#, instances.into_iter())?.decided, 1);
//! assert!(picked(r#"{"instance":"gone"}"#, instances.into_iter()).is_err());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub mod balancing_protocol;
pub mod chains_protocol;
pub mod common_messages;
pub mod conversation_replay;
pub mod error;
pub mod live_balancer;
pub mod placement_protocol;
pub mod policy_process;
pub mod workload;

/// Former name of [`ReplyError`], kept for compatibility.
pub use error::ReplyError as Trouble;
pub use error::{ProgramError, ReplyError};

/// A line-based connection to an external policy. Lines exclude the newline.
pub trait PolicyConnection: Send {
    /// Sends a notification. It may be buffered until the next query.
    fn tell(&mut self, line: &str);

    /// Sends a query and waits for the reply.
    fn ask(&mut self, line: &str) -> Result<String, ReplyError>;
}
