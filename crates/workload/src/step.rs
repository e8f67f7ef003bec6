//! A step of `[[setup]]`.

use clients::client::steps::{Selector, StepRequest};

#[derive(Clone, Debug)]
pub struct SetupStep {
    /// `node`: the indexes of the nodes that run the command or receive the request, one after the other.
    pub nodes: Vec<usize>,
    pub action: Action,
    pub when: StepTime,
    /// `keep`: variables, and where in the output their values are.
    pub keep: Vec<(String, Selector)>,
}

/// What a step does. Its texts are templates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Run(String),
    /// It goes to the node's first port.
    Request(StepRequest),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StepTime {
    #[default]
    Ready,
    Listening,
    EveryStart,
}

histories::named!(StepTime { Ready = "ready", Listening = "listening", EveryStart = "every-start" });

impl Action {
    /// As it was written, such as `POST /join`.
    pub fn label(&self) -> String {
        match self {
            Action::Run(command) => command.clone(),
            Action::Request(StepRequest { method, path, .. }) => format!("{method} {path}"),
        }
    }

    pub(crate) fn templates(&self) -> Vec<&String> {
        match self {
            Action::Run(command) => vec![command],
            Action::Request(StepRequest { path, headers, body, .. }) => {
                headers.iter().map(|(_, value)| value).chain(body).chain([path]).collect()
            }
        }
    }
}
