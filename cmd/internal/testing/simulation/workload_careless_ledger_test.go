package simulation

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"
)

// job is a unit of an application's work. Its number is the body of its messages.
type job struct {
	number   int
	sequence string // the jobs of a sequence must be finished in order; "" for none
	created  time.Duration
	owed     bool // the broker has promised to keep it
	finished bool
}

func (j *job) String() string {
	return fmt.Sprintf("job %d of %q, from %.3f", j.number, j.sequence, j.created.Seconds())
}

func (j *job) body() string { return strconv.Itoa(j.number) }

// resultLedger records the results of an application. A job may be finished more than once.
type resultLedger struct {
	world *World
	name  string

	mu         sync.Mutex
	jobs       []*job
	finished   int
	disordered bool
}

func (l *resultLedger) add(sequence string) *job {
	l.mu.Lock()
	defer l.mu.Unlock()
	j := &job{number: len(l.jobs), sequence: sequence, created: l.world.elapsed()}
	l.jobs = append(l.jobs, j)
	return j
}

func (l *resultLedger) owe(j *job) {
	l.mu.Lock()
	defer l.mu.Unlock()
	j.owed = true
}

// find returns the job of a message.
func (l *resultLedger) find(body string) *job {
	l.mu.Lock()
	defer l.mu.Unlock()
	number, err := strconv.Atoi(body)
	if err != nil || number >= len(l.jobs) {
		l.world.Errorf("/%s has the message %q, which nobody has published", l.name, body)
		return &job{finished: true}
	}
	return l.jobs[number]
}

// finish records that a job is done, and reports the first one that is out of order.
func (l *resultLedger) finish(j *job) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if j.finished {
		return
	}
	due := l.jobs[slices.IndexFunc(l.jobs, func(x *job) bool { return x.sequence == j.sequence && !x.finished })]
	if j.sequence != "" && due != j && !l.disordered {
		l.world.Errorf("/%s has finished %v, but %v, is lost or overtaken", l.name, j, due)
		l.disordered = true
	}
	j.finished = true
	l.finished++
}

func (l *resultLedger) isFinished(j *job) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return j.finished
}

func (l *resultLedger) counts() (created, finished int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.jobs), l.finished
}

// missing returns the owed jobs that are not finished.
func (l *resultLedger) missing() []*job {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.jobs), func(j *job) bool { return !j.owed || j.finished })
}

// AwaitProgress implements Clients.
func (l *resultLedger) AwaitProgress() {
	createdBefore, finishedBefore := l.counts()
	l.world.Await("the application in /"+l.name+" makes progress", func() error {
		if created, finished := l.counts(); created == createdBefore || finished == finishedBefore {
			return fmt.Errorf("it has created %d jobs and finished %d, and waits for %v",
				created-createdBefore, finished-finishedBefore, l.missing())
		}
		return nil
	})
}

// awaitOwed waits until every owed job is finished. Each has its own timeout, because workers may
// spend most of their time at a standby that parks them.
func (l *resultLedger) awaitOwed() {
	for left := math.MaxInt; left > 0; {
		l.world.Await("the backlog of /"+l.name+" shrinks", func() error {
			missing := l.missing()
			if len(missing) >= left {
				return fmt.Errorf("%d jobs are lost or stuck: %v", len(missing), missing)
			}
			left = len(missing)
			return nil
		})
	}
}
