// The program's side of creto-sim's wire protocol. It contains no consensus logic.
package main

import (
	"bufio"
	"encoding/json"
	"os"
)

type Event struct {
	Event, Name, Data                 string
	Step, Node, ID, From, Count, Size int
	Now, Seed                         int64
	Weights                           []int
	Settings                          map[string]any
	Disk                              map[string]string
}

type Effect map[string]any

type Node interface{ Handle(Event) }

var effects = []Effect{}

// If onReset is set, a search keeps this process for several runs. It must drop all state outside
// the validators, such as global variables and files.
var onReset func()

// emit adds an effect to the reply to the current event.
func emit(do string, effect Effect) {
	effect["do"] = do
	effects = append(effects, effect)
}

// number returns a setting from the "start" event, or a default.
func (e Event) number(name string, otherwise int) int {
	if value, ok := e.Settings[name].(float64); ok {
		return int(value)
	}
	return otherwise
}

// serve handles events forever. start creates a validator, which then receives each event.
func serve(start func(Event) Node) {
	in, out := json.NewDecoder(bufio.NewReader(os.Stdin)), json.NewEncoder(os.Stdout)
	nodes := map[int]Node{}
	out.Encode(map[string]any{"version": 1, "reset": onReset != nil})
	for {
		var event Event
		if in.Decode(&event) != nil {
			return
		}
		if event.Event == "start" { // Also sent on restart: only Disk survives.
			nodes[event.Node] = start(event)
		}
		if event.Event == "reset" {
			nodes = map[int]Node{}
			onReset()
		} else {
			nodes[event.Node].Handle(event)
		}
		out.Encode(map[string]any{"step": event.Step, "effects": effects})
		effects = effects[:0]
	}
}
