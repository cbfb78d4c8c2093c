// An adapter for etcd's raft 3.4, through its RawNode.
package main

import (
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"math/rand"
	"sync"
	"unsafe"

	"go.etcd.io/etcd/raft"
	pb "go.etcd.io/etcd/raft/raftpb"
)

// The library seeds its election timeouts from the real clock, and offers no way to change that.
// From Go 1.23 on, accessing its variable requires -ldflags=-checklinkname=0.
//
//go:linkname globalRand go.etcd.io/etcd/raft.globalRand
var globalRand unsafe.Pointer

type lockedRand struct {
	mu   sync.Mutex
	rand *rand.Rand
}

type validator struct {
	raw    *raft.RawNode
	store  *raft.MemoryStorage
	random *rand.Rand
}

type protobuf interface {
	Marshal() ([]byte, error)
	Unmarshal([]byte) error
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func encode(p protobuf) string { return base64.StdEncoding.EncodeToString(must(p.Marshal())) }

func decode(text string, p protobuf) {
	must(0, p.Unmarshal(must(base64.StdEncoding.DecodeString(text))))
}

func main() {
	onReset = func() {} // All state is in the validators.
	serve(start)
}

func start(e Event) Node {
	v := &validator{store: raft.NewMemoryStorage(), random: (*lockedRand)(globalRand).rand}
	if e.Settings["seeded"] != false {
		v.random = rand.New(rand.NewSource(e.Seed))
	}
	(*lockedRand)(globalRand).rand = v.random
	// The log begins after a snapshot at index 1, which lists the members.
	first := pb.SnapshotMetadata{Index: 1, Term: 1}
	for id := range e.Weights {
		first.ConfState.Voters = append(first.ConfState.Voters, uint64(id+1))
	}
	v.store.ApplySnapshot(pb.Snapshot{Metadata: first})
	state, last := pb.HardState{Term: 1, Commit: 1}, 0
	decode(e.Disk["state"], &state)
	v.store.SetHardState(state)
	fmt.Sscan(e.Disk["last"], &last)
	for index := 2; index <= last; index++ {
		var entry pb.Entry
		decode(e.Disk[fmt.Sprint(index)], &entry)
		v.store.Append([]pb.Entry{entry})
	}
	v.raw = must(raft.NewRawNode(&raft.Config{
		ID: uint64(e.ID + 1), ElectionTick: 5, HeartbeatTick: 1, Storage: v.store,
		MaxSizePerMsg: uint64(e.number("max_message_bytes", 1<<20)), MaxInflightMsgs: 256,
		Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	}))
	return v
}

func (v *validator) Handle(e Event) {
	(*lockedRand)(globalRand).rand = v.random
	switch e.Event {
	case "start", "timer":
		v.raw.Tick()
		emit("timer", Effect{"name": "tick", "after": 100_000_000})
	case "submit": // Without a leader the library drops it, and the client does not retry.
		v.raw.Propose([]byte(fmt.Sprint(e.Data, " ", e.Size)))
	case "message":
		var m pb.Message
		decode(e.Data, &m)
		v.raw.Step(m)
	}
	for v.raw.HasReady() {
		ready := v.raw.Ready()
		v.store.Append(ready.Entries)
		for _, entry := range ready.Entries {
			emit("persist", Effect{"name": fmt.Sprint(entry.Index), "data": encode(&entry)})
			emit("persist", Effect{"name": "last", "data": fmt.Sprint(entry.Index)})
		}
		if !raft.IsEmptyHardState(ready.HardState) {
			emit("persist", Effect{"name": "state", "data": encode(&ready.HardState)})
		}
		for _, m := range ready.Messages {
			size := m.Size()
			for _, entry := range m.Entries {
				_, bytes := batchOf(entry)
				size += bytes
			}
			// An etcd server streams entries on one connection, and all else on another.
			connection := 0
			if m.Type == pb.MsgApp {
				connection = 1
			}
			emit("send", Effect{"to": m.To - 1, "data": encode(&m), "size": size,
				"kind": m.Type.String(), "view": m.Term, "connection": connection})
		}
		for _, entry := range ready.CommittedEntries {
			names, _ := batchOf(entry)
			data := fmt.Sprintf("term %d %s", entry.Term, names)
			emit("commit", Effect{"height": entry.Index - 1, "data": data, "transactions": names})
		}
		v.raw.Advance(ready)
	}
}

// batchOf returns the name and the size of an entry's transactions. A leader's first entry is empty.
func batchOf(entry pb.Entry) (names []string, size int) {
	var name string
	if _, err := fmt.Sscan(string(entry.Data), &name, &size); err != nil {
		return []string{}, 0
	}
	return []string{name}, size
}
