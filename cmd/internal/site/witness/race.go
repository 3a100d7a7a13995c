package witness

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// To test the store, each site runs raceRounds rounds. In each round, racers concurrent writers try
// to replace the same version.
const (
	racers     = 4
	raceRounds = 12
	// raceTime is the time after which no further round begins, so that a distant store can be tested too.
	raceTime = 3 * time.Second
	// testTimeout is the time for the writes of a round, and for the reads from all members.
	testTimeout = 3 * time.Second
)

// Errors of the test in which concurrent writers check the witness's compare-and-swap.
var (
	ErrUnconditional = errors.New("the store ignores the conditions of writes, so two sites could both take over: use another store")
	ErrSeparate      = errors.New("the two sites do not reach the same key: give all nodes the same --witness, for Consul with the same dc")

	errTrueCondition = errors.New("the store refuses a write although its condition is true: use another store, or remove the " +
		"gateway before it that changes ETags")
	errContention = errors.New("the store answers reads, but does not decide in time between writes that compete for one key: " +
		"try again, and if that happens every time, use another store")
)

// tally is the value of the witness's test key, in which concurrent writers count their successful
// writes.
type tally struct {
	Race   string `json:"race"`
	Wins   int    `json:"wins"`
	Writer string `json:"writer"` // makes the bytes of competing writes differ
}

func (t tally) encode() []byte {
	b, _ := json.Marshal(t)
	return b
}

func readTally(ctx context.Context, s Store, race string) (t tally, version Version, err error) {
	value, version, err := s.Get(ctx)
	if err == nil && (json.Unmarshal(value, &t) != nil || t.Race != race) {
		err = ErrSeparate
	}
	return t, version, err
}

// Check tests a store's conditional writes on its test key, and prepares the key for a uniquely
// named test with concurrent writers. Both sites then call Race, at the same time if possible, and
// one calls Verify.
func Check(ctx context.Context, s Store, race string) error {
	var first Version
	for _, writer := range []string{"first", "second"} {
		version, err := overwrite(ctx, s, tally{Race: race, Writer: writer})
		if err != nil {
			return err
		}
		first = version
	}
	for _, stale := range []Version{first, ""} {
		if err := refused(s.Swap(ctx, stale, tally{Race: race, Writer: "stale"}.encode())); err != nil {
			return err
		}
	}
	if k, ok := s.(key); ok {
		return k.checkMembers(ctx, race)
	}
	return nil
}

// checkMembers returns an error if a member answers, but does not have the test's value. Each site
// could otherwise win at a store of its own.
func (k key) checkMembers(ctx context.Context, race string) error {
	all := k.inTurn(true)
	if len(all) == 1 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, testTimeout)
	defer cancel()
	readings := make([]reading, len(all))
	task.Each(nil, panics.Link, all, func(i int, m member) { readings[i] = k.read(ctx, m) })
	for _, r := range readings {
		var t tally
		if r.err == nil && (json.Unmarshal(r.value, &t) != nil || t.Race != race) {
			return fmt.Errorf("the server at %s does not have what was written through another: "+
				"--witness must name only members of one store, for Consul with a dc", r.address)
		}
	}
	return nil
}

// overwrite sets the test key's value, and returns the version that it has replaced. It tries
// several times, because a periodic probe may get in between.
func overwrite(ctx context.Context, s Store, t tally) (version Version, err error) {
	versions := map[Version]bool{}
	for range raceRounds {
		if _, version, err = s.Get(ctx); err == nil {
			err = s.Swap(ctx, version, t.encode())
		}
		if !errors.Is(err, ErrConflict) {
			return version, err
		}
		versions[version] = true
	}
	if len(versions) == 1 {
		return version, errTrueCondition
	}
	return version, err
}

// Race has several writers increment the witness's test key at once, and returns how many
// succeeded.
func Race(ctx context.Context, log *slog.Logger, s Store, race, site string) (wins int, err error) {
	began := time.Now()
	for round := 0; round < raceRounds && time.Since(began) < raceTime; round++ {
		t, version, err := readTally(ctx, s, race)
		if err != nil {
			return wins, err
		}
		writes, cancel := context.WithTimeoutCause(ctx, testTimeout, errContention)
		results := make(chan error, racers)
		for i := range racers {
			next := tally{race, t.Wins + 1, fmt.Sprint(site, "/", i)}
			go func() {
				results <- panics.Try(log, panics.Link, func() error { return s.Swap(writes, version, next.encode()) })
			}()
		}
		for range racers {
			if result := <-results; result == nil {
				wins++
			} else if !errors.Is(result, ErrConflict) {
				err = result
			}
		}
		cancel()
		if err != nil && errors.Is(context.Cause(writes), errContention) {
			return wins, errContention
		}
		if err != nil {
			return wins, err
		}
	}
	return wins, nil
}

// Verify returns an error unless the counter in the witness's test key matches the successful
// writes of both sites.
func Verify(ctx context.Context, s Store, race string, wins int) error {
	t, _, err := readTally(ctx, s, race)
	if err == nil && (t.Wins != wins || wins == 0) {
		err = fmt.Errorf("%w (%d writes succeeded, and %d were counted)", ErrUnconditional, wins, t.Wins)
	}
	return err
}
