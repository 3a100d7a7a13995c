package witness

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"

	"github.com/understudy-mq/understudy/internal/panics"
)

// To test the store, each site runs raceRounds rounds. In each round, racers concurrent writers try
// to replace the same version.
const (
	racers     = 4
	raceRounds = 12
)

// Errors of the test in which concurrent writers check the witness's compare-and-swap.
var (
	ErrUnconditional = errors.New("the store ignores the conditions of writes, so two sites could both take over: use another store")
	ErrSeparate      = errors.New("the two sites do not reach the same key: give all nodes the same --witness, for Consul with the same dc")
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
		switch err := s.Swap(ctx, stale, tally{Race: race, Writer: "stale"}.encode()); {
		case err == nil:
			return ErrUnconditional
		case !errors.Is(err, ErrConflict):
			return err
		}
	}
	return nil
}

// overwrite sets the test key's value, and returns the version that it has replaced. It tries
// several times, because a periodic write probe may get in between.
func overwrite(ctx context.Context, s Store, t tally) (version Version, err error) {
	for range raceRounds {
		if _, version, err = s.Get(ctx); err == nil {
			err = s.Swap(ctx, version, t.encode())
		}
		if !errors.Is(err, ErrConflict) {
			break
		}
	}
	return version, err
}

// Race has several writers increment the witness's test key at once, and returns how many
// succeeded.
func Race(ctx context.Context, log *slog.Logger, s Store, race, site string) (wins int, err error) {
	for range raceRounds {
		t, version, err := readTally(ctx, s, race)
		if err != nil {
			return wins, err
		}
		results := make(chan error, racers)
		for i := range racers {
			next := tally{race, t.Wins + 1, fmt.Sprint(site, "/", i)}
			go func() {
				results <- panics.Try(log, panics.Link, func() error { return s.Swap(ctx, version, next.encode()) })
			}()
		}
		for range racers {
			if result := <-results; result == nil {
				wins++
			} else if !errors.Is(result, ErrConflict) {
				err = result
			}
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
