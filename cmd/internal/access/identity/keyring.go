package identity

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
)

const (
	fetchInterval   = 5 * time.Minute  // between the fetches of the system group's leader
	unknownInterval = 10 * time.Second // between fetches for unknown key ids, and after a failure
	fetchWait       = 3 * time.Second  // how long logins wait for a fetch
	// raceInterval is how long after a provider's signing keys have changed on this node an older set
	// of keys may still arrive through the Raft log.
	raceInterval = time.Minute
)

// keyring has the signing keys that were fetched from OAuth 2 providers, by the URL that they came
// from. Keys arrive from this node's fetches and from the Raft log; the newer set is used.
type keyring struct {
	log     *slog.Logger
	changed func() // called without locks after a change of the keys
	sets    atomic.Pointer[map[string]keySet]
	fetches tally

	mu         sync.Mutex
	replicated map[string]keySet
	sources    map[string]*fetchState
	versions   map[string]version // the version of each source's key set
}

// version has the timestamps that decide which of two key sets from the same provider is newer.
type version struct {
	fetched int64     // Unix ms at which the fetch began, by the clock of its node
	adopted time.Time // when this node began to use the set
}

// storedSet is one provider's signing keys, as the replicated parameter KeysParameter stores them.
type storedSet struct {
	jwks
	Fetched int64 `json:"fetched"`
}

type fetchState struct {
	running   *fetch
	last      time.Time // when the last fetch began
	err       error     // its result
	notBefore time.Time // the earliest time of the next fetch for an unknown key id
}

// fetch is one request for a provider's keys.
type fetch struct {
	began time.Time
	done  chan struct{}
	// wanted is the unknown signing key that a token named, and that caused this fetch. It is zero for
	// a periodic fetch.
	wanted keyName
}

// keyName is how a token refers to its key.
type keyName struct {
	id  string
	alg algorithm
}

func newKeyring(log *slog.Logger, changed func()) *keyring {
	k := &keyring{log: log, changed: changed, sources: map[string]*fetchState{}, versions: map[string]version{}}
	k.sets.Store(&map[string]keySet{})
	return k
}

// find returns a provider's keys with an id, or nil.
func (k *keyring) find(p *provider, id string) []*key {
	if static := p.static[id]; static != nil {
		return static
	}
	return (*k.sets.Load())[p.source][id]
}

// missing reports whether a signing key is unknown, so that fetching the provider's keys might
// help. A fetch never replaces a key that the OAuth 2 rules contain.
func (k *keyring) missing(p *provider, name keyName) bool {
	return p.source != "" && p.static[name.id] == nil && !suits(k.find(p, name.id), name.alg)
}

// state returns a provider's state. The caller holds k.mu, as it does for put and start.
func (k *keyring) state(p *provider) *fetchState {
	if k.sources[p.source] == nil {
		k.sources[p.source] = &fetchState{}
	}
	return k.sources[p.source]
}

// put replaces the signing keys from one URL, and reports whether they have changed.
func (k *keyring) put(source string, set keySet, fetched int64) bool {
	sets := *k.sets.Load()
	if sets[source].equal(set) {
		return false
	}
	sets = maps.Clone(sets)
	sets[source] = set
	k.sets.Store(&sets)
	k.versions[source] = version{fetched, time.Now()}
	return true
}

// start begins to fetch a provider's keys, unless a fetch is running. The fetch ends by the HTTP
// client's timeout at the latest.
func (k *keyring) start(p *provider, wanted keyName) *fetch {
	s := k.state(p)
	if s.running != nil {
		return s.running
	}
	f := &fetch{began: time.Now(), done: make(chan struct{}), wanted: wanted}
	s.running = f
	s.last = f.began
	go func() {
		defer close(f.done)
		var set keySet
		err := panics.Try(k.log, panics.Task, func() (err error) {
			set, err = p.fetchKeys(context.Background(), k.log)
			return err
		})
		if k.finish(p, f, set, err) {
			k.log.Info("the signing keys of the OAuth 2 provider have changed", "source", p.source, "ids", slices.Sorted(maps.Keys(set)))
			k.changed()
		}
	}()
	return f
}

