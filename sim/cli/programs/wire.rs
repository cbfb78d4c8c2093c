//! The program's side of creto-sim's wire protocol. It contains no consensus logic.
//! It parses just enough JSON to avoid dependencies. In a real project, use serde_json.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

/// A JSON value: a scalar as its text, or the members of an object or of an array.
#[derive(Default)]
pub struct Json {
    pub text: String,
    pub members: BTreeMap<String, Json>,
    pub items: Vec<Json>,
}

impl Json {
    /// Returns the text of a member, which is empty if there is none.
    pub fn get(&self, key: &str) -> &str {
        self.members.get(key).map_or("", |member| &member.text)
    }

    pub fn number(&self, key: &str, otherwise: usize) -> usize {
        self.get(key).parse().unwrap_or(otherwise)
    }

    fn parse(rest: &mut Peekable<Chars>) -> Json {
        let mut json = Json::default();
        match rest.next().unwrap() {
            open @ ('{' | '[') => {
                while rest.next_if(|c| "}]".contains(*c)).is_none() {
                    let first = Json::parse(rest);
                    if open == '{' && rest.next() == Some(':') {
                        json.members.insert(first.text, Json::parse(rest));
                    } else {
                        json.items.push(first);
                    }
                    rest.next_if_eq(&',');
                }
            }
            '"' => {
                while let Some(c) = rest.next().filter(|c| *c != '"') {
                    assert!(c != '\\', "this parser does not support escapes");
                    json.text.push(c);
                }
            }
            first => {
                json.text.push(first);
                json.text.extend(std::iter::from_fn(|| rest.next_if(|c| !",}]".contains(*c))));
            }
        }
        json
    }
}

pub trait Node {
    /// Whether all state is in the validators, so that a search may keep the process for more runs.
    const CAN_BE_RESET: bool = false;
    fn start(event: &Json) -> Self;
    /// Returns the effects of an event, each as the members of a JSON object.
    fn handle(&mut self, event: &Json) -> Vec<String>;
}

/// Handles events forever.
pub fn serve<N: Node>() {
    let mut nodes = BTreeMap::new();
    println!(r#"{{"version":1,"reset":{}}}"#, N::CAN_BE_RESET);
    for line in std::io::stdin().lines() {
        let event = Json::parse(&mut line.unwrap().chars().peekable());
        if event.get("event") == "reset" {
            nodes.clear();
            println!(r#"{{"step":0,"effects":[]}}"#);
            continue;
        }
        let node = event.number("node", 0);
        if event.get("event") == "start" {
            nodes.insert(node, N::start(&event)); // Also sent on restart: only `disk` survives.
        }
        let effects = nodes.get_mut(&node).unwrap().handle(&event);
        let effects: Vec<_> = effects.iter().map(|members| format!("{{{members}}}")).collect();
        println!(r#"{{"step":{},"effects":[{}]}}"#, event.get("step"), effects.join(","));
    }
}
