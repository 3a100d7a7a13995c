//go:build interop

package stacks

import (
	"fmt"
	"strings"
	"sync"
	"time"
)

// linesKept is the number of lines that a failed test shows of a stack's output.
const linesKept = 200

// ledger records the events of one stack's processes.
type ledger struct {
	mu     sync.Mutex
	events map[string]int
	sent   []string // the jobs that were published without an error
	done   map[string]int
	output []string
}

func newLedger() *ledger { return &ledger{events: map[string]int{}, done: map[string]int{}} }

// record takes a line of a process.
func (l *ledger) record(role, line string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	event, job, _ := strings.Cut(line, " ")
	l.events[event]++
	switch {
	case event == eventDone:
		l.done[job]++
	case event == eventOK && role == publisher:
		l.sent = append(l.sent, job)
	case event != eventOK && len(l.output) < linesKept:
		l.output = append(l.output, fmt.Sprintf("%s %s: %.200s", time.Now().Format(time.StampMilli), role, line))
	}
}

// begin forgets the errors and the output of the processes' start.
func (l *ledger) begin() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.events)
	l.output = nil
}

func (l *ledger) sentSoFar() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sent
}

// cell is what one stack has noticed of one fault.
type cell struct {
	crashes, exceptions, timeouts int
	lost, repeated                []string
	stuck                         error // why the stack has not recovered
	output                        string
}

// count returns the cell, given the jobs that have had time to be done.
func (l *ledger) count(due []string) cell {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := cell{
		crashes:    l.events[eventCrashed],
		exceptions: l.events[eventFailed],
		timeouts:   l.events[eventTimeout],
		output:     strings.Join(l.output, "\n"),
	}
	for _, job := range due {
		if l.done[job] == 0 {
			c.lost = append(c.lost, job)
		}
	}
	for job, times := range l.done {
		if times > 1 {
			c.repeated = append(c.repeated, job)
		}
	}
	return c
}

func (c cell) String() string {
	if c.stuck != nil {
		return "stuck"
	}
	return fmt.Sprintf("%d/%d/%d/%d/%d", c.crashes, c.exceptions, len(c.lost), len(c.repeated), c.timeouts)
}
