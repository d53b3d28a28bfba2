//! [`ConversationReplay`]: replays a built-in or recorded conversation against a policy program and
//! validates each answer. Performs no I/O.
//!
//! A recorded line starts with `→` if longhaul sent it, or `←` if the program did. Recorded answers
//! are only used to count how many of the new answers differ.

use std::collections::BTreeMap;

use longhaul_core::sanitize::excerpt;
use serde_json::Value;

use crate::policy_process::{RECEIVED_PREFIX, SENT_PREFIX};
use crate::{
    PolicyConnection, ReplyError, balancing_protocol, chains_protocol, placement_protocol,
};

mod built_in;

pub use built_in::built_in;

/// A message that longhaul sends to the program during a replay.
#[derive(Debug, Clone, PartialEq)]
struct ReplayMessage {
    /// One-based line number in the file.
    number: usize,
    text: String,
    message: Value,
    /// The recorded answer, if any.
    recorded: Option<String>,
}

/// A conversation to replay against a program.
#[derive(Debug, Clone, PartialEq)]
pub struct ConversationReplay(Vec<ReplayMessage>);

/// The result of a replay in which all of the program's answers were valid.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ReplaySummary {
    /// The kind of question that the program subscribed to, if it had a choice.
    pub asks: Option<SubscribedQueryKind>,
    pub questions: usize,
    /// Number of answers that differ from the recorded ones.
    pub differing: usize,
    /// The program's answers for each node, in order.
    pub answers: BTreeMap<String, Vec<Value>>,
}

/// The kind of question that a program subscribed to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SubscribedQueryKind {
    Balancing(balancing_protocol::QueryKind),
    Chains(chains_protocol::QueryKind),
}

/// For each kind of question, the message field that identifies it and the value of `asks` with
/// which a program subscribes to it.
const CHOICES: [(&str, &str); 3] = [("done", "weights"), ("pick", "picks"), ("path", "paths")];

/// An invalid answer, with the line number of its question.
#[derive(Debug, Clone, PartialEq)]
pub struct ReplayError {
    pub line: usize,
    pub cause: ReplyError,
}

/// The names of the service instances currently available to each node.
type AvailableInstances = BTreeMap<String, Vec<String>>;

impl ConversationReplay {
    /// Parses a recorded conversation.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut messages: Vec<ReplayMessage> = Vec::new();
        for (index, line) in text.lines().enumerate() {
            let number = index + 1;
            if let Some(json) = line.strip_prefix(SENT_PREFIX) {
                let message = serde_json::from_str(json)
                    .map_err(|error| format!("line {number}: {}", excerpt(&error.to_string())))?;
                messages.push(ReplayMessage {
                    number,
                    text: json.to_owned(),
                    message,
                    recorded: None,
                });
            } else if let Some(answer) = line.strip_prefix(RECEIVED_PREFIX) {
                let asked = messages.last_mut();
                asked
                    .ok_or_else(|| format!("line {number}: this answer has no preceding question"))?
                    .recorded = Some(answer.to_owned());
            } else if !line.trim().is_empty() {
                return Err(format!(
                    "line {number} is `{}`; each line of a conversation must begin with \
                     `{SENT_PREFIX}` or `{RECEIVED_PREFIX}`",
                    excerpt(line)
                ));
            }
        }
        match messages.first() {
            Some(first) if first.message.get("hello").is_some() => Ok(Self(messages)),
            _ => Err("the conversation must begin with the `hello` message".to_owned()),
        }
    }

    /// Returns the `kind` from the hello message.
    pub fn kind(&self) -> &str {
        let kind = self
            .0
            .first()
            .and_then(|message| message.message["kind"].as_str());
        kind.unwrap_or_default()
    }

    /// Returns the node names in the hello message. Empty unless the policy decides separately for
    /// each node.
    pub fn nodes(&self) -> Vec<&str> {
        let hello = self
            .0
            .first()
            .and_then(|message| message.message["nodes"].as_object());
        let names = hello.into_iter().flat_map(|nodes| nodes.keys());
        names.map(String::as_str).collect()
    }

    /// Returns the conversation restricted to one node.
    #[must_use]
    pub fn only(&self, node: &str) -> Self {
        let mut messages: Vec<ReplayMessage> = self
            .0
            .iter()
            .filter(|message| {
                message.message["node"]
                    .as_str()
                    .is_none_or(|name| name == node)
            })
            .cloned()
            .collect();
        if let Some(hello) = messages.first_mut() {
            if let Some(nodes) = hello.message["nodes"].as_object_mut() {
                nodes.retain(|name, _| name == node);
            }
            hello.text = hello.message.to_string();
        }
        Self(messages)
    }

    /// Replays the conversation with a program, stopping at its first invalid answer.
    pub fn play(
        &self,
        connection: &mut dyn PolicyConnection,
    ) -> Result<ReplaySummary, ReplayError> {
        let mut replayed = ReplaySummary::default();
        let mut available = AvailableInstances::new();
        let mut picked: BTreeMap<u64, String> = BTreeMap::new();
        for message in &self.0 {
            let at_line = |cause| ReplayError {
                line: message.number,
                cause,
            };
            track_instances(&message.message, &mut available);
            if !is_wanted(&message.message, replayed.asks) {
                continue;
            }
            if !is_question(&message.message) {
                connection.tell(&with_current_pick(message, &mut picked));
                continue;
            }
            let reply = connection.ask(&message.text).map_err(at_line)?;
            self.check(&message.message, &reply, &available, &mut replayed)
                .map_err(at_line)?;
            if message.message.get("hello").is_some() {
                self.check_subscription(replayed.asks).map_err(at_line)?;
            }
            let answer = without_time(&reply);
            if let (Some(request), Some(instance)) = (
                message.message["pick"].as_u64(),
                answer["instance"].as_str(),
            ) {
                picked.insert(request, instance.to_owned());
            }
            let recorded = message.recorded.as_deref().map(without_time);
            let differs = recorded.is_some_and(|recorded| recorded != answer);
            replayed.questions += 1;
            replayed.differing += usize::from(differs);
            if let Some(node) = message.message["node"].as_str() {
                let answers = replayed.answers.entry(node.to_owned());
                answers.or_default().push(answer);
            }
        }
        Ok(replayed)
    }

    /// Checks that the conversation has a question of the subscribed kind, unless it has no
    /// questions at all.
    fn check_subscription(&self, asks: Option<SubscribedQueryKind>) -> Result<(), ReplyError> {
        let messages = self.0.iter().skip(1).map(|message| &message.message);
        let mut questions = messages.filter(|message| is_question(message)).peekable();
        let (Some(subscription), Some(first)) = (asks, questions.peek().copied()) else {
            return Ok(());
        };
        if questions.any(|message| is_wanted(message, asks)) {
            return Ok(());
        }
        let asked = CHOICES.iter().find(|(field, _)| first.get(field).is_some());
        Err(ReplyError::Wrong(format!(
            "`asks` is `{}`, but the replayed conversation asks only for {}",
            subscription.name(),
            asked.map_or("others", |(_, name)| name)
        )))
    }

    /// Validates an answer.
    fn check(
        &self,
        message: &Value,
        reply: &str,
        available: &AvailableInstances,
        replayed: &mut ReplaySummary,
    ) -> Result<(), ReplyError> {
        if message.get("hello").is_some() {
            replayed.asks = match self.kind() {
                balancing_protocol::KIND => Some(SubscribedQueryKind::Balancing(
                    balancing_protocol::ready(reply)?,
                )),
                chains_protocol::KIND => {
                    Some(SubscribedQueryKind::Chains(chains_protocol::ready(reply)?))
                }
                _ => {
                    placement_protocol::ready(reply)?;
                    None
                }
            };
            return Ok(());
        }
        if self.kind() == chains_protocol::KIND {
            return chains_protocol::check(&self.0[0].message, message, reply);
        }
        let instances = message["node"]
            .as_str()
            .and_then(|node| available.get(node));
        let instances = instances.into_iter().flatten().map(String::as_str);
        if message.get("done").is_some() {
            return balancing_protocol::weights(reply, instances).map(|_| ());
        }
        if message.get("pick").is_some() {
            return balancing_protocol::picked(reply, instances).map(|_| ());
        }
        let problem = placement_protocol::problem(message).map_err(ReplyError::Wrong)?;
        let answer = placement_protocol::placed(reply, &problem)?;
        // Capacities are only enforced when re-placing running services.
        if message.get("why").is_some() {
            placement_protocol::check_capacity(&problem, &answer.decided)?;
        }
        Ok(())
    }
}

