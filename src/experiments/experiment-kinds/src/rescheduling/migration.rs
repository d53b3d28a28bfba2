//! [`Migration`]: the state machine that moves a service without losing a request. Performs no I/O.
//!
//! The new instance starts and is announced to the balancers. Once all of them know it, the old
//! instance is withdrawn, drained and stopped. If the new instance fails before that, the old one
//! keeps serving.

/// ID of an instance, unique across all services.
pub(super) type ServiceInstanceId = usize;

/// A command for an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum InstanceCommand {
    /// Start the instance without routing to it yet.
    Start(ServiceInstanceId),
    /// Start routing requests to the instance.
    Announce(ServiceInstanceId),
    /// Stop routing requests to the instance.
    Withdraw(ServiceInstanceId),
    End(ServiceInstanceId),
}

/// A state change of an instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum InstanceEvent {
    /// The instance can serve requests.
    Ready(ServiceInstanceId),
    /// Every balancer routes requests to the instance.
    Known(ServiceInstanceId),
    /// The instance has been withdrawn and has drained.
    Idle(ServiceInstanceId),
    /// The instance exited unexpectedly, or did not become ready in time.
    Failed(ServiceInstanceId, String),
}

/// Progress of a migration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum MigrationProgress {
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
    old: ServiceInstanceId,
    new: ServiceInstanceId,
    progress: MigrationProgress,
}

impl Migration {
    /// Begins replacing `old` with `new`, and returns the first command.
    pub(super) fn begin(old: ServiceInstanceId, new: ServiceInstanceId) -> (Self, InstanceCommand) {
        (
            Self {
                old,
                new,
                progress: MigrationProgress::Starting,
            },
            InstanceCommand::Start(new),
        )
    }

    pub(super) fn progress(&self) -> &MigrationProgress {
        &self.progress
    }

    /// Returns `true` if the migration has finished or failed.
    pub(super) fn is_over(&self) -> bool {
        matches!(
            self.progress,
            MigrationProgress::Done | MigrationProgress::Stayed(_)
        )
    }

    /// Handles an event and returns the commands to execute, in order. Events of other instances
    /// are ignored.
    pub(super) fn handle(&mut self, event: &InstanceEvent) -> Vec<InstanceCommand> {
        let old = self.old;
        let new = self.new;
        let (progress, commands) = match (&self.progress, event) {
            (MigrationProgress::Starting, InstanceEvent::Ready(instance)) if *instance == new => (
                MigrationProgress::Announced,
                vec![InstanceCommand::Announce(new)],
            ),
            (MigrationProgress::Announced, InstanceEvent::Known(instance)) if *instance == new => (
                MigrationProgress::Draining,
                vec![InstanceCommand::Withdraw(old)],
            ),
            (MigrationProgress::Draining, InstanceEvent::Idle(instance)) if *instance == old => {
                (MigrationProgress::Done, vec![InstanceCommand::End(old)])
            }
            (progress, InstanceEvent::Failed(instance, why))
                if *instance == new && !self.is_over() =>
            {
                let commands = match progress {
                    MigrationProgress::Starting => vec![InstanceCommand::End(new)],
                    MigrationProgress::Draining => {
                        vec![
                            InstanceCommand::Announce(old),
                            InstanceCommand::Withdraw(new),
                            InstanceCommand::End(new),
                        ]
                    }
                    _ => vec![InstanceCommand::Withdraw(new), InstanceCommand::End(new)],
                };
                (MigrationProgress::Stayed(why.clone()), commands)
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
        assert_eq!(first, InstanceCommand::Start(9));
        for (event, commands) in [
            (InstanceEvent::Known(9), vec![]),
            (InstanceEvent::Ready(3), vec![]),
            (InstanceEvent::Ready(9), vec![InstanceCommand::Announce(9)]),
            (InstanceEvent::Idle(3), vec![]),
            (InstanceEvent::Known(9), vec![InstanceCommand::Withdraw(3)]),
            (InstanceEvent::Idle(3), vec![InstanceCommand::End(3)]),
            (InstanceEvent::Failed(9, "later".to_owned()), vec![]),
        ] {
            assert_eq!(migration.handle(&event), commands, "{event:?}");
        }
        assert_eq!(migration.progress(), &MigrationProgress::Done);
    }

    #[test]
    fn old_instance_is_kept_if_new_one_fails() {
        let failed = InstanceEvent::Failed(9, "killed".to_owned());
        for (before, commands) in [
            (&[][..], vec![InstanceCommand::End(9)]),
            (
                &[InstanceEvent::Ready(9)],
                vec![InstanceCommand::Withdraw(9), InstanceCommand::End(9)],
            ),
            (
                &[InstanceEvent::Ready(9), InstanceEvent::Known(9)],
                vec![
                    InstanceCommand::Announce(3),
                    InstanceCommand::Withdraw(9),
                    InstanceCommand::End(9),
                ],
            ),
        ] {
            let mut migration = Migration::begin(3, 9).0;
            for event in before {
                migration.handle(event);
            }
            assert_eq!(migration.handle(&failed), commands);
            assert_eq!(
                migration.progress(),
                &MigrationProgress::Stayed("killed".to_owned())
            );
        }
    }

    proptest! {
        /// For any sequence of events, at least one instance receives requests.
        #[test]
        fn some_instance_always_receives_requests(events in prop::collection::vec((0..4u8, 0..2usize), 0..20)) {
            let (mut migration, first) = Migration::begin(0, 1);
            let mut open = [true, false];
            prop_assert_eq!(first, InstanceCommand::Start(1));
            for (what, instance) in events {
                let event = match what {
                    0 => InstanceEvent::Ready(instance),
                    1 => InstanceEvent::Known(instance),
                    2 => InstanceEvent::Idle(instance),
                    _ => InstanceEvent::Failed(instance, String::new()),
                };
                for command in migration.handle(&event) {
                    match command {
                        InstanceCommand::Announce(instance) => open[instance] = true,
                        InstanceCommand::Withdraw(instance) => open[instance] = false,
                        InstanceCommand::End(instance) => prop_assert!(!open[instance]),
                        InstanceCommand::Start(_) => prop_assert!(false, "started again"),
                    }
                    prop_assert!(open[0] || open[1]);
                }
            }
        }
    }
}
