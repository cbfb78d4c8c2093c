//! A small BFT protocol based on Tendermint: a proposal and two voting rounds per height.
//!
//! A message is the text "KIND HEIGHT ROUND LOCK_ROUND VALUE", and a block "PROPOSER/BYTES/TX,TX".
//! Messages declare the signatures that a real validator would attach and verify, but contain none.

mod wire;

use std::collections::BTreeMap;
use wire::{Json, Node};

#[derive(Default)]
struct Validator {
    me: usize,
    weights: Vec<usize>,
    quorum: usize,
    timeout_ns: usize,
    round: usize,
    lock_round: usize,
    lock: String,
    said: String,
    log: Vec<String>,
    pool: Vec<(String, usize)>,
    /// The value of each sender, by height, round and kind. A HashMap would not be repeatable.
    heard: BTreeMap<(usize, usize, String), BTreeMap<usize, String>>,
    effects: Vec<String>,
}

fn main() {
    wire::serve::<Validator>()
}

impl Node for Validator {
    const CAN_BE_RESET: bool = true;

    fn start(event: &Json) -> Self {
        let (settings, disk) = (&event.members["settings"], &event.members["disk"]);
        let mut v = Validator { me: event.number("id", 0), ..Default::default() };
        v.weights = event.members["weights"].items.iter().map(|w| whole(&w.text)).collect();
        let total: usize = v.weights.iter().sum();
        v.quorum = settings.number("quorum", total - (total - 1) / 3);
        v.timeout_ns = settings.number("timeout_ms", 500) * 1_000_000;
        while let Some(block) = disk.members.get(&format!("block {}", v.height())) {
            v.log.push(block.text.clone());
        }
        let saved = disk.members.get(&format!("state {}", v.height()));
        let saved: Vec<_> = saved.map_or("1 0 - -", |state| &state.text).split(' ').collect();
        (v.round, v.lock_round) = (whole(saved[0]), whole(saved[1]));
        (v.lock, v.said) = (saved[2].into(), saved[3].into());
        v
    }

    fn handle(&mut self, event: &Json) -> Vec<String> {
        match event.get("event") {
            "submit" => self.pool.push((event.get("data").into(), event.number("size", 0))),
            "message" => self.receive(event.number("from", 0), event.get("data")),
            other => {
                if other == "timer" {
                    self.broadcast("Timeout", &self.lock.clone());
                }
                self.set_timer();
            }
        }
        while self.advance() {}
        std::mem::take(&mut self.effects)
    }
}

impl Validator {
    fn height(&self) -> usize {
        self.log.len() + 1
    }

    fn signers(&self) -> usize {
        2 * self.weights.len() / 3 + 1
    }