impl SubscribedQueryKind {
    /// Returns the value of the `asks` field with which a program subscribes to this kind of
    /// question.
    fn name(self) -> &'static str {
        match self {
            Self::Balancing(balancing_protocol::QueryKind::Weights { .. }) => "weights",
            Self::Balancing(balancing_protocol::QueryKind::Picks)
            | Self::Chains(chains_protocol::QueryKind::Picks { .. }) => "picks",
            Self::Chains(chains_protocol::QueryKind::Paths) => "paths",
        }
    }
}

/// Parses an answer and drops its `tookMs` field, which may differ between runs.
fn without_time(reply: &str) -> Value {
    let mut answer: Value = serde_json::from_str(reply).unwrap_or_default();
    if let Some(fields) = answer.as_object_mut() {
        fields.remove("tookMs");
    }
    answer
}

/// Returns `true` if a message expects an answer.
fn is_question(message: &Value) -> bool {
    let questions = ["hello", "done", "pick", "path", "services"];
    questions.iter().any(|field| message.get(field).is_some())
}

/// Returns `true` if a program that subscribed to `asks` receives the message.
fn is_wanted(message: &Value, asks: Option<SubscribedQueryKind>) -> bool {
    let Some(subscription) = asks else {
        return true;
    };
    // Only programs that pick instances are notified of individual completions.
    let is_end = subscription.name() == "weights" && message.get("end").is_some();
    let mut others = CHOICES
        .iter()
        .filter(|(_, name)| *name != subscription.name());
    !is_end && others.all(|(field, _)| message.get(field).is_none())
}

/// Applies a message's added and removed instances to `available`.
fn track_instances(message: &Value, available: &mut AvailableInstances) {
    let Some(node) = message["node"].as_str() else {
        return;
    };
    let instances = available.entry(node.to_owned()).or_default();
    let added = message["add"].as_object().into_iter().flatten();
    instances.extend(added.map(|(name, _)| name.clone()));
    let removed = message["remove"].as_array().into_iter().flatten();
    let removed: Vec<&str> = removed.filter_map(Value::as_str).collect();
    instances.retain(|name| !removed.contains(&name.as_str()));
}

/// Returns the line's text. If it reports a completed request, the recorded instance is replaced by
/// the one that the program picked in this replay.
fn with_current_pick(message: &ReplayMessage, picked: &mut BTreeMap<u64, String>) -> String {
    let request = message.message["end"].as_u64();
    let Some(instance) = request.and_then(|request| picked.remove(&request)) else {
        return message.text.clone();
    };
    let recorded = &message.message["instance"];
    message
        .text
        .replace(&instance_field(recorded), &instance_field(&instance.into()))
}

/// Formats the `instance` field as it appears in a message.
fn instance_field(name: &Value) -> String {
    format!("\"instance\":{name}")
}

#[cfg(test)]
mod tests;
