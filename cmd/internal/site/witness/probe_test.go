package witness

import (
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

// objects stands in for S3.
type objects struct {
	mu     sync.Mutex
	values map[string][]byte
	stored int
	quirk  string
}

func (o *objects) set(quirk string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.quirk = quirk
}

func (o *objects) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	o.mu.Lock()
	defer o.mu.Unlock()
	value, exists := o.values[r.URL.Path]
	etag := fmt.Sprintf(`"%x"`, md5.Sum(value))
	w.Header().Set("ETag", etag)
	switch {
	case r.Method == http.MethodGet && exists:
		_, _ = w.Write(value)
	case r.Method == http.MethodGet:
		http.Error(w, "<Code>NoSuchKey</Code>", http.StatusNotFound)
	case o.quirk == "limits the rate":
		w.WriteHeader(http.StatusTooManyRequests)
	case !o.admits(r.Header, etag, exists):
		w.WriteHeader(http.StatusPreconditionFailed)
	default:
		o.values[r.URL.Path] = body
		o.stored++
	}
}

func (o *objects) admits(header http.Header, etag string, exists bool) bool {
	match := header.Get("If-Match")
	if match == "" {
		return !exists || o.quirk == "ignores If-None-Match"
	}
	switch o.quirk {
	case "ignores If-Match":
		return true
	case "refuses If-Match":
		return false
	case "takes bare ETags":
		return exists && match == strings.Trim(etag, `"`)
	case "ignores bare ETags":
		return match == etag || match[0] != '"'
	case "ignores bare ETags and refuses others":
		return match[0] != '"'
	}
	return exists && match == etag
}

const bucketURL = "s3+http://a/bucket/mq"

// testFully runs the test of `failover enable`.
func testFully(t *testing.T, s Store) error {
	if err := Check(t.Context(), s, "race"); err != nil {
		return err
	}
	wins, err := Race(t.Context(), slog.New(slog.DiscardHandler), s, "race", "primary")
	if err != nil {
		return err
	}
	return Verify(t.Context(), s, "race", wins)
}

func wantError(t *testing.T, what string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("%s: %v, want %q", what, err, want)
	}
}

func TestAStoreThatChangesItsConditionsIsJudgedLikeANewOne(t *testing.T) {
	const ignores, refuses, limits = "ignores the conditions", "although its condition is true", "several writes a second"
	for quirk, want := range map[string]struct{ quick, thorough string }{
		"none":                                  {},
		"takes bare ETags":                      {},
		"ignores bare ETags":                    {},
		"ignores If-Match":                      {ignores, ignores},
		"ignores If-None-Match":                 {"", ignores},
		"ignores bare ETags and refuses others": {"", ignores},
		"refuses If-Match":                      {"", refuses},
		"limits the rate":                       {limits, limits},
	} {
		store := &objects{values: map[string][]byte{}}
		withCluster(t, quirk, store, func(t *testing.T, c *cluster) {
			s := c.open(bucketURL).Scratch
			wantError(t, "before the change", Probe(t.Context(), s, limit, true), "")
			store.set(quirk)
			wantError(t, "a quick probe", Probe(t.Context(), s, limit, false), want.quick)
			if want.quick == "" && store.stored != 1 {
				t.Error("a quick probe has stored a value")
			}
			wantError(t, "a thorough probe", Probe(t.Context(), s, limit, true), want.thorough)
			wantError(t, "the first test", testFully(t, c.open(bucketURL).Scratch), want.thorough)
		})
	}
}

func TestNoFormOfAnETagLetsAStaleWriteReplaceTheRecord(t *testing.T) {
	for quirk, works := range map[string]bool{
		"none": true, "takes bare ETags": true, "ignores bare ETags": true, "ignores bare ETags and refuses others": false,
	} {
		withCluster(t, quirk, &objects{values: map[string][]byte{}, quirk: quirk}, func(t *testing.T, c *cluster) {
			s := c.open(bucketURL).Record
			created := renew(s)
			_, stale, _ := s.Get(t.Context())
			if err := errors.Join(created, renew(s)); (err == nil) != works {
				t.Errorf("a write with the present ETag: %v", err)
			}
			for _, writer := range []Store{s, c.open(bucketURL).Record} {
				err := writer.Swap(t.Context(), stale, []byte("stale"))
				if value, _, _ := s.Get(t.Context()); string(value) == "stale" || errors.Is(err, ErrConflict) != works {
					t.Errorf("the record is %q after %v", value, err)
				}
			}
		})
	}
}

func TestAProbeAllowsTheLimitForAReadAndAWriteTogether(t *testing.T) {
	for _, x := range []struct {
		delay         time.Duration
		methods, want string
	}{
		{700 * time.Millisecond, "GET PUT", ""},
		{800 * time.Millisecond, "GET PUT", "too slow"},
		{1400 * time.Millisecond, "PUT", ""},
		{1600 * time.Millisecond, "PUT", "too slow"},
		{1600 * time.Millisecond, "GET", "too slow"},
		{4 * time.Second, "PUT", "no answer in time"},
	} {
		withCluster(t, fmt.Sprint(x), delayed(NewMemory(), x.delay, x.methods), func(t *testing.T, c *cluster) {
			s := c.open(onlyHost).Scratch
			for _, thorough := range []bool{true, false, true} {
				wantError(t, "the probe", Probe(t.Context(), s, limit, thorough), x.want)
			}
		})
	}
}

func TestADistantStorePassesTheFirstTestAndAContendedOneIsNamed(t *testing.T) {
	withCluster(t, "distant", delayed(NewMemory(), 1100*time.Millisecond, "GET PUT"), func(t *testing.T, c *cluster) {
		began := time.Now()
		wantError(t, "the test", testFully(t, c.open(onlyHost).Scratch), "")
		if took := time.Since(began); took > 13*time.Second {
			t.Errorf("the test takes %v", took)
		}
	})
	var writing sync.Mutex
	store := delayed(NewMemory(), 10*time.Millisecond, "PUT")
	withCluster(t, "contended", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if writing.TryLock() {
			defer writing.Unlock()
		} else {
			time.Sleep(5 * time.Second)
		}
		store.ServeHTTP(w, r)
	}), func(t *testing.T, c *cluster) {
		wantError(t, "the test", testFully(t, c.open(onlyHost).Scratch), "writes that compete")
	})
}
