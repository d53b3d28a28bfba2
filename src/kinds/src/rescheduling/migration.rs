//! [`Migration`]: the state machine that moves a service without losing a request. Performs no I/O.
//!
//! The new instance starts and is announced to the balancers. Once all of them know it, the old
//! instance is withdrawn, drained and stopped. If the new instance fails before that, the old one
//! keeps serving.

/// ID of an instance, unique across all services.
pub(super) type Instance = usize;

/// A command for an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Command {
    /// Start the instance without routing to it yet.
    Start(Instance),
    /// Start routing requests to the instance.
    Announce(Instance),
    /// Stop routing requests to the instance.
    Withdraw(Instance),
    End(Instance),
}

/// A state change of an instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum InstanceEvent {
    /// The instance can serve requests.
    Ready(Instance),
    /// Every balancer routes requests to the instance.
    Known(Instance),
    /// The instance has been withdrawn and has drained.
    Idle(Instance),
    /// The instance exited unexpectedly, or did not become ready in time.
    Failed(Instance, String),
}

/// Progress of a migration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Progress {
    /// The new instance is starting.
    Starting,
    /// The new instance is being announced to the balancers.
    Announced,
    /// The old instance is finishing its requests.
    Draining,
    /// The service has moved.
    Done,
    /// The migration was abandoned and the old instance keeps serving. Holds the reason.
    Stayed(String),
}

/// The move of one service to another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Migration {
    old: Instance,
    new: Instance,
    progress: Progress,
}

impl Migration {
    /// Begins replacing `old` with `new`, and returns the first command.
    pub(super) fn begin(old: Instance, new: Instance) -> (Self, Command) {
        (
            Self {
                old,
                new,
                progress: Progress::Starting,
            },
            Command::Start(new),
        )
    }

    pub(super) fn progress(&self) -> &Progress {
        &self.progress
    }

    /// Returns `true` if the migration has finished or failed.
    pub(super) fn is_over(&self) -> bool {
        matches!(self.progress, Progress::Done | Progress::Stayed(_))
    }

    /// Handles an event and returns the commands to execute, in order. Events of other instances
    /// are ignored.
    pub(super) fn handle(&mut self, event: &InstanceEvent) -> Vec<Command> {
        let old = self.old;
        let new = self.new;
        let (progress, commands) = match (&self.progress, event) {
            (Progress::Starting, InstanceEvent::Ready(instance)) if *instance == new => {
                (Progress::Announced, vec![Command::Announce(new)])
            }
            (Progress::Announced, InstanceEvent::Known(instance)) if *instance == new => {
                (Progress::Draining, vec![Command::Withdraw(old)])
            }
            (Progress::Draining, InstanceEvent::Idle(instance)) if *instance == old => {
                (Progress::Done, vec![Command::End(old)])
            }
            (progress, InstanceEvent::Failed(instance, why))
                if *instance == new && !self.is_over() =>
            {
                let commands = match progress {
                    Progress::Starting => vec![Command::End(new)],
                    Progress::Draining => {
                        vec![
                            Command::Announce(old),
                            Command::Withdraw(new),
                            Command::End(new),
                        ]
                    }
                    _ => vec![Command::Withdraw(new), Command::End(new)],
                };
                (Progress::Stayed(why.clone()), commands)
            }
            _ => return Vec::new(),
        };
        self.progress = progress;
        commands
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn old_instance_drains_after_new_one_is_announced() {
        let (mut migration, first) = Migration::begin(3, 9);
        assert_eq!(first, Command::Start(9));
        for (event, commands) in [
            (InstanceEvent::Known(9), vec![]),
            (InstanceEvent::Ready(3), vec![]),
            (InstanceEvent::Ready(9), vec![Command::Announce(9)]),
            (InstanceEvent::Idle(3), vec![]),
            (InstanceEvent::Known(9), vec![Command::Withdraw(3)]),
            (InstanceEvent::Idle(3), vec![Command::End(3)]),
            (InstanceEvent::Failed(9, "later".to_owned()), vec![]),
        ] {
            assert_eq!(migration.handle(&event), commands, "{event:?}");
        }
        assert_eq!(migration.progress(), &Progress::Done);
    }

    #[test]
    fn old_instance_is_kept_if_new_one_fails() {
        let failed = InstanceEvent::Failed(9, "killed".to_owned());
        for (before, commands) in [
            (&[][..], vec![Command::End(9)]),
            (
                &[InstanceEvent::Ready(9)],
                vec![Command::Withdraw(9), Command::End(9)],
            ),
            (
                &[InstanceEvent::Ready(9), InstanceEvent::Known(9)],
                vec![Command::Announce(3), Command::Withdraw(9), Command::End(9)],
            ),
        ] {
            let mut migration = Migration::begin(3, 9).0;
            for event in before {
                migration.handle(event);
            }
            assert_eq!(migration.handle(&failed), commands);
            assert_eq!(migration.progress(), &Progress::Stayed("killed".to_owned()));
        }
    }

    proptest! {
        /// For any sequence of events, at least one instance receives requests.
        #[test]
        fn some_instance_always_receives_requests(events in prop::collection::vec((0..4u8, 0..2usize), 0..20)) {
            let (mut migration, first) = Migration::begin(0, 1);
            let mut open = [true, false];
            prop_assert_eq!(first, Command::Start(1));
            for (what, instance) in events {
                let event = match what {
                    0 => InstanceEvent::Ready(instance),
                    1 => InstanceEvent::Known(instance),
                    2 => InstanceEvent::Idle(instance),
                    _ => InstanceEvent::Failed(instance, String::new()),
                };
                for command in migration.handle(&event) {
                    match command {
                        Command::Announce(instance) => open[instance] = true,
                        Command::Withdraw(instance) => open[instance] = false,
                        Command::End(instance) => prop_assert!(!open[instance]),
                        Command::Start(_) => prop_assert!(false, "started again"),
                    }
                    prop_assert!(open[0] || open[1]);
                }
            }
        }
    }
}
