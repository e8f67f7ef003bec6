//! Tours: experiments with each of the bundled systems, step by step. The page shows them.

use serde_json::Value as Json;

/// A guided session.
#[derive(Clone, Copy, Debug)]
pub struct Tour {
    /// Its name on the command line.
    pub name: &'static str,
    /// The name of its built-in workload.
    workload: &'static str,
    /// Its steps in TOML: `title`, `text`, what to `do`, what to `watch`, and variables to `choose` among.
    steps: &'static str,
}

macro_rules! tour {
    ($name:literal, $workload:literal) => {
        Tour { name: $name, workload: $workload, steps: include_str!(concat!($name, ".toml")) }
    };
}

pub static TOURS: [Tour; 4] = [
    tour!("lww", "lab2/outage"),
    tour!("quorum", "quorum/outage"),
    tour!("broadcast", "broadcast/concurrent"),
    tour!("pubsub", "pubsub/steady"),
];

impl Tour {
    /// The tour called `name`.
    pub fn find(name: &str) -> Option<&'static Self> {
        TOURS.iter().find(|tour| tour.name == name)
    }

    /// The text of its workload. The steps depend on it, so a user's edited copy is not used.
    pub fn workload(&self) -> &'static str {
        config::built_in::text(self.workload).unwrap_or_default()
    }

    /// Each combination of the variables that its steps offer, as `NAME=VALUE`.
    pub fn choices(&self) -> Vec<Vec<String>> {
        let described = self.describe();
        let steps = described["step"].as_array().into_iter().flatten();
        let mut all = vec![Vec::new()];
        for (name, values) in steps.filter_map(|step| step["choose"].as_object()).flatten() {
            let with = |value: &Json| {
                let var = format!("{name}={value}");
                all.iter().map(move |vars: &Vec<String>| [vars, std::slice::from_ref(&var)].concat())
            };
            all = values.as_array().into_iter().flatten().flat_map(with).collect();
        }
        all.retain(|vars| !vars.is_empty());
        all
    }

    /// Its steps as JSON; null if they do not parse, which a test rules out.
    pub(super) fn describe(&self) -> Json {
        toml::from_str(self.steps).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_step_says_what_to_do_and_what_to_watch() {
        for tour in &TOURS {
            let described = tour.describe();
            let steps = described["step"].as_array().unwrap();
            assert!(steps.len() >= 4, "{}", tour.name);
            for step in steps {
                for text in ["title", "text", "watch"] {
                    assert!(
                        step[text].as_str().is_some_and(|text| !text.is_empty()),
                        "{}: {step}",
                        tour.name
                    );
                }
                assert!(step["do"].is_array(), "{}: {step}", tour.name);
            }
        }
    }
}
