package drill

import (
	"errors"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/link/wire"
)

// Plan is the child process's input, which it reads from standard input. The child exits when
// standard input is closed.
type Plan struct {
	Dir  string    `json:"dir"`  // has the snapshots, named by link.SeedPath
	Seed wire.Seed `json:"seed"` // describes the snapshots
	// Key encrypts the drill's copy of the standby's data if the node encrypts its files. It is never
	// stored.
	Key *[atrest.KeyBytes]byte `json:"key,omitempty"`
}

// FS returns the file system for the drill's copy of the standby's data.
func (p *Plan) FS() vfs.FS {
	if p.Key == nil {
		return vfs.Default
	}
	return atrest.New(vfs.Default, atrest.KeyOf(*p.Key))
}

// Event is a line that the drill's child process writes to its standard output. An empty one reports
// progress.
type Event struct {
	Step  string          `json:"step,omitempty"` // a check that begins
	Check *api.DrillCheck `json:"check,omitempty"`
	Done  *Outcome        `json:"done,omitempty"` // the last event, once no check has failed
}

// Outcome describes the promoted copy of the standby, which keeps serving clients after the drill's
// checks.
type Outcome struct {
	Version string           `json:"version"`
	AMQP    string           `json:"amqp"`
	Vhosts  []api.DrillVhost `json:"vhosts"`
}

// Skipped is the error of a check that does not apply, with the reason.
type Skipped string

func (s Skipped) Error() string { return string(s) }

// Check runs a check, emits its events, and reports whether it has not failed.
func Check(emit func(Event), name string, run func() (detail string, err error)) bool {
	emit(Event{Step: name})
	began := time.Now()
	detail, err := run()
	c := api.DrillCheck{Name: name, Result: api.DrillPassed, Seconds: time.Since(began).Round(time.Millisecond).Seconds(), Detail: detail}
	if errors.As(err, new(Skipped)) {
		c.Result, c.Detail = api.DrillSkipped, err.Error()
	} else if err != nil {
		c.Result, c.Detail = api.DrillFailed, err.Error()
	}
	emit(Event{Check: &c})
	return c.Result != api.DrillFailed
}
