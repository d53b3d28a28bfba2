//! Keeps the last valid spec of an object in force while the object is invalid. Performs no I/O.

use serde_json::Value;

use crate::kubectl::text;

/// The size up to which a status holds a copy of the spec. etcd must store both.
const MAX_STORED_BYTES: usize = 400_000;

/// The last valid spec that an agent has seen, as text, with the UID of its object.
#[derive(Debug, Default)]
pub(super) struct LastValid(Option<(String, String)>);

/// The outcome of reading an object.
pub(super) struct InForce<T, E> {
    /// The spec in force, or the fault of an object that never had a valid one.
    pub(super) spec: Result<T, E>,
    /// The fault of the object, if `spec` is an earlier one.
    pub(super) fault: Option<E>,
}

impl LastValid {
    /// Reads `object`, given the result `own` of reading its present spec.
    pub(super) fn in_force<T, E>(
        &mut self,
        object: &Value,
        own: Result<T, E>,
        read: impl FnOnce(&Value) -> Option<T>,
    ) -> InForce<T, E> {
        let uid = text(object, "/metadata/uid").to_owned();
        let fault = match own {
            Ok(spec) => {
                self.0 = Some((uid, object["spec"].to_string()));
                return InForce {
                    spec: Ok(spec),
                    fault: None,
                };
            }
            Err(fault) => fault,
        };

        // The status has the spec for an agent that starts while the object is invalid.
        self.0.take_if(|(known, _)| *known != uid);
        if let Some(stored) = object["status"]["lastValid"].as_str() {
            self.0.get_or_insert_with(|| (uid, stored.to_owned()));
        }
        let earlier = self.0.as_ref().and_then(|(_, spec)| {
            let mut spec: Value = longhaul_core::json::from_str(spec).ok()?;
            // Delays must be stoppable whatever else is wrong, but an invalid object starts none.
            if object["spec"]["suspend"] == true {
                spec.as_object_mut()?
                    .insert("suspend".to_owned(), true.into());
            }
            let mut earlier = object.clone();
            earlier["spec"] = spec;
            read(&earlier)
        });
        match earlier {
            Some(spec) => InForce {
                spec: Ok(spec),
                fault: Some(fault),
            },
            None => InForce {
                spec: Err(fault),
                fault: None,
            },
        }
    }

    /// Returns the value of `status.lastValid` for an invalid object.
    pub(super) fn to_stored(&self) -> Option<String> {
        let (_, spec) = self.0.as_ref()?;
        (spec.len() <= MAX_STORED_BYTES).then(|| spec.clone())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(last: &mut LastValid, uid: &str, spec: &Value, stored: Option<&str>) -> Option<Value> {
        let object =
            json!({"metadata": {"uid": uid}, "spec": spec, "status": {"lastValid": stored}});
        let valid = |object: &Value| Some(object["spec"].clone()).filter(|it| it["delay"] != "?");
        let found = last.in_force(&object, valid(&object).ok_or(()), valid);
        assert_eq!(
            found.fault.is_some(),
            spec["delay"] == "?" && found.spec.is_ok()
        );
        found.spec.ok()
    }

    #[test]
    fn valid_spec_outlasts_invalid_ones_and_agents_but_not_its_object() {
        let [valid, invalid] = ["5ms", "?"].map(|delay| json!({"delay": delay}));
        let last = &mut LastValid::default();
        assert_eq!(read(last, "a", &invalid, None), None);
        assert_eq!(read(last, "a", &valid, None), Some(valid.clone()));
        assert_eq!(read(last, "a", &invalid, None), Some(valid.clone()));
        assert_eq!(
            read(last, "a", &json!({"delay": "?", "suspend": true}), None),
            Some(json!({"delay": "5ms", "suspend": true}))
        );

        let successor = &mut LastValid::default();
        assert_eq!(
            read(successor, "a", &invalid, last.to_stored().as_deref()),
            Some(valid)
        );
        assert_eq!(read(successor, "b", &invalid, None), None);
    }
}