// finish takes the result of a fetch, and reports whether the keys have changed.
func (k *keyring) finish(p *provider, f *fetch, set keySet, err error) bool {
	k.fetches.note(err)
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.state(p)
	if err != nil && s.err == nil {
		k.log.Warn("cannot fetch the signing keys of the OAuth 2 provider; the known keys stay valid", "error", err)
	}
	s.running = nil
	s.err = err
	if f.wanted.id != "" && !suits(set[f.wanted.id], f.wanted.alg) { // pause only after a miss: a client cannot fake a key that is found
		s.notBefore = time.Now().Add(unknownInterval)
	}
	known := k.versions[p.source]
	began := f.began.UnixMilli()
	if err != nil || (known.adopted.After(f.began) && known.fetched > began) { // a later fetch was committed meanwhile
		return false
	}
	return k.put(p.source, set, max(began, known.fetched+1))
}

var errFetchSlow = errors.New("the provider does not answer in time")

// seek fetches a provider's keys to find an unknown one, and waits for the result. If the rate
// limit allows no fetch now, it returns the error of the last fetch, which may be nil.
func (k *keyring) seek(ctx context.Context, p *provider, name keyName) error {
	for asked := time.Now(); time.Since(asked) <= fetchWait; {
		f, err := k.join(p, name)
		if f == nil {
			return err
		}
		select {
		case <-f.done:
		case <-time.After(time.Until(f.began.Add(fetchWait))):
			return errFetchSlow
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// join returns the request for a provider's keys that the caller should wait for. If no request is
// allowed now, it returns nil and the last request's error.
func (k *keyring) join(p *provider, name keyName) (*fetch, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.state(p)
	if !k.missing(p, name) || (s.running == nil && time.Now().Before(s.notBefore)) {
		return nil, s.err
	}
	return k.start(p, name), nil
}

// refresh starts a fetch if one is due. Every node fetches keys that it lacks; the leader also
// fetches regularly.
func (k *keyring) refresh(p *provider, leads bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	s, interval := k.state(p), fetchInterval
	missing := (*k.sets.Load())[p.source] == nil
	if missing || s.err != nil {
		interval = unknownInterval
	}
	if (missing || leads) && (s.last.IsZero() || time.Since(s.last) >= interval) {
		k.start(p, keyName{})
	}
}

// probe returns an error if the provider does not answer. It repeats a fetch that failed.
func (k *keyring) probe(ctx context.Context, p *provider) error {
	k.mu.Lock()
	s := k.state(p)
	f := s.running
	if s.err != nil {
		f = k.start(p, keyName{})
	}
	k.mu.Unlock()
	if f == nil {
		return p.get(ctx, p.source, new(struct{}))
	}
	select {
	case <-f.done:
	case <-ctx.Done():
		return errFetchSlow
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return s.err
}

// load adopts the providers' signing keys from the replicated parameter. The caller must have the
// sessions checked against them.
func (k *keyring) load(value string) {
	var stored map[string]storedSet
	_ = json.Unmarshal([]byte(value), &stored) // "" has no keys
	k.mu.Lock()
	defer k.mu.Unlock()
	before := k.replicated
	k.replicated = map[string]keySet{}
	for source, j := range stored {
		set, err := j.publicKeys()
		if err != nil {
			continue
		}
		k.replicated[source] = set
		known, has := k.versions[source]
		overtaken := has && j.Fetched < known.fetched && time.Since(known.adopted) < raceInterval
		if !has || (!before[source].equal(set) && !overtaken) {
			k.put(source, set, j.Fetched)
		}
	}
}

// unreplicated returns a new value for KeysParameter if this node's signing keys differ from the
// replicated ones. It forgets the keys of providers that are no longer configured, so that
// restoring an old configuration does not revive them.
func (k *keyring) unreplicated(used func() []*provider) (value string, differs bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	providers := used() // under the lock, so that they are no older than the keys
	sets := maps.Clone(*k.sets.Load())
	unused := func(source string) bool {
		return !slices.ContainsFunc(providers, func(p *provider) bool { return p.source == source })
	}
	maps.DeleteFunc(sets, func(source string, _ keySet) bool { return unused(source) })
	maps.DeleteFunc(k.sources, func(source string, s *fetchState) bool { return unused(source) && s.running == nil })
	maps.DeleteFunc(k.versions, func(source string, _ version) bool { return unused(source) })
	k.sets.Store(&sets)
	if maps.EqualFunc(sets, k.replicated, keySet.equal) {
		return "", false
	}
	if len(sets) == 0 {
		return "", true
	}
	stored := map[string]storedSet{}
	for source, set := range sets {
		stored[source] = storedSet{set.encode(), k.versions[source].fetched}
	}
	text, _ := json.Marshal(stored) // raw JSON and strings always encode
	return string(text), true
}