    fn receive(&mut self, sender: usize, data: &str) {
        let words: Vec<_> = data.split(' ').collect();
        let (kind, value) = (words[0], words[4]);
        let (height, round, lock_round) = (whole(words[1]), whole(words[2]), whole(words[3]));
        if kind == "Decided" {
            for (at, block) in (height..).zip(value.split(';')) {
                if at == self.height() {
                    self.commit(block);
                }
            }
        } else if height >= self.height() {
            self.note(sender, kind, height, round, value);
            if height == self.height() && (kind == "Propose" || kind == "Timeout") {
                // These two kinds reveal the sender's round and lock.
                if round > self.round {
                    self.enter(round);
                }
                if lock_round > self.lock_round {
                    (self.lock_round, self.lock) = (lock_round, value.into());
                }
            }
        } else if kind == "Timeout" {
            // The sender is behind: send it the missing blocks.
            let blocks = &self.log[height - 1..];
            let size: usize = blocks.iter().map(|block| bytes_of(block)).sum();
            let data = format!("Decided {height} 0 0 {}", blocks.join(";"));
            let signatures = 1 + self.signers();
            let costs = format!(r#""size":{size},"signatures":{signatures}"#);
            let labels = format!(r#""kind":"Decided","height":{height}"#);
            self.effects.push(format!(r#""do":"send","to":{sender},"data":{data:?},{costs},{labels}"#));
        }
    }

    /// Applies the rules once, and returns whether a new round has begun.
    fn advance(&mut self) -> bool {
        let leader = (self.height() + self.round) % self.weights.len();
        if leader == self.me {
            let names: Vec<_> = self.pool.iter().map(|batch| batch.0.as_str()).collect();
            let size: usize = self.pool.iter().map(|batch| batch.1).sum();
            let fresh = format!("{}/{size}/{}", self.me, names.join(","));
            self.say("Propose", &if self.lock_round > 0 { self.lock.clone() } else { fresh });
        }
        if let Some(proposed) = self.votes("Propose").and_then(|by| by.get(&leader)).cloned() {
            if self.lock_round == 0 || proposed == self.lock {
                self.say("Prevote", &proposed);
            }
        }
        if let Some(value) = self.agreed("Prevote") {
            (self.lock_round, self.lock) = (self.round, value.clone());
            self.say("Precommit", &value);
        }
        match (self.agreed("Precommit"), self.agreed("Timeout")) {
            (Some(value), _) => self.commit(&value),
            (None, Some(_)) => self.enter(self.round + 1),
            (None, None) => return false,
        }
        true
    }

    fn votes(&self, kind: &str) -> Option<&BTreeMap<usize, String>> {
        self.heard.get(&(self.height(), self.round, kind.into()))
    }

    /// Returns the value that has a quorum of this message kind in the current round.
    fn agreed(&self, kind: &str) -> Option<String> {
        let mut weights = BTreeMap::new();
        for (sender, value) in self.votes(kind)? {
            *weights.entry(value).or_insert(0) += self.weights[*sender];
        }
        weights.into_iter().find(|found| found.1 >= self.quorum).map(|found| found.0.clone())
    }

    fn note(&mut self, sender: usize, kind: &str, height: usize, round: usize, value: &str) {
        let votes = self.heard.entry((height, round, kind.into())).or_default();
        votes.entry(sender).or_insert(if kind == "Timeout" { "-" } else { value }.into());
    }

    /// Broadcasts each message kind at most once per round, even across restarts.
    fn say(&mut self, kind: &str, value: &str) {
        if !self.said.contains(kind) {
            self.said += kind;
            let state = format!("{} {} {} {}", self.round, self.lock_round, self.lock, self.said);
            self.persist("state", &state);
            self.broadcast(kind, value);
        }
    }

    fn broadcast(&mut self, kind: &str, value: &str) {
        let (height, round, lock_round) = (self.height(), self.round, self.lock_round);
        self.note(self.me, kind, height, round, value);
        let (mut size, mut signatures) = (48, 1);
        if kind == "Propose" || kind == "Timeout" {
            size += bytes_of(value);
            signatures += self.signers() * ((round > 1) as usize + (lock_round > 0) as usize);
        }
        let data = format!("{kind} {height} {round} {lock_round} {value}");
        let costs = format!(r#""size":{size},"signatures":{signatures}"#);
        let labels = format!(r#""kind":{kind:?},"height":{height},"view":{round}"#);
        self.effects.push(format!(r#""do":"broadcast","data":{data:?},{costs},{labels}"#));
    }

    fn commit(&mut self, block: &str) {
        let names: Vec<_> = block.rsplit('/').next().unwrap().split_terminator(',').collect();
        let height = self.height();
        self.persist("block", block);
        let decided = format!(r#""height":{height},"data":{block:?},"transactions":{names:?}"#);
        self.effects.push(format!(r#""do":"commit",{decided}"#));
        self.log.push(block.into());
        self.pool.retain(|batch| !names.contains(&batch.0.as_str()));
        self.heard.retain(|slot, _| slot.0 > height);
        (self.lock_round, self.lock) = (0, "-".into());
        self.enter(1);
    }

    fn enter(&mut self, round: usize) {
        (self.round, self.said) = (round, "-".into());
        self.set_timer();
    }

    fn set_timer(&mut self) {
        self.effects.push(format!(r#""do":"timer","name":"round","after":{}"#, self.timeout_ns));
    }

    fn persist(&mut self, what: &str, data: &str) {
        let name = format!("{what} {}", self.height());
        self.effects.push(format!(r#""do":"persist","name":{name:?},"data":{data:?}"#));
    }
}

fn bytes_of(block: &str) -> usize {
    block.split('/').nth(1).map_or(0, whole)
}

fn whole(text: &str) -> usize {
    text.parse().unwrap()
}
