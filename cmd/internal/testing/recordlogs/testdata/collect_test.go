package core

import (
	"encoding/gob"
	"fmt"
	"hash/fnv"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// A test is ended once it has applied this much, because only short logs are kept.
const (
	collectedEntries = 40_000
	collectedBytes   = 4 << 20
)

// collectedEntry is an entry that a test has applied to one of its machines.
type collectedEntry struct {
	Machine int
	Begins  *releaseLog // set for the machine's first entry
	Data    []byte
}

var collectInto = os.Getenv("COLLECT")

var collection struct {
	sync.Mutex
	out            *gob.Encoder
	machines       map[*Machine]int
	entries, bytes int
}

// Apply wraps the release's method, which recordlogs has renamed.
func (m *Machine) Apply(index uint64, data []byte, fx *Effects) error {
	if collectInto != "" {
		collectEntry(m, data)
	}
	return m.applyUncollected(index, data, fx)
}

func collectEntry(m *Machine, data []byte) {
	c := &collection
	c.Lock()
	defer c.Unlock()
	if c.out == nil {
		f, err := os.Create(collectInto)
		if err != nil {
			panic(err)
		}
		c.out = gob.NewEncoder(f)
		c.machines = map[*Machine]int{}
	}
	e := collectedEntry{Machine: c.machines[m], Data: data}
	if e.Machine == 0 {
		e.Machine = len(c.machines) + 1
		c.machines[m] = e.Machine
		if empty := New(m.group); m.Fingerprint() == empty.Fingerprint() {
			usual := limitValues(empty)
			e.Begins = &releaseLog{Group: m.group, Limits: limitValues(m)}
			maps.DeleteFunc(e.Begins.Limits, func(name string, value int) bool { return value == usual[name] })
		}
	}
	c.entries++
	c.bytes += len(data)
	if c.entries > collectedEntries || c.bytes > collectedBytes || c.out.Encode(e) != nil {
		os.Exit(1)
	}
}

func limitValues(m *Machine) map[string]int {
	values := map[string]int{}
	for name, field := range limitFields(m) {
		values[name] = *field
	}
	return values
}

// collectedLogs returns the distinct logs of the machines that began empty.
func collectedLogs(t *testing.T) (logs []*releaseLog) {
	paths, _ := filepath.Glob(os.Getenv("COLLECTED") + "/*.entries")
	seen := map[uint64]bool{}
	for _, path := range paths {
		for _, l := range logsOfTest(t, path) {
			hash := fnv.New64a()
			fmt.Fprint(hash, l.Group, l.Limits)
			for _, data := range l.Entries {
				hash.Write(data)
			}
			if !seen[hash.Sum64()] {
				seen[hash.Sum64()] = true
				logs = append(logs, l)
			}
		}
	}
	return logs
}

func logsOfTest(t *testing.T, path string) (logs []*releaseLog) {
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	byMachine := map[int]*releaseLog{}
	for in := gob.NewDecoder(f); ; {
		var e collectedEntry
		if in.Decode(&e) != nil {
			return logs
		}
		if e.Begins != nil {
			e.Begins.Test = strings.TrimSuffix(filepath.Base(path), ".entries")
			byMachine[e.Machine] = e.Begins
			logs = append(logs, e.Begins)
		}
		if l := byMachine[e.Machine]; l != nil {
			l.Entries = append(l.Entries, e.Data)
		}
	}
}
