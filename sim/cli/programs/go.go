// A small BFT protocol based on Tendermint: a proposal and two voting rounds per height.
//
// A message is the text "KIND HEIGHT ROUND LOCK_ROUND VALUE", and a block "PROPOSER/BYTES/TX,TX".
// Messages declare the signatures that a real validator would attach and verify, but contain none.
package main

import (
	"fmt"
	"strconv"
	"strings"
)

type slot struct {
	height, round int
	kind          string
}

type validator struct {
	me, quorum, timeoutNs, round, lockRound int
	lock, said                              string
	weights                                 []int
	log                                     []string
	pool                                    []Event
	heard                                   map[slot][]string // The value of each sender.
}

func main() {
	onReset = func() {} // All state is in the validators.
	serve(start)
}

func start(e Event) Node {
	v := &validator{me: e.ID, weights: e.Weights, heard: map[slot][]string{}}
	total := 0
	for _, weight := range e.Weights {
		total += weight
	}
	v.quorum = e.number("quorum", total-(total-1)/3)
	v.timeoutNs = e.number("timeout_ms", 500) * 1_000_000
	for e.Disk[fmt.Sprint("block ", v.height())] != "" {
		v.log = append(v.log, e.Disk[fmt.Sprint("block ", v.height())])
	}
	v.round, v.lock, v.said = 1, "-", "-"
	fmt.Sscan(e.Disk[fmt.Sprint("state ", v.height())], &v.round, &v.lockRound, &v.lock, &v.said)
	return v
}

func (v *validator) height() int  { return len(v.log) + 1 }
func (v *validator) signers() int { return 2*len(v.weights)/3 + 1 }

func (v *validator) Handle(e Event) {
	switch e.Event {
	case "submit":
		v.pool = append(v.pool, e)
	case "message":
		words := strings.Fields(e.Data)
		v.receive(e.From, slot{whole(words[1]), whole(words[2]), words[0]}, whole(words[3]), words[4])
	default:
		if e.Event == "timer" {
			v.broadcast("Timeout", v.lock)
		}
		emit("timer", Effect{"name": "round", "after": v.timeoutNs})
	}
	for v.advance() {
	}
}

func (v *validator) receive(sender int, at slot, lockRound int, value string) {
	switch {
	case at.kind == "Decided":
		for i, block := range strings.Split(value, ";") {
			if at.height+i == v.height() {
				v.commit(block)
			}
		}
	case at.height >= v.height():
		v.note(sender, at, value)
		if at.height == v.height() && (at.kind == "Propose" || at.kind == "Timeout") {
			// These two kinds reveal the sender's round and lock.
			if at.round > v.round {
				v.enter(at.round)
			}
			if lockRound > v.lockRound {
				v.lockRound, v.lock = lockRound, value
			}
		}
	case at.kind == "Timeout": // The sender is behind: send it the missing blocks.
		blocks, size := v.log[at.height-1:], 0
		for _, block := range blocks {
			size += sizeOf(block)
		}
		data := fmt.Sprintf("Decided %d 0 0 %s", at.height, strings.Join(blocks, ";"))
		emit("send", Effect{"to": sender, "data": data, "size": size, "signatures": 1 + v.signers(),
			"kind": "Decided", "height": at.height})
	}
}

// advance applies the rules once, and returns whether a new round has begun.
func (v *validator) advance() bool {
	leader := (v.height() + v.round) % len(v.weights)
	if leader == v.me && v.lockRound > 0 {
		v.say("Propose", v.lock)
	} else if leader == v.me {
		names, size := []string{}, 0
		for _, batch := range v.pool {
			names, size = append(names, batch.Data), size+batch.Size
		}
		v.say("Propose", fmt.Sprintf("%d/%d/%s", v.me, size, strings.Join(names, ",")))
	}
	if by := v.heard[slot{v.height(), v.round, "Propose"}]; by != nil && by[leader] != "" {
		if v.lockRound == 0 || by[leader] == v.lock {
			v.say("Prevote", by[leader])
		}
	}
	if value := v.agreed("Prevote"); value != "" {
		v.lockRound, v.lock = v.round, value
		v.say("Precommit", value)
	}
	if value := v.agreed("Precommit"); value != "" {
		v.commit(value)
	} else if v.agreed("Timeout") != "" {
		v.enter(v.round + 1)
	} else {
		return false
	}
	return true
}

// agreed returns the value that has a quorum of this message kind in the current round.
func (v *validator) agreed(kind string) string {
	weights := map[string]int{}
	for sender, value := range v.heard[slot{v.height(), v.round, kind}] {
		if weights[value] += v.weights[sender]; value != "" && weights[value] >= v.quorum {
			return value
		}
	}
	return ""
}

func (v *validator) note(sender int, at slot, value string) {
	if v.heard[at] == nil {
		v.heard[at] = make([]string, len(v.weights))
	}
	if at.kind == "Timeout" {
		value = "-"
	}
	if v.heard[at][sender] == "" {
		v.heard[at][sender] = value
	}
}

// say broadcasts each message kind at most once per round, even across restarts.
func (v *validator) say(kind, value string) {
	if !strings.Contains(v.said, kind) {
		v.said += kind
		state := fmt.Sprintf("%d %d %s %s", v.round, v.lockRound, v.lock, v.said)
		emit("persist", Effect{"name": fmt.Sprint("state ", v.height()), "data": state})
		v.broadcast(kind, value)
	}
}

func (v *validator) broadcast(kind, value string) {
	v.note(v.me, slot{v.height(), v.round, kind}, value)
	size, signatures := 48, 1
	if kind == "Propose" || kind == "Timeout" {
		size += sizeOf(value)
		for _, isProved := range []bool{v.round > 1, v.lockRound > 0} {
			if isProved {
				signatures += v.signers()
			}
		}
	}
	data := fmt.Sprintf("%s %d %d %d %s", kind, v.height(), v.round, v.lockRound, value)
	emit("broadcast", Effect{"data": data, "size": size, "signatures": signatures,
		"kind": kind, "height": v.height(), "view": v.round})
}

func (v *validator) commit(block string) {
	names := strings.Fields(strings.ReplaceAll(strings.Split(block, "/")[2], ",", " "))
	emit("persist", Effect{"name": fmt.Sprint("block ", v.height()), "data": block})
	emit("commit", Effect{"height": v.height(), "data": block, "transactions": names})
	v.log = append(v.log, block)
	for _, name := range names {
		if len(v.pool) > 0 && v.pool[0].Data == name {
			v.pool = v.pool[1:]
		}
	}
	for at := range v.heard {
		if at.height < v.height() {
			delete(v.heard, at)
		}
	}
	v.lockRound, v.lock = 0, "-"
	v.enter(1)
}

func (v *validator) enter(round int) {
	v.round, v.said = round, "-"
	emit("timer", Effect{"name": "round", "after": v.timeoutNs})
}

func sizeOf(block string) int { return whole(strings.Split(block+"/0", "/")[1]) }

func whole(text string) int {
	number, _ := strconv.Atoi(text)
	return number
}
