package witness

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// noRace is the value with which a probe creates the witness's test key if that is missing.
var noRace = tally{}.encode()

// No key ever has these versions.
const (
	unknownIndex Version = "9223372036854775807"
	unknownETag  Version = `"00000000000000000000000000000000"`
)

// rewriteTries is how often a probe repeats a write that is refused although the key has not changed.
// S3 refuses one that overlaps with another node's probe.
const rewriteTries = 3

func tooSlow(took, limit time.Duration) error {
	return fmt.Errorf("the store is too slow: a read and a write took %v, and automatic failover allows %v. "+
		"Use a nearer or faster store, or raise failover-after (--after of `understudy failover enable`) to more than twice that time",
		took.Round(time.Millisecond), limit)
}

// Probe returns nil if the store does what a failover needs: it completes a read and a write within
// the limit, and refuses a write whose condition is false. The store checks its permissions and its
// quota for such a write, and adds nothing to its history.
//
// A thorough probe also stores a value. All writes repeat the test key's value, so as not to
// disturb a running test of concurrent writers.
func Probe(ctx context.Context, scratch Store, limit time.Duration, thorough bool) error {
	p := probe{scratch: scratch, limit: limit}
	if err := p.get(ctx); err != nil {
		return err
	}
	unknown := unknownIndex
	switch {
	case p.version == "":
		p.value = noRace
		return p.rewrite(ctx)
	case strings.HasPrefix(string(p.version), `"`):
		unknown = unknownETag
	}
	if err := refused(p.swap(ctx, unknown)); err != nil || !thorough {
		return err
	}
	if err := refused(p.swap(ctx, "")); err != nil {
		return err
	}
	return p.rewrite(ctx)
}

// probe times the requests of a Probe. They may take twice the limit, because a cancelled request
// closes its connection, and the next probe would be slower still.
type probe struct {
	scratch Store
	limit   time.Duration

	// The results of the last read.
	value   []byte
	version Version
	took    time.Duration
}

func (p *probe) get(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*p.limit)
	defer cancel()
	began := time.Now()
	p.value, p.version, err = p.scratch.Get(ctx)
	p.took = time.Since(began)
	return err
}

func (p *probe) swap(ctx context.Context, version Version) error {
	ctx, cancel := context.WithTimeout(ctx, 2*p.limit)
	defer cancel()
	began := time.Now()
	err := p.scratch.Swap(ctx, version, p.value)
	if took := p.took + time.Since(began); took > p.limit && unlessConflict(err) == nil {
		return tooSlow(took, p.limit)
	}
	return err
}

// rewrite stores the value again. A conflict is a success too if the key has changed, because the
// store has then just accepted another write.
func (p *probe) rewrite(ctx context.Context) error {
	version := p.version
	for range rewriteTries {
		if err := p.swap(ctx, version); !errors.Is(err, ErrConflict) {
			return err
		}
		again := *p
		if err := again.get(ctx); err != nil || again.version != version {
			return err
		}
	}
	return errTrueCondition
}

// refused returns nil if err, the result of a write whose condition is false, is a conflict.
func refused(err error) error {
	if err == nil {
		return ErrUnconditional
	}
	return unlessConflict(err)
}

func unlessConflict(err error) error {
	if errors.Is(err, ErrConflict) {
		return nil
	}
	return err
}
