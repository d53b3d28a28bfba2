//! Writes an [`Application`] in the format of a service graph file.

use super::application::Application;

impl Application {
    /// Returns the application as YAML. The traffic between services is left to follow from the
    /// requests.
    pub fn to_yaml(&self) -> String {
        let mut lines = vec![
            "apiVersion: longhaul/v1".to_owned(),
            "services:  # millicores, MiB".to_owned(),
        ];
        for (index, service) in self.graph.services.iter().enumerate() {
            let is_pinned = self.pinned.contains(&index);
            lines.push(format!(
                "  - {{name: {}, cpu: {}, memory: {}{}}}",
                scalar(&service.name),
                service.cpu,
                service.memory,
                if is_pinned { ", pinned: true" } else { "" }
            ));
        }

        lines.push("requests:".to_owned());
        for (kind, request) in self.graph.requests.iter().enumerate() {
            lines.push(format!("  {}:", scalar(&request.name)));
            lines.push(format!("    weight: {}", self.weights[kind]));
            let fields = self.call_lines(kind, 0);
            lines.extend(fields.iter().map(|line| format!("    {line}")));
        }
        lines.join("\n") + "\n"
    }

    /// Returns the lines of a call's mapping, without indentation.
    fn call_lines(&self, kind: usize, index: usize) -> Vec<String> {
        let call = &self.graph.requests[kind].calls[index];
        let mut lines = vec![format!(
            "to: {}",
            scalar(&self.graph.services[call.to].name)
        )];
        if let Some(time) = self.times.get(&(kind, index)) {
            lines.push(format!("time: {}", time.mean));
            lines.extend((time.cv > 0.0).then(|| format!("cv: {}", time.cv)));
        }
        for (name, bytes) in [
            ("requestBytes", call.request_bytes),
            ("responseBytes", call.response_bytes),
        ] {
            lines.extend((bytes > 0).then(|| format!("{name}: {bytes}")));
        }

        lines.extend((!call.steps.is_empty()).then(|| "then:".to_owned()));
        for step in &call.steps {
            let is_parallel = step.len() > 1;
            lines.extend(is_parallel.then(|| "  - together:".to_owned()));
            let indent = if is_parallel { "      " } else { "  " };
            for inner in step {
                let item = self.list_item(kind, *inner);
                lines.extend(item.iter().map(|line| format!("{indent}{line}")));
            }
        }
        lines
    }

    /// Returns a call as an item of a list, on one line if it makes no calls.
    fn list_item(&self, kind: usize, index: usize) -> Vec<String> {
        let lines = self.call_lines(kind, index);
        if self.graph.requests[kind].calls[index].steps.is_empty() {
            return vec![format!("- {{{}}}", lines.join(", "))];
        }

        let prefixes = std::iter::once("- ").chain(std::iter::repeat("  "));
        prefixes
            .zip(lines)
            .map(|(prefix, line)| format!("{prefix}{line}"))
            .collect()
    }
}

/// Quotes a name unless every YAML parser reads it as text.
fn scalar(name: &str) -> String {
    const KEYWORDS: [&str; 9] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null"];
    let is_plain = name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name
            .chars()
            .all(|c| c.is_alphanumeric() || "-_.".contains(c))
        && !KEYWORDS.contains(&name.to_ascii_lowercase().as_str());
    if is_plain {
        name.to_owned()
    } else {
        serde_json::Value::from(name).to_string()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn written_application_parses_to_itself() {
        let text = r#"apiVersion: longhaul/v1
services:
  - {name: a, cpu: 1, memory: 2}
  - {name: "no", cpu: 3, memory: 4, pinned: true}
  - {name: "x: [y]", cpu: 5, memory: 6}
requests:
  "404": {to: a, weight: 0}
  get:
    weight: 7
    to: a
    time: 2.5ms
    cv: 0.25
    then:
      - together: [{to: "no", time: 80us}, {to: "x: [y]", then: [{to: a, requestBytes: 9}]}]
      - {to: "no", responseBytes: 5, times: 2}
"#;
        let application = Application::parse("a.yaml", text.as_bytes()).unwrap();
        assert_eq!(application.weights, [0, 7]);
        assert_eq!(application.pinned_names(), ["no"]);
        assert_eq!(application.times.len(), 2);

        let written = application.to_yaml();
        let again = Application::parse("b.yaml", written.as_bytes()).unwrap();
        assert_eq!(again, application, "{written}");
    }
}
